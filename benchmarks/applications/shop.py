"""The application under test, which is also its gunicorn configuration.

``RELEASE`` in the environment is its version. A release with one of the names in ``FAULTS`` is broken in that way.
``PRIMARY`` and ``READERS`` are connection strings, and ``JOURNAL`` is a file that gets the times of starts and exits.

Every thread keeps its database connections and tests them before use, as connection pools do. It tries to connect
once, and never repeats a statement.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

# Only the copy that gunicorn runs needs libpq. The package imports the constants, also on machines without it.
if TYPE_CHECKING or not __package__:
    import psycopg

FAULTS = ("exits", "hangs", "never-ready", "exits-later", "hangs-later")
LATER_S = 3.0
SLOW_S = 2.0
RELEASE = os.environ.get("RELEASE", "")
NODE = socket.gethostname()

worker_class = "gthread"
threads = 8
control_socket_disable = True

_connections = threading.local()


def _record(event: str, at_s: float) -> None:
    with Path(os.environ["JOURNAL"]).open("a") as journal:
        print(json.dumps({"event": event, "at_s": at_s, "node": NODE, "release": RELEASE}), file=journal)


def on_starting(server: object) -> None:
    """Record when this process was created, and show the faults that come before it listens."""
    start_ticks = int(Path("/proc/self/stat").read_text().rpartition(")")[2].split()[19])
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - start_ticks / os.sysconf("SC_CLK_TCK")
    _record("spawned", time.time() - age_s)
    if RELEASE == "exits":
        sys.exit("This release cannot start.")


def post_worker_init(worker: object) -> None:
    """Record that requests can be served, and schedule the faults that come later."""
    _record("ready", time.time())
    signals = {"exits-later": signal.SIGKILL, "hangs-later": signal.SIGSTOP}
    if RELEASE in signals:
        timer = threading.Timer(LATER_S, os.killpg, (0, signals[RELEASE]))
        timer.daemon = True
        timer.start()


def on_exit(server: object) -> None:
    """Record the end of a graceful stop."""
    _record("exited", time.time())


def _database(setting: str) -> psycopg.Connection[Any]:
    connection = getattr(_connections, setting, None)
    if connection is not None:
        try:
            connection.execute("")
        except psycopg.OperationalError:
            connection.close()
    if connection is None or connection.closed:
        connection = psycopg.connect(os.environ[setting], autocommit=True)
        setattr(_connections, setting, connection)
    return connection


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    """Serve ``/plain``, ``/slow``, ``/read``, ``/write?NUMBER`` and ``/ready``."""
    path, status, body = environ["PATH_INFO"], "200 OK", f"{NODE} {RELEASE}"
    if RELEASE == "hangs":
        threading.Event().wait()
    try:
        if RELEASE == "never-ready":
            status = "503 Service Unavailable"
        elif path == "/slow":
            time.sleep(SLOW_S)
        elif path == "/read":
            _database("READERS").execute("select max(number) from orders")
        elif path == "/write":
            _database("PRIMARY").execute("insert into orders values (%s)", [int(environ["QUERY_STRING"])])
    except psycopg.Error as error:
        status, body = "500 Internal Server Error", f"{NODE}: {error}"
    start_response(status, [("Content-Length", str(len(body.encode())))])
    return [body.encode()]
