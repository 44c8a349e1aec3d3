"""HTTP client of a witness store: connections that stay open, a deadline for each request, and one second attempt.

A connection that has been idle may be dead without any sign, for example after a firewall has forgotten it. A request
that fails or is late on such a connection is therefore sent again on a new one, and the first response counts. That is
safe because every request either reads, or creates an object only if it is absent.

Each attempt runs in its own thread, so that the deadline also covers name resolution and a response that trickles in.
A missed deadline doubles the following ones, or a slow server's responses would never be collected.
"""

from __future__ import annotations

import hashlib
import http.client
import queue
import socket
import ssl
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Final

from clussvc.consensus.devices.stores.connecting import connect_to_any
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness_url import StoreLocation
from clussvc.system.connection_table import shut_down
from clussvc.system.tls import external_context

TIMEOUT_S: Final = 2.5
"""Default deadline of one request, including its second attempt."""
TIMEOUT_FACTOR_MAX: Final = 16
SLOW_S: Final = 300.0
"""How long deadlines stay extended after one was missed."""
SECOND_ATTEMPT_S_MIN: Final = 0.05
SECOND_ATTEMPT_FACTOR: Final = 3
"""A request is late after this multiple of the previous response time for its method."""
RESPONSE_BYTES_MAX: Final = 16_384
IDLE_MAX: Final = 2
ATTEMPTS_MAX: Final = 16
"""Maximum number of attempts in progress. Only those that hang in the resolver outlive their request for long."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpRequest:
    """A request with its authorization."""

    method: str
    target: str = field(repr=False)
    headers: Mapping[str, str] = field(repr=False)
    body: bytes


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpResponse:
    """A complete response. Header names are in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes


@dataclass(slots=True)
class _Attempt:
    connection: http.client.HTTPConnection | None
    """None until it is connected, and again when it has finished."""
    handle: socket.socket | None = None
    """A duplicate of its socket, for interrupting it. The library may close the original at any time."""
    abandoned: bool = False


