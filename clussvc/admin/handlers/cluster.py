"""The API object Cluster: status, properties, quorum, certificates and simulations."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from clussvc import __version__, api
from clussvc.admin.checks.eviction import taken_name_refusal
from clussvc.admin.checks.names import resolve_name
from clussvc.admin.checks.network.addresses import new_address_refusal
from clussvc.admin.checks.quorum import quorum_checks, witness_choice
from clussvc.admin.checks.quorum.tie_fencing import power_refusal
from clussvc.admin.checks.removals import not_found
from clussvc.admin.checks.storage.disks import reserved_for_resources
from clussvc.admin.checks.storage.unprotected_disks import stranded_notes
from clussvc.admin.checks.targets import Checked, check_all
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support import cluster_address
from clussvc.admin.handlers.support.properties import (
    common_changes_of,
    private_changes_of,
    private_rows,
    without_instances,
)
from clussvc.admin.handlers.support.waiting import wait_for_operation
from clussvc.admin.impact import checked_simulation
from clussvc.admin.many import DryRun
from clussvc.admin.own_certificate import expiry_ms_of
from clussvc.admin.roles import Role, find_role
from clussvc.admin.views import dto
from clussvc.admin.views.health import assess, recent_tolerance
from clussvc.admin.wire import POLL_WAIT_MS_MAX
from clussvc.api.requests import Change, encoded
from clussvc.api.support.arguments import Assigned
from clussvc.diagnostics.prediction import expected_outages
from clussvc.diagnostics.resilience import NO_SITES, loss_of_network, sites, tolerates_failure
from clussvc.diagnostics.rules.two_nodes import tie_warnings
from clussvc.diagnostics.status.overview import overview
from clussvc.diagnostics.status.tolerance import tolerance
from clussvc.groups.progress import (
    Operation,
    Progress,
    of_cluster_stop,
    of_group,
    of_node,
    of_quorum,
    of_resource,
    of_resume,
)
from clussvc.groups.reporting.explanations import Resilience
from clussvc.groups.reporting.what_if import (
    GroupMoved,
    NodeDies,
    NodePaused,
    NodeResumed,
    NodeReturns,
    ResourceFails,
)
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.changes.audit_entries import CertificateRenewed, JoinTokenIssued, UnrecordedCertificateIssued
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.messages import Flag, Listed, Message, parts_of
from clussvc.model.properties.reading import common_values
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.reports import Report
from clussvc.model.resources.cluster_address import cluster_hosts, parse_cluster_address
from clussvc.model.security.risks import Risk, RiskKind, forced_quorum_risk
from clussvc.model.sites import site_of
from clussvc.model.states import NodePhase
from clussvc.model.user_input.channel_settings import HEADERS, host_of_clear_credentials
from clussvc.model.view import LiveView
from clussvc.model.voting.witness import Witness
from clussvc.quorum.membership.timing_advice import advise, recommended_lease_ms
from clussvc.state import updates
from clussvc.state.apply.cluster import set_cluster_properties
from clussvc.state.apply.credentials.certificates import is_revoked
from clussvc.state.nodes.fence_levels import order_questions, requirement_warnings
from clussvc.state.result import Accepted
from clussvc.state.updates import Update
from clussvc.system.codec import config_digest
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.cluster import (
        ClusterAddress,
        ClusterPage,
        ClusterRow,
        ClusterStatus,
        Fingerprint,
        ProgressReport,
        QuorumStatus,
        Simulation,
        Stops,
        TimingReport,
        Tolerance,
        Version,
    )
    from clussvc.api.results.objects import PropertyRow
    from clussvc.api.results.upkeep import IssuedCertificate, RenewedCertificate

TOKEN_VALID_S_MAX = 7 * 86_400
LINES_MAX = 1_000
PAGE_LINES, PAGE_WAIT_MS, PAGE_POLL_MS = 50, 5_000, 100


class ClusterHandler(Handler):
    """The cluster as a whole."""

    @answers(api.cluster.status)
    def status(self) -> ClusterStatus:
        return {
            **dto.cluster_of(self.config, self.access.view()),
            "certificate_ends": dict(self.access.certificate_ends()),
        }

    @answers(api.cluster.version)
    def version(self) -> Version:
        return {
            "cluster": self.config.name,
            "version": __version__,
            "node": self.node(None).name,
            "level": self.config.level,
            "level_max": LEVEL_MAX,
        }

    @makes(api.cluster.upgrade)
    def upgrade(self) -> Update:
        built_in = tuple(each for each in self.access.installed_types() if not each.package)
        self.notes += stranded_notes(self.config, replace(self.config, level=LEVEL_MAX))
        for text, remedy in order_questions(self.config):
            self.risks.append(Risk.of(RiskKind.WEAKENS_PROTECTION, "fence-order", f"{text} {remedy}"))
        return updates.SetLevel(level=LEVEL_MAX, types=built_in)

    @answers(api.cluster.progress)
    def progress(self, operation: str, names: list[str] | None = None, wait_ms: int = 0) -> ProgressReport:
        known = {each.value: each for each in Operation}
        wanted = known.get(operation)
        if wanted is None:
            raise BadArgument(
                "Unknown operation {operation!r}; use one of {known}.", operation=operation[:40], known=Listed(known)
            )
        if wait_ms < 0 or bool(names) == (wanted.kind in ("quorum", "cluster")):
            raise BadArgument(
                "Give the names that {operation!r} applies to, and a wait of 0 ms or more.", operation=operation
            )
        answer = wait_for_operation(
            self.access, lambda: self._progress(wanted, names or []), min(wait_ms, POLL_WAIT_MS_MAX)
        )
        # After a node or the cluster has stopped, no further query is possible.
        return {**answer, "stops": self._stops()} if self.config.kills else answer

    @answers(api.cluster.stops)
    def stops(self) -> Stops:
        return self._stops()

    def _stops(self) -> Stops:
        config = self.config
        return {
            "kills": [*map(encoded, config.kills)],
            "deleted": {
                key: {"name": each.name, "timeout_ms": each.pending_timeout_ms} for key, each in config.deleted.items()
            },
        }

    def _progress(self, operation: Operation, names: list[str]) -> dict[str, Progress]:
        """Return the progress of each object. Deleted objects are skipped, unless only one object was named."""
        config, view = self.config, self.access.view()
        match operation.kind:
            case "group":
                groups = [self.group(names[0])] if len(names) == 1 else filter(None, map(config.group_named, names))
                return {each.name: of_group(config, view, each, operation, wall_ms()) for each in groups}
            case "resource":
                found = (
                    [self.resource(names[0])] if len(names) == 1 else filter(None, map(config.resource_named, names))
                )
                return {each.name: of_resource(config, view, each, operation) for each in found}
            case "node":
                nodes = {name: resolve_name(name, config.node_named, config.nodes.values()) for name in names}
                if operation is Operation.NODE_RESUME:
                    return {name: of_resume(config, view, name, node, wall_ms()) for name, node in nodes.items()}
                return {name: of_node(config, name, node, operation) for name, node in nodes.items()}
            case "cluster":
                return {config.name: of_cluster_stop(config)}
            case _:
                return {config.name: of_quorum(config, view)}

    @answers(api.cluster.quorum)
    def quorum(self) -> QuorumStatus:
        return dto.quorum_of(self.config, self.access.view(), quorum_checks.device_access(self.access))

    @answers(api.cluster.properties)
    def properties(self) -> list[PropertyRow]:
        return [dto.property_of(*pair) for pair in common_values(self.config)]

    @answers(api.cluster.private)
    def private(self) -> list[PropertyRow]:
        return private_rows(self.config, self.config)

    @makes(api.cluster.shut_down)
    def shut_down(self) -> Update:
        for operation in (operation for operation in self.config.operations if not operation.ended):
            text = (
                f"Operation {operation.number} ({operation.description}) is running. The stop may make it fail;"
                " otherwise it continues when the cluster starts."
            )
            self.risks.append(Risk.of(RiskKind.STOPS_SERVICE, "interrupts-operation", text))
        stops = tuple(updates.StopNode(node=node.id) for node in self.config.nodes.values() if node.up)
        return updates.Batch(updates=stops, whole=True)

    @makes(api.cluster.set_properties)
    def set_properties(self, assigned: list[Assigned], reset: list[str]) -> Update:
        update = updates.SetClusterProperties(common=common_changes_of(self.config, assigned, reset), quicker=True)
        if isinstance(preview := set_cluster_properties(self.config, update), Accepted):
            raise_if_refused(quorum_checks.timing_refusal(self.access, preview.config.timing))
            if preview.config.fencing_required and "fencingrequired" in map(str.casefold, update.common):
                self.notes += requirement_warnings(preview.config)
            self.notes += stranded_notes(self.config, preview.config)
            if preview.config.fencing_tie_breaker and not self.config.fencing_tie_breaker:
                raise_if_refused(power_refusal(self.access, self.config.fence_devices.values()))
                self.notes += [f"{each}." for each in tie_warnings(preview.config)]
        return update

    @makes(api.cluster.set_quorum)
    def set_quorum(self, kind: str, max_log_kb: int, hold_ms: int = 0, place: str = "", force: bool = False) -> Update:
        known = {each.value: each for each in QuorumKind}
        if kind and kind not in known:
            raise BadArgument("Unknown quorum type {kind!r}; use one of {known}.", kind=kind, known=Listed(known))
        present = self.config.quorum
        wanted = known[kind] if kind else QuorumKind.DISK if place else present.kind
        if place and wanted is not QuorumKind.DISK:
            raise BadArgument("A {wanted} has no path; omit {option}.", wanted=wanted.value, option=Flag("path"))
        if wanted is QuorumKind.LOCAL:
            raise_if_refused(quorum_checks.local_quorum_refusal(self.access))
        same = wanted is present.kind if not place else False
        if not place and wanted is QuorumKind.DISK and same and hold_ms:
            self._check_leases(replace(present, hold_ms=max(0, hold_ms)))
        if same or (wanted is not QuorumKind.DISK and present.replicated):
            return updates.SetQuorum(kind=known[kind] if kind else None, max_log_kb=max_log_kb, hold_ms=hold_ms)
        where = {QuorumKind.MAJORITY: "majority", QuorumKind.LOCAL: "local"}.get(wanted, place or "auto")
        self._check_before_preparing(Quorum(kind=wanted, hold_ms=max(0, hold_ms)))
        claimed = self._claimed_disks(where) if wanted is QuorumKind.DISK else {}
        try:
            quorum = self.access.choose_quorum(
                place=where, max_log_kb=max_log_kb, hold_ms=hold_ms, erase=force, claimed=claimed
            )
        except ClusterError as error:
            refusal = reports.quorum_cannot_become(present.kind.value, wanted.value, _as_clause(error.message))
            raise Refused(replace(refusal, message=error.message) if error.code == refusal.code else refusal) from error
        if quorum.disk == present.disk and quorum.on_disk:
            return updates.SetQuorum(max_log_kb=max_log_kb, hold_ms=hold_ms)
        if quorum.on_disk:
            self.notes += quorum_checks.disk_warnings(self.access, quorum)
        return updates.SetQuorum(quorum=quorum, voters_version=self.config.voters_version)

    @answers(api.cluster.check_quorum_disk)
    def check_quorum_disk(self, place: str, force: bool = False) -> str:
        self.access.check_quorum_disk(place=place, erase=force, claimed=self._claimed_disks(place))
        return self.config.node_name(self.access.node_id())

    def _claimed_disks(self, place: str) -> dict[str, str]:
        """Return the resource for each name of a disk. Refuses a ``place`` that is one of them."""
        return raise_if_refused(reserved_for_resources(self.access, self.config, place))

    @answers(api.cluster.force_quorum)
    def force_quorum(self, node_name: str) -> str:
        node = self.node(node_name)
        if not node_name or node.id != self.access.node_id() or self.access.view().read_only_switch != "fixquorum":
            raise BadArgument("Name the node that you contact, which must have been started with fixquorum.")
        if not self.caller.local:
            # Without quorum, this node may not know that the caller's certificate was revoked.
            raise BadArgument("Quorum can only be forced locally; run the command on {node}.", node=node.name)
        self.require_accepted(forced_quorum_risk([node.name]))
        self.access.audit("force_quorum", f"A forced quorum on {node.name} was requested.", self.author, warning=True)
        self.access.force_quorum()
        return node.name

    def _check_before_preparing(self, wanted: Quorum) -> None:
        """Refuse now what would otherwise be refused after the disk has been written."""
        raise_if_refused(quorum_checks.refusal_without_quorum(self.access))
        if node := quorum_checks.unreachable_node(self.access):
            reason = f"{node} is unreachable; wait until it answers or has been declared down"
            raise Refused(reports.quorum_cannot_become(self.config.quorum.kind.value, wanted.kind.value, reason))
        self._check_leases(wanted)

    def _check_leases(self, wanted: Quorum) -> None:
        raise_if_refused(quorum_checks.timing_refusal(self.access, wanted.timing_of(self.config.timing.profile)))

    @makes(api.cluster.renew_log)
    def renew_log(self) -> Update:
        present = self.config.quorum
        if not present.replicated:
            raise BadArgument("A {kind} has no Raft log to renew.", kind=present.kind.value)
        quorum = Quorum(kind=present.kind, generation=present.generation + 1)
        return updates.SetQuorum(quorum=quorum, voters_version=self.config.voters_version, anew=True)

    @makes(api.cluster.set_witness)
    def set_witness(self, path: str, force: bool = False) -> Update | DeferredUpdate:
        if path:
            return self._new_witness(path, "", force=force)
        if not self.config.witness.path:
            raise Refused(not_found("The cluster has no witness.{unchanged}", cluster=self.config.name))
        self.risks += witness_choice.removal_risks(self.config)
        return updates.SetWitness(path="", token="")

    @makes(api.cluster.set_witness_store)
    def set_witness_store(self, url: str, credential: str, force: bool = False) -> Update | DeferredUpdate:
        if url:
            return self._new_witness(url, credential, force=force)
        return raise_if_refused(witness_choice.choose_credential(self.access, credential, self._consent(force)))

    def _consent(self, force: bool) -> witness_choice.Consent:
        return (lambda _: None) if force else self.require_accepted

    def _new_witness(self, path: str, credential: str, *, force: bool) -> DeferredUpdate:
        def prepared(identifier: str) -> Update:
            witness = Witness(path=path, token=hashlib.blake2b(identifier.encode(), digest_size=8).hexdigest())
            return raise_if_refused(
                witness_choice.choose_witness(self.access, witness, credential, self.notes, self._consent(force))
            )

        return DeferredUpdate(prepared)

    @makes(api.cluster.set_private)
    def set_private(self, assigned: list[Assigned], reset: list[str]) -> Update:
        update = updates.SetClusterProperties(private=private_changes_of(self.config, assigned, reset))
        if isinstance(preview := set_cluster_properties(self.config, update), Accepted):
            self.risks += _web_hook_risks(self.config, preview.config)
        return update

    @makes(api.cluster.rename)
    def rename(self, new_name: str) -> Update | DeferredUpdate:
        rename = updates.Rename(kind="cluster", id="", name=self.new_name("cluster", new_name))
        changes = list(cluster_address.renaming(self.config, rename.name))
        if not changes:
            return rename

        def build(identifier: str) -> Update:
            batch = self.prepare_batch(DryRun(self.access), changes, identifier)
            return replace(batch, updates=(rename, *batch.updates))

        return DeferredUpdate(build)

    @answers(api.cluster.address)
    def address(self) -> ClusterAddress:
        config = self.access.config()
        hosts = cluster_hosts(config)
        return {
            "addresses": list(hosts.addresses),
            "names": list(hosts.names),
            "group": cluster_address.group_name(config),
            "nodes": dto.admin_addresses(config),
        }

    @makes(api.cluster.set_address)
    def set_address(self, address: str, interface: str = "", name: str = "") -> DeferredUpdate:
        try:
            parsed = parse_cluster_address(address)
        except ClusterError as error:
            raise BadArgument("{problem}", problem=error.message) from error
        if len({node.admin_port for node in self.config.nodes.values()}) > 1:
            self.notes.append(
                "The nodes differ in admin_port, so the port at the cluster address depends on its owner."
            )
        return self.batch_of(list(cluster_address.setting(self.config, parsed, interface, name)))

    @makes(api.cluster.remove_address)
    def remove_address(self) -> DeferredUpdate:
        changes = list(cluster_address.removal(self.config))
        if not changes:
            raise Refused(not_found("The cluster has no address of its own.{unchanged}", cluster=self.config.name))
        return self.batch_of(changes)

    @makes(api.cluster.change_many)
    def change_many(self, changes: list[Change]) -> DeferredUpdate:
        return self.batch_of(changes)

    @answers(api.cluster.make_join_token)
    def make_join_token(self, node_name: str, valid_s: int, addresses: list[str] | None = None) -> str:
        if not 1 <= valid_s <= TOKEN_VALID_S_MAX:
            raise BadArgument("A token can be valid for 1 to {limit} seconds.", limit=TOKEN_VALID_S_MAX)
        self.require_quorum_if_remote("A join token")
        raise_if_refused(taken_name_refusal(self.config, node_name))
        if addresses:
            raise_if_refused(new_address_refusal(self.config, node_name, addresses, self.node(None).port))
        created = raise_if_refused(self.access.make_join_token(node_name=node_name, valid_s=valid_s))
        self.access.audit("join_token", JoinTokenIssued(node=node_name or ""), self.author)
        return created

    @answers(api.cluster.make_admin_certificate)
    def make_admin_certificate(self, name: str, role: str) -> IssuedCertificate:
        found = find_role(role)
        if found is None:
            known = ", ".join(each.word for each in Role)
            raise BadArgument("There is no role {role!r}; the roles are: {known}.", role=role, known=known)
        if not name or len(name) > 64 or not name.isprintable() or "/" in name:
            raise Refused(reports.bad_name("administrator", name, "use 1 to 64 printable characters without '/'"))
        self.require_quorum_if_remote("A certificate")
        created = self.access.make_admin_certificate(name=name, role=found.word)
        if self.access.view().holds_quorum or not self.caller.local:
            refusal = self._record_certificate(name, created["id"], found.word, created["certificate"])
            if refusal is not None and (refusal.code == "limit-reached" or not self.caller.local):
                raise Refused(refusal)
        if is_revoked(self.config, name, created["id"]):
            raise BadArgument(
                "A new certificate for {name} is valid only if the cluster records it, which needs quorum.", name=name
            )
        if all(each.key != created["id"] for each in self.config.certificates):
            message = UnrecordedCertificateIssued(key=created["id"], name=name, role=found.word)
            self.access.audit("certificate", message, self.author)
        port = self.node(None).admin_port
        hosts = (f"[{address}]" if ":" in address else address for address in cluster_hosts(self.config).addresses)
        floating = [f"{host}:{port}" for host in hosts if port]
        return {
            "cluster": self.config.name,
            "certificate": created["certificate"],
            "id": created["id"],
            "key": created["key"],
            "ca": created["ca"],
            "addresses": "\n".join([*dto.admin_addresses(self.config), *floating]),
        }

    @answers(api.cluster.renew_certificate)
    def renew_certificate(self) -> RenewedCertificate:
        if not self.caller.certificate:
            raise BadArgument("A local caller has no certificate to renew.")
        self.require_quorum_if_remote("A renewed certificate")
        renewed = self.access.renew_admin_certificate(self.caller.certificate)
        self.access.audit("certificate", CertificateRenewed(key=self.caller.key), self.author)
        known = next((each for each in self.config.certificates if each.key == self.caller.key), None)
        if known is not None:
            self._record_certificate(known.name, known.key, known.role, renewed["certificate"])
        return {"certificate": renewed["certificate"], "ca": renewed["ca"]}

    def _record_certificate(self, name: str, key: str, role: str, certificate: str) -> Report | None:
        try:
            expires_ms = expiry_ms_of(certificate)
        except ValueError:
            expires_ms = 0
        existing = key == self.caller.key
        update = updates.RecordCertificate(name=name, key=key, role=role, expires_ms=expires_ms, existing=existing)
        return self.execute(update, None)

    @answers(api.cluster.what_if)
    def what_if(self, kind: str, event: str, name: str, to: str | None = None) -> Simulation:
        config = self.config
        hypothesis = self._hypothesis(kind, event, name, to)
        return encoded(checked_simulation(self.access, config, hypothesis, wall_ms()))

    @answers(api.cluster.any_node_may_fail)
    def any_node_may_fail(self) -> Tolerance:
        return self._tolerance("node")

    @answers(api.cluster.any_may_fail)
    def any_may_fail(self, kind: str, check_now: bool = True) -> Tolerance:
        if kind not in ("node", "network", "site"):
            raise BadArgument("Use 'any node', 'any network' or 'any site'.")
        return self._tolerance(kind, check_now=check_now)

    def _tolerance(self, kind: str, *, check_now: bool = True) -> Tolerance:
        def analyze() -> Resilience:
            config = self.config
            checked = check_all(self.access, config) if check_now else Checked(config=config)
            found = tolerates_failure(config, kind, now_ms=wall_ms(), checked=checked.config)
            unchecked = checked.unchecked
            without = [each.name for each in config.nodes.values() if not site_of(each)]
            if kind == "site" and 0 < len(without) < len(config.nodes):
                unchecked += (f"Not checked, because they have no Site: {', '.join(without)}.",)
            groups = without_instances(config.groups.values()) if kind == "node" and check_now else []
            outages = expected_outages(config, groups, wall_ms())
            data = assessment.data.at_risk(groups)
            return replace(found, unchecked=unchecked, outages=tuple(outages.values()), data=data)

        assessment = assess(self.access, self.config, self.access.view())
        return encoded(tolerance(assessment, analyze))

    @answers(api.cluster.next_page)
    def next_page(self, index: int, holds_quorum: bool, matching: str = "") -> ClusterPage:
        self._wait_for_change(index, holds_quorum)
        view, config = self.access.view(), self.config
        changed = view.index != index or _may_differ_from_log(view)
        page = overview(assess(self.access, config, view), lines_max=PAGE_LINES, matching=matching) if changed else None
        return {**dto.cluster_of(config, view), "page": page}

    @answers(api.cluster.next_status)
    def next_status(self, index: int, holds_quorum: bool) -> ClusterRow:
        self._wait_for_change(index, holds_quorum)
        return dto.cluster_of(self.config, self.access.view())

    def _wait_for_change(self, index: int, holds_quorum: bool) -> None:
        for _ in range(PAGE_WAIT_MS // PAGE_POLL_MS):
            view = self.access.view()
            if (view.index, view.holds_quorum) != (index, holds_quorum):
                return
            self.access.wait_for_index(index + 1, PAGE_POLL_MS)

    @answers(api.cluster.overview)
    def overview(self, lines: int = 200, unless: int = -1) -> ClusterPage:
        if not 0 <= lines <= LINES_MAX:
            raise BadArgument("Request 0 to {limit} lines.", limit=LINES_MAX)
        view, config = self.access.view(), self.config
        page = None
        if view.index != unless or _may_differ_from_log(view):
            outlook = recent_tolerance(self.access, config, found := assess(self.access, config, view))
            page = overview(found, lines_max=lines)
            page["any_node_may_fail"] = encoded(outlook)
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
                    raise BadArgument(f"Unknown site; the sites are: {there}." if there else NO_SITES)
                return found[name.casefold()]
            case ("group", "moveto"):
                return GroupMoved(group=self.group(name).id, to=self.node(to).id if to else None)
            case ("resource", "fail"):
                return ResourceFails(resource=self.resource(name).id)
        known = "node NAME down|pause|resume|up, network|site NAME down, group NAME moveto [NODE], resource NAME fail"
        raise BadArgument(
            "{kind} {event} cannot be simulated; use one of: {known}.", kind=kind, event=event, known=known
        )

    @answers(api.cluster.fingerprint)
    def fingerprint(self) -> Fingerprint:
        return {"index": self.access.view().index, "sha256": config_digest(self.config)}

    @answers(api.cluster.measure_timing)
    def measure_timing(self) -> TimingReport:
        measured = self.access.measure_timing()
        advice = advise(measured)
        return {
            "node": self.config.node_name(self.access.node_id()),
            "profile": self.config.timing.setting,
            "lease_ms": self.config.timing.lease_ms,
            "lease_because": self.config.lease_because,
            "recommended_lease_ms": recommended_lease_ms(measured),
            "interval_ms": measured.interval_ms,
            "sender_late_ms": measured.sender_late_ms,
            "core_late_ms": measured.core_late_ms,
            "gaps_ms": dict(measured.gaps_ms),
            "round_trips_ms": dict(measured.round_trips_ms),
            "profiles": [{"profile": one.profile, "fits": one.fits, "because": one.because} for one in advice],
            "recommended": next((one.profile for one in advice if one.fits), ""),
        }

    @answers(api.cluster.statistics)
    def statistics(self) -> dict[str, int | str]:
        return dict(self.access.statistics())


def _as_clause(text: str) -> Message:
    """Return a text without its full stop, and keep the options that it names."""
    *parts, last = (part for part in parts_of(text) if part)
    return Message.of_parts([*parts, last.rstrip(".") if isinstance(last, str) else last], {})


def _may_differ_from_log(view: LiveView) -> bool:
    """Return whether a suspension or a link fault may have begun or ended without a new log entry."""
    return bool(view.suspended or view.links) or view.phase is not NodePhase.MEMBER


def _web_hook_risks(before: Config, after: Config) -> list[Risk]:
    """Return the risk of a web hook that begins to send credentials to a host in clear. Its URL is a secret."""
    old_host = host_of_clear_credentials(before.setting("NotifyWebhook"), before.setting(HEADERS))
    new_host = host_of_clear_credentials(after.setting("NotifyWebhook"), after.setting(HEADERS))
    if new_host in ("", old_host):
        return []
    text = f"NotifyWebhook starts with http://, so its login and {HEADERS} would be sent unencrypted. Use https://."
    return [Risk.of(RiskKind.WEAKENS_PROTECTION, "webhook-unencrypted", text)]
