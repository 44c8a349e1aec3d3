"""NLB control commands (start, stop, drainstop, suspend, enable, disable, drain) and the desired state they set.

The desired state is part of the replicated configuration, one string per entry in the property ``HostStates``. It
therefore survives a restart, reaches a host that was down when it returns, and is the same on every node. A host
without an entry is in the state that its parameters give (``state=`` in ``HostParameters``, usually started), and
handles every rule::

    NODE1 stop
    NODE2 drainstop
    NODE3 suspend
    NODE1 drain "All 80-80 TCP"
    NODE2 disable "192.0.2.10 443-443 TCP"

A command is a pure function from one desired state to the next, and returns a Microsoft NLB status code for each host.
A *suspended* host is stopped and refuses every command except ``resume`` and ``query``. ``resume`` leaves it stopped.

``drainstop`` and ``drain`` start connection draining: the host keeps its open connections and accepts no new ones.

Without quorum, a node stores the commands for its own host; see :mod:`clussvc.nlb.host_commands`.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, unique

from clussvc.nlb.config.port_rule import PortRule, RuleScope


@unique
class ControlStatus(Enum):
    """The result of a command on one host, as a Microsoft NLB status code."""

    OK = 1000
    ALREADY = 1001
    """The host was already in that state."""
    DRAIN_STOP = 1002
    """The command succeeded and interrupted a drainstop."""
    BAD_PARAMS = 1003
    NOT_FOUND = 1004
    """No rule contains the port."""
    STOPPED = 1005
    """The host is stopped, so the command does not apply."""
    CONVERGING = 1006
    CONVERGED = 1007
    DEFAULT = 1008
    DRAINING = 1009
    """The host is in a drainstop, so it accepts no rule commands."""
    SUSPENDED = 1013
    """The host refuses control commands."""
    DISCONNECTED = 1014

    @property
    def good(self) -> bool:
        """Whether the host is now in the requested state."""
        return self in (ControlStatus.OK, ControlStatus.ALREADY, ControlStatus.DRAIN_STOP)


def status_of_host(state: str) -> ControlStatus:
    """Return the status code for a state that ``nlb query`` shows. NLB has none for ``unknown``, so that is STOPPED."""
    return ControlStatus.__members__.get(state.upper(), ControlStatus.STOPPED)


@unique
class HostAdminState(Enum):
    """The desired state of a host. The values are the keywords of ``HostStates``."""

    STARTED = "start"
    STOPPED = "stop"
    DRAINING = "drainstop"
    """Finish the open connections, then stop, and stay stopped."""
    SUSPENDED = "suspend"
    """Stopped, and refusing commands."""


@unique
class RuleAdminState(Enum):
    """The desired state of a port rule on a host."""

    ENABLED = "enable"
    DISABLED = "disable"
    DRAINING = "drain"


HOST_COMMANDS = ("start", "stop", "drainstop", "suspend", "resume")
RULE_COMMANDS = ("enable", "disable", "drain")


@dataclass(frozen=True, slots=True, kw_only=True)
class AdminState:
    """The desired state of one host and its port rules."""

    host: HostAdminState = HostAdminState.STARTED
    rules: Mapping[str, RuleAdminState] = field(default_factory=dict)
    """Rule states by rule title. Enabled rules are left out."""

    @property
    def is_started(self) -> bool:
        """Whether the host is to accept new clients."""
        return self.host is HostAdminState.STARTED

    def of(self, rule: PortRule) -> RuleAdminState:
        """Return the desired state of one rule."""
        return self.rules.get(rule.title, RuleAdminState.ENABLED)


HOST_STATES_LINES_MAX = 32 * 34
"""Maximum number of ``HostStates`` lines: one for each host and each of its rules, with spare room for names that no
longer exist.
"""


def parse_admin_states(texts: Iterable[str]) -> tuple[dict[str, AdminState], tuple[str, ...]]:
    """Parse ``HostStates``. Return the desired states by node name (case preserved), and all problems found."""
    admin_states: dict[str, AdminState] = {}
    problems = []
    for number, text in enumerate(texts):
        if number >= HOST_STATES_LINES_MAX:
            problems.append(f"There are more than {HOST_STATES_LINES_MAX} lines in HostStates; remove some.")
            break
        try:
            fields = shlex.split(text)
        except ValueError:
            fields = []
        host = _parse_keyword(HostAdminState, fields[1]) if len(fields) == 2 else None
        rule = _parse_keyword(RuleAdminState, fields[1]) if len(fields) == 3 else None
        if host is None and rule is None:
            problems.append(
                f"{text!r} is not the state of a host; write 'NODE {{start|stop|drainstop|suspend}}' or"
                " 'NODE {enable|disable|drain} \"RULE\"', such as 'NODE1 drain \"All 80-80 TCP\"'."
            )
            continue
        former = admin_states.get(fields[0], AdminState())
        if host is not None:
            admin_states[fields[0]] = replace(former, host=host)
        elif rule is not None:
            admin_states[fields[0]] = replace(former, rules=_with(former.rules, fields[2], rule))
    return admin_states, tuple(problems)


def format_admin_states(admin_states: Mapping[str, AdminState]) -> tuple[str, ...]:
    """Format desired states as ``HostStates`` strings, in a fixed order. This is the inverse of
    :func:`parse_admin_states`.
    """
    lines = []
    for node in sorted(admin_states):
        name = shlex.quote(node)
        lines.append(f"{name} {admin_states[node].host.value}")
        lines += [
            f"{name} {state.value} {shlex.quote(title)}" for title, state in sorted(admin_states[node].rules.items())
        ]
    return tuple(lines)


def run_command(
    admin_state: AdminState, command: str, rules: Sequence[PortRule], scope: RuleScope
) -> tuple[AdminState, ControlStatus]:
    """Apply any control command to the desired state of one host."""
    if command in HOST_COMMANDS:
        return command_host(admin_state, command)
    return command_rules(admin_state, command, rules, scope)


def command_host(admin_state: AdminState, command: str) -> tuple[AdminState, ControlStatus]:
    """Apply one of HOST_COMMANDS to the desired state of one host."""
    assert command in HOST_COMMANDS, f"{command} is not a command for a host"
    now = admin_state.host
    if command == "resume":
        if now is not HostAdminState.SUSPENDED:
            return admin_state, ControlStatus.ALREADY
        return replace(admin_state, host=HostAdminState.STOPPED), ControlStatus.OK
    wanted = HostAdminState(command)
    if now is wanted:
        return admin_state, ControlStatus.ALREADY
    if now is HostAdminState.SUSPENDED:
        return admin_state, ControlStatus.SUSPENDED
    if now is HostAdminState.STOPPED and wanted is HostAdminState.DRAINING:
        return admin_state, ControlStatus.STOPPED
    status = ControlStatus.DRAIN_STOP if now is HostAdminState.DRAINING else ControlStatus.OK
    return replace(admin_state, host=wanted), status


def command_rules(
    admin_state: AdminState, command: str, rules: Sequence[PortRule], scope: RuleScope
) -> tuple[AdminState, ControlStatus]:
    """Apply one of RULE_COMMANDS to the desired state of one host. Each matching rule is changed as a whole."""
    match admin_state.host:
        case HostAdminState.SUSPENDED:
            return admin_state, ControlStatus.SUSPENDED
        case HostAdminState.STOPPED:
            return admin_state, ControlStatus.STOPPED
        case HostAdminState.DRAINING:
            return admin_state, ControlStatus.DRAINING
        case HostAdminState.STARTED:
            pass
    meant = [rule for rule in rules if scope.matches(rule)]
    if not meant:
        return admin_state, ControlStatus.NOT_FOUND
    wanted = RuleAdminState(command)
    if all(admin_state.of(rule) is wanted for rule in meant):
        return admin_state, ControlStatus.ALREADY
    changed = admin_state.rules
    for rule in meant:
        changed = _with(changed, rule.title, wanted)
    return replace(admin_state, rules=changed), ControlStatus.OK


def _with(rules: Mapping[str, RuleAdminState], title: str, state: RuleAdminState) -> dict[str, RuleAdminState]:
    others = {known: its for known, its in rules.items() if known != title}
    return others if state is RuleAdminState.ENABLED else others | {title: state}


def _parse_keyword[State: (HostAdminState, RuleAdminState)](kind: type[State], text: str) -> State | None:
    return next((state for state in kind if state.value == text.lower()), None)
