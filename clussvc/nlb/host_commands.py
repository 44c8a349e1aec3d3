"""Control commands that a host has taken without quorum, and how they are merged with the replicated log.

The host's state and the state of each of its rules are merged separately. If only the host or only the log has changed
a state, that change counts. If both have, the state that takes less traffic wins: clocks cannot order the two commands,
and either may have taken a sick server out.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from clussvc.model.objects.resources import Resource
from clussvc.model.records import Author
from clussvc.nlb.config.properties import list_property
from clussvc.nlb.control import AdminState, HostAdminState, RuleAdminState, format_admin_states, parse_admin_states

_HOST_ORDER: Final = (HostAdminState.STARTED, HostAdminState.DRAINING, HostAdminState.STOPPED, HostAdminState.SUSPENDED)
_RULE_ORDER: Final = (RuleAdminState.ENABLED, RuleAdminState.DRAINING, RuleAdminState.DISABLED)


@dataclass(frozen=True, slots=True, kw_only=True)
class HostCommand:
    """The result of all commands for one host that the log does not have yet."""

    known: AdminState
    """The host's state in the log, as far as the node knew at the last command."""
    wanted: AdminState
    author: Author
    at_ms: int

    def merged(self, logged: AdminState) -> AdminState:
        """Return the state that counts if the log now has ``logged``."""
        host = _merged(self.known.host, self.wanted.host, logged.host, _HOST_ORDER)
        rules = {}
        for title in sorted({*self.wanted.rules, *logged.rules}):
            known_rule = self.known.rules.get(title, RuleAdminState.ENABLED)
            wanted_rule = self.wanted.rules.get(title, RuleAdminState.ENABLED)
            logged_rule = logged.rules.get(title, RuleAdminState.ENABLED)
            state = _merged(known_rule, wanted_rule, logged_rule, _RULE_ORDER)
            if state is not RuleAdminState.ENABLED:
                rules[title] = state
        return AdminState(host=host, rules=rules)


def _merged[State](known: State, wanted: State, logged: State, order: Sequence[State]) -> State:
    if logged == known:
        return wanted
    if wanted == known:
        return logged
    return max(wanted, logged, key=order.index)


def with_host_lines(farm: Resource, lines: Sequence[str]) -> Resource:
    """Return the farm in whose ``HostStates`` these lines replace those of the same hosts."""
    if not lines:
        return farm
    changed, _ = parse_admin_states(lines)
    replaced = {node.casefold() for node in changed}
    stored, _ = parse_admin_states(list_property(farm.private, "HostStates"))
    kept = {node: state for node, state in stored.items() if node.casefold() not in replaced}
    return replace(farm, private={**farm.private, "HostStates": format_admin_states(kept | changed)})
