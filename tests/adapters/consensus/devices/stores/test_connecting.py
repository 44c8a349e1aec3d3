"""A witness whose name has several addresses is reached through any one of them."""

import socket
from contextlib import ExitStack

import pytest

from clussvc.consensus.devices.stores.connecting import connect_to_any


@pytest.fixture
def resolve(monkeypatch):
    """Let the name resolve to new loopback sockets of these kinds, and return their addresses."""
    with ExitStack() as opened:

        def address_of(kind):
            sock = opened.enter_context(socket.socket())
            sock.bind(("127.0.0.1", 0))
            if kind != "refusing":
                sock.listen(0)
            if kind == "silent":
                # With a full backlog, Linux does not answer further attempts.
                opened.enter_context(socket.socket()).connect(sock.getsockname())
            return sock.getsockname()

        def resolve(*kinds):
            found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address_of(each)) for each in kinds]
            monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
            return [each[4] for each in found]

        yield resolve


@pytest.mark.parametrize("kinds", [["working"], ["silent", "refusing", "working"], ["refusing", "working", "silent"]])
def test_the_working_address_is_found(resolve, kinds):
    addresses = resolve(*kinds)

    with connect_to_any("witness.invalid", 1, 30) as sock:
        assert (addresses[kinds.index("working")], 30) == (sock.getpeername(), sock.gettimeout())


def test_the_error_distinguishes_refusal_from_silence(resolve):
    resolve("refusing", "refusing")
    with pytest.raises(ConnectionRefusedError):
        connect_to_any("witness.invalid", 1, 30)

    resolve("silent", "refusing")
    with pytest.raises(TimeoutError):
        connect_to_any("witness.invalid", 1, 0.2)
