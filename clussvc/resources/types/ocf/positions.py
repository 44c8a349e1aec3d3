"""Replication positions of the servers behind known agents. The OCF interface has no action that reports them."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.ocf_agents import POSITION_COMMAND
from clussvc.model.resources.switchover import POSITION_LENGTH_MAX
from clussvc.plugin.types.base import Resource
from clussvc.system.guarded import GuardedPath

QUERY_TIMEOUT_MS: Final = 5_000


def query_position(resource: Resource, command: str, environment: Mapping[str, str]) -> str:
    """Run an administrator's PositionCommand. Raises ClusterError."""
    # The marker sets its standard output apart. An error message is the same on every node, and would pass for a proof.
    marker = "clussvc-position:"
    argv = ["/bin/sh", "-c", f'position=$(eval "$1") && printf %s "{marker}$position"', POSITION_COMMAND, command]
    result = resource.run(argv, environment=environment, limit_ms=QUERY_TIMEOUT_MS)
    position = result.output.partition(marker)[2].strip()
    if result.status or not position.isprintable() or not 0 < len(position) <= POSITION_LENGTH_MAX:
        raise ClusterError(
            "no-answer",
            f"{POSITION_COMMAND} returned {result.status}: {result.output.replace(marker, '')!r}; make it print one "
            f"line of up to {POSITION_LENGTH_MAX} characters, and exit with 0",
        )
    return position


class Server:
    """The server of an agent that offers no position. ``ResourceType`` documents the methods."""

    copies_empty_primary = False
    """Whether a replica replaces its data with those of a primary that has restarted."""

    def __init__(self, resource: Resource, environment: Mapping[str, str]) -> None:
        self._resource, self._environment = resource, environment

    def position(self) -> str | None:
        return None

    def has_position(self, position: str) -> bool:
        return False

    def problem(self) -> str:
        return ""

    def refusal(self) -> tuple[Condition, str] | None:
        """Return the condition and the answer of a server that runs, but turns the agent's client away."""
        return None

    def _parameter(self, name: str, default: str = "") -> str:
        return self._environment.get(f"OCF_RESKEY_{name}") or default

    def _fields(self, argv: Sequence[str], environment: Mapping[str, str], required: str) -> dict[str, str]:
        """Run a client that prints lines of the form "name: value". Raises ClusterError."""
        output = self._resource.run(argv, environment=environment, limit_ms=QUERY_TIMEOUT_MS).output
        fields = {name: value.strip() for name, value in re.findall(r"^ *(\w+):(.*)$", output, re.MULTILINE)}
        if required not in fields:
            raise ClusterError("no-answer", f"{PurePath(argv[0]).name} failed: {output}")
        return fields


class Redis(Server):
    """A position is a replication ID with an offset."""

    copies_empty_primary = True

    def position(self) -> str:
        info = self._info()
        return f"{info['master_replid']}:{info['master_repl_offset']}"

    def has_position(self, position: str) -> bool:
        info = self._info()
        history, _, offset = position.partition(":")
        ends = {
            info["master_replid2"]: int(info["second_repl_offset"]) - 1,
            info["master_replid"]: int(info["master_repl_offset"]),
        }
        return info.get("master_sync_in_progress") != "1" and ends.get(history, -1) >= int(offset)

    def problem(self) -> str:
        info = self._info()
        if info.get("master_sync_in_progress") == "1":
            return "a full synchronisation is in progress"
        return "" if info.get("master_link_status") == "up" else "its link to the primary is down"

    def refusal(self) -> tuple[Condition, str] | None:
        try:
            self._info()
        except (ClusterError, OSError) as error:
            if answer := re.search(r"\b(NOAUTH|NOPERM|WRONGPASS)\b", str(error)):
                return Condition.LOCKED_OUT, f"{answer[0]}. Make requirepass in its configuration file match the server"
            if "max number of clients" in str(error):
                return Condition.BUSY, "it has too many clients. Close connections, or raise maxclients"
        return None

    def _info(self) -> dict[str, str]:
        usual = "/etc/redis.conf" if GuardedPath("/etc/redis.conf").exists() else "/etc/redis/redis.conf"
        settings = GuardedPath(self._parameter("config", usual)).read_text(errors="replace")
        passwords = re.findall(r"""^\s*requirepass\s+(["']?)(.*?)\1\s*$""", settings, re.MULTILINE)
        socket = GuardedPath(self._parameter("rundir", "/var/run/redis"), self._parameter("socket_name", "redis.sock"))
        with _pinned_socket(socket) as address:
            argv = [self._parameter("client_bin", "/usr/bin/redis-cli"), "-s", address, "info", "replication"]
            return self._fields(argv, {"REDISCLI_AUTH": passwords[-1][1]} if passwords else {}, "master_replid")


class MariaDB(Server):
    """A position is the last GTID of each replication domain."""

    def position(self) -> str:
        return "GTID " + self._query(r"select @@gtid_current_pos as answer\G")["answer"]

    def has_position(self, position: str) -> bool:
        """Compare by server too, because a replica's own writes also raise the sequence number of a domain."""
        applied = _gtids(
            self._query(r"select concat(@@gtid_binlog_state, ',', @@gtid_slave_pos) as answer\G")["answer"]
        )
        return all(applied.get(origin, 0) >= number for origin, number in _gtids(position).items())

    def problem(self) -> str:
        status = self._query(r"show slave status\G select 1 as answer\G")
        for thread in ("SQL", "IO"):
            if status.get(f"Slave_{thread}_Running") != "Yes":
                error = status.get(f"Last_{thread}_Error")
                return f"its {thread} thread is not running" + (f": {error}" if error else "")
        return ""

    def _query(self, query: str) -> dict[str, str]:
        argv = [self._parameter("client_binary", "mysql"), "--no-defaults", "-e", query]
        argv += [f"--user={self._parameter('replication_user', 'root')}"]
        with contextlib.ExitStack() as pinned:
            if socket := self._parameter("socket"):
                argv += ["-S", pinned.enter_context(_pinned_socket(GuardedPath(socket)))]
            return self._fields(argv, {"MYSQL_PWD": self._parameter("replication_passwd")}, "answer")


@contextlib.contextmanager
def _pinned_socket(socket: GuardedPath) -> Iterator[str]:
    """Provide a path by which root's client cannot be led to another user's server. Raises ClusterError."""
    with contextlib.ExitStack() as stack:
        try:
            target = socket.checked_target()
            address = stack.enter_context(target.pinned_for_programs(os.W_OK))
        except OSError as error:
            raise ClusterError("no-answer", f"the socket {socket} cannot be used: {error.strerror}") from error
        yield address


def _gtids(text: str) -> dict[str, int]:
    """Return the highest sequence number of each pair of domain and server."""
    return dict(sorted((origin, int(number)) for origin, number in re.findall(r"(\d+-\d+)-(\d+)", text)))


SERVERS: Final[Mapping[str, type[Server]]] = {"redis": Redis, "mariadb": MariaDB}
"""By the name of the agent."""
