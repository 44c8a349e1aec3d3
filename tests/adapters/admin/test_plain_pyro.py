"""Plain Pyro5 TLS clients verify the host name, although the node's stored certificate has none."""

from __future__ import annotations

import functools
import socket
import ssl

import Pyro5
import Pyro5.api
import Pyro5.errors
import Pyro5.socketutil
import pytest

from clussvc.admin.server import AdminServer
from clussvc.admin.serving.tls_port import TlsSettings
from clussvc.consensus.transport.authority import new_signing_request
from clussvc.consensus.transport.key_ring import KeyRing
from clussvc.consensus.transport.named_certificate import load_named_certificate


@pytest.fixture
def keys(place, tmp_path, monkeypatch):
    """A key directory as 0.2.0 wrote it, and Pyro5 configured with an administrator's certificate."""
    directory, own = tmp_path / "keys", place.administrator("operator")
    directory.mkdir()
    key, request = new_signing_request("NODE1")
    certificate = place.authority.sign_node_request(request, node_id=1, node_name="NODE1")
    files = {"node.pem": certificate, "node.key": key, "heartbeat.key": bytes(16)}
    for name, content in {
        **files,
        "ca.pem": place.authority.pair.certificate,
        "ca.key": place.authority.pair.key,
    }.items():
        (directory / name).write_bytes(content)
    for name, file in (("CACERTS", "ca.pem"), ("CLIENTCERT", "certificate.pem"), ("CLIENTKEY", "key.pem")):
        monkeypatch.setattr(Pyro5.config, f"SSL_{name}", str(own / file))
    monkeypatch.setattr(Pyro5.config, "SSL", True)
    monkeypatch.setattr(Pyro5.socketutil, "__ssl_client_context", None)  # Pyro5 caches it for the whole process.
    return directory


def serving(place, keys, host):
    files = {"certificate": keys / "node.pem", "key": keys / "node.key", "authority": keys / "ca.pem"}
    tls = TlsSettings(host=host, port=0, load_named=functools.partial(load_named_certificate, keys), **files)
    return AdminServer(place.access, keys / "admin.sock", tls)


def node_names(host, server, serializer="json"):
    with Pyro5.api.Proxy(f"PYRO:Node@{host}:{server.tcp_port}") as nodes:
        nodes._pyroSerializer = serializer
        return [node["name"] for node in nodes.status()["ok"]]


def test_a_proxy_connects_after_a_change_of_address_and_of_keys(place, keys):
    with serving(place, keys, "127.0.0.1") as server:
        assert "NODE1" in node_names("127.0.0.1", server)
    with serving(place, keys, "127.0.0.2") as server:
        assert "NODE1" in node_names("127.0.0.2", server)
        before = KeyRing.read(keys, place.authority.cluster_id)
        before.trusting(before.next_keys()).using(1, "NODE1").forgetting().write(keys, before)
        assert "NODE1" in node_names("127.0.0.2", server)


def test_the_certificate_covers_the_names_of_this_node_only(place, keys):
    def shake_hands(name):
        context = ssl.create_default_context(cafile=Pyro5.config.SSL_CACERTS)
        context.load_cert_chain(Pyro5.config.SSL_CLIENTCERT, Pyro5.config.SSL_CLIENTKEY)
        with socket.create_connection(("127.0.0.1", server.tcp_port)) as plain:
            context.wrap_socket(plain, server_hostname=name).close()

    with serving(place, keys, "127.0.0.1") as server:
        shake_hands("node1")
        shake_hands("node1.example.com")
        for other in ("node2", "node2.example.com", "127.0.0.9"):
            with pytest.raises(ssl.SSLCertVerificationError):
                shake_hands(other)


def test_the_default_serializer_is_refused_with_the_remedy(place, keys):
    with (
        serving(place, keys, "127.0.0.1") as server,
        pytest.raises(Pyro5.errors.PyroError, match='SERIALIZER = "json"'),
    ):
        node_names("127.0.0.1", server, "serpent")
