"""Assignment of the packet filter's counters to port rules.

The filter has more counters than a table has rules, and the table names the counter of each rule. A rule therefore
keeps its counts when other rules are added or removed, when its owners, mode or affinity change, and when it is
unloaded for a while, as all rules are while the host is stopped. A rule is identified by its title: address, ports and
protocol. A rule with different ports is a new rule and starts at zero.

Counters are never decreased or reset, because other processors may be incrementing them. A new rule gets a counter that
the loaded table does not use, and the counter's value at that moment is subtracted from then on. If none is free, the
rule that has been unloaded for longest gives up its counter.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

COUNTERS: Final = 128
"""Number of counters in the filter: more than twice the rules of a table, including the default rule."""
DEFAULT_TITLE: Final = "Default"
"""The title of the default rule, which has no ports."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Packets:
    """The numbers of packets of one rule that this host has accepted and dropped."""

    accepted: int = 0
    dropped: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class _Assignment:
    counter: int
    before: Packets
    """The counter's value when it was assigned to the rule."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleCounters:
    """The counters of the rules in the loaded table, and of earlier rules."""

    assignments: tuple[tuple[str, _Assignment], ...] = ()
    """Assignments by rule title: unloaded rules in the order of their removal, followed by the loaded rules."""
    loaded: frozenset[str] = frozenset()

    def with_rules(self, titles: Sequence[str], counted: Sequence[Packets]) -> RuleCounters:
        """Return the assignment for a new table. Call it while the previous table is still loaded.

        ``titles`` are unique, include the default rule, and number at most half the counters. ``counted`` holds the
        current value of each counter.
        """
        assert len(set(titles)) == len(titles) <= COUNTERS // 2, "rule titles must be unique"
        assert len(counted) == COUNTERS, "every counter needs a value"
        lanes = dict(self.assignments)
        free = [
            number for number in range(COUNTERS) if number not in {assignment.counter for assignment in lanes.values()}
        ]
        kept = {title: lanes.pop(title) for title in titles if title in lanes}
        # Do not reuse the counters of the loaded table, because its rules keep counting until the next table is loaded.
        unloaded = [title for title in lanes if title not in self.loaded]
        for title in titles:
            if title not in kept:
                number = free.pop(0) if free else lanes.pop(unloaded.pop(0)).counter
                kept[title] = _Assignment(counter=number, before=counted[number])
        return RuleCounters(assignments=(*lanes.items(), *kept.items()), loaded=frozenset(titles))

    def counter_of(self, title: str) -> int:
        """Return the counter of a rule in the table."""
        return dict(self.assignments)[title].counter

    def packets(self, counted: Sequence[Packets]) -> Mapping[str, Packets]:
        """Return the counts of each rule in the table, by title, given the current value of each counter."""
        return {
            title: Packets(
                accepted=counted[assignment.counter].accepted - assignment.before.accepted,
                dropped=counted[assignment.counter].dropped - assignment.before.dropped,
            )
            for title, assignment in self.assignments
            if title in self.loaded
        }
