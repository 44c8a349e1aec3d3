"""Refusals of the properties of PostgreSQL resources."""

from __future__ import annotations

import pytest

from clussvc.model.objects.resources import Resource
from tests.unit.groups.test_promotion import world_of
from tests.unit.state.hooks.samples import refusals


@pytest.mark.parametrize(
    ("type_", "values", "expected"),
    [
        ("Leader", {"Asynchronous": 1}, ""),
        ("Copy", {"Discard": "1", "Note": "mine"}, ""),
        ("Copy", {"Delays": ("node2=60",), "WalFolder": "/wal"}, ""),
        ("Copy", {"NeverPromoted": ("NODE9",)}, "there is no node"),
    ],
)
def test_refusals(type_, values, expected):
    config = world_of({}).config
    resource = Resource(id="SQL", name="SQL", type=f"PostgreSQL {type_}", group="MAIN", private=values)

    refusal = "".join(refusals(config, resource, *values))

    assert expected in refusal if expected else not refusal
