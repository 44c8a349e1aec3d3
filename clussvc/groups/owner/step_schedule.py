"""Which of the owned groups the next step examines, and when that step is due."""

from __future__ import annotations

from collections.abc import Set

from clussvc.model.ids import GroupId


class StepSchedule:
    """The groups that have changed, wait for a timer, or wait for something else before they are stepped again."""

    def __init__(self) -> None:
        self._dirty: set[GroupId] = set()
        self._timers_ms: dict[GroupId, int] = {}
        self._deferred: set[GroupId] = set()
        """Groups that the last step had no time for. The next step examines them first."""
        self._stepped_ms = 0
        self._blocked: set[GroupId] = set()
        """Groups that are due for a step, but wait for the end of a suspension."""
        self._awaiting_config: set[GroupId] = set()

    @property
    def dirty(self) -> Set[GroupId]:
        """The groups that the next step examines whatever their timers are."""
        return self._dirty

    @property
    def next_ms(self) -> int | None:
        """The time at which a step is due even if nothing happens."""
        if self._deferred:
            return self._stepped_ms
        return min(self._timers_ms.values()) if self._timers_ms else None

    def is_due(self, now_ms: int) -> bool:
        """Return whether any group needs a step now."""
        if self._dirty or self._deferred:
            return True
        return bool(self._timers_ms) and min(self._timers_ms.values()) <= now_ms

    def mark_dirty(self, *groups: GroupId) -> None:
        """Examine these groups in the next step."""
        self._dirty.update(groups)

    def set_timer(self, group: GroupId, at_ms: int | None) -> None:
        """Replace the group's timer. None removes it."""
        if at_ms is None:
            self._timers_ms.pop(group, None)
        else:
            self._timers_ms[group] = at_ms

    def defer(self, group: GroupId) -> None:
        """Leave a due group to the next step, which is then due immediately."""
        self._deferred.add(group)
        self._dirty.add(group)

    def await_config(self, group: GroupId) -> None:
        """Examine the group again after the next change of the configuration, whatever that changes."""
        self._awaiting_config.add(group)

    def config_changed(self) -> None:
        """Examine the groups that were waiting for a new configuration in the next step."""
        self._dirty |= self._awaiting_config
        self._awaiting_config.clear()

    def unblock(self) -> None:
        """Examine the groups that were waiting for a suspension in the next step."""
        self._dirty |= self._blocked
        self._blocked.clear()

    def begin_step(self, now_ms: int, blocked: Set[GroupId]) -> list[GroupId]:
        """Return the due groups in the order in which to examine them. Those in ``blocked`` wait for ``unblock``."""
        due = self._dirty | {group for group, at_ms in self._timers_ms.items() if now_ms >= at_ms}
        for group in due & blocked:
            self._blocked.add(group)
            self._timers_ms.pop(group, None)
            due.remove(group)
        deferred = self._deferred
        self._deferred = set()
        self._dirty = set()
        self._stepped_ms = now_ms
        return sorted(due, key=lambda group: (group not in deferred, group))
