"""The process of a Distributed Transaction Coordinator: :mod:`clussvc.servers.transactions` over HTTP.

It finds the properties of its resource in CLUSSVC_SETTINGS. The requests: docs/tasks/transactions.md.
"""

from __future__ import annotations

import contextlib
import hmac
import json
import os
import socket
import sqlite3
import sys
import threading
import time
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Final, cast
from urllib.parse import parse_qs

import psycopg

from clussvc.servers.transactions import Coordinator, PartsOmitted

AT_ONCE: Final = 32
"""Further clients wait in the kernel's queue."""
SWEEP_EVERY_S: Final = 1.0

Answer = tuple[int, dict[str, object]]


class Front:
    """What is answered."""

    def __init__(self, coordinator: Coordinator, token: str) -> None:
        self.coordinator = coordinator
        self.troubles: Mapping[str, str] = {}
        self._wanted = f"Bearer {token}".encode()

    def answer(self, method: str, target: str, authorization: str) -> Answer:
        """Of one request."""
        if not hmac.compare_digest(authorization.encode(), self._wanted):
            return 401, {"error": "send the Token of the resource as 'Authorization: Bearer TOKEN'"}
        path, _, query = target.partition("?")
        match method, path.strip("/").split("/"):
            case "GET", ["status"]:
                return 200, {"troubles": self.troubles}
            case "POST", ["transactions"]:
                return self._state(self.coordinator.begin())
            case "GET", ["transactions", transaction]:
                return self._state(transaction)
            case "POST", ["transactions", transaction, "abort"]:
                self.coordinator.abort(transaction)
                return self._state(transaction)
            case "POST", ["transactions", transaction, "commit"]:
                return self._commit(transaction, ",".join(parse_qs(query).get("in", [])).split(","))
        return 404, {"error": "there are /status, /transactions and /transactions/ID with /commit?in=A,B and /abort"}

    def _commit(self, transaction: str, parts: list[str]) -> Answer:
        if not set(parts) <= self.coordinator.databases.keys():
            return 400, {"error": f"name its databases, of these: ?in={','.join(self.coordinator.databases)}"}
        try:
            self.coordinator.commit(transaction, parts)
        except PartsOmitted as omitted:
            why = f"the transaction has prepared parts that ?in= does not name: {omitted}; name all of them, or abort"
            return 409, {"error": why, "id": transaction, "state": self.coordinator.state(transaction)}
        except psycopg.Error as error:
            return 503, {"error": f"a database cannot be asked; ask again, or abort: {error}"}
        return self._state(transaction, pending=self.coordinator.resolve(parts, transaction))

    def _state(self, transaction: str, **more: object) -> Answer:
        state = self.coordinator.state(transaction)
        return (200, {"id": transaction, "state": state, **more}) if state else (404, {"error": "no such transaction"})


class _Request(BaseHTTPRequestHandler):
    timeout = 5

    def do_GET(self) -> None:
        try:
            front = cast(Front, self.server)
            status, answer = front.answer(self.command, self.path, self.headers.get("Authorization", ""))
        except sqlite3.Error as error:
            print(f"its log cannot be written: {error}", flush=True)
            os._exit(1)
        body = json.dumps(answer).encode() + b"\n"
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET


def _attend(listener: socket.socket, front: Any) -> None:
    while True:
        with contextlib.suppress(OSError):
            connection, client = listener.accept()
            with connection:
                _Request(connection, client, front)


def serve(settings: Mapping[str, Any]) -> None:
    """Until it is ended, which may be at any moment."""
    coordinator = Coordinator(Path(settings["Log"]), settings["Databases"], timeout_s=settings["TransactionTimeout"])
    front = Front(coordinator, settings["Token"])
    family = socket.AF_INET6 if ":" in settings["Address"] else socket.AF_INET
    listener = socket.create_server((settings["Address"], settings["Port"]), family=family, backlog=1_024)
    for _ in range(AT_ONCE):
        threading.Thread(target=_attend, args=(listener, front), daemon=True).start()
    while True:
        front.troubles = coordinator.sweep()
        time.sleep(SWEEP_EVERY_S)


if __name__ == "__main__":
    try:
        serve(json.loads(os.environ.pop("CLUSSVC_SETTINGS")))
    except sqlite3.Error as error:
        sys.exit(f"its log cannot be used: {error}")
