"""The API object Volume: the state of volumes, their creation, growth and rebuilding, and their kept data."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from clussvc.admin.handlers.base import DeferredUpdate, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.node_questions import ask_job
from clussvc.api.requests import Change, Plain, encoded, plain
from clussvc.model import reports
from clussvc.model.facts.changes.audit_entries import ResourceJobStarted
from clussvc.model.reports import Report
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.suggestions import command
from clussvc.model.win32 import Win32
from clussvc.plugin.handler import PackageHandler, api, run_job
from clussvc.resources.types.mirror.values import MIRRORED_DISK
from clussvc.resources.types.mirror.volume import requests
from clussvc.resources.types.mirror.volume.overview import replica_on, volumes
from clussvc.resources.types.mirror.volume.planning import VolumePlanner, VolumeRequest, ends_of
from clussvc.state.replication.risks import job_risks
from clussvc.state.updates import Batch

if TYPE_CHECKING:
    from clussvc.resources.types.mirror.volume.requests import KeptVolume, VolumeRow


class VolumeHandler(PackageHandler):
    """Volumes, for the ``cluster volume`` commands."""

    @answers(requests.status)
    def status(self, name: str | None = None) -> list[VolumeRow]:
        chosen = volumes(self.config)
        if name is not None:
            in_group = [volume for volume in chosen if volume.group.casefold() == name.casefold()]
            named = (one for one in chosen if name.casefold() in (one.name.casefold(), one.replica.casefold()))
            chosen = in_group or list(named)
        if name is not None and not chosen:
            template = "There is no volume {name!r}, nor such a group with one. See: cluster volume list"
            raise Refused(Report.of("volume-not-found", Win32.RESOURCE_NOT_FOUND, template, name=name))
        return [*map(encoded, chosen)]

    @answers(requests.kept)
    def kept(self, node: str) -> list[KeptVolume]:
        name = self.node(node).name
        used = {volume.id for volume in volumes(self.config) if any(end.node == name for end in volume.nodes)}
        storage: list[Any] = run_job(self.cluster, MIRRORED_DISK, "volume:inspect_storage", node=name)
        return [row | {"node": name} for row in storage if row["id"] not in used]

    @makes(requests.create)
    def create(
        self,
        group: str,
        mount_point: str,
        size_mb: int,
        volume_group: str = "",
        copy_from: str = "",
        owner: str = "",
        nodes: list[str] | None = None,
        subnet: str = "",
        volume_id: str = "",
    ) -> DeferredUpdate:
        request = VolumeRequest(
            group=group,
            mount_point=mount_point,
            size_mb=size_mb,
            volume_group=volume_group,
            copy_from=copy_from,
            owner=owner,
            nodes=nodes or (),
            subnet=subnet,
            volume_id=volume_id,
        )
        planner = VolumePlanner(self.cluster)
        changes = planner.create(request).changes
        return self._batch(changes if planner.has_group(group) else [api.group.create(group, None), *changes])

    @makes(requests.resize)
    def resize(self, name: str, size_mb: int) -> DeferredUpdate:
        return self._batch(VolumePlanner(self.cluster).resize(name, size_mb))

    @makes(requests.rebuild)
    def rebuild(self, name: str, old_node: str = "", new_node: str = "") -> DeferredUpdate:
        changes = VolumePlanner(self.cluster).rebuild(name, old_node, new_node)
        volume = self.cluster.call(requests.status(name))[0]
        old, _ = ends_of(volume, old_node)
        if old["in_sync"] and changes:
            text = f"{volume['group']} cannot fail over until its data have been copied."
            self.risks.append(Risk.of(RiskKind.WEAKENS_PROTECTION, "rebuilds-volume", text))
        return self._batch(changes)

    def _batch(self, changes: list[Change]) -> DeferredUpdate:
        if not changes:
            return DeferredUpdate(lambda _: Batch(updates=()))
        return self.batch_of([Change(*plain(change)) for change in changes])

    @answers(requests.start_discard)
    def start_discard(self, volume_id: str, node: str, job_id: str) -> Plain:
        if not re.fullmatch(r"[0-9a-f]{8}", volume_id):
            template = "{text!r} is not the id of a volume. See: cluster volume kept"
            raise Refused(reports.bad_argument(template, text=volume_id))
        self.catch_up()
        name = self.node(node).name
        self._require_unneeded(volume_id, name)
        arguments = {"label": volume_id}
        self.require_accepted(*job_risks("discard", arguments, name))
        state = ask_job(self, name, job_id, start={"job": "discard", "arguments": arguments, "values": {}})
        self.access.audit(
            "resource-job", ResourceJobStarted(name="discard", resource=volume_id, node=name), self.author
        )
        return state

    def _require_unneeded(self, volume_id: str, node: str) -> None:
        """Refuse the storage of a replica, unless it is out of sync and the volume is mounted on the other node."""
        replica = replica_on(self.config, volume_id, node)
        if replica is None:
            return
        ends = [end for volume in volumes(self.config) if volume.replica == replica.name for end in volume.nodes]
        is_stopped = any(end.node == node and not end.in_sync and not end.role for end in ends)
        if is_stopped and any(end.role == "owner" for end in ends):
            return
        template = "The data of {volume} on {node} belong to the resource {replica!r}. Delete it first: {delete}"
        delete = command("group", "delete", self.config.groups[replica.group].name)
        fields = {"volume": volume_id, "node": node, "replica": replica.name, "delete": delete}
        raise Refused(Report.of("data-needed", Win32.INVALID_STATE, template, **fields))
