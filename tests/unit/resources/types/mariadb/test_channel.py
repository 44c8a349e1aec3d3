"""The channel between the nodes admits only those that know the password."""

import contextlib
import socket

import pytest

from clussvc.resources.types.mariadb.replication.channel import Channel, Listener


@pytest.fixture
def port():
    with socket.create_server(("127.0.0.1", 0)) as probe:
        number = probe.getsockname()[1]

    def echo(channel):
        channel.send(channel.receive())

    with contextlib.closing(Listener(number, lambda: "right", echo, address="127.0.0.1")):
        yield number


def test_a_node_with_the_password_is_served(port):
    with contextlib.closing(Channel.connect("127.0.0.1", port, "right", 10)) as channel:
        channel.send({"request": "history"})
        assert {"request": "history"} == channel.receive()


def test_a_node_with_another_password_is_turned_away(port):
    with pytest.raises(ConnectionError, match="Password may differ"):
        Channel.connect("127.0.0.1", port, "wrong", 10)
