"""The shims of a monitor that has outlived an upgrade from release 0.3.0 still find their client."""

import socket
import subprocess
import sys

from clussvc.resources.sdk.sockets.service_client import SOCKET_NAME
from clussvc.resources.types.ocf import service_client


def test_the_client_starts_at_its_earlier_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    words = [sys.executable, "-IS", "-X", "utf8", service_client.__file__, str(tmp_path), "ask"]
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(SOCKET_NAME)
        listener.listen()
        listener.settimeout(30)
        with subprocess.Popen(words, stdout=subprocess.PIPE) as client, listener.accept()[0] as connection:
            assert b"ask" == connection.makefile("rb").read()
            connection.sendall(b"\0answer")
            connection.shutdown(socket.SHUT_WR)
            assert b"answer\n" == client.stdout.read()
