"""The state (enabled, draining or disabled) and the weight of each port rule on one NLB host.

During connection draining, a rule keeps its open connections and accepts no new ones.
"""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.config.port_rule import FilteringMode, PortRule
from clussvc.nlb.protocol.handover import RuleSet
from clussvc.nlb.protocol.messages import RuleState


class RuleStates:
    """Derives each rule's state from administrator commands, bound resources and health probes."""

    def __init__(self) -> None:
        self.draining = False
        """Whether the whole host accepts no new connections."""
        self.online: frozenset[str] = frozenset()
        """The case-folded names of the resources that are online on this node."""
        self.answering: frozenset[str] = frozenset()
        """The titles of the rules whose health probe succeeds on this host."""
        self._states: dict[int, RuleState] = {}
        """The states that administrators set, by rule code."""
        self._cached_weights: tuple[object, tuple[int, ...]] | None = None

    def configure(self, rule_set: RuleSet, host: HostParameters) -> None:
        """Set the rules. The states of rules that no longer exist are discarded."""
        self._rule_set = rule_set
        self._host = host
        self._states = {code: state for code, state in self._states.items() if code in rule_set.codes}
        self._cached_weights = None

    def passing(self, slot: int) -> RuleState:
        """Return the effective state of one of the configured rules."""
        rule = self._rule_set.rules[slot]
        state = self._state(self._rule_set.codes[slot])
        if state is not RuleState.ENABLED:
            return state
        served = rule.probe is None or rule.title in self.answering
        if self.draining or not served or self._is_missing(rule):
            return RuleState.DRAINING
        return state

    def weights(self) -> tuple[int, ...]:
        """Return this host's weight or handling priority for each slot. 0 means that it accepts no new connections."""
        basis = (self.draining, self.online, self.answering, tuple(self._states.items()))
        if self._cached_weights is not None and self._cached_weights[0] == basis:
            return self._cached_weights[1]
        numbers = []
        for slot, rule in enumerate(self._rule_set.rules):
            if rule.mode is FilteringMode.DISABLED or self.passing(slot) is not RuleState.ENABLED:
                numbers.append(0)
            elif rule.mode is FilteringMode.MULTIPLE:
                numbers.append(self._host.weight(rule))
            else:
                numbers.append(self._host.handling_priority(rule))
        weights = (*numbers, 0 if self.draining else int(self._host.host))
        self._cached_weights = basis, weights
        return weights

    def set_states(self, passing: Mapping[int, RuleState]) -> bool:
        """Set the desired rule states by rule code. Missing rules are enabled. Return whether anything changed."""
        wanted = {code: passing.get(code, RuleState.ENABLED) for code in self._rule_set.codes[:-1]}
        changed = wanted != {code: self._state(code) for code in wanted}
        self._states = wanted
        return changed

    def _state(self, code: int) -> RuleState:
        return self._states.get(code, RuleState.ENABLED)

    def _is_missing(self, rule: PortRule) -> bool:
        return rule.resource != "" and rule.resource.casefold() not in self.online
