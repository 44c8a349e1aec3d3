"""HTTP server process of a Distributed Transaction Coordinator, in front of :mod:`.two_phase_commit`.

It reads the resource's properties from CLUSSVC_SETTINGS. docs/how-to/other-servers.md describes the API.
"""

from __future__ import annotations

import hmac
import json
import os
import socket
import sqlite3
import sys
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final
from urllib.parse import parse_qs

import psycopg

from clussvc.resources.types.transactions.two_phase_commit import Coordinator, PartsOmitted
from clussvc.system import http_server
from clussvc.system.guarded import GuardedPath

WORKER_THREADS: Final = 32
"""Requests that are handled at once. Further requests wait."""
LIMITS: Final = http_server.Limits(connections=400, receive_s=5, send_s=5)
"""Each connection takes two descriptors, and a process often has only 1,024."""
SWEEP_EVERY_S: Final = 1.0

Response = tuple[int, dict[str, object]]


class CoordinatorApi:
    """The coordinator's HTTP API."""

    def __init__(self, coordinator: Coordinator, token: str) -> None:
        self.coordinator = coordinator
        self.database_errors: Mapping[str, str] = {}
        self._wanted = f"Bearer {token}".encode()

    def handle(self, method: str, target: str, authorization: str) -> Response:
        """Handle one request, and return the status and the JSON body."""
        if not hmac.compare_digest(authorization.encode(), self._wanted):
            return 401, {"error": "send the Token of the resource as 'Authorization: Bearer TOKEN'"}
        path, _, query = target.partition("?")
        match method, path.strip("/").split("/"):
            case "GET", ["status"]:
                return 200, {"troubles": self.database_errors}
            case "POST", ["transactions"]:
                return self._state(self.coordinator.begin())
            case "GET", ["transactions", transaction]:
                return self._state(transaction)
            case "POST", ["transactions", transaction, "abort"]:
                self.coordinator.abort(transaction)
                return self._state(transaction)
            case "POST", ["transactions", transaction, "commit"]:
                return self._commit(transaction, ",".join(parse_qs(query).get("in", [])).split(","))
        return 404, {
            "error": "not found; use /status, /transactions, or /transactions/ID with /commit?in=A,B or /abort"
        }

    def _commit(self, transaction: str, parts: list[str]) -> Response:
        if not set(parts) <= self.coordinator.databases.keys():
            return 400, {
                "error": f"name the transaction's databases, from these: ?in={','.join(self.coordinator.databases)}"
            }
        try:
            self.coordinator.commit(transaction, parts)
        except PartsOmitted as omitted:
            reason = (
                f"the transaction has prepared parts that ?in= does not name: {omitted}; name all of them, or abort"
            )
            return 409, {"error": reason, "id": transaction, "state": self.coordinator.state(transaction)}
        except psycopg.Error as error:
            return 503, {"error": f"a database cannot be queried; retry, or abort: {error}"}
        return self._state(transaction, pending=self.coordinator.resolve(parts, transaction))

    def _state(self, transaction: str, **more: object) -> Response:
        state = self.coordinator.state(transaction)
        return (200, {"id": transaction, "state": state, **more}) if state else (404, {"error": "no such transaction"})


def _respond(api: CoordinatorApi, request: http_server.Request) -> http_server.Response:
    try:
        status, answer = api.handle(request.method, request.target, request.headers.get("authorization", ""))
    except sqlite3.Error as error:
        print(f"the transaction log cannot be written: {error}", flush=True)
        os._exit(1)
    return http_server.Response(
        status=status, body=json.dumps(answer).encode() + b"\n", content_type="application/json"
    )


def serve(settings: Mapping[str, Any]) -> None:
    """Serve until the process is killed, which is safe at any moment."""
    coordinator = Coordinator(
        GuardedPath(settings["Log"]), settings["Databases"], timeout_s=settings["TransactionTimeout"]
    )
    api = CoordinatorApi(coordinator, settings["Token"])
    family = socket.AF_INET6 if ":" in settings["Address"] else socket.AF_INET
    listener = socket.create_server((settings["Address"], settings["Port"]), family=family, backlog=1_024)
    workers = ThreadPoolExecutor(WORKER_THREADS)
    http_server.HttpServer(listener, lambda request: workers.submit(_respond, api, request).result(), LIMITS).start()
    while True:
        api.database_errors = coordinator.sweep()
        time.sleep(SWEEP_EVERY_S)


if __name__ == "__main__":
    try:
        serve(json.loads(os.environ.pop("CLUSSVC_SETTINGS")))
    except sqlite3.Error as error:
        sys.exit(f"the transaction log cannot be used: {error}")