class Transport:
    """The connections to one server. Thread-safe."""

    def __init__(self, location: StoreLocation, fingerprint: str = "", timeout_s: float | None = None) -> None:
        """With a ``fingerprint`` (SHA-256), only that certificate is accepted, whatever its names and dates."""
        self._location, self._fingerprint = location, fingerprint
        self._timeout_s = timeout_s or TIMEOUT_S
        self._extended_s = self._extended_until_s = 0.0
        self._lock = threading.Lock()
        self._idle: list[http.client.HTTPConnection] = []
        self._closed = False
        self._attempts = threading.Semaphore(ATTEMPTS_MAX)
        self._previous_s: dict[str, float] = {}

    def send(self, request: HttpRequest, *, repeat_if_late: bool = True) -> HttpResponse:
        """Send a request. Raises ClusterError(``witness-lost``), after which the request may still take effect."""
        results: queue.SimpleQueue[HttpResponse | ClusterError] = queue.SimpleQueue()
        started_s = time.monotonic()
        timeout_s = self._extended_s if started_s < self._extended_until_s else self._timeout_s
        deadline_s = started_s + timeout_s
        with self._lock:
            attempts = [_Attempt(self._idle.pop() if self._idle else None)]
        late_s = max(SECOND_ATTEMPT_S_MIN, SECOND_ATTEMPT_FACTOR * self._previous_s.get(request.method, 0))
        is_timed = repeat_if_late and attempts[0].connection is not None
        wake_s = started_s + min(late_s, self._timeout_s / 2) if is_timed else deadline_s
        self._start(attempts[0], request, results)
        failures: list[ClusterError] = []
        try:
            while len(failures) < len(attempts):
                with suppress(queue.Empty):
                    result = results.get(timeout=max(wake_s - time.monotonic(), 0))
                    if isinstance(result, HttpResponse):
                        self._previous_s[request.method] = time.monotonic() - started_s
                        return result
                    failures.append(result)
                if time.monotonic() >= deadline_s:
                    self._extended_s = min(2 * timeout_s, TIMEOUT_FACTOR_MAX * self._timeout_s)
                    self._extended_until_s = deadline_s + SLOW_S
                    raise self._timed_out()
                if len(attempts) == 1:
                    attempts.append(_Attempt(None))
                    self._start(attempts[1], request, results)
                    wake_s = deadline_s
            raise failures[-1]
        finally:
            self._abandon(attempts)

    def close(self) -> None:
        """Close the idle connections, and each of the others when its request ends."""
        with self._lock:
            idle, self._idle, self._closed = self._idle, [], True
        for connection in idle:
            connection.close()

    def _start(
        self, attempt: _Attempt, request: HttpRequest, results: queue.SimpleQueue[HttpResponse | ClusterError]
    ) -> None:
        def run() -> None:
            result: HttpResponse | ClusterError
            try:
                result = self._exchange(attempt, request)
            except ClusterError as error:
                result = error
            except (OSError, ValueError, http.client.HTTPException) as error:
                result = self._explain(error)
            self._finish(attempt, keep=isinstance(result, HttpResponse))
            self._attempts.release()
            results.put(result)

        if self._attempts.acquire(blocking=False):
            threading.Thread(target=run, name="witness-http", daemon=True).start()
        else:
            self._finish(attempt, keep=True)
            results.put(self._timed_out())

    def _abandon(self, attempts: list[_Attempt]) -> None:
        with self._lock:
            for attempt in attempts:
                attempt.abandoned = True
                if attempt.handle is not None:
                    shut_down(attempt.handle)

    def _finish(self, attempt: _Attempt, *, keep: bool) -> None:
        with self._lock:
            if attempt.handle is not None:
                attempt.handle.close()
            connection, attempt.connection, attempt.handle = attempt.connection, None, None
            if connection is None:
                return
            is_usable = keep and connection.sock is not None and not attempt.abandoned
            if is_usable and not self._closed and len(self._idle) < IDLE_MAX:
                self._idle.append(connection)
            else:
                connection.close()

    def _exchange(self, attempt: _Attempt, request: HttpRequest) -> HttpResponse:
        connection = attempt.connection or self._connect()
        with self._lock:
            attempt.connection = connection
            if attempt.abandoned:
                raise TimeoutError
            attempt.handle = socket.fromfd(connection.sock.fileno(), connection.sock.family, socket.SOCK_STREAM)
        headers = {"Host": self._location.authority, **request.headers}
        connection.request(request.method, request.target, request.body or None, headers)
        with connection.getresponse() as response:
            body = response.read(RESPONSE_BYTES_MAX)
            if response.length or not (response.isclosed() or response.read(1) == b""):
                raise http.client.HTTPException("the response is truncated or too long")
            received = {name.lower(): value for name, value in response.getheaders()}
            return HttpResponse(status=response.status, headers=received, body=body)

    def _connect(self) -> http.client.HTTPConnection:
        location = self._location
        context = self._tls_context() if location.tls else None
        sock = connect_to_any(location.host, location.port, self._timeout_s)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if context is not None:
            sock = context.wrap_socket(sock, server_hostname=location.host)
            if self._fingerprint and self._fingerprint != hashlib.sha256(sock.getpeercert(True) or b"").hexdigest():
                sock.close()
                raise self._lost(
                    "has a certificate that does not match the credential; check the address, "
                    "or set the witness again with a new credential"
                )
        # Connecting keeps the short timeout, so that the end of an outage is noticed soon.
        sock.settimeout(TIMEOUT_FACTOR_MAX * self._timeout_s)
        connection = http.client.HTTPConnection(location.host, location.port)
        # Without this, the library would reconnect by itself, and without TLS.
        connection.sock, connection.auto_open = sock, 0
        return connection

    def _tls_context(self) -> ssl.SSLContext:
        if self._fingerprint:
            context = external_context(verify=False)
            context.minimum_version = ssl.TLSVersion.TLSv1_3
            return context
        ca_file = self._location.ca_file
        try:
            return _verifying_context(ca_file, Path(ca_file).stat().st_mtime_ns if ca_file else 0)
        except OSError as error:
            reason = "it contains no certificate" if isinstance(error, ssl.SSLError) else error.strerror
            raise ClusterError("witness-lost", f"the CA file {ca_file} cannot be loaded: {reason}") from error

    def _explain(self, error: Exception) -> ClusterError:
        if isinstance(error, TimeoutError):
            return self._timed_out()
        if isinstance(error, ssl.SSLCertVerificationError):
            _verifying_context.cache_clear()  # The administrator may be about to install the authority.
            return self._lost(
                f"has an untrusted certificate ({error.verify_message}); check this node's clock, or name the "
                "certificate authority with the option ca=FILE"
            )
        if isinstance(error, ssl.SSLError):
            return self._lost(f"failed in TLS ({error.reason}); check the port")
        if isinstance(error, ConnectionRefusedError):
            server = "clussvc-witness" if self._fingerprint else "the server"
            return self._lost(f"is unreachable: Connection refused; start {server} there, and open that TCP port")
        if isinstance(error, OSError):
            return self._lost(f"is unreachable: {error.strerror or 'it closed the connection'}")
        return self._lost("sent an invalid HTTP response; check the address and the port")

    def _timed_out(self) -> ClusterError:
        return self._lost(f"has not responded for {self._timeout_s:g} s")

    def _lost(self, problem: str) -> ClusterError:
        return ClusterError("witness-lost", f"{self._location.authority} {problem}", retryable=True)


@lru_cache(maxsize=4)
def _verifying_context(ca_file: str, modified_ns: int) -> ssl.SSLContext:
    """Return the context for a version of a CA file, or for the system's authorities, which are slow to load."""
    context = external_context()
    if ca_file:
        context.load_verify_locations(ca_file)
    else:
        context.load_default_certs()
    return context
