"""What a load-balancing host does with the packets of each rule, and with which weight it takes part."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.nlb.config.parameters import HostParameters
from clussvc.nlb.config.port_rule import FilteringMode, PortRule, RuleScope
from clussvc.nlb.protocol.handover import RuleSet
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.messages import HostStatus, RuleControl, RuleState

_STATES = {
    RuleControl.ENABLE: RuleState.ENABLED,
    RuleControl.DISABLE: RuleState.DISABLED,
    RuleControl.DRAIN: RuleState.DRAINING,
}
_NOTES = {
    RuleControl.ENABLE: (23, "Traffic handling enabled"),
    RuleControl.DISABLE: (24, "Traffic handling disabled"),
    RuleControl.DRAIN: (39, "New traffic disabled"),
}


class RuleStates:
    """Of one host: commands, its resources and its servers decide together."""

    def __init__(self) -> None:
        self.draining = False
        """Whether the whole host takes nothing new."""
        self.online: frozenset[str] = frozenset()
        """The resources that are online here, by names without case."""
        self.answering: frozenset[str] = frozenset()
        """The titles of rules whose servers answer here."""
        self._states: dict[int, RuleState] = {}
        """What was commanded, by the code of the rule."""
        self._cached_weights: tuple[object, tuple[int, ...]] | None = None

    def configure(self, rule_set: RuleSet, host: HostParameters) -> None:
        """These are the rules. What was commanded for others is forgotten."""
        self._rule_set = rule_set
        self._host = host
        self._states = {code: state for code, state in self._states.items() if code in rule_set.codes}
        self._cached_weights = None

    def passing(self, slot: int) -> RuleState:
        """What this host does with the packets of one of its configured rules."""
        rule = self._rule_set.rules[slot]
        state = self._state(self._rule_set.codes[slot])
        if state is not RuleState.ENABLED:
            return state
        served = rule.probe is None or rule.title in self.answering
        if self.draining or not served or self._is_missing(rule):
            return RuleState.DRAINING
        return state

    def weights(self) -> tuple[int, ...]:
        """This host's number for each slot; 0: it takes nothing new."""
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
        """What is wanted of the rules by their codes; those that are not named are enabled. Whether that is new."""
        wanted = {code: passing.get(code, RuleState.ENABLED) for code in self._rule_set.codes[:-1]}
        changed = wanted != {code: self._state(code) for code in wanted}
        self._states = wanted
        return changed

    def command(self, what: RuleControl, scope: RuleScope, recorder: EventRecorder) -> HostStatus:
        """A command for all rules that the scope names."""
        meant = [rule for rule in self._rule_set.rules if scope.matches(rule)]
        if not meant:
            return HostStatus.NOT_FOUND
        state, (event_id, verb) = _STATES[what], _NOTES[what]
        changed = [rule for rule in meant if self._state(rule.code()) is not state]
        for rule in changed:
            self._states[rule.code()] = state
            recorder.log_event(event_id, "nlb.rule", f"{verb} for port rule '{rule.title}' on host {self._host.host}.")
        return HostStatus.OK if changed else HostStatus.ALREADY

    def _state(self, code: int) -> RuleState:
        return self._states.get(code, RuleState.ENABLED)

    def _is_missing(self, rule: PortRule) -> bool:
        return rule.resource != "" and rule.resource.casefold() not in self.online
