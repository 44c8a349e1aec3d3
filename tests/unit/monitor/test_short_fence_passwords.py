"""A fence agent's output does not show a password that is too short for the search in other texts."""

from __future__ import annotations

import pytest

from clussvc.monitor.fencing.agent_run import AgentRun


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        ("login failed with password con", "login failed with password ***"),
        ("cannot connect as 'admin:con'", "cannot connect as 'admin:***'"),
        ("ipmitool -Pcon has failed", "ipmitool -P*** has failed"),
    ],
)
def test_the_password_is_masked_but_not_within_another_word(printed, shown):
    assert AgentRun(status=1, output="", errors=printed, secrets=("con",)).error_text == shown
