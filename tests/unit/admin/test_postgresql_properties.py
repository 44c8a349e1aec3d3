"""PostgreSQL properties that older nodes would ignore are refused below functional level 2."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.postgresql import postgresql_refusal
from clussvc.model.config import Resource
from tests.unit.groups.test_promotion import world_of


@pytest.mark.parametrize(
    ("level", "type_", "values", "expected"),
    [
        (1, "Leader", {"strict": 1}, "needs functional level 2"),
        (1, "Leader", {"Strict": 0, "MaxLagMB": 16, "Asynchronous": 1}, ""),
        (1, "Copy", {"WalFolder": "/wal"}, "needs functional level 2"),
        (1, "Copy", {"Discard": "1", "LogFile": "/log", "PhysicalSlots": (), "Note": "mine"}, ""),
        (2, "Copy", {"Delays": ("node2=60",), "WalFolder": "/wal"}, ""),
        (2, "Copy", {"NeverPromoted": ("NODE9",)}, "there is no node"),
    ],
)
def test_refusals(level, type_, values, expected):
    config = replace(world_of({}).config, level=level)
    resource = Resource(id="SQL", name="SQL", type=f"PostgreSQL {type_}", group="MAIN", private=values)

    refusal = postgresql_refusal(config, resource, values)

    assert expected in refusal.message if expected else refusal is None
