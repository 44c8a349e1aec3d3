"""Output format (column widths, type letters, numbers), exit codes and waits."""

from __future__ import annotations

import itertools

import pytest

from clussvc.plugin.commands.output import screen
from clussvc.plugin.commands.session import CommandFailed, WaitState, wait_limit
from cluster_cli.main import exit_code
from cluster_cli.output import render, tables
from cluster_cli.session import ProgramSession


@pytest.mark.parametrize(
    ("kind", "dashes"),
    [
        ("node", "-------------- ------- ---------------------"),
        ("group", "-------------------- --------------- ------"),
        ("resource", "-------------------- -------------------- --------------- ------"),
    ],
)
def test_column_widths_are_fixed(kind: str, dashes: str) -> None:
    """Scripts parse the cluster.exe tables by column."""
    assert dashes == tables.of(ProgramSession(), kind, []).splitlines()[1]


def test_numbers_are_right_aligned_and_long_names_are_not_cut() -> None:
    rows = [
        {"name": "NODE-A", "id": 1, "state": "Up"},
        {"name": "A-NAME-OF-MANY-LETTERS", "id": 12, "state": "Joining"},
    ]
    lines = tables.of(ProgramSession(), "node", rows).splitlines()

    assert "Node           Node ID Status" == lines[0]
    assert "NODE-A               1 Up" == lines[2]
    assert "A-NAME-OF-MANY-LETTERS      12 Joining" == lines[3]


@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        ("D", 1, ["1 (0x1)"]),
        ("D", 4294967295, ["4294967295 (0xffffffff)"]),
        ("S", "a text", ["a text"]),
        ("S", "", [""]),
        ("M", ["A", "B"], ["A", "B"]),
        ("M", [], [""]),
    ],
)
def test_numbers_have_both_bases_and_lists_one_row_per_item(kind: str, value: object, expected: list[str]) -> None:
    assert expected == screen.value_texts(kind, value)


def test_a_property_listing_has_type_letters_and_the_owner() -> None:
    lines = render.property_lines(
        "group",
        [
            {"name": "Name", "kind": "S", "read_only": True, "value": "Group 0"},
            {"name": "FailoverPeriod", "kind": "D", "read_only": False, "value": 6},
        ],
        "Group 0",
    )

    assert [
        "T  Resource Group       Name                           Value",
        "-- -------------------- ------------------------------ -----------------------",
        "SR Group 0              Name                           Group 0",
        "D  Group 0              FailoverPeriod                 6 (0x6)",
    ] == lines


@pytest.mark.parametrize(("status", "code"), [(0, 0), (87, 87), (997, 229), (5013, 149), (5120, 1), (256, 1)])
def test_the_exit_code_is_the_low_byte_and_never_zero_for_a_failure(status: int, code: int) -> None:
    assert code == exit_code(status)


def test_a_failure_has_the_two_lines_of_cluster_exe() -> None:
    assert "System error 5013 has occurred (0x00001395).\nNo group." == render.failure(5013, "No group.")


def test_no_control_characters_reach_the_terminal() -> None:
    assert "a\n\N{REPLACEMENT CHARACTER}[2Jb" == screen.printable("a\n\x1b[2Jb")
    event = {"at_ms": 0, "event_id": 0, "severity": "error", "message": "x\x1b[0m\ny"}
    assert render.event_line(event).endswith("ERRO  x\N{REPLACEMENT CHARACTER}[0m y")


@pytest.mark.parametrize(
    ("argument", "given", "limit"), [(None, False, 10.0), (None, True, None), ("", True, None), ("5", True, 5.0)]
)
def test_wait_is_the_default_unlimited_or_the_given_seconds(
    argument: str | None, given: bool, limit: float | None
) -> None:
    assert limit == wait_limit(argument, given=given, default_s=10.0)


@pytest.mark.parametrize("argument", ["soon", "-1", "1.5", "86401"])
def test_wait_must_be_whole_seconds_up_to_a_day(argument: str) -> None:
    with pytest.raises(CommandFailed):
        wait_limit(argument, given=True, default_s=None)


def test_a_transient_failure_does_not_end_a_wait() -> None:
    """A resource that fails and is restarted has not failed from the point of view of /wait."""
    seen = iter([WaitState.PENDING, WaitState.FAILED, WaitState.PENDING, WaitState.DONE])

    assert WaitState.DONE is ProgramSession().wait(lambda: next(seen), 60.0)


def test_a_timed_out_wait_returns_the_last_state() -> None:
    assert WaitState.PENDING is ProgramSession().wait(lambda: WaitState.PENDING, 0.0)
    assert WaitState.FAILED is ProgramSession().wait(lambda: WaitState.FAILED, 0.0)


def test_a_persistent_failure_ends_an_unlimited_wait() -> None:
    """Otherwise /wait would never return for a resource that cannot start."""
    looks = itertools.count()

    def look() -> WaitState:
        next(looks)
        return WaitState.FAILED

    assert WaitState.FAILED is ProgramSession().wait(look, None)
    assert next(looks) > 2
