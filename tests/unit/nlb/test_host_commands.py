"""How a command from the time without quorum is merged with the log."""

import pytest

from clussvc.model.records import NOBODY
from clussvc.nlb.control import parse_admin_states
from clussvc.nlb.host_commands import HostCommand


def state(text):
    return parse_admin_states(f"N {line}" for line in text.split(", "))[0]["N"]


@pytest.mark.parametrize(
    ("known", "wanted", "logged", "expected"),
    [
        ("drainstop", "start", "drainstop", "start"),
        ("suspend", "stop", "suspend", "stop"),
        ("stop", "start", "suspend", "suspend"),
        ("drainstop", "stop", "start", "stop"),
        ("start", "drainstop", "stop", "stop"),
        ("start", "drain web", "stop", "stop, drain web"),
        ("disable web", "start", "disable web, drain mail", "drain mail"),
        ("disable web", "stop, disable web", "start", "stop"),
        ("drain web", "start", "disable web", "disable web"),
    ],
)
def test_one_change_counts_and_of_two_the_one_with_less_traffic(known, wanted, logged, expected):
    command = HostCommand(known=state(known), wanted=state(wanted), author=NOBODY, at_ms=0)

    assert command.merged(state(logged)) == state(expected)
