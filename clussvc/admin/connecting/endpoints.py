"""Where a client connects: the local socket or a TLS port, and the choice of one that answers."""

from __future__ import annotations

import errno
import socket
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from clussvc.admin.transport import ProxyChannel, RpcChannel
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.messages import Message, Suggestion

if TYPE_CHECKING:
    from pathlib import Path

CONNECT_TIMEOUT_S = 5.0
KEEPALIVE_S = 1
KEEPALIVES_MAX = 120
"""A machine that has rebooted, or has taken the cluster address over, answers a TCP keepalive with a reset."""

WAITING_SUFFIX = ".waits"
"""Ending of a file beside the service's socket, which says why the service cannot start yet."""

RECONNECT_S = 60.0
"""For how long a client that follows or waits repeats a request that reaches no node, or only one that is starting."""
RECONNECT_PAUSE_S = 0.3
UNREACHABLE = ("service-not-running", "cannot-connect")
"""Error codes which guarantee that the request was not sent."""
TRANSIENT = (*UNREACHABLE, "connection-lost", "no-configuration")
"""Error and refusal codes that a failover or a restart of the service causes."""

CERTIFICATE_FILES = {"certificate": "certificate.pem", "key": "key.pem", "ca": "ca.pem", "addresses": "addresses"}
"""File names in a certificate directory, by the keys of ``Cluster.make_admin_certificate``."""


class NoAnswer(ClusterError):
    """A TLS port has neither answered nor refused, so its node may only be stalled."""

    def __init__(self, message: str, *, was_accepted: bool) -> None:
        super().__init__("cannot-connect", message, retryable=True)
        self.was_accepted = was_accepted
        """Whether the machine accepted the connection, which shows that it runs and that its port is open."""


class UnixEndpoint:
    """The Unix socket of the local service."""

    def __init__(self, path: str, line: Callable[[str, socket.socket], RpcChannel] = ProxyChannel) -> None:
        self.path = path
        self.line = line

    def open(self, timeout_s: float = CONNECT_TIMEOUT_S) -> socket.socket:
        """Connect. Raises ClusterError."""
        connected = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connected.settimeout(timeout_s)
        try:
            connected.connect(self.path)
        except PermissionError as problem:
            connected.close()
            raise ClusterError(
                "access-denied",
                f"Permission denied for {self.path}. Run the command as root or as a member of the group clussvc.",
            ) from problem
        except OSError as problem:
            connected.close()
            raise ClusterError("service-not-running", self._explain(problem), retryable=True) from problem
        return connected

    def _explain(self, problem: OSError) -> str:
        try:
            with open(self.path + WAITING_SUFFIX, encoding="utf-8") as file:
                return f"The local cluster service has not finished starting. {file.read()}"
        except OSError:
            return (
                f"The local cluster service does not answer at {self.path} ({problem.strerror or problem}). Start it "
                "with 'systemctl start clussvc' or 'clussvc run', or give a cluster name to connect to another "
                "machine. If this machine is not a node yet, or was evicted, create or join a cluster first."
            )


class TlsEndpoint:
    """The TLS port for remote administration, at a node's address or at the cluster's."""

    def __init__(self, host: str, port: int, directory: Path) -> None:
        self.host = host
        self.port = port
        self.directory = directory
        self.line = ProxyChannel
        self.peer_address = ""
        self.peer_certificate = b""
        """The node's certificate (DER)."""

    def open(self, timeout_s: float = CONNECT_TIMEOUT_S) -> socket.socket:
        """Connect with the client certificate, and verify that the peer is a node of the cluster."""
        import ssl

        from clussvc.admin.roles import subject_uris
        from clussvc.system.tls import client_context

        context = client_context()
        try:
            context.load_verify_locations(cafile=self.directory / CERTIFICATE_FILES["ca"])
            context.load_cert_chain(
                self.directory / CERTIFICATE_FILES["certificate"], self.directory / CERTIFICATE_FILES["key"]
            )
        except (OSError, ssl.SSLError) as problem:
            raise ClusterError(
                "no-certificate",
                Message(
                    "The certificate in {directory} cannot be used ({problem}). Run '{command}' on a node to create a"
                    " new one.",
                    directory=self.directory,
                    problem=error_text(problem),
                    command=Suggestion("certificate create"),
                ),
            ) from problem
        where = f"{self.host}:{self.port}"
        try:
            plain = socket.create_connection((self.host, self.port), timeout=timeout_s)
            _set_options(plain)
            self.peer_address = plain.getpeername()[0]
        except OSError as problem:
            message = f"{where} does not answer: {error_text(problem)}."
            if isinstance(problem, TimeoutError) or problem.errno == errno.EHOSTUNREACH:  # It may miss ARP requests.
                raise NoAnswer(message, was_accepted=False) from problem
            raise ClusterError("cannot-connect", message, retryable=True) from problem
        try:
            wrapped = context.wrap_socket(plain)
        except TimeoutError as problem:
            plain.close()
            message = f"{where} accepts connections, but its service does not answer."
            raise NoAnswer(message, was_accepted=True) from problem
        except OSError as problem:
            plain.close()
            message = f"{where} could not be verified as a node of the cluster: {error_text(problem)}."
            raise ClusterError("cannot-connect", message, remote=True) from problem
        uris = subject_uris(wrapped.getpeercert())
        if not any(uri.startswith("clussvc://") and uri.split("/")[3:4] == ["node"] for uri in uris):
            wrapped.close()
            message = (
                f"{where} presented a certificate that is not a node certificate ({', '.join(uris) or 'no name'})."
            )
            raise ClusterError("cannot-connect", message, remote=True)
        self.peer_certificate = wrapped.getpeercert(binary_form=True) or b""
        return wrapped


Endpoint = UnixEndpoint | TlsEndpoint


def _set_options(connected: socket.socket) -> None:
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_S)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, KEEPALIVES_MAX)


def first_to_answer[E](
    endpoints: Sequence[E], open_: Callable[[E], socket.socket], head_start_s: float
) -> tuple[E, socket.socket]:
    """Return the first connection that ``open_`` makes, with its endpoint. Raises ClusterError if all attempts do.

    An attempt begins when another has failed, or ``head_start_s`` after the previous one.
    """
    if len(endpoints) == 1:
        return endpoints[0], open_(endpoints[0])
    import queue
    import threading

    outcomes = queue.Queue[tuple[E, socket.socket] | Exception]()
    winner = threading.Lock()

    def attempt(endpoint: E) -> None:
        try:
            connected = open_(endpoint)
        except Exception as problem:  # noqa: BLE001  # The calling thread raises it.
            outcomes.put(problem)
            return
        if winner.acquire(blocking=False):
            outcomes.put((endpoint, connected))
        else:
            connected.close()

    untried = list(endpoints)
    problems: list[str] = []
    while len(problems) < len(endpoints):
        if untried:
            threading.Thread(target=attempt, args=(untried.pop(0),), name="connect", daemon=True).start()
        try:
            outcome = outcomes.get(timeout=head_start_s if untried else None)
        except queue.Empty:
            continue
        if isinstance(outcome, tuple):
            return outcome
        if not isinstance(outcome, ClusterError):
            raise outcome
        problems.append(outcome.message)
    raise ClusterError("cannot-connect", f"No node of the cluster answers: {' '.join(problems)}", retryable=True)
