"""The API object Mirror: the state of mirrored disks, the check of a disk, and the creation of a mirror."""

from __future__ import annotations

import ipaddress
import secrets
from typing import TYPE_CHECKING, cast

from clussvc.admin.handlers.base import DeferredUpdate, Refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.node_questions import DISK_CHECK_TOPIC, ask_node
from clussvc.api.requests import Change, encoded, plain
from clussvc.model import reports
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.plugin.handler import PackageHandler
from clussvc.resources.types.mirror import requests
from clussvc.resources.types.mirror.overview import mirrors

if TYPE_CHECKING:
    from clussvc.resources.types.mirror.requests import DiskCheck, MirrorRow


class MirrorHandler(PackageHandler):
    """Mirrored disks, for the ``cluster mirror`` commands."""

    @answers(requests.status)
    def status(self, name: str | None = None) -> list[MirrorRow]:
        known = mirrors(self.config)
        found = [each for each in known if not name or name.casefold() in (each.name.casefold(), each.group.casefold())]
        if name and not found:
            message = Message(
                "There is no mirrored disk {name!r}, nor such a group with one. See: cluster mirror list", name=name
            )
            raise Refused(Report(code="mirror-not-found", status=Win32.RESOURCE_NOT_FOUND, message=message))
        return [*map(encoded, found)]

    @answers(requests.check_disk)
    def check_disk(
        self,
        node: str,
        disk: str,
        mirror_id: str = "",
        needed_bytes: int = 0,
        network: str = "",
        port: int = 0,
        file_system: str = "",
    ) -> DiskCheck:
        try:
            ipaddress.ip_network(network or "::", strict=False)
        except ValueError as error:
            raise Refused(
                reports.bad_argument("{network!r} is not a network, such as 10.0.1.0/24.", network=network)
            ) from error
        name = self.node(node).name
        question = {
            "topic": DISK_CHECK_TOPIC,
            "disk": disk,
            "mirror_id": mirror_id,
            "needed_bytes": needed_bytes,
            "network": network,
            "ports": [port] if port else [],
            "programs": [f"mkfs.{file_system}"] if file_system else [],
        }
        answer = ask_node(self, name, question)
        checked = {key: answer[key] for key in ("problems", "size_bytes", "has_data", "address")}
        return cast("DiskCheck", {"node": name, **checked})

    @makes(requests.create)
    def create(
        self,
        group: str,
        disks: dict[str, str],
        network: str = "",
        mount: str = "",
        file_system: str = "ext4",
        mirror_id: str = "",
    ) -> DeferredUpdate:
        from clussvc.resources.types.mirror.operations.creation import MirrorRequest, add_to_group

        request = MirrorRequest(
            disks=disks,
            network=network,
            file_system=file_system,
            mirror_id=mirror_id,
            random_hex=secrets.token_hex,
            note=self.notes.append,
        )
        _, changes = add_to_group(self.cluster, request, group, mount)
        return self.batch_of([Change(*plain(change)) for change in changes])
