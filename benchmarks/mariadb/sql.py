"""Connections to the lab's MariaDB servers, as an ordinary user whom ``read_only`` binds."""

from __future__ import annotations

import contextlib
import ctypes
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

import pymysql

from cluster_cli.lab.lab import Holder, Node

PORT: Final = 3306
USER: Final = "app"
PASSWORD: Final = "lab-only"
DATABASE: Final = "shop"
SCHEMA: Final = f"""
    create database {DATABASE};
    create table {DATABASE}.commits (number bigint primary key, payload text) engine=InnoDB;
    create table {DATABASE}.orders (id bigint auto_increment primary key, payload text) engine=InnoDB;
    create user {USER}@'%' identified by '{PASSWORD}';
    grant select, insert on {DATABASE}.* to {USER}@'%';
"""
ERRORS: Final = (OSError, pymysql.MySQLError)
CONNECT_TIMEOUT_S: Final = 0.2
QUERY_TIMEOUT_S: Final = 10.0


def log_in(connected: socket.socket, timeout_s: float) -> pymysql.Connection:
    """Log in over a connected socket. ``timeout_s`` limits the wait for every response."""
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection = pymysql.connect(
        user=USER,
        password=PASSWORD,
        database=DATABASE,
        autocommit=True,
        read_timeout=timeout_s,
        write_timeout=timeout_s,
        ssl_disabled=True,
        defer_connect=True,
    )
    connection.connect(connected)
    return connection


def connect(machine: Holder | None, address: str, timeout_s: float = QUERY_TIMEOUT_S) -> pymysql.Connection:
    """Connect from a machine of the lab. Raises one of ERRORS, also if that machine is off."""
    if machine is None or not machine.is_running:
        raise ConnectionError("the machine is off")
    # A socket stays in the namespace in which it was made, so only this short-lived thread has to enter it.
    with ThreadPoolExecutor(1) as thread:
        connected = thread.submit(_connect_inside, machine, address).result()
    # Notice that the address has moved to another machine, but outlast a partition.
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 60)):
        connected.setsockopt(socket.IPPROTO_TCP, option, value)
    return log_in(connected, timeout_s)


def _connect_inside(machine: Holder, address: str) -> socket.socket:
    with open(f"/proc/{machine.pid}/ns/net") as namespace:
        if ctypes.CDLL(None).setns(namespace.fileno(), 0):
            raise ConnectionError("cannot enter the network namespace of the machine")
    return socket.create_connection((address, PORT), CONNECT_TIMEOUT_S)


@contextlib.contextmanager
def cursor_on(node: Node, timeout_s: float = QUERY_TIMEOUT_S) -> Iterator[pymysql.cursors.Cursor]:
    """Yield a cursor on a node's own server. No network fault affects the connection."""
    with connect(node.holder, node.address, timeout_s) as connection:
        yield connection.cursor()


def query(node: Node, statement: str, timeout_s: float = QUERY_TIMEOUT_S) -> tuple[tuple[Any, ...], ...]:
    """Return the rows of a query on a node's own server, or no rows if it does not answer."""
    try:
        with cursor_on(node, timeout_s) as cursor:
            cursor.execute(statement)
            return cursor.fetchall()
    except ERRORS:
        return ()


def is_writable(node: Node) -> bool:
    """Return whether a node's server answers and has ``read_only`` off."""
    return query(node, "select @@read_only + 0", timeout_s=1) == ((0,),)


def semi_sync(node: Node) -> dict[str, str]:
    """Return a server's status of semi-synchronous replication, without the prefix of the names."""
    rows = query(node, "show global status like 'Rpl_semi_sync%'")
    return {name.removeprefix("Rpl_semi_sync_"): value for name, value in rows}


def stored_numbers(node: Node, first: int, last: int) -> set[int]:
    """Return the numbers of this range that a node's server has. Raises one of ERRORS."""
    with cursor_on(node) as cursor:
        # One long value is read many times faster than a row for each number.
        cursor.execute("set group_concat_max_len = 16000000")
        cursor.execute("select group_concat(number) from commits where number between %s and %s", (first, last))
        (numbers,) = cursor.fetchone()
    return set(map(int, numbers.split(","))) if numbers else set()
