"""The replicated state machine with malformed entries and entries of newer releases."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.consensus.state_machine import EarlierFormat, ReplicatedState
from clussvc.core.events import Committed, ConfigInstalled
from clussvc.model.errors import ClusterError
from clussvc.model.ids import GroupId, NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.state.updates import CreateCluster, Proposal
from clussvc.system import codec


def founding(level: int = LEVEL_MAX) -> bytes:
    update = CreateCluster(
        name="C",
        timing_profile="lan",
        node_name="NODE1",
        addresses=("10.0.0.1",),
        port=3343,
        admin_port=0,
        utc_offset_min=0,
        group=GroupId("g"),
        level=level,
    )
    return codec.encode_proposal(
        Proposal(request=RequestId("found"), proposer=NodeId(1), at_ms=1_800_000_000_000, update=update)
    )


def test_a_malformed_entry_changes_nothing_and_is_counted() -> None:
    told: list[Committed | ConfigInstalled] = []
    state = ReplicatedState(told.append)
    state.apply(1, founding())
    state.apply(2, founding()[:-3])

    assert state.malformed == 1
    assert [event.index for event in told] == [1]


def test_entry_of_a_newer_release_stops_the_log() -> None:
    """A node that skipped the entry would diverge from the others."""
    state = ReplicatedState(lambda _: None)
    state.apply(1, founding())

    with pytest.raises(ClusterError) as caught:
        state.apply(2, b"\x63" + founding()[1:])

    assert caught.value.code == "unknown-form"


def test_a_log_that_begins_below_the_oldest_level_is_never_applied() -> None:
    told: list[Committed | ConfigInstalled] = []
    source = ReplicatedState(told.append)
    source.apply(1, founding())
    image = codec.encode_config(replace(told[0].config, level=LEVEL_MIN - 1))
    state = ReplicatedState(told.append)

    with pytest.raises(EarlierFormat):
        state.apply(1, founding(LEVEL_MIN - 1))
    with pytest.raises(EarlierFormat):
        state.restore(1, image)

    assert len(told) == 1
