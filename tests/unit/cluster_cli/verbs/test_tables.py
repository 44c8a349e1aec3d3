"""The table of writable properties."""

from clussvc.model.properties.common import PROPERTIES
from cluster_cli.commands import properties


def test_the_writable_properties_match_their_definitions():
    for kind, names in properties.WRITABLE.items():
        assert {each.name for each in PROPERTIES[kind] if not each.read_only} == set(names.split())
