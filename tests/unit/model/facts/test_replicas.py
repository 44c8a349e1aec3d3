"""The statuses of replicas, and their wording at level 4. The literal texts are those of release 0.5.0."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.groups.resources.sync_set_proposals import SyncSetProposals
from clussvc.migrations.sentences.translation import as_of_level_4, read_text, write_text
from clussvc.model.facts.replicas import exclusions, mirrors
from clussvc.model.facts.replicas.events import ForcedToPrimary
from clussvc.model.facts.replicas.statuses import (
    IsPrimary,
    NotAcknowledging,
    NotCaughtUp,
    NotStreaming,
    ReplicaLag,
    SettingsLowered,
    SettingsPending,
    SlotRetainsWal,
    Streaming,
    merged_remarks,
)
from clussvc.model.monitor_messages import ReplicaStatusReported
from clussvc.model.resources.replicas import ReplicaStatus, is_recorded_as
from clussvc.resources.types.postgresql.replication import status as postgresql
from clussvc.state.replication.replica_lag import ReplicaConnection, ReplicationProgress
from clussvc.state.replication.statuses import replica_statuses
from clussvc.state.result import with_resources
from tests.unit.state.apply.test_invariants import BASE

PENDING = SettingsPending(settings=("max_connections", "port")), SettingsLowered(settings=("max_connections",))
SLOTS = SlotRetainsWal(slot="a", invalidated=True), SlotRetainsWal(slot="b", invalidated=False)
STATUSES = {
    "is the primary": IsPrimary(),
    "is the primary; commits wait for all in-sync replicas (strict)": IsPrimary(strict=True),
    "is the primary on timeline 4; commits wait for any 2 of the in-sync replicas": IsPrimary(
        timeline=4, synchronous_count=2
    ),
    "is the primary; commits wait for no replica (Asynchronous=1): a failover loses the commits that the next primary"
    " lacks; a plug-in's note; another": IsPrimary(
        asynchronous=True, remarks=merged_remarks(["a plug-in's note", "another"])
    ),
    "is the primary; a restart is pending to apply max_connections, port; a switchover cannot lower max_connections": (
        IsPrimary(remarks=PENDING)
    ),
    "is the primary; the slot a was invalidated at KeepMB; the slot b retains much WAL, up to KeepMB": IsPrimary(
        remarks=SLOTS
    ),
    "streams timeline 4, with no lag": ReplicaLag(connection=Streaming(timeline=4)),
    "streams from the primary but must keep up for a while to count as in sync, 1,200 bytes behind": ReplicaLag(
        connection=Streaming(on_probation=True), lag_bytes=1_200
    ),
    "is not streaming from the primary, and will fall behind at the next write": ReplicaLag(connection=NotStreaming()),
    "is connected but has stopped acknowledging writes, 8 bytes and 0.3 s behind": ReplicaLag(
        connection=NotAcknowledging(), lag_bytes=8, lag_ms=300
    ),
    "streams timeline 2, 200 bytes and 45.0 s behind; its replay is late; it needs about 3.2 s to replay its backlog": (
        ReplicaLag(
            connection=Streaming(timeline=2), lag_bytes=200, lag_ms=45_000, is_replay_late=True, backlog_ms=3_200
        )
    ),
    "streams timeline 2, with no lag; it is delayed by 3600 s": ReplicaLag(
        connection=Streaming(timeline=2), exclusion=exclusions.Delayed(delay_ms=3_600_000)
    ),
    "streams timeline 2, with no lag; it is never promoted, because its node is not a possible owner of SQL Primary": (
        ReplicaLag(connection=Streaming(timeline=2), exclusion=exclusions.NotPossibleOwner(primary="SQL Primary"))
    ),
    "has not caught up with the current primary": NotCaughtUp(),
    "is mounted": mirrors.Mounted(),
    "is in sync": mirrors.InSync(),
    "is in sync, and is being verified: 5% done": mirrors.Verifying(percent=5),
    "is being resynchronised: 99% done, 0 KiB left": mirrors.Resynchronising(percent=99, left_bytes=0),
    "is being resynchronised: 25% done, 12.3 GiB left": mirrors.Resynchronising(
        percent=25, left_bytes=mirrors.rounded_size(13_200_000_000)
    ),
}
OTHERS = [
    ("ResourceSpec.excluded_nodes", "is never promoted", exclusions.NeverPromoted()),
    ("ResourceSpec.excluded_nodes", "is never synchronous", exclusions.NeverSynchronous()),
    ("ResourceSpec.excluded_nodes", "is in another site, for which commits do not wait", exclusions.InAnotherSite()),
    ("Move.because", "NODE2 was forced to become the primary", ForcedToPrimary(node="NODE2")),
    ("Move.because", "an administrator forced N to become the primary", ForcedToPrimary(node="N", ignores_score=True)),
]


def status_of(words):
    return ReplicaStatus(node="NODE2", fitness=1, words=words)


def proposals_for(reported, stored):
    resource = replace(next(iter(BASE.resources.values())), standings=(stored,))
    proposals = SyncSetProposals(next(iter(BASE.nodes)))
    proposals.add_status(ReplicaStatusReported(resource=resource.id, standings=(reported,)))
    return proposals.status_updates(with_resources(BASE, [resource]))


@pytest.mark.parametrize(
    ("place", "text", "fact"), [*(("ReplicaStatus.words", *pair) for pair in STATUSES.items()), *OTHERS]
)
def test_the_old_wording_is_written_and_read(place, text, fact):
    read = read_text(text, place)

    assert write_text(fact) == text
    assert type(read) is type(fact)
    assert is_recorded_as(status_of(fact), status_of(read))


def test_a_stalled_replica_of_postgresql_is_recognised():
    text = "is connected but has stopped acknowledging WAL, 8 bytes and 0.0 s behind"

    assert NotAcknowledging.occurs_in(read_text(text, "ReplicaStatus.words"))


@pytest.mark.parametrize("words", [*STATUSES.values(), mirrors.DiskLost(), "has a plug-in's own status"])
def test_a_status_that_level_4_has_stored_is_not_proposed_again(words):
    assert [] == proposals_for(status_of(words), as_of_level_4(status_of(words)))


def test_a_changed_field_is_proposed():
    stored = ReplicaLag(connection=Streaming(), backlog_ms=200)

    assert proposals_for(status_of(stored.with_fields(backlog_ms=300)), status_of(stored))


def test_a_status_changes_no_more_often_than_its_text():
    progress = ReplicationProgress()
    for written, wall_ms in ((100, 100_000), (300, 105_200)):
        progress.sample(written, [ReplicaConnection(name="B", confirmed=written, replayed=100)], wall_ms)

    def status(offset_ms):
        _, replica = replica_statuses(
            "A",
            IsPrimary(),
            progress,
            in_sync=(),
            late={"B": 100},
            excluded={},
            backlog_ms=lambda _: 3_200 + offset_ms,
            wall_ms=150_000 + offset_ms,
        )
        return replica

    assert status(0) == status(40) != status(100)
    assert mirrors.rounded_size((3 << 20) + 4_096) == mirrors.rounded_size(3 << 20)


def test_postgresql_reports_its_pending_settings():
    rows = {
        postgresql.PENDING: [("max_connections, port",)],
        postgresql.PENDING_VALUES: [("max_connections", "100", "50")],
        postgresql.HEAVY_SLOTS: [("a", "t"), ("b", "f")],
    }

    assert (*PENDING, *SLOTS) == tuple(postgresql.remarks(rows.get))
