"""The object Cluster: the cluster as a whole, its quorum, its certificates, and what would happen if."""

from __future__ import annotations

import hashlib
import time
from dataclasses import replace
from typing import Any

from clussvc import __version__
from clussvc.admin import dto, quorum_checks
from clussvc.admin.dto import Plain
from clussvc.admin.many import Change, prepare
from clussvc.admin.names import meant
from clussvc.admin.roles import Role, find_role
from clussvc.admin.servant import Derived, Refused, Servant, change, query
from clussvc.admin.servants.lines import private_changes_of, private_lines
from clussvc.admin.values import Assigned, common_changes
from clussvc.admin.waiting import wait_for_end
from clussvc.admin.wire import POLL_WAIT_MS_MAX
from clussvc.codec import config_digest, to_plain
from clussvc.global_update import update as updates
from clussvc.global_update.apply_certificate import is_revoked
from clussvc.global_update.apply_cluster import set_cluster_properties
from clussvc.global_update.outcome import Done
from clussvc.global_update.update import Update
from clussvc.groups.overview import overview
from clussvc.groups.progress import Operation, Progress, of_group, of_node, of_quorum, of_resource
from clussvc.groups.resilience import NO_SITES, Outlook, any_may_fail, any_node_may_fail, loss_of_network, sites
from clussvc.groups.what_if import (
    GroupMoved,
    NodeDies,
    NodePaused,
    NodeResumed,
    NodeReturns,
    ResourceFails,
    simulate,
)
from clussvc.membership.timing_advice import advise
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.properties import common_values
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.model.witness import Witness

TOKEN_VALID_S_MAX = 7 * 86_400
LINES_MAX = 1_000
PAGE_LINES, PAGE_WAIT_MS, PAGE_LOOK_MS = 50, 5_000, 100

_OUTLOOK = Outlook(time.monotonic)
"""One for everybody who looks on; servants live as long as a connection."""


def _check(refusal: Report | None) -> None:
    if refusal is not None:
        raise Refused(refusal)


