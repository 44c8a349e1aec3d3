"""The fast ``replace`` behaves like that of the standard library."""

from __future__ import annotations

import dataclasses

import pytest

from clussvc.model.config import Config
from clussvc.model.hot_values import replace
from clussvc.model.objects.groups import Group
from clussvc.model.records import Author


@pytest.mark.parametrize("value", [Config(cluster="c", name="OLD"), Group(id="g", name="OLD", epoch=3)])
def test_the_copy_is_a_frozen_value_of_the_same_class(value: Config | Group) -> None:
    copy = replace(value, name="NEW")

    assert (type(copy), copy, value.name) == (type(value), dataclasses.replace(value, name="NEW"), "OLD")
    with pytest.raises(dataclasses.FrozenInstanceError):
        copy.name = "OTHER"


def test_an_unknown_field_is_refused() -> None:
    with pytest.raises(AttributeError):
        replace(Author(), nobody="x")
