"""Cached indexes avoid scans and never change a result."""

from __future__ import annotations

from dataclasses import replace
from unittest import mock

from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.model import index
from clussvc.model.config import Config
from clussvc.model.ids import ClusterId, GroupId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.apply.entry import apply
from clussvc.state.apply.resource_types import with_types
from clussvc.state.result import with_groups, with_resources
from clussvc.state.updates import Batch, CreateGroup, CreateResource, OnlineGroup, Proposal, Update

GROUPS = [Group(id=GroupId(f"g{n}"), name=f"Group {n}") for n in range(3)]
EMPTY = with_types(
    Config(cluster=ClusterId("c"), name="C", level=LEVEL_MAX, groups={group.id: group for group in GROUPS}),
    built_in_declarations(),
)

resources = st.builds(
    lambda number, name, group: Resource(
        id=ResourceId(f"r{number}"), name=f"{name}-{number}", type="Generic Script", group=GROUPS[group].id
    ),
    st.integers(0, 9),
    st.sampled_from(("alpha", "Beta", "GAMMA")),
    st.integers(0, 2),
)


@settings(max_examples=50)
@given(st.lists(st.lists(resources, max_size=4), max_size=8), st.booleans())
def test_lookups_match_a_full_scan(steps: list[list[Resource]], asked_before: bool) -> None:
    """Resources are added, replaced, renamed and moved between groups, with and without a cached index."""
    config = EMPTY
    for changed in steps:
        if asked_before:
            index.index_of(config.resources)
        before, config = config.resources, with_resources(config, changed)

        scanned = [key for key, each in config.resources.items() if each is not before.get(key)]
        assert scanned == index.changed_keys(before, config.resources)
        for group in GROUPS:
            scanned = [each for each in config.resources.values() if each.group == group.id]
            assert scanned == list(config.resources_of(group.id))
        for each in config.resources.values():
            assert each is config.resource_named(each.name.swapcase())
            assert each is config.resource_named(each.id)
        assert config.resource_named("nobody") is None


def test_a_renamed_group_is_found_under_its_new_name_only() -> None:
    """An index is not derived across a rename."""
    index.index_of(EMPTY.groups)
    renamed = with_groups(EMPTY, [replace(GROUPS[0], name="Other")])

    assert renamed.group_named("OTHER") is not None
    assert renamed.group_named("Group 0") is None
    assert EMPTY.group_named("Group 0") is GROUPS[0]


def test_a_batch_scans_once() -> None:
    """The cost of a change does not grow with the number of resources: nothing in the path is quadratic."""
    creation: list[Update] = [CreateGroup(group=GroupId(f"n{n}"), name=f"New {n}") for n in range(100)]
    creation += [
        CreateResource(
            resource=ResourceId(f"n{n}"),
            name=f"new-{n}",
            type="Generic Script",
            group=GroupId(f"n{n % 100}"),
            private={"ScriptFilepath": "/opt/x.py"},
        )
        for n in range(300)
    ]
    with mock.patch.object(index, "_build_index", wraps=index._build_index) as scan:
        config = _applied(EMPTY, "creation", creation)
        config = _applied(config, "online", [OnlineGroup(group=GroupId(f"n{n}")) for n in range(100)])

    assert 300 == len([each for each in config.resources.values() if each.persistent_state])
    assert scan.call_count <= 2, "one scan for the groups and one for the resources, at the beginning"


def test_evicted_index_is_reused_without_a_scan() -> None:
    """A long batch evicts the index of the configuration that other threads still use."""
    config = with_resources(EMPTY, [Resource(id=ResourceId("r"), name="R", type="Generic Script", group=GROUPS[0].id)])
    index.index_of(config.resources)
    ahead = config
    for ticket in range(3 * index.CACHED_MAX):
        ahead = with_resources(ahead, [replace(config.resources["r"], online_ticket=ticket)])

    with mock.patch.object(index, "_build_index", wraps=index._build_index) as scan:
        assert config.resource_named("R") is config.resources["r"]
    assert not scan.called


def _applied(config: Config, request: str, updates: list[Update]) -> Config:
    batch = Batch(updates=tuple(updates))
    applied = apply(config, Proposal(request=RequestId(request), proposer=NodeId(1), at_ms=0, update=batch))
    assert applied.refusal is None
    return applied.config


def test_branches_of_a_large_index_do_not_see_each_other() -> None:
    config = EMPTY
    index.index_of(config.groups)
    for number in range(3 * index.RECENT_MAX):
        branch = with_groups(config, [Group(id=GroupId("trial"), name="Dry run")])
        config = with_groups(config, [Group(id=GroupId(f"n{number}"), name=f"New {number}")])
        assert branch.group_named(f"new {number}") is None
        assert config.group_named("dry run") is None

    assert all(group is config.group_named(group.name) for group in config.groups.values())
    assert {key: at for at, key in enumerate(config.groups)} == dict(index.index_of(config.groups).positions)
