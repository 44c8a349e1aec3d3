"""Texts from which nodes and commands of any release read facts. The literals here are those of release 0.4.0."""

import pytest

from clussvc.model.resources.durability import Durability, NodeOptions
from clussvc.model.sentences import details, replica_status
from clussvc.resources.types.postgresql.replication import status
from clussvc.state.replication.replica_lag import ReplicationProgress
from clussvc.state.replication.statuses import Wording, describe_replica, replica_statuses


def primary_status(*remarks):
    progress = ReplicationProgress()
    (primary,) = replica_statuses("N1", Wording(), progress, in_sync=(), remarked=remarks, late={}, excluded={})
    return primary.words


@pytest.mark.parametrize("mode", [Durability(), Durability(asynchronous=True), Durability(count=2, strict=True)])
def test_the_durability_mode_is_read_from_the_status_of_a_primary(mode):
    assert mode.remark == replica_status.durability_remark(primary_status("a note", mode.remark, "another note"))


def test_a_disconnected_replica_is_recognised_and_has_no_durability_mode():
    text = describe_replica("N2", Wording(), ReplicationProgress())

    assert replica_status.is_disconnected(text)
    assert replica_status.durability_remark(text) is None


def test_a_delayed_replica_is_recognised():
    assert replica_status.is_delayed(NodeOptions(delay_s=5).promotion_ban)


def test_pending_settings_are_read_from_the_status_of_a_primary():
    rows = {
        status.PENDING: [("max_connections, shared_buffers",)],
        status.PENDING_VALUES: [("max_connections", "100", "50")],
        status.HEAVY_SLOTS: [],
    }
    text = primary_status(*status.remarks(rows.get))

    assert replica_status.settings_pending_restart(text) == "max_connections, shared_buffers"
    assert replica_status.lowered_settings(text) == "max_connections"


@pytest.mark.parametrize(
    ("read", "text"),
    [
        (replica_status.durability_remark, "is the primary; commits wait for all in-sync replicas (strict)"),
        (replica_status.is_mirror_in_sync, "is in sync"),
        (replica_status.is_disconnected, "is not streaming from the primary"),
        (replica_status.shows_progress, "is in sync, and is being verified: 5% done"),
        (replica_status.settings_pending_restart, "a restart is pending to apply port"),
        (replica_status.lowered_settings, "a switchover cannot lower max_connections"),
        (details.is_crash_loop, "crash loop: X"),
        (details.is_restart_due, "it failed and is about to be restarted: X"),
        (details.reports_waiting, "waiting for X"),
        (details.fails_alone, "X; it is new or changed and has not run yet, so its failure causes no failover"),
        (details.is_subnet_missing, "no network interface of this node has an address in the subnet of X"),
        (details.is_subnet_missing, "this node is not in the subnet X"),
        (details.is_credential_rejected, "X rejects the credential"),
        (details.is_link_recovery, "A link fault has ended: X"),
        (details.is_clean_stop, "it handed its groups over"),
    ],
)
def test_released_texts_are_understood(read, text):
    assert read(text)
    assert not read("X")


def test_the_properties_are_read_from_a_released_restart_warning():
    assert details.pending_properties("a restart is needed to apply Port, User") == ["Port", "User"]
