"""Diagnosis (``cluster diagnose``): recurring failure patterns and their usual causes."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import pairwise
from typing import Final

from clussvc.model.facts.groups.events import FailoverWanted
from clussvc.model.facts.nodes.links import LinkRecovered
from clussvc.model.facts.nodes.outages import EndedOutage, UncleanStop
from clussvc.model.facts.outages import FarmRefused
from clussvc.model.facts.resources.causes import ForcedFailure
from clussvc.model.outages.network import CUT_OFF
from clussvc.model.outages.node import CLUSTER_OUTAGE, NODE_OUTAGE
from clussvc.model.outages.outage import Outage
from clussvc.model.problems import Level, Problem, Subject
from clussvc.model.records import HistoryEntry
from clussvc.model.reports import Severity
from clussvc.model.service_log.lines import LogLine, format_time

TOGETHER_MS: Final = 2_000
FARM_HEALTH: Final = "nlb.health"
KNOWN_PATTERNS: Final[Mapping[str, tuple[int, str, str]]] = {
    CLUSTER_OUTAGE: (1, "was down completely", "'cluster explain NODE --last' shows what happened to each node."),
    NODE_OUTAGE: (1, "stopped without a shutdown", "Check its power supply, and its system log of that time."),
    "node.down": (3, "is lost repeatedly", "See whether it crashes or is cut off: cluster explain {name}"),
    "node.releasing": (
        2,
        "loses its lease while running",
        "Run 'cluster validate-timing' on it, and check its network.",
    ),
    "node.stalled": (2, "stalls repeatedly", "Find out what stalls {name}, or raise MinimumLease or FailoverDelay."),
    "node.trouble": (1, "had a fault while it was running", "Fix the reported problem."),
    "node.fencing-failed": (1, "could not be fenced", "Test its fence devices: cluster fence test NAME"),
    "network.contact-lost": (6, "is flapping", "Check for a bad cable or port, or an overloaded switch."),
    "group.failover_wanted": (
        3,
        "fails on every node it moves to",
        "If the cause is the same on each node, check data, settings and DNS. See the causes: cluster explain {name}",
    ),
    "resource.failed": (3, "fails repeatedly", "See the preceding changes: cluster explain {name} --last"),
    "monitor.died": (1, "lost a resource monitor", "See the event monitor.exited in its service log."),
    "fence.self": (1, "self-fenced", "Test how long its resources take to stop: cluster type check TYPE VALUE"),
    "service.dies": (1, "had a service abort", "Fix the reported problem, or file a bug with: cluster log bundle"),
    "database.retry": (1, "could not write to its disk", "Free space in its data directory, or replace the disk."),
    "witness.lost": (1, "does not always reach the witness", "Check its server, and the network path to it."),
    "quorum.disk-lost": (1, "could not use the quorum disk", "'cluster quorum show' shows which nodes can use it now."),
    "quorum.disk-rewritten": (1, "found the quorum disk replaced", "Exclude it from restores and file copies."),
    "log.overruled": (1, "had to discard acknowledged changes", "Check the configuration, and repeat what is missing."),
    "timing.reverting": (1, "lost its lease after a change of the timing profile", "See 'cluster validate-timing'."),
    FARM_HEALTH: (1, "accepted no clients", "'cluster nlb status' shows the state of each host."),
    "hook.failed": (1, "could not send event notifications", "Correct the cluster property named in the message."),
}
"""By event name: the minimum number of occurrences, the symptom, and the remedy, in which {name} is the object."""
PROBLEM_CODES: Final = {
    **dict.fromkeys(("node.down", "node.up", NODE_OUTAGE), "node-down"),
    **dict.fromkeys(("node.stopping", "node.stopped"), "node-stopped"),
    **dict.fromkeys(("network.contact-lost", CUT_OFF), "interface-failed"),
    **dict.fromkeys(("witness.lost", "quorum.disk-lost"), "quorum-device-unusable"),
    CLUSTER_OUTAGE: "cluster-outage",
    FARM_HEALTH: "nlb-serves-nobody",
    "node.releasing": "lease-lost",
    "node.stalled": "lease-too-short",
    "node.trouble": "node-unhealthy",
    "node.fencing-failed": "fencing-failed",
    "group.moving": "group-moving",
    "group.failover_wanted": "failover-repeated",
    "resource.failed": "resource-failed",
    "monitor.died": "monitor-died",
    "fence.self": "self-fenced",
    "service.dies": "service-aborted",
    "database.retry": "disk-full",
    "quorum.disk-rewritten": "quorum-disk-replaced",
    "log.overruled": "changes-discarded",
    "timing.reverting": "timing-reverted",
    "hook.failed": "notification-failed",
}
"""The code of the problem that each event records. It is the code that status uses while the problem lasts."""


def _unintended(history: Iterable[HistoryEntry]) -> Iterator[HistoryEntry]:
    """Skip what administrators caused on purpose, and the outages of nodes that other patterns describe."""
    entries = list(history)
    failures = (entry for entry in entries if entry.record.name == "resource.failed")
    forced = [entry for entry in failures if ForcedFailure.occurs_in(entry.record.because)]
    skipped = {each.cursor for each in forced}
    for entry in entries:
        record = entry.record
        if record.name == "group.failover_wanted":
            near = {failure.record.object for failure in forced if abs(failure.at_ms - entry.at_ms) < TOGETHER_MS}
            request = FailoverWanted.within(record.message)
            intended = ForcedFailure.occurs_in(record.because) or (request is not None and request.resource in near)
        elif record.name == FARM_HEALTH:
            intended = True  # The outage table says when a farm accepted no clients.
        elif record.name == NODE_OUTAGE:
            intended = not UncleanStop.occurs_in(record.message)
        else:
            intended = entry.cursor in skipped or (record.name, record.severity) == (
                CLUSTER_OUTAGE,
                Severity.INFORMATION,
            )
        if not intended and not LinkRecovered.occurs_in(record.message):
            yield entry


def _began_ms(entry: HistoryEntry) -> int:
    """Return the time of the fault that an event records. An outage is reported only when it has ended."""
    outage = EndedOutage.within(entry.record.message)
    if outage is None:
        return entry.at_ms
    return outage.began_ms or entry.at_ms - outage.duration_ms


def _is_planned_release(line: LogLine) -> bool:
    return line.event == "node.releasing" and line.level == "info"


def diagnose(
    history: Iterable[HistoryEntry], lines: Iterable[LogLine], outages: Iterable[Outage] = ()
) -> Iterator[Problem]:
    """Search the event history, the nodes' service log ``lines`` and the outages of farms for known patterns."""
    occurrences: defaultdict[tuple[str, str], list[tuple[int, str, str]]] = defaultdict(list)
    kinds = {FARM_HEALTH: "resource"}
    for outage in outages:
        if isinstance(outage.cause, FarmRefused) and not outage.planned:
            occurrences[FARM_HEALTH, outage.cause.farm].append((outage.began_ms, "", f"{outage.cause}."))
    for entry in _unintended(history):
        record = entry.record
        occurrences[record.name, record.object].append((_began_ms(entry), record.node, record.message))
        kinds[record.name] = record.kind
    for line in (each for each in lines if "cursor" not in each.fields and not _is_planned_release(each)):
        occurrences[line.event, line.node].append((line.at_ms, line.node, f"{line.message}."))
    for (name, subject), times in occurrences.items():
        threshold, symptom, remedy = KNOWN_PATTERNS.get(name, (0, "", ""))
        nodes, (last_ms, node, words) = {node for _, node, _ in times}, max(times)
        if name == "group.failover_wanted" and len(nodes) == 1:
            symptom, remedy = (
                f"has failed permanently only on {node}",
                "Check what differs on that node: cluster validate",
            )
        if 0 < threshold <= len(times):
            often = "once, at" if len(times) == 1 else f"{len(times)} times, last at"
            level = Level.FAIL if name == CLUSTER_OUTAGE else Level.WARNING
            summary = f"{subject} {symptom} ({often} {format_time(last_ms)})"
            about = Subject("history", kinds.get(name, "node"), subject, node=node)
            problem = about.result(
                level, PROBLEM_CODES[name], summary, remedy.format(name=shlex.quote(subject)), cause=words
            )
            yield replace(problem, since_ms=min(times)[0], count=len(times))
    lost = sorted(each for (name, _), times in occurrences.items() if name == "node.releasing" for each in times)
    together = [(a, b) for a, b in pairwise(lost) if b[0] - a[0] < TOGETHER_MS and a[1] != b[1]]
    for one, other in together[-1:]:
        *first, last = sorted({each[1] for each in lost if abs(each[0] - one[0]) < TOGETHER_MS} | {other[1]})
        text = f"{', '.join(first)} and {last} lost their leases at the same moment ({format_time(one[0])})."
        remedy = "Either too few nodes were left, or they share a switch, a host or a backup job."
        yield Subject("history", "node", ", ".join([*first, last])).failure("leases-lost-together", text, remedy)
