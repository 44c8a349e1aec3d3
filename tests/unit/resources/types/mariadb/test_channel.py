"""The channel between the nodes is encrypted, and admits only those that know the password."""

import contextlib
import socket
import ssl
import threading
from dataclasses import replace

import pytest

from clussvc.resources.types.mariadb.replication.channel import Channel, Credentials, Listener
from tests.mariadb.servers import certificate_of

OWN = Credentials(secret="right", certificate=certificate_of("db"), requires_tls=True)
UPGRADING = replace(OWN, requires_tls=False)
PREVIOUS_RELEASE = replace(UPGRADING, certificate=None)


@contextlib.contextmanager
def listening(credentials):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]

    def echo(channel):
        channel.send(channel.receive())

    with contextlib.closing(Listener(port, lambda: credentials, echo, address="127.0.0.1")):
        yield port


@contextlib.contextmanager
def relaying(port, change):
    """Yield another port, whose connection is passed on through ``change``."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while content := source.recv(65_536):
                target.sendall(change(content))
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def relay():
        with listener.accept()[0] as near, socket.create_connection(("127.0.0.1", port)) as far:
            back = threading.Thread(target=copy, args=(far, near))
            back.start()
            copy(near, far)
            back.join()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=relay)
        thread.start()
        yield listener.getsockname()[1]
        thread.join()


def exchange(port, credentials):
    with contextlib.closing(Channel.connect("127.0.0.1", port, credentials, 10)) as channel:
        channel.send({"request": "history"})
        assert {"request": "history"} == channel.receive()


@pytest.mark.parametrize(
    ("server", "client", "is_readable"),
    [
        (OWN, OWN, False),
        (UPGRADING, UPGRADING, False),
        (UPGRADING, PREVIOUS_RELEASE, True),
        (PREVIOUS_RELEASE, UPGRADING, True),
    ],
)
def test_it_is_encrypted_whenever_both_sides_have_a_certificate(server, client, is_readable):
    seen = bytearray()

    def record(content):
        seen.extend(content)
        return content

    with listening(server) as port, relaying(port, record) as relayed:
        exchange(relayed, client)
    assert is_readable == (b"history" in seen)


def test_a_node_with_another_password_is_turned_away():
    with listening(OWN) as port, pytest.raises(ConnectionError, match="Password may differ"):
        exchange(port, replace(OWN, secret="wrong"))


def test_the_certificate_of_another_database_is_refused():
    other = replace(OWN, certificate=certificate_of("other"))
    with listening(other) as port, pytest.raises(ssl.SSLCertVerificationError):
        exchange(port, OWN)


def test_tls_is_required_after_the_upgrade():
    with listening(PREVIOUS_RELEASE) as port, pytest.raises(ConnectionError, match="does not offer TLS"):
        exchange(port, OWN)


def test_a_changed_greeting_does_not_turn_tls_off():
    def hide_offer(content):
        return content.replace(b"+TLS1", b"-----")

    with listening(UPGRADING) as port, relaying(port, hide_offer) as relayed, pytest.raises(ConnectionError):
        exchange(relayed, UPGRADING)
