"""Automatic renewal of administrators' certificates."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from clussvc.admin.client import ClusterClient, certificate_end
from clussvc.consensus.transport.authority import VALID_DAYS
from tests.adapters.admin.conftest import AdminFixture

Remote = Callable[[Path], ClusterClient]
SOON = datetime.now(UTC) + timedelta(days=30)


@pytest.fixture
def expiring(place: AdminFixture, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A certificate directory whose certificate expires in a month."""
    monkeypatch.setattr("clussvc.consensus.transport.authority.today", lambda: SOON - timedelta(days=VALID_DAYS))
    directory = place.administrator("operator")
    monkeypatch.undo()
    assert certificate_end(directory) == f"{SOON:%Y-%m-%d}"
    return directory


def test_connecting_renews_the_certificate(place: AdminFixture, expiring: Path, remote: Remote) -> None:
    """The key stays the same, and the next connection uses the new certificate."""
    place.access.renewed = lambda old: {
        "certificate": place.authority.renew(old.encode()).decode(),
        "ca": place.authority.pair.certificate.decode(),
    }
    key = (expiring / "key.pem").read_bytes()
    first = remote(expiring)
    until = certificate_end(expiring)

    assert until > f"{datetime.now(UTC) + timedelta(days=3_000):%Y-%m-%d}"
    assert (first.notes, (expiring / "key.pem").read_bytes()) == ([], key)
    second = remote(expiring)
    assert second.call("Cluster", "status")["name"] == "DEMO"
    assert certificate_end(expiring) == until


def test_a_failed_renewal_only_adds_a_note(place: AdminFixture, expiring: Path, remote: Remote) -> None:
    """This happens with a node that cannot renew certificates."""

    def refuse(_: str) -> dict[str, str]:
        raise KeyError("certificate")

    place.access.renewed = refuse
    client = remote(expiring)

    assert client.call("Cluster", "status")["name"] == "DEMO"
    assert f"expires on {SOON:%Y-%m-%d}" in client.notes[0]
    assert "cluster certificate create" in client.notes[0]


def test_connecting_replaces_an_old_copy_of_the_ca(place: AdminFixture, remote: Remote, monkeypatch) -> None:
    """A certificate from the cluster's sixth year outlives the CA certificate beside it, which curl then rejects."""
    directory = place.administrator("operator")
    monkeypatch.setattr("clussvc.consensus.transport.authority.today", lambda: SOON - timedelta(days=VALID_DAYS))
    (directory / "ca.pem").write_bytes(place.authority.renewed().pair.certificate)
    monkeypatch.undo()
    place.access.renewed = lambda old: {"certificate": old, "ca": place.authority.pair.certificate.decode()}
    remote(directory)

    assert (directory / "ca.pem").read_bytes() == place.authority.pair.certificate
