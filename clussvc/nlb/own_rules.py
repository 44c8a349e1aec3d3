"""What a load-balancing host does with the packets of each rule, and with which weight it takes part."""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.nlb.chronicle import Chronicle
from clussvc.nlb.handover import Setting
from clussvc.nlb.messages import Passing, RuleControl, Status
from clussvc.nlb.parameters import HostParameters
from clussvc.nlb.port_rule import FilteringMode, PortRule, RuleScope

_STATES = {
    RuleControl.ENABLE: Passing.ENABLED,
    RuleControl.DISABLE: Passing.DISABLED,
    RuleControl.DRAIN: Passing.DRAINING,
}
_NOTES = {
    RuleControl.ENABLE: (23, "Traffic handling enabled"),
    RuleControl.DISABLE: (24, "Traffic handling disabled"),
    RuleControl.DRAIN: (39, "New traffic disabled"),
}


class OwnRules:
    """Of one host: commands, its resources and its servers decide together."""

    def __init__(self) -> None:
        self.draining = False
        """Whether the whole host takes nothing new."""
        self.online: frozenset[str] = frozenset()
        """The resources that are online here, by names without case."""
        self.answering: frozenset[str] = frozenset()
        """The titles of rules whose servers answer here."""
        self._states: dict[int, Passing] = {}
        """What was commanded, by the code of the rule."""
        self._weighed: tuple[object, tuple[int, ...]] | None = None

    def configure(self, setting: Setting, host: HostParameters) -> None:
        """These are the rules. What was commanded for others is forgotten."""
        self._setting = setting
        self._host = host
        self._states = {code: state for code, state in self._states.items() if code in setting.codes}
        self._weighed = None

    def passing(self, slot: int) -> Passing:
        """What this host does with the packets of one of its configured rules."""
        rule = self._setting.rules[slot]
        state = self._state(self._setting.codes[slot])
        if state is not Passing.ENABLED:
            return state
        served = rule.probe is None or rule.title in self.answering
        if self.draining or not served or self._is_missing(rule):
            return Passing.DRAINING
        return state

    def weights(self) -> tuple[int, ...]:
        """This host's number for each slot; 0: it takes nothing new."""
        basis = (self.draining, self.online, self.answering, tuple(self._states.items()))
        if self._weighed is not None and self._weighed[0] == basis:
            return self._weighed[1]
        numbers = []
        for slot, rule in enumerate(self._setting.rules):
            if rule.mode is FilteringMode.DISABLED or self.passing(slot) is not Passing.ENABLED:
                numbers.append(0)
            elif rule.mode is FilteringMode.MULTIPLE:
                numbers.append(self._host.weight(rule))
            else:
                numbers.append(self._host.handling_priority(rule))
        weights = (*numbers, 0 if self.draining else int(self._host.host))
        self._weighed = basis, weights
        return weights

    def wish(self, passing: Mapping[int, Passing]) -> bool:
        """What is wanted of the rules by their codes; those that are not named are enabled. Whether that is new."""
        wanted = {code: passing.get(code, Passing.ENABLED) for code in self._setting.codes[:-1]}
        changed = wanted != {code: self._state(code) for code in wanted}
        self._states = wanted
        return changed

    def command(self, what: RuleControl, scope: RuleScope, chronicle: Chronicle) -> Status:
        """A command for all rules that the scope names."""
        meant = [rule for rule in self._setting.rules if scope.means(rule)]
        if not meant:
            return Status.NOT_FOUND
        state, (event_id, verb) = _STATES[what], _NOTES[what]
        changed = [rule for rule in meant if self._state(rule.code()) is not state]
        for rule in changed:
            self._states[rule.code()] = state
            chronicle.note(event_id, "nlb.rule", f"{verb} for port rule '{rule.title}' on host {self._host.host}.")
        return Status.OK if changed else Status.ALREADY

    def _state(self, code: int) -> Passing:
        return self._states.get(code, Passing.ENABLED)

    def _is_missing(self, rule: PortRule) -> bool:
        return rule.resource != "" and rule.resource.casefold() not in self.online
