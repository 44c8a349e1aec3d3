"""A client of PostgreSQL that commits one number after the other, and knows which of them were acknowledged.

Run as a program it keeps one connection, and makes a new one as soon as an answer fails to come. Every acknowledged
number becomes a line ``NUMBER BEGUN ENDED`` with times of CLOCK_MONOTONIC. It speaks the protocol itself, since the
usual libraries wait for whole seconds; the server must let the network of the laboratory in without a password.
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
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from laboratory.lab import NETWORK, PREFIX, REPOSITORY, START_LIMIT_S, Lab, Node, environment, eventually

PROGRAMS: Final = max(Path("/usr/lib/postgresql").glob("*/bin"), default=Path("/usr/lib/postgresql"))
CONNECT_LIMIT_S: Final = 0.05
ANSWER_LIMIT_S: Final = 0.5
TABLE: Final = "create table if not exists commits (number bigint primary key)"
RULE: Final = f"host all all {NETWORK}.0/{PREFIX} trust"
PROTOCOL: Final = 196_608
"""Version 3.0."""


class Commits:
    """The program on the client machine, from the start until ``end``."""

    def __init__(self, lab: Lab, address: str, *, rate_hz: int = 100, first: int = 1, on: Node | None = None) -> None:
        """``first``: the first number; a later client of the same database begins above the earlier ones. Of several
        addresses, with commas between them, it tries one after the other. ``on``: it runs on that machine instead."""
        self.path = lab.folder / f"commits-{time.monotonic_ns()}"
        words = (sys.executable, "-m", "laboratory.commits", address, str(self.path), str(rate_hz), str(first))
        self._process = subprocess.Popen(
            (on.enter if on else lab.enter_client)(*words), stdin=subprocess.PIPE, cwd=REPOSITORY, env=environment()
        )

    def acknowledged(self) -> list[tuple[int, float, float]]:
        """Numbers, with the times of question and answer in seconds."""
        lines = self.path.read_text().split("\n")[:-1] if self.path.exists() else []
        return [(int(number), float(begun), float(ended)) for number, begun, ended in map(str.split, lines)]

    def wait_for(self, count: int, *, since_s: float, timeout_s: float = 60.0) -> None:
        """Wait until so many that were begun after that moment are acknowledged."""
        eventually(
            lambda: sum(begun > since_s for _, begun, _ in self.acknowledged()) >= count,
            f"{count} numbers are committed",
            timeout_s=timeout_s,
        )

    def outage_s(self, *, since_s: float) -> float:
        """The longest time between two answers, the second of which came after that moment."""
        ended = [ended for _, _, ended in self.acknowledged()]
        return max(after - before for before, after in itertools.pairwise(ended) if after > since_s)

    def end(self) -> None:
        """Commit no more."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(START_LIMIT_S)
        finally:
            self._process.kill()

    def lost(self, node: Node, data: str) -> list[int]:
        """What was acknowledged and is not in the database, which that node has in the folder ``data``."""
        stored = {int(number) for number in ask(node, data, "select number from commits").split()}
        return [number for number, _, _ in self.acknowledged() if number not in stored]


class Load:
    """pgbench on the client machine, begun again whenever it gives up."""

    def __init__(self, lab: Lab, address: str, *, rate_hz: int = 0) -> None:
        """``rate_hz``: so many transactions a second; 0: as many as there can be."""
        place = f"host={address} user=postgres connect_timeout=2 tcp_user_timeout=1500 keepalives_idle=1"
        once = f"{PROGRAMS}/pgbench -n -c 4 -T 3600 {f'-R {rate_hz}' if rate_hz else ''}"
        busy = f"while kill -0 $PPID; do {once} '{place} target_session_attrs=read-write' 2>&1; sleep 0.1; done"
        self._told = lab.folder / "pgbench.out"
        with self._told.open("wb") as output:
            self._process = subprocess.Popen(
                lab.enter_client("sh", "-c", busy), stdout=output, env=environment(), cwd="/", start_new_session=True
            )

    def counted(self) -> int:
        """The transactions of all that have ended; those of the one that runs are not known yet."""
        said = re.findall(r"number of transactions actually processed: (\d+)", self._told.read_text())
        return sum(map(int, said))

    def end(self) -> None:
        """With all its children."""
        os.killpg(self._process.pid, 9)
        self._process.wait()


def ask(node: Node, data: str, question: str) -> str:
    """The answer of the server on that machine, asked by its own user at the socket in its data folder."""
    return as_postgres(node, str(PROGRAMS / "psql"), "-h", data, "-XAtc", question)


def let_in(node: Node, data: str) -> None:
    """Have the server accept the client, whatever its later rules say; the rule lies with the data."""
    as_postgres(node, "sed", "-i", f"1i {RULE}", f"{data}/pg_hba.conf")
    ask(node, data, f"{TABLE}; select pg_reload_conf()")


def as_postgres(node: Node, *words: str) -> str:
    """What a command prints that runs there as the user postgres."""
    done = node.run("setpriv", "--reuid", "postgres", "--regid", "postgres", "--init-groups", "--", *words)
    assert not done.returncode, f"{' '.join(words)}: {done.stderr}"
    return done.stdout


# --- the program ------------------------------------------------------------------------------------------------------


class Connection:
    """As much of the protocol as it takes to have a statement done."""

    def __init__(self, address: str) -> None:
        """Raises OSError, as ``do`` does."""
        self._socket = socket.create_connection((address, 5432), timeout=CONNECT_LIMIT_S)
        self._socket.settimeout(ANSWER_LIMIT_S)
        self._stream = self._socket.makefile("rb")
        said = b"user\0postgres\0database\0postgres\0\0"
        self._send(b"", struct.pack("!I", PROTOCOL) + said)

    def do(self, statement: str) -> None:
        """Return when it is committed."""
        self._send(b"Q", statement.encode() + b"\0")

    def close(self) -> None:
        """Without a word."""
        self._stream.close()
        self._socket.close()

    def _send(self, kind: bytes, body: bytes) -> None:
        """Send a message and read until the server is ready for the next one."""
        self._socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        answer = b""
        while answer != b"Z":
            head = self._stream.read(5)
            if len(head) < 5:
                raise ConnectionError("the server has closed the connection")
            answer, size = head[:1], int.from_bytes(head[1:], "big")
            told = self._stream.read(size - 4)
            if answer == b"E" or (answer == b"R" and told[:4] != b"\0\0\0\0"):
                raise ConnectionError(told.decode(errors="replace").replace("\0", " "))


def main(words: Sequence[str]) -> None:
    """Commit until the standard input ends."""
    address, path, rate_hz, first = words
    addresses = itertools.cycle(address.split(","))
    connection: Connection | None = None
    with open(path, "w", buffering=1) as output:
        for number in itertools.count(int(first)):
            begun_s = time.monotonic()
            try:
                connection = connection or Connection(next(addresses))
                connection.do(f"insert into commits values ({number})")
                output.write(f"{number} {begun_s:.4f} {time.monotonic():.4f}\n")
            except OSError:
                if connection is not None:
                    connection.close()
                connection = None
            left_s = begun_s + 1 / int(rate_hz) - time.monotonic()
            if select.select([0], [], [], max(left_s, 0))[0] and not os.read(0, 64):
                return


if __name__ == "__main__":
    main(sys.argv[1:])
