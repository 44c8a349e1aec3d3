"""The API object Insight: explanations, validation, diagnosis, and the service logs of all nodes."""

from __future__ import annotations

import contextlib
import difflib
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Final, cast

from clussvc import api
from clussvc.admin.checks.probes import find_adoption
from clussvc.admin.checks.targets import check_others, recheck_unready
from clussvc.admin.console_sessions import LINK
from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.admin.handlers.dispatch import answers
from clussvc.admin.handlers.support import object_filter, service_logs
from clussvc.admin.handlers.support.downtime import DowntimeReports
from clussvc.admin.handlers.support.evidence import EvidenceCollector, Sections
from clussvc.admin.handlers.support.probes import probe_cluster, probe_groups, with_firewalls, with_hosts
from clussvc.admin.roles import Role
from clussvc.admin.views.health import assess, assess_with_history, recent_tolerance
from clussvc.api.requests import encoded
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.explain import present
from clussvc.diagnostics.explain.causes import own_problems, underlying_problems
from clussvc.diagnostics.explain.network_loss import describe_network
from clussvc.diagnostics.history import operations, past, patterns
from clussvc.diagnostics.observed import is_current, nodes_without_lease, unreachable_nodes
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.diagnostics.snapshot import NO_PROBES, Probes
from clussvc.diagnostics.status.report import cluster_report, problem_rows
from clussvc.diagnostics.validate import report
from clussvc.diagnostics.validate.rows import finding_row
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.facts.changes.audit_entries import ConsoleLinkIssued
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.groups import Group, configured_name
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.table import OutageQuery
from clussvc.model.problems import Level, Problem
from clussvc.model.records import HistoryEntry, Selection
from clussvc.model.resources.resource_type import claimed
from clussvc.model.service_log.lines import format_time
from clussvc.model.states import ResourceState
from clussvc.model.suggestions import Advice, command
from clussvc.model.tags import tag_of
from clussvc.state.paths.implied import (
    with_implied,
)
from clussvc.state.undo_marks import UNDOS, Undos
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.health import ClusterReport
    from clussvc.api.results.history import (
        AdoptionPlan,
        AvailabilityReport,
        Explained,
        FindingRow,
        IncidentReport,
        LogPage,
        Outages,
        ResourceNeeds,
        ShutdownCheck,
    )
    from clussvc.api.results.upkeep import ConsoleLink

DAY_MS: Final = 86_400_000
SHOWN_MAX: Final = 10
LINES_MAX: Final = 10_000
CHECKED_RESOURCES_MAX: Final = 100
"""With more resources, the explanation of the cluster leaves their checks on each node to validation."""
ABOUT: Final = ("", "outage", "changes", "refusals")
KINDS: Final = ("group", "resource", "node", "network")
"""The kinds of objects, in the order in which a name is looked up."""


