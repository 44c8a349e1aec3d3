"""Certificates of a running node are renewed long before they end, and old and new ones trust each other."""

from __future__ import annotations

import ssl
from datetime import timedelta
from pathlib import Path

import pytest

from clussvc.comms import authority as authority_module
from clussvc.comms.authority import (
    Authority,
    NodeIdentity,
    client_context,
    ends,
    identity_of,
    new_signing_request,
    server_context,
)
from clussvc.service import certificates
from clussvc.service.certificates import CertificateKeeper
from clussvc.tls import NO_CHECK_TIME

FOUNDED = authority_module.today()
YEAR = timedelta(days=365)


class Place:
    """The folder of keys of one node, and who looks after it."""

    def __init__(self, folder: Path, authority: Authority, node: int, *, coordinates: bool = False) -> None:
        folder.mkdir()
        self.folder = folder
        key, request = new_signing_request(f"N{node}")
        (folder / "node.key").write_bytes(key)
        (folder / "node.pem").write_bytes(authority.sign_node_request(request, node_id=node, node_name=f"N{node}"))
        (folder / "ca.pem").write_bytes(authority.pair.certificate)
        self.others: list[bytes] = []
        self.used: list[Authority] = []
        self.warnings: list[str] = []
        self.coordinates = coordinates
        self.keeper = CertificateKeeper(
            folder,
            authority,
            ask_others=lambda: self.others,
            may_succeed=lambda: self.coordinates,
            use=self.used.append,
            warn=self.warnings.append,
        )

    def files(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in self.folder.iterdir()}

    def tls(self) -> dict[str, str]:
        names = {"certificate": "node.pem", "key": "node.key", "authority": "ca.pem"}
        return {use: str(self.folder / name) for use, name in names.items()}


def set_date(monkeypatch, date) -> None:
    monkeypatch.setattr(authority_module, "today", lambda: date)
    monkeypatch.setattr(certificates, "today", lambda: date)


@pytest.fixture
def authority() -> Authority:
    return Authority.create(cluster_id="c", cluster_name="C")


def shake_hands(server: Place, client: Place, *, dates: bool = False) -> NodeIdentity:
    """A TLS handshake in memory; whom the client finds. Raises ssl.SSLError. ``dates``: both sides look at them, as
    nodes of fab5760 do."""
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    contexts = server_context(**server.tls(), require_client=True), client_context(**client.tls())
    for context in contexts if dates else ():
        context.verify_flags &= ~NO_CHECK_TIME
    serving = contexts[0].wrap_bio(to_server, to_client, server_side=True)
    calling = contexts[1].wrap_bio(to_client, to_server)
    done: set[int] = set()
    while len(done) < 2:
        for side in (calling, serving):
            try:
                side.do_handshake()
                done.add(id(side))
            except ssl.SSLWantReadError:
                pass
    found = identity_of(calling.getpeercert(binary_form=True))
    assert isinstance(found, NodeIdentity)
    return found


def test_nothing_is_touched_in_the_first_years(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """Nor by a clock that stands in the past."""
    place = Place(tmp_path / "1", authority, 1, coordinates=True)
    before = place.files()
    for date in (FOUNDED, FOUNDED + 6 * YEAR, FOUNDED - 50 * YEAR):
        set_date(monkeypatch, date)
        place.keeper.look()

    assert (place.files(), place.used, place.warnings) == (before, [], [])


def test_both_are_renewed_years_before_they_end(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """The keys stay; old and new certificates trust each other, in both directions."""
    old, new = Place(tmp_path / "1", authority, 1), Place(tmp_path / "2", authority, 2, coordinates=True)
    before = new.files()
    set_date(monkeypatch, FOUNDED + 7 * YEAR)
    new.keeper.look()
    after = new.files()

    assert after["node.key"] == before["node.key"]
    assert all(ends(after[name]) > ends(before[name]) + 6 * YEAR for name in ("ca.pem", "node.pem"))
    assert [each.pair.certificate for each in new.used] == [after["ca.pem"]]
    for dates in (False, True):
        assert (shake_hands(old, new, dates=dates).node_id, shake_hands(new, old, dates=dates).node_id) == (1, 2)
    assert new.warnings == []


def test_all_nodes_come_to_one_certificate_of_the_authority(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """The coordinator makes it, the others take it over; one of another authority is nobody's."""
    first, second = Place(tmp_path / "1", authority, 1, coordinates=True), Place(tmp_path / "2", authority, 2)
    set_date(monkeypatch, FOUNDED + 7 * YEAR)
    foreign = Authority.create(cluster_id="c", cluster_name="C").renewed().pair.certificate
    second.others = [foreign, b"rubbish"]
    second.keeper.look()
    assert second.files()["ca.pem"] == authority.pair.certificate
    first.keeper.look()
    second.others += [first.files()["ca.pem"]]
    second.keeper.look()

    assert second.files()["ca.pem"] == first.files()["ca.pem"] != authority.pair.certificate


def test_an_end_that_comes_near_is_told(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """When nobody may renew the authority's certificate, as long as an older release takes part."""
    place = Place(tmp_path / "1", authority, 1)
    set_date(monkeypatch, FOUNDED + 9.5 * YEAR)
    place.keeper.look()

    assert len(place.warnings) == 1
    assert "authority ends on" in place.warnings[0]
    assert "/upgrade" in place.warnings[0]
