"""An administration server with both listeners, and certificates of every kind."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from clussvc.admin.client import ClusterClient, connect
from clussvc.admin.server import AdminServer
from clussvc.admin.serving.tls_port import TlsSettings
from clussvc.consensus.transport.authority import Authority, new_signing_request
from tests.cli.fake_access import FakeAccess


@dataclass(frozen=True)
class AdminFixture:
    """A running administration server with its fake cluster and certificate authority."""

    access: FakeAccess
    server: AdminServer
    socket: str
    directory: Path
    authority: Authority

    @property
    def target(self) -> str:
        """The address of the TLS port."""
        return f"127.0.0.1:{self.server.tcp_port}"

    def administrator(self, role: str, authority: Authority | None = None) -> Path:
        """Create a certificate directory for that role, signed by the cluster's authority unless another is given."""
        pair = (authority or self.authority).issue_administrator(name="ann", role=role)
        return write_certificate_directory(
            self.directory / f"admin-{role}-{id(authority)}", pair.certificate, pair.key, self.authority
        )

    def node(self) -> Path:
        """Create a certificate directory with a node's identity."""
        key, request = new_signing_request("NODE2")
        certificate = self.authority.sign_node_request(request, node_id=2, node_name="NODE2")
        return write_certificate_directory(self.directory / "node-2", certificate, key, self.authority)


def write_certificate_directory(directory: Path, certificate: bytes, key: bytes, authority: Authority) -> Path:
    """Write the files that a client expects."""
    directory.mkdir(exist_ok=True)
    (directory / "certificate.pem").write_bytes(certificate)
    (directory / "key.pem").write_bytes(key)
    (directory / "ca.pem").write_bytes(authority.pair.certificate)
    return directory


@pytest.fixture
def place(tmp_path: Path) -> Iterator[AdminFixture]:
    access = FakeAccess()
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name="DEMO")
    key, request = new_signing_request("NODE1")
    certificate = authority.sign_node_request(request, node_id=1, node_name="NODE1")
    files = write_certificate_directory(tmp_path / "node-1", certificate, key, authority)
    tls = TlsSettings(
        host="127.0.0.1",
        port=0,
        certificate=files / "certificate.pem",
        key=files / "key.pem",
        authority=files / "ca.pem",
    )
    path = tmp_path / "admin.sock"
    with AdminServer(access, path, tls) as server:
        yield AdminFixture(access=access, server=server, socket=str(path), directory=tmp_path, authority=authority)


@pytest.fixture
def local(place: AdminFixture) -> Iterator[ClusterClient]:
    with connect(socket_path=place.socket) as client:
        yield client


@pytest.fixture
def remote(place: AdminFixture, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[Path], ClusterClient]]:
    """A function that connects over TLS with the certificate in a directory."""
    clients: list[ClusterClient] = []

    def open_with(directory: Path) -> ClusterClient:
        monkeypatch.setenv("CLUSSVC_CERTS", str(directory))
        clients.append(connect(place.target))
        return clients[-1]

    yield open_with
    for client in clients:
        client.close()
