"""Health probe state machine: decides from the probe results which rules a host serves.

| server state | changes to | after |
|---|---|---|
| answering | failing | ``fall`` consecutive failures |
| failing | answering | ``rise`` consecutive successes, or the first success if nothing is known yet |

Each rule starts in the state that is safe at that moment. A host that comes online knows nothing about its servers, and
accepts no clients for a rule until a probe has succeeded. A rule that is being served when its probe is added or
changed stays served, because a configuration change must not turn its clients away on all hosts.

Each rule has at most one probe in flight, which ends within its timeout. The next probe starts one interval after the
previous one started, or immediately if that time has already passed. See :mod:`clussvc.nlb.config.probe`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.config.probe import HealthProbe


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthChange:
    """A rule started or stopped being served on this host."""

    title: str
    answering: bool
    reason: str
    """The failure, or an empty string."""


@dataclass(slots=True, kw_only=True)
class _Watched:
    rule: PortRule
    probe: HealthProbe
    answering: bool
    next_ms: int
    fresh: bool
    """Whether the rule has never been served, as far as is known."""
    started_ms: int | None = None
    """The start time of the probe in flight, or None."""
    in_a_row: int = 0
    """The number of consecutive results that contradict ``answering``."""
    reason: str = ""
    """The failure of the last probe."""


class ProbeHealth:
    """The state of all probes of one host. Times are milliseconds on the caller's monotonic clock."""

    def __init__(self) -> None:
        self._watched: dict[str, _Watched] = {}
        self._served: frozenset[str] | None = None
        """The titles of the rules at the last call of :meth:`watch`, or None before the first."""

    def watch(self, rules: Iterable[PortRule], now_ms: int) -> tuple[str, ...]:
        """Set the rules. Return the titles of those whose probe in flight must be cancelled."""
        former, before = self._watched, self._served or frozenset()
        self._watched = {}
        known = list(rules)
        for rule in known:
            if rule.probe is None:
                continue
            was = former.get(rule.title)
            if was is not None and was.probe == rule.probe:
                was.rule = rule
                self._watched[rule.title] = was
                continue
            answering = was.answering if was is not None else rule.title in before
            self._watched[rule.title] = _Watched(
                rule=rule, probe=rule.probe, answering=answering, fresh=not answering, next_ms=now_ms
            )
        self._served = frozenset(rule.title for rule in known)
        return tuple(
            title for title, was in former.items() if was.started_ms is not None and self._watched.get(title) is not was
        )

    @property
    def answering(self) -> frozenset[str]:
        """The titles of the rules whose probe reports that they are served here."""
        return frozenset(title for title, each in self._watched.items() if each.answering)

    def failure(self, title: str) -> str:
        """Return why a rule is not served here, or an empty string if it is served or has no probe."""
        each = self._watched.get(title)
        if each is None or each.answering:
            return ""
        return each.reason or "no probe has finished yet"

    @property
    def deadline_ms(self) -> int | None:
        """The next time at which :meth:`expire` or :meth:`begin` has work, or None if there are no probes."""
        return min(
            (
                each.next_ms if each.started_ms is None else each.started_ms + each.probe.limit_ms
                for each in self._watched.values()
            ),
            default=None,
        )

    def begin(self, now_ms: int) -> tuple[PortRule, ...]:
        """Mark the due probes as started, and return their rules."""
        due = [each for each in self._watched.values() if each.started_ms is None and now_ms >= each.next_ms]
        for each in due:
            each.started_ms, each.next_ms = now_ms, now_ms + each.probe.interval_ms
        return tuple(each.rule for each in due)

    def expire(self, now_ms: int) -> tuple[tuple[str, ...], tuple[HealthChange, ...]]:
        """Fail the probes that have timed out. Return the titles of their rules, and the resulting changes."""
        late = [
            title
            for title, each in self._watched.items()
            if each.started_ms is not None and now_ms >= each.started_ms + each.probe.limit_ms
        ]
        changes = [self.finish(title, f"no answer within {self._watched[title].probe.limit_ms} ms") for title in late]
        return tuple(late), tuple(change for change in changes if change is not None)

    def finish(self, title: str, reason: str) -> HealthChange | None:
        """Record a probe's result, and return the resulting change, if any. ``reason`` is empty on success.

        Does nothing if the rule has no probe in flight.
        """
        each = self._watched.get(title)
        if each is None or each.started_ms is None:
            return None
        each.started_ms = None
        each.reason = reason
        success = not reason
        first, each.fresh = success and each.fresh, each.fresh and not success
        if success is each.answering:
            each.in_a_row = 0
            return None
        each.in_a_row += 1
        enough = each.probe.rise if success else each.probe.fall
        if each.in_a_row < enough and not first:
            return None
        each.answering, each.in_a_row = success, 0
        return HealthChange(title=title, answering=success, reason=reason)