class InsightHandler(Handler):
    """Explanations and troubleshooting."""

    @answers(api.insight.health)
    def health(self, lines_max: int = 200, matching: str = "") -> ClusterReport:
        if not 0 <= lines_max <= LINES_MAX:
            raise BadArgument("Request 0 to {limit} lines.", limit=LINES_MAX)
        config = self.config
        found = assess_with_history(self.access, config)
        tolerance = recent_tolerance(self.access, config, found)
        risk = next(iter(tolerance.because), "")
        return cluster_report(
            found, lines_max=lines_max, matching=matching, tolerates_node_failure=tolerance.safe, risk=risk
        )

    @answers(api.insight.explain)
    def explain(self, name: str = "", about: str = "", at_ms: int = 0, node: str = "", kind: str = "") -> Explained:
        if about not in ABOUT or at_ms < 0:
            raise BadArgument(
                "'about' must be one of {about} or empty, and the time must be after 1970.", about=Listed(ABOUT[1:])
            )
        with self._explaining_deletion(name):
            target = self._find_object(name, kind) if name else None
        problems: list[Problem] = []
        if at_ms or (about and (target or about != "outage")):
            parts = self._explain_past(target, about, at_ms)
        elif target is None:
            is_small = len(self.config.resources) <= CHECKED_RESOURCES_MAX
            probes = probe_cluster(self.access, self.config, with_devices=self._is_administrator, with_owners=is_small)
            found = assess_with_history(self.access, self.config, probes=probes)
            results = report.validate(found)
            parts = list(present.describe_cluster(found, results))
            problems = [problem for problem in results if problem.level is not Level.PASS]
        else:
            found = self._assess_object(target, with_readiness=bool(node))
            parts = self._explain_present(found, target, node)
            problems = list(own_problems(found, target))
            problems += underlying_problems(found, problems)
        result = _explained(tag_of(type(target)).lower() if target else "cluster", parts)
        if problems:
            result["problems"] = problem_rows(problems)
        is_outage = about == "outage" or (at_ms and not about)
        if is_outage and isinstance(target, Group | Resource | Node):
            result["outages"] = [*map(encoded, self._evidence.outages_of(target, at_ms))]
        notes = list(self._namesakes(name, result["kind"])) if target and not kind else []
        if not about and not at_ms and not node and isinstance(target, Group | None):
            notes += past.point_to_recent_outage(self.config, target, wall_ms())
        return {**result, "notes": notes} if notes else result

    def _namesakes(self, name: str, chosen: str) -> Iterator[str]:
        """Point out the objects of other kinds that have the same name."""
        for kind in (each for each in KINDS if each != chosen):
            with contextlib.suppress(Refused):
                other = self._find_object(name, kind).name
                yield (
                    f"{other} is the name of both a {chosen} and a {kind}, and this explains the {chosen}. "
                    f"For the {kind}, run: {command('explain', kind, other)}"
                )

    @answers(api.insight.shutdown_check)
    def shutdown_check(self, name: str) -> ShutdownCheck:
        node = self.node(name)
        if not self.access.view().holds_quorum:
            return {"safe": False, "sentences": [f"{self.node(None).name} has no quorum; ask another node."]}
        sentences = self._shutdown_sentences(node) if node.up else [f"{node.name} is already down."]
        return {"safe": present.unsafe_shutdown(node) not in sentences, "sentences": sentences}

    def _is_known_to_be_up(self, node: Node) -> bool:
        return node.up and is_current(self.access.view()) and not self._evidence.describe_contact(node)

    def _last_move_ms(self, name: str) -> int | None:
        return self._downtime.last_move_ms(self.group(name))

    def _shutdown_sentences(self, node: Node) -> list[str]:
        # The simulation would count on the vote and the capacity of a node that is unreachable but not yet down.
        if others := sorted(unreachable_nodes(self.config, self.access.view()) - {node.id}):
            reasons = (
                f"{self.config.node_name(each)} is unreachable; wait until it answers or has been declared down."
                for each in others
            )
            return [present.unsafe_shutdown(node), *reasons]
        for other in nodes_without_lease(self.config, self.access.view()):
            if other != node.id:
                return [present.unsafe_shutdown(node), f"{self.config.node_name(other)} holds no lease."]
        if reason := indispensable_nodes(self.config, self.access.view()).get(node.id):
            return [present.unsafe_shutdown(node), reason]
        stored = self.config
        checked = check_others(self.access, stored, node)
        sentences = present.describe_shutdown(checked.config, node, wall_ms(), stored, self._last_move_ms)
        return [*sentences, *checked.unchecked]

    def _find_object(self, name: str, kind: str) -> Group | Resource | Node | Network:
        for word in KINDS:
            with contextlib.suppress(*(() if kind else (Refused,))):
                if kind in ("", word):
                    found: Group | Resource | Node | Network = getattr(self, word)(name)
                    return found
        config = self.config
        named: list[Group | Resource | Node | Network] = [*config.networks.values(), *config.nodes.values()]
        named += (*config.resources.values(), *config.groups.values())
        known = {each.name.casefold(): each.name for each in named}
        near = difflib.get_close_matches(name.casefold()[:80], known, 1)
        remedy = f"did you mean {known[near[0]]!r}?" if near else "'cluster status' shows the nodes and groups."
        message = Message("There is no group, resource, node or network {name!r}; {remedy}", name=name, remedy=remedy)
        raise Refused(replace(reports.group_not_found(name), message=message))

    def _assess_object(self, target: Group | Resource | Node | Network, *, with_readiness: bool) -> Assessment:
        config = self.config
        if isinstance(target, Node | Network):
            return assess(self.access, config, self.access.view())
        group, probes = target if isinstance(target, Group) else config.groups[target.group], NO_PROBES
        if is_current(self.access.view()):
            config = recheck_unready(self.access, config, group)
            if with_readiness:
                question = {"topic": "ready", "groups": [group.instance_of or group.id]}
                probes = Probes(ready=self.access.inquire(question))
        return assess_with_history(self.access, config, group, probes)

    def _explain_present(self, found: Assessment, target: Group | Resource | Node | Network, node: str) -> Sections:
        if isinstance(target, Network):
            return [("", list(describe_network(self.config, target, wall_ms())))]
        if isinstance(target, Node):
            history, problems = self._evidence.explain_node(target, 0), present.describe_node(found, target)
            if self._is_known_to_be_up(target):
                return [("", self._shutdown_sentences(target)), *problems, ("History:", history)]
            return [("", [*self._evidence.describe_contact(target), *history]), *problems]
        group = target if isinstance(target, Group) else found.config.groups[target.group]
        if not found.is_current:
            return [("", list(present.describe_problems(own_problems(found, target))))]
        if node:
            return [("", list(present.describe_placement(found, group, self.node(node))))]
        if isinstance(target, Resource):
            return [("", _first_lines([*present.describe_resource(found, target)], 4 * SHOWN_MAX))]
        return [("", _first_lines([*present.describe_group_problems(found, group)], 4 * SHOWN_MAX))]

    def _explain_past(self, target: Group | Resource | Node | Network | None, about: str, at_ms: int) -> Sections:
        config, evidence = self.config, self._evidence
        if about == "refusals":
            return [("", self._refusals(target.name if target else "", at_ms or wall_ms()))]
        if about == "changes":
            return self._changes(target, at_ms)
        if target is None:
            return [("Last events up to that time:", self._last(Selection(until_ms=at_ms)))]
        if isinstance(target, Network):
            return [("", self._last(Selection(objects=(target.name,), until_ms=at_ms)))]
        if isinstance(target, Node):
            contact = [] if at_ms else evidence.describe_contact(target)
            return [("", [*contact, *evidence.explain_node(target, at_ms)])]
        group = target if isinstance(target, Group) else config.groups[target.group]
        instances = config.instances_of(group.id) or [group]
        parts = [part for instance in instances[:SHOWN_MAX] for part in evidence.explain_group(instance, at_ms)]
        if instances[SHOWN_MAX:]:
            parts.append(("", [f"Only {SHOWN_MAX} of {len(instances)} instances are explained."]))
        return parts

    def _last(self, only: Selection) -> list[str]:
        found = self.access.history(after=0, limit=SHOWN_MAX, only=replace(only, newest=True))
        lines = [f"{format_time(each.at_ms)}: {each.record.message}" for each in found]
        notes = self._evidence.describe_missing(only, found[0].cursor if len(found) == SHOWN_MAX else 0)
        return lines + notes or ["There are no events up to that time."]

    def _changes(self, target: Group | Resource | Node | Network | None, at_ms: int) -> Sections:
        names = self._evidence.names(tag_of(type(target)).lower(), [target.name]) if target else ()
        names += tuple(each.name for each in self.config.resources_of(target.id)) if isinstance(target, Group) else ()
        if isinstance(target, Group | Resource) and target.instance_of is not None:
            names += tuple(map(configured_name, names))
        searched = self._evidence.member_names(target) if isinstance(target, Group) else names
        entries = self._evidence.newest(Selection(objects=searched, numbered=True, until_ms=at_ms))
        if isinstance(target, Group):
            entries = self._evidence.changes_of(target, entries)
        attributes = self._attribute_events(target, at_ms) if isinstance(target, Group | Resource) else []
        entries = sorted([*entries, *attributes], key=lambda each: each.cursor)
        failing = [] if at_ms else self._failing(target)
        suspects = self._evidence.suspects(failing[:SHOWN_MAX])
        others = past.by_relevance(past.settings_changed(entries, creations=True), failing, suspects)
        undos = Undos(self._evidence.newest(replace(UNDOS, until_ms=at_ms)))
        changes = [past.describe_suspect(suspect) for suspect in suspects]
        reverts = {past.reverted_by(entry, change, entries) for entry, change in others[: 2 * SHOWN_MAX]}
        for entry, change in others[:SHOWN_MAX]:
            undone_by = undos.undone_by(entry.cursor) or past.reverted_by(entry, change, entries)
            changes.append(past.describe_change(entry, change, undone_by, is_revert=entry.cursor in reverts))
        if others[SHOWN_MAX:]:
            changes.append(_omission(len(others) - SHOWN_MAX))
        if isinstance(target, Group | Resource):
            names += operations.related_names(self.config, target)
        requests = self._evidence.newest(Selection(objects=names, names=operations.EVENTS, until_ms=at_ms))
        transient = [each for each in attributes if not each.record.changes]
        requests = sorted([*requests, *transient], key=lambda each: each.cursor)
        requested = [operations.describe_operation(each) for each in reversed(requests) if each.record.author.who]
        notes = self._evidence.describe_missing(Selection(until_ms=at_ms))
        nothing = (
            "No matching changes were found on this node."
            if notes
            else "The event history records no matching changes."
        )
        return [
            ("", (changes or [nothing]) + notes),
            ("Operations, newest first:", _first_lines(requested, SHOWN_MAX)),
        ]

    def _attribute_events(self, target: Group | Resource, at_ms: int) -> list[HistoryEntry]:
        """Return the changes of the node attributes that decide where the target may run."""
        names = operations.tested_attributes(self.config, target)
        events = self._evidence.newest(Selection(names=(operations.ATTRIBUTES_EVENT,), until_ms=at_ms)) if names else ()
        return [*operations.about_attributes(events, names)]

    def _failing(self, target: Group | Resource | Node | Network | None) -> list[str]:
        """Return the names of the target's resources that have failed and are not online again."""
        return [
            each.name
            for each in self.config.resources.values()
            if target is None or target.id in (each.id, each.group)
            if each.state is ResourceState.FAILED
            or (each.state is not ResourceState.ONLINE and any(not one.recovered for one in each.failures))
        ]

    def _refusals(self, name: str, until_ms: int) -> list[str]:
        self.require(Role.OPERATOR)
        logs = self._evidence.logs(until_ms - DAY_MS, until_ms, newest=True)
        lines = [line for log in logs.values() for line in log]
        sentences = [f"{format_time(each.at_ms)}: {each.message}." for each in lines if each.event == "admin.refused"]
        found = sorted((each for each in sentences if name.casefold() in each.casefold()), reverse=True)
        return _first_lines(found, SHOWN_MAX) or ["No change was refused in the preceding 24 hours."]

    @answers(api.insight.adoption)
    def adoption(self, groups: list[str] | None = None) -> AdoptionPlan:
        return encoded(find_adoption(self.access, [self.group(each) for each in groups or ()]))

    @answers(api.insight.missing_agents)
    def missing_agents(self, agents: list[str]) -> dict[str, list[str]]:
        answers = self.access.inquire({"topic": "agents", "agents": agents})
        return {node: each["missing"] for node, each in answers.items() if "missing" in each}

    @answers(api.insight.validate)
    def validate(self, groups: list[str] | None = None) -> list[FindingRow]:
        config, is_administrator = self.config, self._is_administrator
        if groups:
            probes = probe_groups(self.access, config, [self.group(name).id for name in groups])
            probes = with_firewalls(self.access, config, probes)
        else:
            probes = probe_cluster(self.access, config, with_devices=is_administrator, with_owners=True)
            probes = with_hosts(self.access, probes, with_paths=is_administrator)
        return [*map(finding_row, report.validate(assess_with_history(self.access, self.config, probes=probes)))]

    @property
    def _is_administrator(self) -> bool:
        return self.caller.role is Role.ADMINISTRATOR

    @answers(api.insight.diagnose)
    def diagnose(self, since_ms: int = 0) -> list[FindingRow]:
        since_ms = since_ms or wall_ms() - 7 * DAY_MS
        # Each kind of event has its own limit, so that a frequent one hides no other.
        kinds = (Selection(names=(name,), since_ms=since_ms) for name in patterns.KNOWN_PATTERNS)
        history = sorted((entry for only in kinds for entry in self._evidence.newest(only)), key=lambda e: e.cursor)
        lines = (line for log in self._evidence.logs(since_ms, wall_ms(), newest=True).values() for line in log)
        farms = tuple(group.id for group in self.config.parallel_groups)
        rows = self.access.outages(OutageQuery(subjects=farms, since_ms=since_ms)).rows if farms else ()
        problems = list(patterns.diagnose(history, lines, (row.outage for row in rows)))
        view = self.access.view()
        if view.network_fault and not view.holds_quorum:
            lasting = [
                problem for problem in assess(self.access, self.config, view).problems if problem.code == "no-quorum"
            ]
            problems[:0] = (replace(problem, area="network") for problem in lasting)
        return [*map(finding_row, problems)]

    @answers(api.insight.outages)
    def outages(self, since_ms: int = 0, until_ms: int = 0, object: str = "") -> list[Outages]:
        subjects = object_filter.outage_subjects(self.config, object) if object else ()
        if object and not subjects:
            return []
        return [*map(encoded, self._downtime.timeline(since_ms, until_ms, subjects))]

    @answers(api.insight.incidents)
    def incidents(self, since_ms: int = 0, until_ms: int = 0) -> IncidentReport:
        now_ms = wall_ms()
        until_ms = min(until_ms or now_ms, now_ms)
        since_ms = since_ms or max(0, until_ms - DAY_MS)
        if not 0 <= since_ms < until_ms:
            raise BadArgument("The period must begin in the past, and before its end.")
        return self._downtime.incidents(since_ms, until_ms)

    @answers(api.insight.availability)
    def availability(
        self, since_ms: int = 0, until_ms: int = 0, group: str = "", object: str = ""
    ) -> AvailabilityReport:
        config, now_ms = self.config, wall_ms()
        until_ms = min(until_ms or now_ms, now_ms)
        since_ms = since_ms or until_ms - 30 * DAY_MS
        if not 0 <= since_ms < until_ms:
            raise BadArgument(_period_problem(since_ms, until_ms, now_ms))
        if group:
            with self._explaining_deletion(group):
                chosen = self.group(group)
            groups = [chosen, *config.instances_of(chosen.id)]
        else:
            groups = [known for known in config.groups.values() if known.instance_of is None]
        if object:
            matching = object_filter.matching_groups(config, object)
            groups = [known for known in groups if known in matching] or ([] if group else matching)
        result = DowntimeReports(self.access, now_ms).availability(groups, since_ms, until_ms)
        if not group and not object:
            empty = {known.name for known in groups if not any(config.resources_of(known.id))}
            result["groups"] = [
                row for row in result["groups"] if row["name"] not in empty or row["percent"] is not None
            ]
            deleted = [change.name for change in self._downtime.deletions(since_ms)]
            if deleted:
                more = " and others" if deleted[SHOWN_MAX:] else ""
                result["notes"].append(f"Deleted groups are not reported: {', '.join(deleted[:SHOWN_MAX])}{more}.")
        return result

    @contextlib.contextmanager
    def _explaining_deletion(self, name: str) -> Iterator[None]:
        """Add to the refusal of an unknown group that it was deleted, if so."""
        try:
            yield
        except Refused as refusal:
            deletions = [change for change in self._downtime.deletions(0) if change.name.casefold() == name.casefold()]
            if not deletions or refusal.report.code != reports.group_not_found(name).code:
                raise
            message = Message(
                "Group {name} was deleted at {time}, and deleted groups are not reported. "
                "'cluster events list' shows the remaining events.",
                name=deletions[-1].name,
                time=format_time(deletions[-1].at_ms),
            )
            raise Refused(replace(refusal.report, message=message)) from None

    @answers(api.insight.dependencies)
    def dependencies(self, group: str | None = None) -> list[ResourceNeeds]:
        config = self.config
        found = config.resources_of(self.group(group).id) if group else config.resources.values()
        return [
            {
                "name": each.name,
                "type": each.type,
                "state": "" if config.groups[each.group].parallel else each.state.value,
                "group": config.groups[each.group].name,
                "node": config.node_name(config.groups[each.group].owned),
                "needs": [config.resources[below].name for below in with_implied(config, each).depends_on],
                "disks": [
                    text for claim, text in claimed(self.type_info(each.type), each.private) if claim.kind == "disk"
                ],
            }
            for each in found
        ]

    @answers(api.insight.log)
    def log(
        self,
        node: str,
        since_ms: int,
        until_ms: int,
        skip: int = 0,
        name: str | None = None,
        text: str = "",
        level: str = "",
        newest: bool = False,
        cursor: str = "",
    ) -> LogPage:
        about = [] if name is None else service_logs.keys_of(self.config, name)
        wanted = service_logs.LogQuestion(
            since_ms=since_ms, until_ms=until_ms, about=about, text=text, level=level, newest=newest
        )
        return service_logs.read_page(self.access, self.node(node), wanted, max(skip, 0), cursor)

    @answers(api.insight.without_secrets)
    def without_secrets(self, text: str) -> str:
        return self.access.redactor().redact(text)

    @answers(api.insight.console_link)
    def console_link(self) -> ConsoleLink:
        assert self.caller.role is not None
        sessions = self.access.console_sessions()
        link = sessions.begin(self.caller, LINK)
        try:
            served = self.access.console_link(link.id, self.caller.who)
        except ClusterError:
            sessions.end(link.id)
            raise
        self.access.audit("console_link", ConsoleLinkIssued(link=link.id, role=self.caller.role.word), self.author)
        return cast("ConsoleLink", served)

    @property
    def _evidence(self) -> EvidenceCollector:
        return EvidenceCollector(self.access, wall_ms())

    @property
    def _downtime(self) -> DowntimeReports:
        return DowntimeReports(self.access, wall_ms())


def _first_lines(lines: list[str], count_max: int) -> list[str]:
    """Return the first lines of a list, and one that says how many are left out."""
    return [*lines[:count_max], _omission(len(lines) - count_max)] if lines[count_max:] else lines


def _omission(count: int) -> str:
    return f"And {count} more."


def _period_problem(since_ms: int, until_ms: int, now_ms: int) -> str:
    if min(since_ms, until_ms) < 0:
        return "The period begins before 1970. Give a later start."
    if since_ms >= now_ms:
        return f"The period begins in the future; it is now {format_time(now_ms)}. Give an earlier start."
    start, end = format_time(since_ms), format_time(until_ms)
    return f"The period begins at {start}, which is not before its end at {end}. Give an earlier start or a later end."


def _explained(kind: str, parts: Sections) -> Explained:
    result: Explained = {"kind": kind, "parts": [(title, [*map(str, lines)]) for title, lines in parts]}
    if actions := {str(line): encoded(line.action) for _, lines in parts for line in lines if isinstance(line, Advice)}:
        result["actions"] = actions
    return result
