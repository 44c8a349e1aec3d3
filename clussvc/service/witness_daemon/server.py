"""The witness daemon's protocol: HTTPS requests for ``/clussvc-witness/TOKEN/NAME`` with a bearer credential.

======  ==========================================================================================================
PUT     needs ``If-None-Match: *``; 201 if the object was created, 412 if it exists, 507 if it cannot be stored
GET     200 with the content, or 404
DELETE  only for test objects; 200
======  ==========================================================================================================

A wrong credential gets 401, and a witness that was not set up here 410. The credential alone selects the cluster, so no
request can name another cluster's objects.
"""

from __future__ import annotations

import logging
import re
import socket
import ssl
import time
from pathlib import Path
from typing import Final

from clussvc.consensus.devices.stores.objects import TRIAL_PREFIX
from clussvc.consensus.devices.witness_records import CONTENT_BYTES_MAX
from clussvc.service.witness_daemon.clients import Clients
from clussvc.service.witness_daemon.storage import Storage, UnknownWitness
from clussvc.system.http_server import HttpServer, Limits, Request, Response, text_response

log = logging.getLogger("clussvc.witness")

LIMITS: Final = Limits(
    connections=400, head_bytes=4_096, body_bytes=CONTENT_BYTES_MAX, receive_s=30.0, send_s=5.0, keep_alive=True
)
"""A node keeps one connection open, and uses it every five seconds. Each connection takes two file descriptors."""
WARNING_INTERVAL_S: Final = 10.0
"""Minimum time between two warnings of one kind, so that clients cannot flood the log."""
_TARGET: Final = re.compile(r"/clussvc-witness/([0-9a-f]{16})/([a-z][a-z0-9-]{0,63})")


class WitnessServer:
    """Serves the clusters of a data directory on a listening socket, which it owns."""

    def __init__(self, data: Path, listener: socket.socket) -> None:
        """Raises ClusterError or OSError if the data directory is unusable."""
        self._clients, self._storage = Clients(data), Storage(data)
        self._storage.remove_temporary_files()
        self._quiet_until_s: dict[str, float] = {}
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        try:
            context.load_cert_chain(self._clients.key_file)
        except ssl.SSLError as error:
            raise self._clients.damaged_key() from error
        self.http = HttpServer(listener, self._handle, LIMITS, tls=lambda: context)

    def _handle(self, request: Request) -> Response:
        try:
            cluster = self._clients.authenticate(request.headers.get("authorization", ""))
            if cluster is None:
                self._warn("Refused a request from %s: its credential is not valid.", request.client)
                return Response(status=401, body=b"", headers={"WWW-Authenticate": "Bearer"}, close=True)
            found = _TARGET.fullmatch(request.target)
            if found is None:
                return text_response(400, "The path is not that of a witness object.")
            return self._perform(request, cluster, found[1], found[2])
        except UnknownWitness:
            return text_response(410, "This witness was not set up here.")
        except OSError as error:
            self._warn("Failed to serve %s: %s", request.client, error)
            return text_response(507 if request.method == "PUT" else 500, "The storage failed; see the daemon's log.")

    def _perform(self, request: Request, cluster: str, token: str, name: str) -> Response:
        if request.method == "GET":
            content = self._storage.read(cluster, token, name)
            if content is None:
                return text_response(404, "There is no such object.")
            return Response(status=200, body=content, content_type="application/octet-stream")
        if request.method == "PUT" and request.headers.get("if-none-match") == "*":
            if not self._storage.create(cluster, token, name, request.body):
                return text_response(412, "The object exists.")
            if name.startswith("decision-"):
                log.info("Recorded %s of cluster %s, requested by %s.", name, cluster, request.client)
            return text_response(201, "Created.")
        if request.method == "DELETE" and name.startswith(TRIAL_PREFIX):
            self._storage.delete(cluster, token, name)
            return text_response(200, "Deleted.")
        return text_response(403, "Objects can only be read, or created with If-None-Match: *.")

    def _warn(self, message: str, *values: object) -> None:
        if (now_s := time.monotonic()) >= self._quiet_until_s.get(message, 0):
            self._quiet_until_s[message] = now_s + WARNING_INTERVAL_S
            log.warning(message, *values)
