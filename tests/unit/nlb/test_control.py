"""NLB control commands: every command in every state, with the status codes of Microsoft NLB."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.nlb.config.port_rule import PortRule, RuleScope, parse_scope
from clussvc.nlb.control import (
    HOST_COMMANDS,
    AdminState,
    ControlStatus,
    HostAdminState,
    RuleAdminState,
    command_host,
    command_rules,
    format_admin_states,
    parse_admin_states,
)

OK, ALREADY, DRAIN_STOP = ControlStatus.OK, ControlStatus.ALREADY, ControlStatus.DRAIN_STOP
STARTED, STOPPED, DRAINING, SUSPENDED = HostAdminState
WEB, MAIL = PortRule(start_port=80, end_port=80), PortRule(start_port=25, end_port=25)
RULES = (MAIL, WEB)


@pytest.mark.parametrize(
    ("before", "command", "after", "status"),
    [
        (STARTED, "start", STARTED, ALREADY),
        (STOPPED, "start", STARTED, OK),
        (DRAINING, "start", STARTED, DRAIN_STOP),
        (SUSPENDED, "start", SUSPENDED, ControlStatus.SUSPENDED),
        (STARTED, "stop", STOPPED, OK),
        (STOPPED, "stop", STOPPED, ALREADY),
        (DRAINING, "stop", STOPPED, DRAIN_STOP),
        (SUSPENDED, "stop", SUSPENDED, ControlStatus.SUSPENDED),
        (STARTED, "drainstop", DRAINING, OK),
        (STOPPED, "drainstop", STOPPED, ControlStatus.STOPPED),
        (DRAINING, "drainstop", DRAINING, ALREADY),
        (SUSPENDED, "drainstop", SUSPENDED, ControlStatus.SUSPENDED),
        (STARTED, "suspend", SUSPENDED, OK),
        (STOPPED, "suspend", SUSPENDED, OK),
        (DRAINING, "suspend", SUSPENDED, DRAIN_STOP),
        (SUSPENDED, "suspend", SUSPENDED, ALREADY),
        (STARTED, "resume", STARTED, ALREADY),
        (SUSPENDED, "resume", STOPPED, OK),
    ],
)
def test_commands_to_hosts(before: HostAdminState, command: str, after: HostAdminState, status: ControlStatus) -> None:
    """Resume does not start a host. A suspended host refuses all other commands."""
    assert (AdminState(host=after), status) == command_host(AdminState(host=before), command)


@pytest.mark.parametrize(
    ("host", "scope", "status"),
    [
        (STARTED, "80", OK),
        (STARTED, "443", ControlStatus.NOT_FOUND),
        (STARTED, "192.0.2.10:80", ControlStatus.NOT_FOUND),
        (STOPPED, "80", ControlStatus.STOPPED),
        (DRAINING, "80", ControlStatus.DRAINING),
        (SUSPENDED, "80", ControlStatus.SUSPENDED),
    ],
)
def test_commands_to_rules(host: HostAdminState, scope: str, status: ControlStatus) -> None:
    """A refused command changes nothing."""
    wanted = parse_scope(scope)
    assert wanted is not None
    after, found = command_rules(AdminState(host=host), "drain", RULES, wanted)

    assert status is found
    assert ({WEB.title: RuleAdminState.DRAINING} if status is OK else {}) == after.rules


def test_rule_commands_are_idempotent_and_enable_removes_the_entry() -> None:
    once, _ = command_rules(AdminState(), "disable", RULES, RuleScope())
    again = command_rules(once, "disable", RULES, RuleScope())
    enabled, status = command_rules(once, "enable", RULES, RuleScope(port=25))

    assert (once, ALREADY) == again
    assert OK is status
    assert {WEB.title: RuleAdminState.DISABLED} == enabled.rules


def test_invalid_host_states_are_reported_and_valid_ones_kept() -> None:
    wishes, problems = parse_admin_states(['NODE1 drain "All 80-80 Both"', "NODE1 explode", "NODE2", '"'])

    assert {"NODE1": AdminState(rules={WEB.title: RuleAdminState.DRAINING})} == wishes
    assert 3 == len(problems)
    assert "'NODE1 explode'" in problems[0]


hosts = st.builds(
    AdminState,
    host=st.sampled_from(HostAdminState),
    rules=st.dictionaries(
        st.sampled_from([rule.title for rule in RULES]),
        st.sampled_from([RuleAdminState.DISABLED, RuleAdminState.DRAINING]),
    ),
)


@given(st.dictionaries(st.sampled_from(["NODE1", "NODE 2", "Knoten'3"]), hosts))
def test_host_states_round_trip(wishes: dict[str, AdminState]) -> None:
    read, problems = parse_admin_states(format_admin_states(wishes))

    assert () == problems
    assert wishes == read


@given(hosts, st.lists(st.sampled_from(HOST_COMMANDS), max_size=6))
def test_refused_command_changes_nothing_and_repeated_command_reports_already(
    wishes: AdminState, commands: list[str]
) -> None:
    for command in commands:
        after, status = command_host(wishes, command)
        assert status.good or after == wishes
        if status.good:
            assert (after, ALREADY) == command_host(after, command)
        wishes = after
