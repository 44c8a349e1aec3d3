"""PostgreSQL commit client: inserts consecutive numbers and records which commits were acknowledged.

As a program, it keeps one connection and reconnects as soon as a response times out. Each acknowledged number is
written as a line ``NUMBER START END``, with CLOCK_MONOTONIC times. It implements the wire protocol itself, because the
timeouts of the usual libraries are whole seconds. The server must trust the lab's network without a password.
"""

from __future__ import annotations

import itertools
import os
import re
import select
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from cluster_cli.lab.lab import NETWORK, PREFIX, REPOSITORY, START_TIMEOUT_S, Lab, Node, environment, eventually

PROGRAMS: Final = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/lib/postgresql"))
CONNECT_TIMEOUT_S: Final = 0.05
RESPONSE_TIMEOUT_S: Final = 0.5
TABLE: Final = "create table if not exists commits (number bigint primary key)"
RULE: Final = f"host all all {NETWORK}.0/{PREFIX} trust"
PROTOCOL: Final = 196_608
"""Protocol version 3.0."""


class CommitClient:
    """Handle of the commit program on the client machine. It runs until ``stop``."""

    program = "tests.lab.commit_client"

    def __init__(self, lab: Lab, address: str, *, rate_hz: int = 100, first: int = 1, on: Node | None = None) -> None:
        """Start the program.

        ``first`` is the first number; a later client of the same database must start above earlier ones. ``address``
        may be a comma-separated list, which is tried in turn. ``on`` runs the program on that node instead.
        """
        self.path = lab.directory / f"commits-{time.monotonic_ns()}"
        args = (sys.executable, "-m", self.program, address, str(self.path), str(rate_hz), str(first))
        self._process = subprocess.Popen(
            (on.enter if on else lab.enter_client)(*args), stdin=subprocess.PIPE, cwd=REPOSITORY, env=environment()
        )

    def acknowledged(self) -> list[tuple[int, float, float]]:
        """Return each acknowledged number with the times of its request and response, in seconds."""
        lines = self.path.read_text().split("\n")[:-1] if self.path.exists() else []
        return [(int(number), float(begun), float(ended)) for number, begun, ended in map(str.split, lines)]

    def failed(self) -> list[tuple[float, float]]:
        """Return the start and the end of each attempt that has failed."""
        lines = Path(f"{self.path}.failed").read_text().split("\n")[:-1]
        return [(float(begun), float(ended)) for begun, ended in map(str.split, lines)]

    def wait_for(self, count: int, *, since_s: float, timeout_s: float = 60.0) -> None:
        """Wait until ``count`` commits that started after ``since_s`` are acknowledged."""
        eventually(
            lambda: sum(begun > since_s for _, begun, _ in self.acknowledged()) >= count,
            f"{count} numbers are committed",
            timeout_s=timeout_s,
        )

    def outage_s(self, *, since_s: float) -> float:
        """Return the longest gap between two acknowledgements that ends after ``since_s``."""
        ended = [ended for _, _, ended in self.acknowledged()]
        return max(after - before for before, after in itertools.pairwise(ended) if after > since_s)

    def stop(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(START_TIMEOUT_S)
        finally:
            self._process.kill()

    def lost(self, node: Node, data: str) -> list[int]:
        """Return the acknowledged numbers that are missing from the database in the directory ``data`` on ``node``."""
        stored = {int(number) for number in run_query(node, data, "select number from commits").split()}
        return [number for number, _, _ in self.acknowledged() if number not in stored]


class PgbenchLoad:
    """pgbench on the client machine, restarted whenever it exits."""

    def __init__(self, lab: Lab, address: str, *, rate_hz: int = 0) -> None:
        """``rate_hz`` is the number of transactions per second; 0 means unlimited."""
        conninfo = f"host={address} user=postgres connect_timeout=2 tcp_user_timeout=1500 keepalives_idle=1"
        once = f"{PROGRAMS}/pgbench -n -c 4 -T 3600 {f'-R {rate_hz}' if rate_hz else ''}"
        busy = f"while kill -0 $PPID; do {once} '{conninfo} target_session_attrs=read-write' 2>&1; sleep 0.1; done"
        self._output = lab.directory / "pgbench.out"
        with self._output.open("wb") as output:
            self._process = subprocess.Popen(
                lab.enter_client("sh", "-c", busy), stdout=output, env=environment(), cwd="/", start_new_session=True
            )

    def counted(self) -> int:
        """Return the transactions counted by finished pgbench runs. The current run has not reported yet."""
        counts = re.findall(r"number of transactions actually processed: (\d+)", self._output.read_text())
        return sum(map(int, counts))

    def stop(self) -> None:
        os.killpg(self._process.pid, 9)
        self._process.wait()


def run_query(node: Node, data: str, question: str) -> str:
    """Run a query on a node as the user postgres, through the socket in the data directory."""
    return as_postgres(node, str(PROGRAMS / "psql"), "-h", data, "-XAtc", question)


def allow_client(node: Node, data: str) -> None:
    """Create the commits table, and make the server accept the client with a first rule in its pg_hba.conf."""
    as_postgres(node, "sed", "-i", f"1i {RULE}", f"{data}/pg_hba.conf")
    run_query(node, data, f"{TABLE}; select pg_reload_conf()")


def as_postgres(node: Node, *words: str) -> str:
    """Run a command on a node as the user postgres, and return its output."""
    as_user = "setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--"
    completed = node.run(*as_user, "env", "--unset=HOME", *words)  # With TLS, clients read files in the home directory.
    assert not completed.returncode, f"{' '.join(words)}: {completed.stderr}"
    return completed.stdout


# --- the program ------------------------------------------------------------------------------------------------------


class Connection:
    """Minimal PostgreSQL connection that can only execute statements."""

    def __init__(self, server: str | socket.socket, timeout_s: float = RESPONSE_TIMEOUT_S) -> None:
        """Log in at an address, or over a connected socket. Raises OSError, as ``execute`` does."""
        if isinstance(server, str):
            server = socket.create_connection((server, 5432), timeout=CONNECT_TIMEOUT_S)
        self._socket = server
        self._socket.settimeout(timeout_s)
        self._stream = self._socket.makefile("rb")
        parameters = b"user\0postgres\0database\0postgres\0\0"
        self._send(b"", struct.pack("!I", PROTOCOL) + parameters)

    def execute(self, statement: str) -> list[tuple[str, ...]]:
        """Execute a statement, and return its rows when it is committed."""
        return self._send(b"Q", statement.encode() + b"\0")

    def close(self) -> None:
        self._stream.close()
        self._socket.close()

    def _send(self, kind: bytes, body: bytes) -> list[tuple[str, ...]]:
        self._socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        return self.read_rows()

    def read_rows(self) -> list[tuple[str, ...]]:
        """Read until the server is ready for the next message, or reports an error."""
        rows = []
        answer = b""
        while answer != b"Z":
            head = self._stream.read(5)
            if len(head) < 5:
                raise ConnectionError("the server has closed the connection")
            answer, size = head[:1], int.from_bytes(head[1:], "big")
            payload = self._stream.read(size - 4)
            if answer == b"E" or (answer == b"R" and payload[:4] != b"\0\0\0\0"):
                raise ConnectionError(payload.decode(errors="replace").replace("\0", " "))
            if answer == b"D":
                rows.append(_values(payload))
        return rows


def _values(row: bytes) -> tuple[str, ...]:
    values = []
    at = 2
    while at < len(row):
        length = max(int.from_bytes(row[at : at + 4], "big", signed=True), 0)
        values.append(row[at + 4 : at + 4 + length].decode())
        at += 4 + length
    return tuple(values)


def main(words: Sequence[str], connect: Callable[[str], Connection] = Connection) -> None:
    """Commit until the standard input closes."""
    address, path, rate_hz, first = words
    addresses = itertools.cycle(address.split(","))
    connection: Connection | None = None
    with open(f"{path}.failed", "w", buffering=1) as failures, open(path, "w", buffering=1) as output:
        for number in itertools.count(int(first)):
            start_s = time.monotonic()
            try:
                connection = connection or connect(next(addresses))
                connection.execute(f"insert into commits (number) values ({number})")
                output.write(f"{number} {start_s:.4f} {time.monotonic():.4f}\n")
            except OSError:
                failures.write(f"{start_s:.4f} {time.monotonic():.4f}\n")
                if connection is not None:
                    connection.close()
                connection = None
            left_s = start_s + 1 / int(rate_hz) - time.monotonic()
            if select.select([0], [], [], max(left_s, 0))[0] and not os.read(0, 64):
                return


if __name__ == "__main__":
    main(sys.argv[1:])
