"""Conversion of command-line values by declaration, stored value or explicit format."""

from __future__ import annotations

import pytest

from clussvc.admin.values import common_changes, private_changes
from clussvc.api.support.arguments import Assigned
from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.groups import Group
from clussvc.model.reports import Report
from clussvc.resources.types.network.ip_address import IPAddress

ADDRESS = IPAddress.info
GROUP = Group(id=GroupId("g"), name="G")


def assigned(name: str, text: str, format_: str | None = None) -> Assigned:
    """Build an assignment as the command line sends it."""
    return Assigned(name=name, text=text, parts=tuple(text.split(",")), format=format_)


@pytest.mark.parametrize(
    ("one", "expected"),
    [
        (assigned("FailoverThreshold", "5"), 5),
        (assigned("failoverthreshold", "0x10"), 16),
        (assigned("FailbackWindowStart", "-1"), 4294967295),
        (assigned("FailoverThreshold", "-2"), -2),
        (assigned("FailoverThreshold", "many"), "many"),
        (assigned("Description", "5"), "5"),
        (assigned("Description", "a,b"), "a,b"),
        (assigned("AntiAffinityClassNames", "a,b"), ("a", "b")),
        (assigned("NoSuchProperty", "5"), "5"),
    ],
)
def test_common_values_follow_the_declaration_and_invalid_ones_are_passed_on(
    one: Assigned, expected: PropertyValue
) -> None:
    assert {one.name: expected} == common_changes(GROUP, [one], [])


def test_a_reset_becomes_none() -> None:
    assert {"FailoverThreshold": None} == common_changes(GROUP, [], ["FailoverThreshold"])


@pytest.mark.parametrize(
    ("present", "one", "expected"),
    [
        ({}, assigned("Colour", "red"), ("Colour", "red")),
        ({}, assigned("Size", "5"), ("Size", "5")),
        ({}, assigned("Size", "5", "dword"), ("Size", 5)),
        ({}, assigned("Size", "5", "ularge"), ("Size", 5)),
        ({}, assigned("Names", "a,b", "multistring"), ("Names", ("a", "b"))),
        ({}, assigned("Text", "a,b", "expandstring"), ("Text", "a,b")),
        ({"Size": 1}, assigned("size", "5"), ("Size", 5)),
        ({"Names": ("x",)}, assigned("NAMES", "a,b"), ("Names", ("a", "b"))),
        ({"Size": 1}, assigned("Size", "big", "string"), ("Size", "big")),
    ],
)
def test_private_values_follow_the_format_then_the_stored_value(
    present: dict[str, PropertyValue], one: Assigned, expected: tuple[str, PropertyValue]
) -> None:
    assert dict([expected]) == private_changes("group 'G'", present, None, [one], [])


def test_a_types_declaration_decides_kind_and_spelling() -> None:
    changes = private_changes("resource 'IP'", {}, ADDRESS, [assigned("duplicatecheck", "0")], ["NETWORK"])

    assert {"DuplicateCheck": 0, "Network": None} == changes


@pytest.mark.parametrize(
    "one", [assigned("Size", "big", "dword"), assigned("Key", "1,256", "binary"), assigned("Acl", "x", "security")]
)
def test_a_refusal_names_the_property(one: Assigned) -> None:
    refused = private_changes("group 'G'", {}, None, [one], [])

    assert isinstance(refused, Report)
    assert "bad-property" == refused.code
    assert one.name in refused.message
