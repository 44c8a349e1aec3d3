"""Texts from which nodes and commands of any release read facts. The literals here are those of release 0.4.0."""

import pytest

from clussvc.model.sentences import details


@pytest.mark.parametrize(
    ("read", "text"),
    [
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
