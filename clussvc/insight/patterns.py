"""Diagnosis: what keeps happening, and what that usually means."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from typing import Final

from clussvc.insight.findings import FAIL, WARNING, Finding
from clussvc.model.log_lines import LogLine, when
from clussvc.model.records import HistoryEntry

TOGETHER_MS: Final = 2_000
KNOWN: Final[Mapping[str, tuple[int, str, str]]] = {
    "node.down": (3, "is lost again and again", "'cluster explain' of it tells whether it dies or is cut off."),
    "node.releasing": (2, "loses its lease while it runs", "See 'cluster validate-timing' there, and its network."),
    "node.trouble": (1, "was heard and could not act", "Mend what is named."),
    "node.fencing-failed": (1, "could not be fenced", "Try its devices: cluster fence NAME /test"),
    "network.contact-lost": (6, "comes and goes", "Look for a bad cable or port, or a switch that is overloaded."),
    "group.failover_wanted": (3, "fails wherever it goes", "Look at what all nodes share: data, settings, the DNS."),
    "resource.failed": (3, "fails again and again", "'cluster explain' of its group with /last names earlier changes."),
    "monitor.died": (1, "has lost a resource monitor", "Give the resource that was at work SeparateMonitor=1."),
    "fence.self": (1, "had to end itself", "Try how long its resources take to stop: cluster restype TYPE /check"),
    "service.dies": (1, "had a service that ended itself", "Mend what is named, or report it: cluster log /support"),
    "database.retry": (1, "could not write its disk", "Make room in its data folder, or replace the disk."),
    "witness.lost": (1, "does not always reach the witness", "Look at the server of the share."),
    "quorum.disk-lost": (1, "could not use the quorum disk", "'cluster /quorum' shows which nodes can use it now."),
    "quorum.disk-rewritten": (1, "found the quorum disk replaced", "Exclude it from restores and file copies."),
    "log.overruled": (1, "had to discard acknowledged changes", "Check the configuration, and repeat what is missing."),
    "timing.reverting": (1, "lost its lease after a change of the timing profile", "See 'cluster validate-timing'."),
    "hook.failed": (1, "could not tell of events", "Correct the property of the cluster that is named."),
}
"""By the event: from how many on, what that says of its object, and the remedy."""


def diagnose(history: Iterable[HistoryEntry], lines: Iterable[LogLine]) -> Iterator[Finding]:
    """``lines``: what single nodes have noted besides."""
    seen: defaultdict[tuple[str, str], list[tuple[int, str, str]]] = defaultdict(list)
    for entry in history:
        seen[entry.record.name, entry.record.object].append((entry.at_ms, entry.record.node, entry.record.message))
    for line in lines:
        seen[line.event, line.node].append((line.at_ms, line.node, f"{line.words}."))
    for (name, whose), times in seen.items():
        least, says, remedy = KNOWN.get(name, (0, "", ""))
        nodes, (last_ms, node, words) = {node for _, node, _ in times}, max(times)
        if name == "group.failover_wanted" and len(nodes) == 1:
            says, remedy = f"has failed for good on {node} alone", "See what differs there: cluster validate"
        if 0 < least <= len(times):
            often = "once, at" if len(times) == 1 else f"{len(times)} times, last at"
            yield Finding(WARNING, "history", f"{whose} {says} ({often} {when(last_ms)}): {words}", remedy)
    lost = sorted(each for (name, _), times in seen.items() if name == "node.releasing" for each in times)
    together = [(a, b) for a, b in pairwise(lost) if b[0] - a[0] < TOGETHER_MS and a[1] != b[1]]
    for one, other in together[-1:]:
        text = f"{one[1]} and {other[1]} lost their leases at the same moment ({when(one[0])})."
        yield Finding(FAIL, "history", text, "Too few were left, or they share a switch, a host or a backup.")
