"""Connections to the lab's MariaDB servers, as an ordinary user whom ``read_only`` binds."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from typing import Any, Final

import pymysql

from benchmarks.campaign.dialects import QUERY_TIMEOUT_S, socket_from
from cluster_cli.lab.lab import Holder, Node

PORT: Final = 3306
USER: Final = "app"
PASSWORD: Final = "lab-only"
DATABASE: Final = "shop"
SCHEMA: Final = f"""
    create database {DATABASE};
    create table {DATABASE}.commits (number bigint primary key, payload text) engine=InnoDB;
    create table {DATABASE}.orders (id bigint auto_increment primary key, payload text) engine=InnoDB;
    create table {DATABASE}.bulk (number bigint primary key, payload text) engine=InnoDB;
    create user {USER}@'%' identified by '{PASSWORD}';
    grant all on {DATABASE}.* to {USER}@'%';
"""
ERRORS: Final = (OSError, pymysql.MySQLError)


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
    return log_in(socket_from(machine, address, PORT), timeout_s)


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


def semi_sync(node: Node) -> dict[str, str]:
    """Return a server's status of semi-synchronous replication, without the prefix of the names."""
    rows = query(node, "show global status like 'Rpl_semi_sync%'")
    return {name.removeprefix("Rpl_semi_sync_"): value for name, value in rows}
