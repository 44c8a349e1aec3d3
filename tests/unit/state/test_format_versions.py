"""Format versions: what nodes of older releases can read, and what each functional level allows."""

from __future__ import annotations

from dataclasses import fields, replace

import pytest

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import GroupId, RequestId
from clussvc.model.levels import FORMAT_OF_LEVEL, LEVEL_MAX, LEVEL_MIN
from clussvc.model.objects.credentials import JoinToken
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.quorum import Quorum
from clussvc.model.settings import Timing
from clussvc.model.voting.witness import Witness
from clussvc.state.format_versions import LATER_FIELDS, allowed_at_level, format_of, later_values, level_of
from clussvc.state.updates import Batch, ClearFailures, CreateGroup, SetLevel
from clussvc.system import codec
from tests.unit.state.world import CREATE_CLUSTER, World

FIELDS_AT_FAB5760 = {
    Config: "cluster name timing quorum witness dynamic_votes description private utc_offset_min default_group"
    " next_node_id voters_version timing_version settling_version nodes groups resources tokens fence_devices networks"
    " fencing_required quarantine_threshold quarantine_period_s quarantine_duration_s evicted recent",
    Node: "id name addresses port admin_port voter up joining paused incarnation boot attempt stopping down_because"
    " evicting description private losses quarantined_until_ms fence_failure interfaces unsettled",
    Group: "id name group_type max_instances instance_of instance description persistent_state failover_threshold"
    " failover_period_h auto_failback failback_window_start_h failback_window_end_h anti_affinity preferred_owners"
    " private owner epoch released released_because released_cause move failover failovers halted placed_because"
    " moved_by_hand homecoming",
    Resource: "id name type group instance_of description separate_monitor persistent_state"
    " looks_alive_poll_interval_ms is_alive_poll_interval_ms restart_action restart_threshold restart_period_ms"
    " retry_period_on_failure_ms pending_timeout_ms depends_on possible_owners private state detail online_ticket"
    " fail_ticket",
    FenceDevice: "id name node agent action order timeout_ms verify description private",
    Network: "id name position description role priority address prefix private",
    JoinToken: "id secret_sha256 expires_ms node_name",
    Quorum: "kind device disk sectors reservations base_index max_log_kb hold_ms generation former_hold_ms"
    " former_silence_ms",
    Witness: "path token opened",
    Timing: "profile heartbeat_interval_ms lease_ms release_budget_ms raft_heartbeat_ms raft_election_ms drift_ppm",
}
"""The fields of the configuration in release 0.1.0."""


@pytest.mark.parametrize("cls", FIELDS_AT_FAB5760, ids=lambda cls: cls.__name__)
def test_every_later_field_is_listed(cls: type) -> None:
    """Otherwise digests would change, and stored data would be refused."""
    known = FIELDS_AT_FAB5760[cls].split()
    later = {each.name for each in fields(cls)} - set(known)
    assert set(LATER_FIELDS.get(cls.__name__, ())) == later
    assert set(known) <= {each.name for each in fields(cls)}, "a field that is gone loses what was stored in it"


def test_later_fields_are_omitted_while_they_have_their_default() -> None:
    old = World().do(replace(CREATE_CLUSTER, types=())).config
    assert b"time_zone" not in codec.encode_config(old)
    assert later_values(old) == {"level": LEVEL_MAX}

    new = replace(old, time_zone="UTC")
    assert codec.decode_config(codec.encode_config(new)) == new
    assert codec.config_digest(new) != codec.config_digest(old)


@pytest.mark.parametrize(("level", "first_byte"), [(4, 1), (5, 2)])
def test_older_releases_refuse_a_configuration_from_level_5_on(level: int, first_byte: int) -> None:
    config = World().do(replace(CREATE_CLUSTER, level=level)).config
    data = codec.encode_config(config)

    assert (data[0], codec.decode_config(data)) == (first_byte, config)
    with pytest.raises(ClusterError) as refused:
        codec.decode_config(b"\x03" + data[1:])
    assert refused.value.code == "unknown-form"


def test_level_4_allows_no_newer_format() -> None:
    group, clear = CreateGroup(group=GroupId("g"), name="G"), ClearFailures(group=GroupId("g"))
    old = World().do(replace(CREATE_CLUSTER, level=4)).config

    assert allowed_at_level(old, Batch(updates=(group, clear)))
    assert not allowed_at_level(old, Batch(updates=(group, replace(clear, overlaps=True))))
    assert (format_of(group), level_of(group)) == (16, 4)


@pytest.mark.parametrize(("level", "version"), [(0, 16), *FORMAT_OF_LEVEL.items()])
def test_an_entry_that_sets_the_level_is_written_in_its_format(level: int, version: int) -> None:
    assert format_of(SetLevel(level=level)) == format_of(replace(CREATE_CLUSTER, level=level)) == version


def test_the_level_rises_and_never_falls() -> None:
    world = World().do(replace(CREATE_CLUSTER, level=LEVEL_MIN))

    for level in (0, LEVEL_MIN - 1, LEVEL_MIN, LEVEL_MAX + 1):
        assert world.send(SetLevel(level=level)).refusal is not None
    world.do(SetLevel(level=LEVEL_MAX))
    assert world.config.level == LEVEL_MAX
    assert world.records[0].name == "cluster.level"


def test_no_cluster_is_created_or_changed_below_the_lowest_level() -> None:
    world = World()
    assert world.send(replace(CREATE_CLUSTER, level=LEVEL_MIN - 1)).refusal.code == "bad-argument"

    world.config = replace(world.do(CREATE_CLUSTER).config, level=LEVEL_MIN - 1)
    with pytest.raises(AssertionError):
        world.send(SetLevel(level=LEVEL_MIN))


def test_a_new_cluster_begins_at_its_level() -> None:
    world = World().do(replace(CREATE_CLUSTER, level=LEVEL_MAX))
    assert world.config is not None
    assert world.config.level == LEVEL_MAX
    assert RequestId("request-1") in world.config.recent
