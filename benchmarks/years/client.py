"""The clients of all groups. As a program, it prints ``GROUP NUMBER TIME NODE`` for each answered request.

Each client numbers its requests, and sends one after the other. Those of the databases commit the number. The program
runs on the host's time, until its standard input ends.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.campaign.dialects import ReadOnly, Session
from benchmarks.campaign.postgresql import PostgreSQLDialect
from benchmarks.mariadb.client import MariaDBDialect
from cluster_cli.lab.lab import NETWORK, REPOSITORY, VIP, Lab

ADDRESSES: Final = {"WEB": VIP, "FARM": f"{NETWORK}.201", "PG": f"{NETWORK}.202", "MARIA": f"{NETWORK}.203"}
DIALECTS: Final = {"PG": PostgreSQLDialect(), "MARIA": MariaDBDialect()}
FARM_PORT: Final = 8000
FARM_TRIES: Final = 20
INTERVAL_S: Final = 0.2
CONNECT_TIMEOUT_S: Final = 0.3
ANSWER_TIMEOUT_S: Final = 3.0


@dataclass(frozen=True)
class Answer:
    """An answered request. Only WEB names its node: a database that moves breaks the connection."""

    number: int
    at_s: float
    node: str


def _get(group: str, port: int, path: str) -> str:
    with socket.create_connection((ADDRESSES[group], port), CONNECT_TIMEOUT_S) as connection:
        connection.settimeout(ANSWER_TIMEOUT_S)
        connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        with connection.makefile() as stream:
            head, _, body = stream.read().partition("\n\n")
    if " 200 " not in head or not body:
        raise ConnectionError(head)
    return body


def _ask_web(number: int) -> str:
    return _get("WEB", 80, "/whoami").split()[0]


def _ask_farm(number: int) -> str:
    """Try several connections, because the history counts a farm as online while any host serves."""
    for _ in range(FARM_TRIES):
        with contextlib.suppress(OSError):
            _get("FARM", FARM_PORT, "/")
            return "-"
    raise ConnectionError


class _Writer:
    def __init__(self, group: str) -> None:
        self._dialect = DIALECTS[group]
        self._server = (ADDRESSES[group], self._dialect.port)
        self._session: Session | None = None

    def commit(self, number: int) -> str:
        if self._session is None:
            connected = socket.create_connection(self._server, CONNECT_TIMEOUT_S)
            self._session = self._dialect.log_in(connected, ANSWER_TIMEOUT_S)
        try:
            self._session.execute(f"insert into commits (number) values ({number})")
        except OSError, ReadOnly:
            self._session.close()
            self._session = None
            raise
        return "-"


def _repeat(group: str, request: Callable[[int], str]) -> None:
    for number in itertools.count():
        with contextlib.suppress(OSError, ReadOnly):
            node = request(number)
            os.write(1, f"{group} {number} {time.time()} {node}\n".encode())
        time.sleep(INTERVAL_S)


def _log(lab: Lab) -> Path:
    return lab.directory / "answers"


@contextlib.contextmanager
def running(lab: Lab) -> Iterator[None]:
    """Run the clients during a block."""
    command = lab.client.network.enter(sys.executable, "-m", __name__)
    with _log(lab).open("a") as output, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, cwd=REPOSITORY):
        yield


def answers(lab: Lab, group: str) -> list[Answer]:
    """Return the answers of a group so far."""
    rows = map(str.split, _log(lab).read_text().split("\n")[:-1])
    return [Answer(int(number), float(at_s), node) for name, number, at_s, node in rows if name == group]


def main() -> None:
    """Send requests until standard input ends."""
    requests = {"WEB": _ask_web, "FARM": _ask_farm, "PG": _Writer("PG").commit, "MARIA": _Writer("MARIA").commit}
    for group, request in requests.items():
        threading.Thread(target=_repeat, args=(group, request), daemon=True).start()
    sys.stdin.read()


if __name__ == "__main__":
    main()
