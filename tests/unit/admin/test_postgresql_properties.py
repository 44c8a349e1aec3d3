"""PostgreSQL properties that older nodes do not know are refused below functional level 2."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.config import Resource
from clussvc.resources.types.catalogue import TypeCatalogue
from clussvc.resources.types.postgresql.config.changes import _OF_LEVEL_1
from tests.unit.groups.test_promotion import world_of
from tests.unit.resource_manager.hooks.samples import refusals


@pytest.mark.parametrize(
    ("level", "type_", "values", "expected"),
    [
        (1, "Leader", {"strict": 1}, "needs functional level 2"),
        (1, "Leader", {"Strict": 0}, "needs functional level 2"),
        (1, "Leader", {"Asynchronous": 1}, ""),
        (1, "Copy", {"WalFolder": "/wal"}, "needs functional level 2"),
        (1, "Copy", {"Discard": "1", "Note": "mine"}, ""),
        (2, "Copy", {"Delays": ("node2=60",), "WalFolder": "/wal"}, ""),
        (2, "Copy", {"NeverPromoted": ("NODE9",)}, "there is no node"),
    ],
)
def test_refusals(level, type_, values, expected):
    config = replace(world_of({}).config, level=level)
    resource = Resource(id="SQL", name="SQL", type=f"PostgreSQL {type_}", group="MAIN", private=values)

    refusal = "".join(refusals(config, resource, *values))

    assert expected in refusal if expected else not refusal


@pytest.mark.parametrize("type_", _OF_LEVEL_1)
def test_a_new_property_declares_no_default(type_):
    """A node of release 0.2.0 would pass the default to its own type, which would then refuse to start."""
    with_default = {each.name for each in TypeCatalogue().find(type_).info.private if each.default is not None}
    assert with_default <= set(_OF_LEVEL_1[type_].split())