class ClusterServant(Servant):
    """The cluster as a whole."""

    @query()
    def status(self) -> Plain:
        """Name, quorum and membership as this node sees them."""
        return {
            **dto.cluster_of(self.config, self.access.view()),
            "certificate_ends": dict(self.access.certificate_ends()),
        }

    @query()
    def version(self) -> Plain:
        """What runs here."""
        return {
            "cluster": self.config.name,
            "version": __version__,
            "node": self.node(None).name,
            "level": self.config.level,
            "level_max": LEVEL_MAX,
        }

    @change(Role.ADMINISTRATOR)
    def upgrade(self) -> Update:
        """Raise the functional level to the newest that this release knows. Every node must run such a release and be
        up; nodes of older releases can no longer take part afterwards."""
        built_in = tuple(each for each in self.access.installed_types() if not each.package)
        return updates.SetLevel(level=LEVEL_MAX, types=built_in)

    @query()
    def progress(self, operation: str, names: list[str] | None = None, wait_ms: int = 0) -> Plain:
        """How far an operation is with these groups, resources or nodes: ``done``, ``pending`` or ``failed``, and why;
        see :mod:`clussvc.groups.progress` for the operations. Held open for ``wait_ms`` (at most 30 s) until the
        answer is ``final``."""
        known = {each.value: each for each in Operation}
        wanted = known.get(operation)
        if wanted is None:
            raise Refused(
                reports.bad_argument(f"{operation[:40]!r} is no operation; choose one of {', '.join(known)}.")
            )
        if wait_ms < 0 or bool(names) != (wanted is not Operation.QUORUM_CHANGE):
            raise Refused(reports.bad_argument(f"Name what {operation!r} is about, and wait for 0 ms or more."))
        return wait_for_end(self.access, lambda: self._progress(wanted, names or []), min(wait_ms, POLL_WAIT_MS_MAX))

    def _progress(self, operation: Operation, names: list[str]) -> dict[str, Progress]:
        """Of each. What was deleted meanwhile is left out, unless nothing else is left."""
        config, view = self.config, self.access.view()
        match operation.kind:
            case "group":
                groups = [self.group(names[0])] if len(names) == 1 else filter(None, map(config.group_named, names))
                return {each.name: of_group(config, view, each, operation) for each in groups}
            case "resource":
                found = (
                    [self.resource(names[0])] if len(names) == 1 else filter(None, map(config.resource_named, names))
                )
                return {each.name: of_resource(config, view, each, operation) for each in found}
            case "node":
                nodes = {name: meant(name, config.node_named, config.nodes.values()) for name in names}
                return {name: of_node(config, name, node, operation) for name, node in nodes.items()}
            case _:
                return {config.name: of_quorum(config, view)}

    @query()
    def quorum(self) -> Plain:
        """The quorum and who votes. ``seen_by`` has, for each node, why it cannot use the quorum disk or the witness:
        empty if it can, None if that is not known."""
        return {**dto.quorum_of(self.config, self.access.view()), "seen_by": quorum_checks.seen_by(self.access)}

    @query()
    def properties(self) -> list[Plain]:
        """Common properties."""
        return [dto.property_of(*pair) for pair in common_values(self.config)]

    @query()
    def private(self) -> list[Plain]:
        """Private properties."""
        return private_lines(self.config, self.config)

    @change(Role.ADMINISTRATOR)
    def set_properties(self, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties; ``reset`` ones go back to their defaults."""
        update = updates.SetClusterProperties(common=common_changes(self.config, assigned, reset), quicker=True)
        if isinstance(supposed := set_cluster_properties(self.config, update), Done):
            _check(quorum_checks.refusal_of_timing(self.access, supposed.config.timing))
        return update

    @change(Role.ADMINISTRATOR)
    def set_quorum(self, kind: str, max_log_kb: int, hold_ms: int = 0, place: str = "", force: bool = False) -> Update:
        """Choose another quorum (``majority node set``, ``local quorum`` or ``quorum disk``), how long the log on a
        quorum disk may grow, and how long writing its slot keeps the owner of the disk in office (-1: as the timing
        profile says); an empty text and 0 leave things as they are.

        ``place``: where a quorum disk is found (empty with ``quorum disk``: the smallest suitable one). It is prepared
        by this node; ``force``: whatever lies on it."""
        known = {each.value: each for each in QuorumKind}
        if kind and kind not in known:
            raise Refused(reports.bad_argument(f"{kind!r} is no quorum; choose one of {', '.join(known)}."))
        present = self.config.quorum
        wanted = known[kind] if kind else QuorumKind.DISK if place else present.kind
        if place and wanted is not QuorumKind.DISK:
            raise Refused(reports.bad_argument(f"A {wanted.value} has no place; leave /path out."))
        same = wanted is present.kind if not place else False
        if not place and wanted is QuorumKind.DISK and same and hold_ms:
            self._check_leases(replace(present, hold_ms=max(0, hold_ms)))
        if same or (wanted is not QuorumKind.DISK and present.replicated):
            return updates.SetQuorum(kind=known[kind] if kind else None, max_log_kb=max_log_kb, hold_ms=hold_ms)
        where = {QuorumKind.MAJORITY: "majority", QuorumKind.LOCAL: "local"}.get(wanted, place or "auto")
        self._check_before_preparing(Quorum(kind=wanted, hold_ms=max(0, hold_ms)))
        try:
            quorum = self.access.choose_quorum(place=where, max_log_kb=max_log_kb, hold_ms=hold_ms, force=force)
        except ClusterError as error:
            refusal = reports.quorum_cannot_become(present.kind.value, wanted.value, error.message.rstrip("."))
            raise Refused(replace(refusal, message=error.message) if error.code == refusal.code else refusal) from error
        if quorum.disk == present.disk and quorum.on_disk:
            return updates.SetQuorum(max_log_kb=max_log_kb, hold_ms=hold_ms)
        if quorum.on_disk:
            self.remarks += quorum_checks.warnings_of_disk(self.access, quorum)
        return updates.SetQuorum(quorum=quorum, voters_version=self.config.voters_version)

    def _check_before_preparing(self, wanted: Quorum) -> None:
        """Refuse now what would be refused after a disk has been written."""
        _check(quorum_checks.refusal_without_quorum(self.access))
        if node := quorum_checks.unheard_node(self.access):
            why = f"{node} is unreachable; wait until it answers or has been declared down"
            raise Refused(reports.quorum_cannot_become(self.config.quorum.kind.value, wanted.kind.value, why))
        self._check_leases(wanted)

    def _check_leases(self, wanted: Quorum) -> None:
        _check(quorum_checks.refusal_of_timing(self.access, wanted.timing_of(self.config.timing.profile)))

    @change(Role.ADMINISTRATOR)
    def renew_log(self) -> Update:
        """Have the log among the nodes begin anew, so that a node can take part again that has lost its part of it."""
        present = self.config.quorum
        if not present.replicated:
            raise Refused(reports.bad_argument(f"The log of a {present.kind.value} is not among the nodes."))
        quorum = Quorum(kind=present.kind, generation=present.generation + 1)
        return updates.SetQuorum(quorum=quorum, voters_version=self.config.voters_version, anew=True)

    @change(Role.ADMINISTRATOR)
    def set_witness(self, path: str, force: bool = False) -> Any:
        """Choose a file share witness: a folder on a share that every node finds under this path, and that no node
        serves; an empty path: none. The folder is prepared by the node that is asked. ``force``: also where it cannot
        be told who serves it."""
        if not path:
            return updates.SetWitness(path="", token="")

        def prepared(identifier: str) -> Update:
            token = hashlib.blake2b(identifier.encode(), digest_size=8).hexdigest()
            _check(quorum_checks.refusal_without_quorum(self.access))
            try:
                self.access.prepare_witness(path, token, force=force)
            except ClusterError as error:
                raise Refused(reports.witness_refused(error.message)) from error
            self.remarks += quorum_checks.warnings_of_witness(self.access, Witness(path=path, token=token))
            return updates.SetWitness(path=path, token=token)

        return Derived(prepared)

    @change(Role.ADMINISTRATOR)
    def set_private(self, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change private properties; ``reset`` ones are removed."""
        return updates.SetClusterProperties(private=private_changes_of(self.config, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def rename(self, new_name: str) -> Update:
        """Give the cluster another name."""
        return updates.Rename(kind="cluster", id="", name=self.new_name("cluster", new_name))

    @change(Role.OPERATOR)
    def change_many(self, changes: list[Change]) -> Any:
        """All of these in one step of the log, or none; see :mod:`clussvc.admin.many`. Each also needs its own role."""
        return Derived(lambda identifier: self._batch(changes, identifier))

    def _batch(self, changes: list[Change], identifier: str) -> Update:
        batch = prepare(self.access, changes, identifier, self.change_on)
        if isinstance(batch, Report):
            raise Refused(batch)
        self.judged = True
        return batch

    @query(Role.ADMINISTRATOR)
    def make_join_token(self, node_name: str, valid_s: int) -> str:
        """A one-time token for a new node; only a hash of it is kept."""
        if not 1 <= valid_s <= TOKEN_VALID_S_MAX:
            raise Refused(reports.bad_argument(f"A token can be valid for 1 to {TOKEN_VALID_S_MAX} seconds."))
        self.require_quorum_if_remote("A join token")
        made = self.access.make_join_token(node_name=node_name, valid_s=valid_s)
        if isinstance(made, Report):
            raise Refused(made)
        self.access.audit("join_token", f"A join token for {node_name or 'any node'} was issued.", self.author)
        return made

    @query(Role.ADMINISTRATOR)
    def make_admin_certificate(self, name: str, role: str) -> Plain:
        """A certificate with a role, and where the nodes listen for its holder."""
        found = find_role(role)
        if found is None:
            known = ", ".join(each.word for each in Role)
            raise Refused(reports.bad_argument(f"There is no role {role!r}; the roles are: {known}."))
        if not name or len(name) > 64 or not name.isprintable() or "/" in name:
            raise Refused(reports.bad_name("administrator", name, "use 1 to 64 printable characters without '/'"))
        self.require_quorum_if_remote("A certificate")
        made = dict(self.access.make_admin_certificate(name=name, role=found.word))
        if self.config.level and (self.access.view().holds_quorum or not self.caller.local):
            refusal = self.execute(updates.NoteCertificate(name=name, key=made["id"], role=found.word), None)
            if refusal is not None and not self.caller.local:
                raise Refused(refusal)
        if is_revoked(self.config, name, made["id"]):
            raise Refused(
                reports.bad_argument(
                    f"A certificate of {name} counts only if the cluster notes it, which takes quorum."
                )
            )
        if all(each.key != made["id"] for each in self.config.certificates):
            message = f"Certificate {made['id']} was made for {name} ({found.word}); the cluster could not list it."
            self.access.audit("certificate", message, self.author)
        nodes = self.config.nodes.values()
        made["addresses"] = "\n".join(
            f"{node.addresses[0]}:{node.admin_port}" for node in nodes if node.admin_port and node.addresses
        )
        return {"cluster": self.config.name, **made}

    @query()
    def renew_certificate(self) -> Plain:
        """A later certificate for the caller, with the same key and the same role."""
        if not self.caller.certificate:
            raise Refused(reports.bad_argument("Who calls on the node itself is known without a certificate."))
        self.require_quorum_if_remote("A renewed certificate")
        renewed = dict(self.access.renew_admin_certificate(self.caller.certificate))
        self.access.audit("certificate", f"Certificate {self.caller.key} was renewed.", self.author)
        return renewed

    @query()
    def what_if(self, kind: str, event: str, name: str, to: str | None = None) -> Any:
        """What the production planner would do; changes nothing. See :meth:`_hypothesis`."""
        config = quorum_checks.config_with_access(self.access)
        return simulate(config, self._hypothesis(kind, event, name, to), now_ms=self._wall_ms())

    @query()
    def any_node_may_fail(self) -> Any:
        """Whether everything would be online again whichever node died now, and what speaks against it."""
        return any_node_may_fail(quorum_checks.config_with_access(self.access), now_ms=self._wall_ms())

    @query()
    def any_may_fail(self, kind: str) -> Any:
        """The same for any ``node``, ``network`` or ``site``."""
        if kind not in ("node", "network", "site"):
            raise Refused(reports.bad_argument("Ask about any node, any network or any site."))
        return any_may_fail(quorum_checks.config_with_access(self.access), kind, now_ms=self._wall_ms())

    @query()
    def next_page(self, index: int, holds_quorum: bool, matching: str = "") -> Plain:
        """The first page, as soon as these two are not so any more, at the latest after some seconds.

        It has the groups whose names contain ``matching``, and not what may take long: whether any node may fail."""
        for _ in range(PAGE_WAIT_MS // PAGE_LOOK_MS):
            view = self.access.view()
            if (view.index, view.holds_quorum) != (index, holds_quorum):
                break
            self.access.wait_for_index(index + 1, PAGE_LOOK_MS)
        view, config = self.access.view(), self.config
        page = to_plain(overview(config, lines_max=PAGE_LINES, matching=matching)) if view.index != index else None
        return {**dto.cluster_of(config, view), "page": page}

    @query()
    def overview(self, lines: int = 200, unless: int = -1) -> Plain:
        """The first page: which node says this and whether it can act, who runs what, and whether any one node may
        fail. ``page`` is None while the log is still at the index ``unless``, so that who looks on may ask often."""
        if not 0 <= lines <= LINES_MAX:
            raise Refused(reports.bad_argument(f"Ask for 0 to {LINES_MAX} lines."))
        view, config = self.access.view(), self.config
        page = None
        if view.index != unless:
            outlook = _OUTLOOK.any_node_may_fail(config, now_ms=self._wall_ms())
            page = {**to_plain(overview(config, lines_max=lines)), "any_node_may_fail": to_plain(outlook)}
        return {**dto.cluster_of(config, view), "page": page}

    def _hypothesis(self, kind: str, event: str, name: str, to: str | None) -> Any:
        match (kind, event):
            case ("node", "down"):
                return NodeDies(node=self.node(name).id)
            case ("node", "pause"):
                return NodePaused(node=self.node(name).id)
            case ("node", "resume"):
                return NodeResumed(node=self.node(name).id)
            case ("node", "up"):
                return NodeReturns(node=self.node(name).id)
            case ("network", "down"):
                return loss_of_network(self.config, self.network(name))
            case ("site", "down"):
                if name.casefold() not in (found := sites(self.config)):
                    there = ", ".join(each.what for each in found.values())
                    raise Refused(reports.bad_argument(f"The sites are: {there}." if there else NO_SITES))
                return found[name.casefold()]
            case ("group", "moveto"):
                return GroupMoved(group=self.group(name).id, to=self.node(to).id if to else None)
            case ("resource", "fail"):
                return ResourceFails(resource=self.resource(name).id)
        known = "node NAME down|pause|resume|up, network|site NAME down, group NAME moveto [NODE], resource NAME fail"
        raise Refused(reports.bad_argument(f"{kind} {event} cannot be simulated; what can: {known}."))

    @staticmethod
    def _wall_ms() -> int:
        return time.time_ns() // 1_000_000

    @query()
    def fingerprint(self) -> Plain:
        """How far this node has applied the log, and a hash of the whole configuration.

        Nodes that stand still at one index must show one hash. (While changes arrive the hash may be of a later index.)
        """
        return {"index": self.access.view().index, "sha256": config_digest(self.config)}

    @query()
    def measure_timing(self) -> Plain:
        """How late heartbeats and this node's service were at most since the last call, and which timing profiles bear
        that; ask once to begin, and again after a while."""
        measured = self.access.measure_timing()
        advice = advise(measured)
        return {
            "node": self.config.node_name(self.access.node_id()),
            "profile": self.config.timing.profile,
            "interval_ms": measured.interval_ms,
            "sender_late_ms": measured.sender_late_ms,
            "core_late_ms": measured.core_late_ms,
            "gaps_ms": dict(measured.gaps_ms),
            "round_trips_ms": dict(measured.round_trips_ms),
            "profiles": [{"profile": one.profile, "fits": one.fits, "because": one.because} for one in advice],
            "recommended": next((one.profile for one in advice if one.fits), ""),
        }

    @query()
    def statistics(self) -> Plain:
        """Counters of the adapters."""
        return dict(self.access.statistics())
