"""The listener of the administration interface while the process has no free descriptors."""

import errno
import os
import socket
from unittest.mock import Mock

from clussvc.admin.serving import listener
from tests.waiting import wait_until


class Exhausted(socket.socket):
    attempts = 0

    def accept(self):
        self.attempts += 1
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))


def test_repeated_failures_are_logged_once(monkeypatch):
    monkeypatch.setattr(listener, "log", Mock())
    listening = Exhausted(socket.AF_UNIX)
    accepting = listener.Listener("local", listening, Mock())
    accepting.start()
    try:
        wait_until(lambda: listening.attempts > 3, "the listener has tried several times")
    finally:
        accepting.stop()

    assert 1 == listener.log.warning.call_count
