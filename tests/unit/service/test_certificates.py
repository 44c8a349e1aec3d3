"""Certificate renewal: certificates are renewed long before they expire, and old and new ones trust each other."""

from __future__ import annotations

import ssl
from datetime import timedelta
from pathlib import Path

import pytest

from clussvc.consensus.transport import authority as authority_module
from clussvc.consensus.transport.authority import (
    Authority,
    NodeIdentity,
    expiry_of,
    identity_of,
    new_signing_request,
)
from clussvc.service.pki import certificates
from clussvc.service.pki.certificates import CertificateManager
from clussvc.system.tls import NO_CHECK_TIME
from tests.adapters.consensus.transport.tls_contexts import client_context, server_context

FOUNDED = authority_module.today()
YEAR = timedelta(days=365)


class Place:
    """The key directory of one node, with its certificate manager."""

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
        self.announced: list[str] = []
        self.console_certificate = ""
        self.coordinates = coordinates
        self.keeper = CertificateManager(
            folder,
            authority,
            query_peers=lambda: self.others,
            may_renew_authority=lambda: self.coordinates,
            use=self.used.append,
            warn=self.warnings.append,
            announce=self.announced.append,
            console_certificate=lambda: self.console_certificate,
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
    """Perform a TLS handshake in memory and return the server's identity. Raises ssl.SSLError.

    With ``dates``, both sides check the validity period, as other programs do.
    """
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


def test_nothing_is_renewed_in_the_first_years(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """A clock that is far in the past causes no renewal either."""
    place = Place(tmp_path / "1", authority, 1, coordinates=True)
    before = place.files()
    for date in (FOUNDED, FOUNDED + 6 * YEAR, FOUNDED - 50 * YEAR):
        set_date(monkeypatch, date)
        place.keeper.check()

    assert (place.files(), place.used, place.warnings) == (before, [], [])


def test_ca_and_node_certificates_are_renewed_years_before_expiry(
    tmp_path: Path, authority: Authority, monkeypatch
) -> None:
    """The keys stay the same, and old and new certificates trust each other in both directions."""
    old, new = Place(tmp_path / "1", authority, 1), Place(tmp_path / "2", authority, 2, coordinates=True)
    before = new.files()
    set_date(monkeypatch, FOUNDED + 7 * YEAR)
    new.keeper.check()
    after = new.files()

    assert after["node.key"] == before["node.key"]
    assert all(expiry_of(after[name]) > expiry_of(before[name]) + 6 * YEAR for name in ("ca.pem", "node.pem"))
    assert [each.pair.certificate for each in new.used] == [after["ca.pem"]]
    for dates in (False, True):
        assert (shake_hands(old, new, dates=dates).node_id, shake_hands(new, old, dates=dates).node_id) == (1, 2)
    assert new.warnings == []


def test_all_nodes_converge_on_one_ca_certificate(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """The coordinator renews it and the others adopt it. The certificate of another CA is ignored."""
    first, second = Place(tmp_path / "1", authority, 1, coordinates=True), Place(tmp_path / "2", authority, 2)
    set_date(monkeypatch, FOUNDED + 7 * YEAR)
    foreign = Authority.create(cluster_id="c", cluster_name="C").renewed().pair.certificate
    second.others = [foreign, b"rubbish"]
    second.keeper.check()
    assert second.files()["ca.pem"] == authority.pair.certificate
    first.keeper.check()
    second.others += [first.files()["ca.pem"]]
    second.keeper.check()

    assert second.files()["ca.pem"] == first.files()["ca.pem"] != authority.pair.certificate
    (announcement,) = first.announced + second.announced
    assert f"Before {expiry_of(authority.pair.certificate):%Y-%m-%d}, copy {first.folder}/ca.pem" in announcement


def test_an_approaching_expiry_is_reported(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """The CA certificate is not renewed by a node that is not the coordinator."""
    place = Place(tmp_path / "1", authority, 1)
    set_date(monkeypatch, FOUNDED + 9.5 * YEAR)
    place.keeper.check()

    assert len(place.warnings) == 1
    assert "authority expires on" in place.warnings[0]
    assert "coordinator" in place.warnings[0]


def test_checks_follow_the_date(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    """The second check follows after a minute, and a clock that is set either way causes one at once."""
    place = Place(tmp_path / "1", authority, 1)
    set_date(monkeypatch, FOUNDED + 9.5 * YEAR)  # Every check now warns.
    checks = []
    for minutes in (0, 0.5, 1, 300, 361, 500_000, 0):
        place.keeper.poll(FOUNDED + timedelta(minutes=minutes))
        checks.append(len(place.warnings))

    assert checks == [1, 1, 2, 2, 3, 4, 5]


def test_a_renewed_ca_is_adopted_within_a_minute(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    place = Place(tmp_path / "1", authority, 1)
    place.keeper.poll(FOUNDED)
    due = FOUNDED + 7 * YEAR
    set_date(monkeypatch, due)
    place.keeper.poll(due)
    place.others = [authority.renewed().pair.certificate]
    place.keeper.poll(due + timedelta(minutes=1))

    assert [place.files()["ca.pem"]] == place.others


def test_a_node_that_was_off_until_all_had_expired_returns(tmp_path: Path, authority: Authority, monkeypatch) -> None:
    set_date(monkeypatch, FOUNDED - 11 * YEAR)
    expired = authority.renewed()
    away = Place(tmp_path / "1", expired, 1)
    running = Place(tmp_path / "2", expired, 2, coordinates=True)
    set_date(monkeypatch, FOUNDED)
    running.keeper.check()
    assert shake_hands(running, away).node_id == 2
    away.others = [running.files()["ca.pem"]]
    away.keeper.check()

    assert shake_hands(running, away, dates=True).node_id == 2


def test_an_expiring_console_certificate_is_reported(tmp_path: Path, authority: Authority) -> None:
    place = Place(tmp_path / "1", authority, 1)
    file = tmp_path / "console.pem"
    file.write_bytes(authority.pair.key + authority.pair.certificate)
    place.console_certificate = str(file)
    end = expiry_of(authority.pair.certificate)
    place.keeper.poll(end - timedelta(days=15))
    assert not place.keeper.problem
    place.keeper.poll(end - timedelta(days=13))
    assert f"expires on {end:%Y-%m-%d}; replace {file}" in place.keeper.problem
    file.write_bytes(authority.issue_administrator(name="new", role="operator", now=end).certificate)
    place.keeper.poll(end)

    assert not place.keeper.problem
