"""At the level of the previous release, today's ``apply`` reaches the same configuration, entry by entry."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.errors import ClusterError
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.resources.resource_type import for_level
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state import updates
from clussvc.state.apply.entry import apply
from clussvc.state.apply.resource_types import with_types
from clussvc.state.format_versions import allowed_at_level
from clussvc.state.recent_requests import without_prose
from clussvc.system import codec
from tests.releases.released import PREVIOUS, released
from tests.unit.state.apply import test_invariants as laws

pytestmark = pytest.mark.suite("compatibility")

# These programs run in the previous release, and must use its module names.
OLD_NODE = """
import sys
from clussvc import codec
from clussvc.global_update.apply.entry import apply
for line in sys.stdin:
    config, proposal = map(bytes.fromhex, line.split())
    applied = apply(codec.decode_config(config), codec.decode_proposal(proposal))
    print(codec.encode_config(applied.config).hex(), codec.config_digest(applied.config), flush=True)
"""
OLD_TYPES = """
import json
from clussvc import codec
from clussvc.resources.types.catalogue import built_in_declarations
print(json.dumps(codec.to_plain(codec.without_unused_traits(built_in_declarations()))))
"""


def _properties(kind):
    """Changes of every common property that exists today, also those of later levels."""
    return st.dictionaries(
        st.sampled_from([each.name for each in PROPERTIES[kind]]), laws.VALUES, min_size=1, max_size=1
    )


PROPERTY_CHANGES = st.one_of(
    st.builds(updates.SetClusterProperties, common=_properties("cluster"), private=st.just({})),
    st.builds(updates.SetNodeProperties, node=laws.NODES, common=_properties("node"), private=st.just({})),
    st.builds(updates.SetGroupProperties, group=laws.GROUPS, common=_properties("group"), private=st.just({})),
    st.builds(
        updates.SetResourceProperties, resource=laws.RESOURCES, common=_properties("resource"), private=laws.PRIVATE
    ),
)
STEPS = st.lists(laws.STEPS | st.tuples(laws.REQUESTS, st.just(True), PROPERTY_CHANGES), min_size=15, max_size=50)


@pytest.fixture(scope="module")
def old_apply():
    """A function that applies a proposal with the code of the previous release."""
    environment = {**os.environ, "PYTHONPATH": str(released(PREVIOUS.commit))}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", OLD_NODE], cwd="/", env=environment, **pipes) as process:

        def applied(config, entry):
            print(codec.encode_config(config).hex(), entry.hex(), file=process.stdin, flush=True)
            encoded, digest = process.stdout.readline().split()
            return bytes.fromhex(encoded), digest

        yield applied


@given(steps=STEPS, base=st.sampled_from([laws.BASE, laws.PARALLEL]))
@settings(laws.LIMITS, max_examples=60)
def test_both_releases_reach_the_same_configuration(old_apply, steps, base):
    types = (for_level(info, PREVIOUS.level) for info in built_in_declarations() if info.name.startswith("Generic"))
    config = with_types(replace(base, level=PREVIOUS.level, types={}, recent={}), types)
    for request, fit, drawn in steps:
        proposal = laws.proposal(request, laws.fitted(config, drawn) if fit else drawn)
        if isinstance(proposal.update, updates.SetLevel) or not allowed_at_level(config, proposal.update):
            continue
        try:
            entry = codec.encode_proposal(as_of_level_4(proposal))
        except ClusterError:
            continue
        expected, digest = old_apply(config, entry)
        config = as_of_level_4(apply(config, as_of_level_4(codec.decode_proposal(entry))).config)
        assert without_prose(codec.decode_config(expected)) == without_prose(config), proposal.update
        assert digest == codec.config_digest(config), proposal.update


def test_old_nodes_can_run_resources_under_todays_declarations():
    """The first upgraded node registers its declarations, and old nodes pass their defaults to their own types."""
    environment = {**os.environ, "PYTHONPATH": str(released(PREVIOUS.commit))}
    printed = subprocess.run(
        [sys.executable, "-c", OLD_TYPES], cwd="/", env=environment, capture_output=True, check=True
    )
    registered = tuple(for_level(info, PREVIOUS.level) for info in built_in_declarations())
    today = {each["name"]: each for each in codec.to_plain(codec.without_unused_traits(registered))}

    for old in json.loads(printed.stdout):
        new = today[old["name"]]
        assert new == old or new["version"] > old["version"], f"{old['name']} has changed: raise its version"
        properties = {each["name"]: each for each in new["private"]}
        for each in old["private"]:
            assert properties.pop(each["name"])["kind"] == each["kind"], (old["name"], each["name"])
        for name, each in properties.items():
            assert each["default"] is None and not each["required"], f"{old['name']}: {name} needs default=None"
