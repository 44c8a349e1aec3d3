"""At a released level, today's ``apply`` reaches the same configuration as that release, entry by entry.

A node replays the journals that earlier releases have stored, so this covers every release.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc import codec
from clussvc.compat.level0_types import LEVEL0_TYPES
from clussvc.global_update import updates
from clussvc.global_update.apply.entry import apply
from clussvc.global_update.apply.resource_types import with_types
from clussvc.global_update.format_versions import allowed_at_level, author_at_level
from clussvc.model.errors import ClusterError
from clussvc.model.properties import PROPERTIES
from clussvc.model.quorum import Quorum, QuorumKind
from clussvc.model.resources.resource_type import for_level
from clussvc.resources.types.catalogue import built_in_declarations
from tests.releases.released import PREVIOUS, RELEASES, released
from tests.unit.global_update.apply import test_invariants as laws

pytestmark = pytest.mark.suite("compatibility")

# These programs run in the earlier releases, and must use their module names.
OLD_NODE = """
import sys
from clussvc import codec
try:
    from clussvc.global_update.apply.entry import apply
except ImportError:  # Before 0.3.0.
    from clussvc.global_update.apply import apply
for line in sys.stdin:
    config, proposal = map(bytes.fromhex, line.split())
    applied = apply(codec.decode_config(config), codec.decode_proposal(proposal))
    print(codec.encode_config(applied.config).hex(), flush=True)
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


@pytest.fixture(scope="module", params=RELEASES, ids=lambda each: each.version)
def old_node(request):
    """The level of a release, and a function that applies a proposal with its code."""
    environment = {**os.environ, "PYTHONPATH": str(released(request.param.commit))}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", OLD_NODE], cwd="/", env=environment, **pipes) as process:

        def applied(config, entry):
            print(codec.encode_config(config).hex(), entry.hex(), file=process.stdin, flush=True)
            return bytes.fromhex(process.stdout.readline())

        yield request.param.level, applied


@given(steps=STEPS, base=st.sampled_from([laws.BASE, laws.PARALLEL]))
@settings(laws.LIMITS, max_examples=60)
def test_both_releases_reach_the_same_configuration(old_node, steps, base):
    level, old_apply = old_node
    config = replace(base, level=level, recent={})
    if level:
        config = with_types(config, [each.declaration for each in LEVEL0_TYPES.values()])
    for request, fit, drawn in steps:
        proposal = laws.proposal(request, laws.fitted(config, drawn) if fit else drawn)
        proposal = replace(proposal, author=author_at_level(config, proposal.author))
        if isinstance(proposal.update, updates.SetLevel) or not allowed_at_level(config, proposal.update):
            continue
        try:
            entry = codec.encode_proposal(proposal)
        except ClusterError:
            continue
        expected = old_apply(config, entry)
        config = apply(config, codec.decode_proposal(entry)).config
        if level == 1 and isinstance(proposal.update, updates.SetQuorum):
            # 0.2.0 and 0.3.0 disagree on whether this takes a change number.
            config = replace(config, changes=codec.decode_config(expected).changes)
        assert codec.decode_config(expected) == config, proposal.update
        assert expected == codec.encode_config(config), proposal.update


def test_only_0_2_0_numbers_a_quorum_change_differently(old_node):
    """Shows that the exemption above is needed."""
    level, old_apply = old_node
    config = replace(laws.BASE, level=level, recent={})
    quorum = Quorum(kind=QuorumKind.DISK, device="/dev/sdb", disk="1" * 16, sectors=25_600, generation=1)
    proposal = laws.proposal(1, updates.SetQuorum(quorum=quorum, voters_version=config.voters_version))
    proposal = replace(proposal, author=author_at_level(config, proposal.author))

    expected = codec.decode_config(old_apply(config, codec.encode_proposal(proposal)))

    assert expected.quorum.on_disk
    assert (expected.changes != apply(config, proposal).config.changes) == (level == 1)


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
