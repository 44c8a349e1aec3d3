"""Compare-and-set of properties, evaluated in log order."""

from __future__ import annotations

import pytest

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.reports import Report
from clussvc.state.apply.groups import QUOTED_LENGTH_MAX
from clussvc.state.updates import SetGroupProperties
from tests.unit.state.world import SQL, World, three_nodes

Values = dict[str, PropertyValue | None]


@pytest.fixture
def world() -> World:
    """The group SQL with two common and two private properties."""
    set_up = SetGroupProperties(
        group=SQL, common={"Description": "old", "FailoverPeriod": 7}, private={"Note": "a", "Names": ("x", "y")}
    )
    return three_nodes().do(set_up)


def refusal(world: World, *, common: Values | None = None, private: Values | None = None) -> Report | None:
    """Send a change that expects these values, and return its refusal."""
    update = SetGroupProperties(
        group=SQL,
        common={"Description": "new"},
        private={"Note": "b"},
        expected_common=common or {},
        expected_private=private or {},
    )
    return world.send(update).refusal


@pytest.mark.parametrize(
    ("common", "private"),
    [
        ({"Description": "old"}, {}),
        ({"description": "old", "FAILOVERPERIOD": "0x7"}, {}),
        ({"FailoverThreshold": None, "AutoFailbackType": 0}, {}),
        ({}, {"Note": "a"}),
        ({}, {"note": "a", "NAMES": ("x", "y"), "Other": None}),
        ({"Description": "old"}, {"Note": "a"}),
    ],
)
def test_a_change_is_made_when_all_is_as_expected(world: World, common: Values, private: Values) -> None:
    """Names are case-insensitive and numbers may have any spelling. None means the default, or not set."""
    assert None is refusal(world, common=common, private=private)
    assert "new" == world.group(SQL).description
    assert "b" == world.group(SQL).private["Note"]


@pytest.mark.parametrize(
    ("common", "private", "name"),
    [
        ({"Description": "older"}, {}, "Description"),
        ({"Description": None}, {}, "Description"),
        ({"Description": "old", "failoverperiod": 8}, {}, "FailoverPeriod"),
        ({}, {"Note": "b"}, "Note"),
        ({}, {"Note": None}, "Note"),
        ({}, {"Other": "a"}, "Other"),
        ({}, {"Names": ("y", "x")}, "Names"),
        ({"Description": "old"}, {"Note": "b"}, "Note"),
    ],
)
def test_one_unexpected_value_refuses_the_whole_change(
    world: World, common: Values, private: Values, name: str
) -> None:
    """The refusal names the property that differs."""
    before = world.group(SQL)
    report = refusal(world, common=common, private=private)
    assert report is not None
    assert "property-changed" == report.code
    assert name in report.message
    assert "'SQL'" in report.message
    assert before == world.group(SQL)
    assert () == world.records


@pytest.mark.parametrize("common", [{"Colour": "red"}, {"FailoverPeriod": "long"}, {"Name": "SQL"}])
def test_invalid_expected_value_is_refused_as_invalid(world: World, common: Values) -> None:
    """The expectation could never be met, so it is not reported as a concurrent change."""
    report = refusal(world, common=common)
    assert report is not None
    assert report.code in {"unknown-property", "bad-property", "read-only-property"}
    assert "old" == world.group(SQL).description


def test_of_two_that_expect_the_same_one_wins(world: World) -> None:
    """The second change sees the value that the first one set."""
    assert None is refusal(world, private={"Note": "a"})
    report = refusal(world, private={"Note": "a"})
    assert report is not None
    assert "is 'b', not 'a'" in report.message


def test_repeated_request_does_not_conflict_with_itself(world: World) -> None:
    """A request that is repeated after an unknown outcome gets its original result."""
    update = SetGroupProperties(group=SQL, private={"Note": "b"}, expected_private={"Note": "a"})
    assert None is world.send(update, request="once").refusal
    assert None is world.send(update, request="once").refusal
    assert "b" == world.group(SQL).private["Note"]


def test_long_values_are_shortened_in_the_refusal(world: World) -> None:
    """Every node stores refusals for a while."""
    world.do(SetGroupProperties(group=SQL, private={"Note": "x" * 60_000}))
    report = refusal(world, private={"Note": "y" * 60_000})
    assert report is not None
    assert len(report.message) < 2 * QUOTED_LENGTH_MAX + 300
