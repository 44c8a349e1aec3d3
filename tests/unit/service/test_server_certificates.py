"""The certificates of replicas: who accepts them, and how they are renewed."""

import contextlib
import datetime
import itertools
import ssl

import pytest

from clussvc.consensus.transport.authority import Authority, expiry_of, identity_of, signed_by
from clussvc.consensus.transport.key_ring import HISTORY_FILES, KEY_FILES, KeyRing
from clussvc.model.errors import ClusterError
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.service.pki import server_certificates
from clussvc.service.pki.server_certificates import LINKS_MAX, server_certificate, trusted_authorities
from clussvc.system.guarded import GuardedPath

HOSTS = ("node 1", "192.0.2.1", "2001:db8::50", "sql.example.com")
IDENTITY = ServerIdentity(service="sql", hosts=HOSTS, peers_have_certificates=True)


@pytest.fixture
def ring():
    pair = Authority.create(cluster_id="c", cluster_name="C").pair
    files = {"ca.pem": pair.certificate, "ca.key": pair.key, "heartbeat.key": b"k" * 16}
    return KeyRing("c", dict.fromkeys((*KEY_FILES, *HISTORY_FILES), b"") | files)


def rotation(ring):
    """Return the ring before a rotation and after each of its steps."""
    trusting = ring.trusting(ring.next_keys())
    using = trusting.using(1, "NODE1")
    return ring, trusting, using, using.forgetting()


def is_accepted(certificate, authorities, host="sql.example.com"):
    client = ssl.create_default_context(cadata=authorities)
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    own = client.wrap_bio(down, up, server_hostname=host)
    other = certificate.server_context().wrap_bio(up, down, server_side=True)
    with contextlib.suppress(ssl.SSLCertVerificationError):
        for end in (own, other) * 3:
            with contextlib.suppress(ssl.SSLWantReadError):
                end.do_handshake()
        return own.version() is not None
    return False


def test_it_is_valid_for_its_hosts_alone(ring):
    certificate, authority = server_certificate(ring, IDENTITY), trusted_authorities(ring, "sql")

    assert all(is_accepted(certificate, authority, host) for host in HOSTS[1:])
    assert not is_accepted(certificate, authority, "192.0.2.2")


def test_it_passes_for_no_node_administrator_console_or_other_service(ring):
    certificate = server_certificate(ring, IDENTITY)

    assert not signed_by(certificate.chain.encode(), ring.files["ca.pem"])
    assert not is_accepted(certificate, ring.files["ca.pem"].decode(), "192.0.2.1")
    assert not is_accepted(certificate, trusted_authorities(ring, "other"))
    with pytest.raises(ClusterError, match="neither a node nor an administrator"):
        identity_of(ssl.PEM_cert_to_DER_cert(certificate.chain))


def test_nodes_that_are_one_step_of_a_rotation_apart_accept_each_other(ring):
    certificates = [server_certificate(step, IDENTITY) for step in rotation(ring)]

    for earlier, later in itertools.pairwise(certificates):
        assert is_accepted(earlier, later.authorities)
        assert is_accepted(later, earlier.authorities)
    assert not is_accepted(certificates[0], certificates[-1].authorities)


def test_a_clients_copy_of_the_authority_survives_rotations(ring):
    authority = trusted_authorities(ring, "sql")

    for _ in range(LINKS_MAX):
        *_, ring = rotation(ring)
        assert is_accepted(server_certificate(ring, IDENTITY), authority)


def test_it_is_renewed_as_time_passes(ring, monkeypatch):
    first = server_certificate(ring, IDENTITY)
    assert first == server_certificate(ring, IDENTITY)

    later = server_certificates.today() + datetime.timedelta(days=31)
    monkeypatch.setattr(server_certificates, "today", lambda: later)
    second = server_certificate(ring, IDENTITY)

    assert second.key != first.key
    assert expiry_of(second.chain.encode()) > expiry_of(first.chain.encode())
    assert is_accepted(second, first.authorities)


def test_installing_replaces_a_link_and_leaves_current_files_alone(ring, tmp_path):
    certificate, victim = server_certificate(ring, IDENTITY), tmp_path / "victim"
    victim.write_text("unchanged")
    installed = tmp_path / certificate.SERVER_FILE
    installed.symlink_to(victim)

    certificate.install(GuardedPath(tmp_path), "")
    written = installed.lstat()
    certificate.install(GuardedPath(tmp_path), "")

    assert "unchanged" == victim.read_text()
    assert (0o100600, written.st_ino) == (written.st_mode, installed.lstat().st_ino)
