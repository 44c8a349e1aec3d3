"""A property that needs a higher functional level is a mistake."""

from dataclasses import replace

import pytest

from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.state.apply.resource_types import with_types
from clussvc.state.resources.mistakes import mistakes_of
from tests.unit.groups.samples import cluster, group, resource

TOASTER = TypeDeclaration(name="Toaster", description="", private=(PropertyInfo(name="Slots", kind="D", level=5),))


@pytest.mark.parametrize(("level", "refused"), [(4, ["slots"]), (5, [])])
def test_a_property_needs_its_level(level, refused):
    toaster = replace(resource("toaster", "KITCHEN"), type="Toaster", private={"slots": 2})
    config = with_types(replace(cluster(group("KITCHEN", 1), toaster), level=level), [TOASTER])

    assert refused == [mistake.name for mistake in mistakes_of(config, toaster)]
