"""Administrators' certificates: renewed by their use."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from clussvc.admin.client import ClusterClient, certificate_end
from clussvc.comms.authority import VALID_DAYS
from tests.adapters.admin.conftest import Place

Remote = Callable[[Path], ClusterClient]
SOON = datetime.now(UTC) + timedelta(days=30)


@pytest.fixture
def ending(place: Place, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A certificate that ends in a month."""
    monkeypatch.setattr("clussvc.comms.authority.today", lambda: SOON - timedelta(days=VALID_DAYS))
    folder = place.administrator("operator")
    monkeypatch.undo()
    assert certificate_end(folder) == f"{SOON:%Y-%m-%d}"
    return folder


def test_it_is_renewed_by_its_use(place: Place, ending: Path, remote: Remote) -> None:
    """With the same key and role; the next connection uses the new one."""
    place.access.renewed = lambda old: {
        "certificate": place.authority.renew(old.encode()).decode(),
        "ca": place.authority.pair.certificate.decode(),
    }
    key = (ending / "key.pem").read_bytes()
    first = remote(ending)
    until = certificate_end(ending)

    assert until > f"{datetime.now(UTC) + timedelta(days=3_000):%Y-%m-%d}"
    assert (first.notes, (ending / "key.pem").read_bytes()) == ([], key)
    second = remote(ending)
    assert second.call("Cluster", "status")["name"] == "DEMO"
    assert certificate_end(ending) == until


def test_one_that_cannot_be_renewed_works_and_says_so(place: Place, ending: Path, remote: Remote) -> None:
    """As with a node that does not know how."""

    def refuse(_: str) -> dict[str, str]:
        raise KeyError("certificate")

    place.access.renewed = refuse
    client = remote(ending)

    assert client.call("Cluster", "status")["name"] == "DEMO"
    assert f"ends on {SOON:%Y-%m-%d}" in client.notes[0]
    assert "admincert" in client.notes[0]
