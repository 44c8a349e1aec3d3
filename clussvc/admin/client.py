"""The Python client of the administration API: connects to a cluster, calls it, and retries where that is safe.

It is used by the command line and by programs::

    with connect(None) as cluster:                      # this machine
        for group in cluster.call("Group", "status"):
            print(group["name"], group["state"])
        cluster.change("Group", "move", "SQL", "NODE2")

A target is ``None`` or ``.`` (the local Unix socket), ``HOST:PORT``, or the name of a cluster that has a certificate
directory. That is ``$CLUSSVC_CERTS`` or ``~/.config/clussvc/NAME/``, and holds ``certificate.pem``, ``key.pem``,
``ca.pem`` and ``addresses`` (one HOST:PORT per line), as written by ``cluster admincert``.

Importing this module is cheap; Pyro5 and TLS are loaded with the first connection.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import socket
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, cast, overload

from clussvc.admin import chunking
from clussvc.admin.transport import CallRejected, ChannelLost, MessageTooLarge, PlainChannel, ProxyChannel, RpcChannel
from clussvc.admin.wire import DEFAULT_PORT, DEFAULT_SOCKET, MESSAGE_BYTES_MAX
from clussvc.admin.wire import POLL_EVENTS_MAX as POLL_EVENTS_MAX
from clussvc.api.requests import WORDS, Change, Query, R, Start, declaration_of
from clussvc.api.requests import plain as plain_request
from clussvc.api.support.sizes import check_request
from clussvc.model.errors import ClusterError
from clussvc.model.messages import Message, Suggestion
from clussvc.model.reports import Report, outcome_unknown
from clussvc.model.user_input.text import read_text

if TYPE_CHECKING:
    from pathlib import Path

    from clussvc.api.results.history import EventRow
    from clussvc.api.results.operations import OperationRow

CONNECT_TIMEOUT_S = 5.0
CALL_TIMEOUT_S = 60.0
"""Timeout of one call. It exceeds the service's longest wait (30 s)."""
ATTEMPTS_MAX = 3
"""How many times a change with an unknown outcome is sent, always with the same request id."""

REPEAT_WITHIN_S = 10.0
"""A change is not retried later than this after the first attempt. The cluster remembers only RECENT_REQUESTS_MAX
requests, and a retry of a forgotten one would take effect twice.
"""

WAIT_S_MAX = 25.0
WAIT_PAUSE_S = 0.05
"""A wait is a series of long polls of at most WAIT_S_MAX each, with this pause between them."""

UNREACHABLE = ("service-not-running", "cannot-connect")
"""Error codes which guarantee that the request was not sent."""
UNDECIDED = ("no-quorum",)
"""Refusal codes that say nothing about an earlier attempt of the same change, which may have taken effect."""

CERTIFICATE_FILES = {"certificate": "certificate.pem", "key": "key.pem", "ca": "ca.pem", "addresses": "addresses"}
"""File names in a certificate directory, by the keys of ``Cluster.make_admin_certificate``."""


class CommandRefused(Exception):
    """The cluster refused the request; ``report`` holds the reason as it was sent."""

    def __init__(self, report: Report) -> None:
        super().__init__(report.message)
        self.report = report


def default_socket() -> str:
    """Return the path of the local service's socket: CLUSSVC_SOCKET, or the default."""
    return os.environ.get("CLUSSVC_SOCKET") or DEFAULT_SOCKET


def certificate_folder(cluster: str) -> Path:
    """Return the certificate directory of a cluster: CLUSSVC_CERTS, or ``~/.config/clussvc/NAME``."""
    from pathlib import Path

    given = os.environ.get("CLUSSVC_CERTS")
    if given:
        return Path(given)
    base = os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    return Path(base) / "clussvc" / cluster


def certificate_end(folder: Path) -> str:
    """Return the expiry date of the certificate in a directory, or an empty string if there is none."""
    from clussvc.admin.own_certificate import expiry_of

    with contextlib.suppress(OSError, ValueError):
        return f"{expiry_of(folder):%Y-%m-%d}"
    return ""


def connect(
    target: str | None = None,
    *,
    socket_path: str | None = None,
    call_timeout_s: float = CALL_TIMEOUT_S,
    plain: bool = False,
) -> ClusterClient:
    """Connect to the cluster that the target names, and return a client.

    A call that gets no answer within ``call_timeout_s`` counts as a lost connection. Lower it from the default of 60 s
    to try another node sooner. ``plain`` avoids loading Pyro5 for a local connection, which makes a short program start
    faster (:mod:`clussvc.admin.transport`).

    Raises ClusterError: ``service-not-running``, ``access-denied``, ``unknown-cluster``, ``no-certificate``,
    ``cannot-connect``.
    """
    local = _UnixEndpoint(socket_path or default_socket(), PlainChannel if plain else ProxyChannel)
    if target in (None, "", "."):
        return ClusterClient([local], call_timeout_s)
    assert target is not None
    host, colon, port = target.rpartition(":")
    if colon and port.isdecimal():
        return ClusterClient([_TlsEndpoint(host.strip("[]"), int(port), _only_certificate_directory())], call_timeout_s)
    directory = certificate_folder(target)
    addresses = directory / CERTIFICATE_FILES["addresses"]
    if addresses.is_file():
        client = ClusterClient([_TlsEndpoint(*each, directory) for each in _read_endpoints(addresses)], call_timeout_s)
        if os.environ.get("CLUSSVC_CERTS"):
            # A directory that was found by the cluster's name needs no such check.
            _require_name(client, target, directory)
        return client
    return _local_by_name(target, local, directory, call_timeout_s)


def _read_endpoints(path: Path) -> list[tuple[str, int]]:
    """Return the endpoints in an ``addresses`` file. Raises ClusterError(``no-certificate``) if it is unusable."""
    try:
        targets = [listed_target(line) for line in read_text(path.read_bytes()).splitlines()]
    except (OSError, ValueError) as problem:
        raise ClusterError("no-certificate", f"{path} cannot be read: {problem}.") from problem
    found = [target.rpartition(":") for target in targets if target]
    if not found:
        raise ClusterError("no-certificate", f"{path} lists no nodes; write one HOST:PORT per line.")
    return [(host.strip("[]"), int(port)) for host, _, port in found]


def listed_target(line: str) -> str:
    """Return the ``HOST:PORT`` in a hand-written line, without comments and with the default port if none is given.

    The result is empty if the line names no host.
    """
    text = re.split(r"(?:^|\s)[#;]", line.strip(), maxsplit=1)[0].strip().rstrip(".,;").replace(";", ":")
    if re.fullmatch(r"(\[.+\]|[^:]+):[0-9]+", text):
        return text
    host = f"[{text}]" if text.count(":") > 1 and not text.startswith("[") else text
    return f"{host.rstrip(':')}:{DEFAULT_PORT}" if host else ""


def _require_name(client: ClusterClient, name: str, directory: Path) -> None:
    known = str(client.call("Cluster", "version")["cluster"])
    if known.casefold() != name.casefold():
        client.close()
        raise ClusterError(
            "unknown-cluster",
            f"{directory} (CLUSSVC_CERTS) is for cluster {known!r}, not for {name!r}; nothing was done.",
        )


def _local_by_name(name: str, here: _UnixEndpoint, directory: Path, call_timeout_s: float) -> ClusterClient:
    local = "the local cluster service is not running"
    try:
        client = ClusterClient([here], call_timeout_s)
    except ClusterError as problem:
        if problem.code != "service-not-running":
            raise
    else:
        known = str(client.call("Cluster", "version")["cluster"])
        if known.casefold() == name.casefold():
            return client
        client.close()
        local = f"this machine belongs to cluster {known!r}"
    raise ClusterError(
        "unknown-cluster",
        Message(
            "Cluster {name!r} is unknown: {local}, and there is no certificate directory {directory}. Run '{command}'"
            " on a node to create one.",
            name=name,
            local=local,
            directory=directory,
            command=Suggestion("certificate create"),
        ),
    )


def _only_certificate_directory() -> Path:
    """Return the certificate directory to use for a bare HOST:PORT."""
    if os.environ.get("CLUSSVC_CERTS"):
        return certificate_folder("")
    base = certificate_folder("x").parent
    found = sorted(path for path in base.iterdir() if path.is_dir()) if base.is_dir() else []
    if len(found) == 1:
        return found[0]
    how_many = "no" if not found else f"{len(found)}"
    raise ClusterError(
        "no-certificate",
        f"Cannot choose a certificate: {base} has {how_many} certificate directories. Set CLUSSVC_CERTS to the "
        "directory with certificate.pem, key.pem and ca.pem, or give the cluster's name instead of an address.",
    )


class _UnixEndpoint:
    """The Unix socket of the local service."""

    def __init__(self, path: str, line: Callable[[str, socket.socket], RpcChannel] = ProxyChannel) -> None:
        self.path = path
        self.line = line

    def open(self) -> socket.socket:
        """Connect. Raises ClusterError."""
        connected = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connected.settimeout(CONNECT_TIMEOUT_S)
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
            raise ClusterError(
                "service-not-running",
                f"The local cluster service does not answer at {self.path} ({problem.strerror or problem}). Start it "
                "with 'systemctl start clussvc' or 'clussvc run', or give a cluster name to connect to another "
                "machine. If this machine is not a node yet, create or join a cluster first.",
                retryable=True,
            ) from problem
        return connected


class _TlsEndpoint:
    """A node's TLS port for remote administration."""

    def __init__(self, host: str, port: int, directory: Path) -> None:
        self.host = host
        self.port = port
        self.directory = directory
        self.line = ProxyChannel
        self.peer_certificate = b""
        """The node's certificate (DER)."""

    def open(self) -> socket.socket:
        """Connect with the client certificate, and verify that the peer is a node of the cluster."""
        import ssl

        from clussvc.admin.roles import subject_uris
        from clussvc.tls import client_context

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
                    problem=problem,
                    command=Suggestion("certificate create"),
                ),
            ) from problem
        where = f"{self.host}:{self.port}"
        try:
            plain = socket.create_connection((self.host, self.port), timeout=CONNECT_TIMEOUT_S)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        except OSError as problem:
            raise ClusterError("cannot-connect", f"{where} does not answer: {problem}.", retryable=True) from problem
        try:
            wrapped = context.wrap_socket(plain)
        except OSError as problem:
            plain.close()
            message = f"{where} could not be verified as a node of the cluster: {problem}."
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


class ClusterClient:
    """A client of one cluster, connected to the first endpoint that answers. Not thread-safe."""

    def __init__(
        self, endpoints: list[_UnixEndpoint] | list[_TlsEndpoint], call_timeout_s: float = CALL_TIMEOUT_S
    ) -> None:
        self._endpoints = endpoints
        self._call_timeout_s = call_timeout_s
        self._open: dict[str, RpcChannel] = {}
        self.notes: list[str] = []
        """Notes that came with the answers so far, without duplicates; for example, that the data may be stale."""
        self.always: dict[str, Any] = {}
        """Keyword arguments that are added to every call."""
        self._channel("Cluster")
        if isinstance(self._endpoints[0], _TlsEndpoint):
            self._renew_certificate(self._endpoints[0])

    def _renew_certificate(self, node: _TlsEndpoint) -> None:
        """Renew the client certificate if it is due (:mod:`clussvc.admin.own_certificate`). A failure is not
        an error.
        """
        from clussvc.admin.own_certificate import renew

        def ask() -> Mapping[str, str]:
            try:
                return cast("Mapping[str, str]", self.call_once("Cluster", "renew_certificate"))
            except (CommandRefused, ClusterError, AttributeError) as problem:
                # Pyro5 raises AttributeError if the node runs an earlier release that lacks the method.
                raise ValueError(str(problem)) from problem

        with contextlib.suppress(OSError, ValueError):
            note = renew(node.directory, ask, node.peer_certificate)
            self.notes += [note] if note else []

    @overload
    def send(self, request: Query[R], *, fresh: bool = False) -> R: ...

    @overload
    def send(self, request: Change, *, request_id: str | None = None, reason: str = "") -> None: ...

    @overload
    def send(self, request: Start, *, request_id: str | None = None, reason: str = "") -> OperationRow: ...

    def send(
        self,
        request: Query[R] | Change | Start,
        *,
        fresh: bool = False,
        request_id: str | None = None,
        reason: str = "",
    ) -> Any:
        """Send a request of :mod:`clussvc.api`: a query as :meth:`call` does, and any other as :meth:`change` does."""
        object_, method = request[:2]
        args, kwargs = plain_request(declaration_of(request).without_defaults(request.args, request.kwargs))
        kwargs |= {name: value for name, value in (("fresh", fresh), ("reason", reason)) if value}
        if isinstance(request, Change | Start):
            return self.change(object_, method, *args, request=request_id, **kwargs)
        return self.call(object_, method, *args, **kwargs)

    @contextlib.contextmanager
    def call_timeout(self, seconds: float) -> Iterator[None]:
        """Use another timeout for the calls in this context."""
        usual_s, self._call_timeout_s = self._call_timeout_s, seconds
        self.close()
        try:
            yield
        finally:
            self._call_timeout_s = usual_s
            self.close()

    def call(self, object_: str, method: str, *args: Any, **kwargs: Any) -> Any:
        """Run a query. It is retried once if an idle connection turns out to be lost.

        The node answers from the state that it has applied, which may be stale. With ``fresh=True`` the answer includes
        every change that was acknowledged before the call; that costs a log entry and needs quorum.

        Raises CommandRefused with the report, ClusterError(``connection-lost``), or the errors of :func:`connect`.
        """
        new = object_ not in self._open
        try:
            return self.call_once(object_, method, *args, **kwargs)
        except ClusterError as problem:
            if new or problem.code != "connection-lost":
                raise
            return self.call_once(object_, method, *args, **kwargs)

    def call_once(self, object_: str, method: str, *args: Any, **kwargs: Any) -> Any:
        """Like :meth:`call`, but never retried. After ``connection-lost`` the call may still have taken effect.

        Use it to implement your own retries. A change takes its request id as the first argument.
        """
        return self._result(self._invoke(object_, method, args, {**kwargs, **self.always}))

    def change(self, object_: str, method: str, *args: Any, request: str | None = None, **kwargs: Any) -> Any:
        """Make a change at most once. A lost connection or an unknown outcome is retried with the same request id.

        The keyword ``reason`` is recorded in the event history. The start of an operation returns its row.

        Raises the same errors as :meth:`call`, but ``outcome-unknown`` and ``connection-lost`` only after three
        attempts or ten seconds. Once an attempt may have taken effect, the outcome stays unknown even if a later
        attempt reaches no node, or a node without quorum.
        """
        request = request or os.urandom(16).hex()
        lost = False
        until_s = time.monotonic() + REPEAT_WITHIN_S
        for attempt in range(1, ATTEMPTS_MAX + 1):
            try:
                return self.call_once(object_, method, request, *args, **kwargs)
            except CommandRefused as refused:
                undecided = lost and refused.report.code in UNDECIDED
                if refused.report.code != "outcome-unknown" and not undecided:
                    raise
                lost = True
                if attempt == ATTEMPTS_MAX or time.monotonic() >= until_s:
                    # The refusal's own sentence is about its attempt, and would claim that nothing was changed.
                    fields = refused.report.fields
                    cause = fields.get("detail") or fields.get("cause") or "no reason was given"
                    template = "the last attempt was refused with {last_code}: {cause}"
                    detail = Message(template, last_code=refused.report.code, cause=cause)
                    report = outcome_unknown(detail) if undecided else refused.report
                    raise CommandRefused(report) from refused
            except ClusterError as problem:
                if problem.code not in ("connection-lost", *(UNREACHABLE if lost else ())):
                    raise
                lost = True
                if attempt == ATTEMPTS_MAX or time.monotonic() >= until_s:
                    message = f"It is unknown whether the change took effect: {problem.message}"
                    raise ClusterError("connection-lost", message, retryable=True) from problem
                # The service may be restarting, so back off before the retry.
                time.sleep(0.2 * attempt)
        raise AssertionError("the last attempt returns or raises")

    def change_many(self, changes: Iterable[Sequence[Any]], *, request: str | None = None, **kwargs: Any) -> None:
        """Make several changes atomically in one log entry. Each is ``(object, method, argument, ...)``.

        A change may refer to an object that an earlier one creates. The limits are 500 changes and 512 KiB in
        total. A mapping at the end of a change holds keyword arguments. Raises the same errors as :meth:`change`; a
        refusal names the change that caused it.
        """
        self.change("Cluster", "change_many", [_wire_change(one) for one in changes], request=request, **kwargs)

    def wait_for(self, operation: str, *names: str, limit_s: float | None = None) -> Mapping[str, Any]:
        """Wait at most ``limit_s`` until an operation on all the named objects has finished or failed.

        The result's ``progress`` is ``done``, ``pending`` or ``failed``, with the reason in ``why``. While it is
        pending, ``waits_for`` describes what has to happen first. Raises the same errors as :meth:`call`, and
        ClusterError(``older-release``) if the node does not support that method.
        """
        until_s = float("inf") if limit_s is None else time.monotonic() + limit_s
        while True:
            wait_s = max(0.0, min(self._call_timeout_s / 2, WAIT_S_MAX, until_s - time.monotonic()))
            try:
                answer = self.call("Cluster", "progress", operation, [*names], int(wait_s * 1_000))
            except AttributeError as problem:
                raise ClusterError("older-release", f"The node runs an earlier release: {problem}.") from problem
            if answer["final"] or time.monotonic() >= until_s:
                return cast("Mapping[str, Any]", answer)
            # A service that is shutting down answers at once; do not spin.
            time.sleep(WAIT_PAUSE_S)

    def events(
        self, cursor: int, *, limit: int = 100, wait_ms: int = 0, only: Mapping[str, Any] | None = None
    ) -> tuple[list[EventRow], int]:
        """Return the events after the cursor, and the next cursor. ``only`` has fields of
        ``model.records.Selection``.
        """
        answer = self.call("EventStream", "poll", cursor, limit, wait_ms, **({"only": dict(only)} if only else {}))
        if answer.get("lost"):
            self.notes.append(f"Some events after {cursor} are no longer in the history of any node.")
        return answer["events"], answer["cursor"]

    def follow(
        self, cursor: int, *, wait_ms: int = 20_000, only: Mapping[str, Any] | None = None
    ) -> Iterator[EventRow]:
        """Yield the events after the cursor as they occur, indefinitely."""
        while True:
            events, cursor = self.events(cursor, wait_ms=wait_ms, only=only)
            yield from events

    def close(self) -> None:
        """Close all connections."""
        for object_ in list(self._open):
            self._drop(object_)

    def __enter__(self) -> ClusterClient:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None, tb: TracebackType | None) -> None:
        self.close()

    def _result(self, answer: Any) -> Any:
        if not isinstance(answer, dict):
            raise ClusterError("bad-answer", "The cluster service sent an answer in an unknown format.", remote=True)
        report = answer.get("report")
        if report is not None:
            if "fields" not in report:
                from clussvc.compat.answers import released_fields

                report = {**report, "fields": released_fields(str(report["message"]))}
            raise CommandRefused(Report.from_plain(report))
        self.notes.extend(note for note in answer.get("notes", ()) if note not in self.notes)
        return answer["ok"]

    def _invoke(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Call a method, transferring the request or answer in chunks if it is too large for one message."""
        if "upload" not in kwargs:
            check_request(f"{object_}.{method}", args, kwargs)
        invoke = functools.partial(self._invoke_once, object_, method)
        try:
            answer = invoke(args, kwargs)
        except ClusterError as problem:
            answer = chunking.upload(invoke, args, kwargs) if problem.code == "too-large" else None
            if answer is None:
                raise
        return chunking.completed(invoke, answer)

    def _invoke_once(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        line = self._channel(object_)
        try:
            return line.invoke(method, args, kwargs)
        except ChannelLost as problem:
            self._drop(object_)
            if isinstance(problem, MessageTooLarge):
                message = f"The command is too large ({problem}); at most {MESSAGE_BYTES_MAX} bytes can be sent."
                raise ClusterError("too-large", message) from problem
            message = f"The connection to the cluster service was lost during {object_}.{method} ({problem})."
            raise ClusterError("connection-lost", message, retryable=True) from problem
        except CallRejected as problem:
            message = f"The cluster service does not understand {object_}.{method}: {problem}; is it another version?"
            raise ClusterError("bad-request", message, remote=True) from problem
        except KeyboardInterrupt:
            self._drop(object_)
            raise

    def _channel(self, object_: str) -> RpcChannel:
        """Return the channel to an object, connecting if necessary. Unreachable endpoints move to the end of
        the list.
        """
        if object_ in self._open:
            return self._open[object_]
        problems: list[ClusterError] = []
        for _ in range(len(self._endpoints)):
            try:
                connected = self._endpoints[0].open()
            except ClusterError as problem:
                problems.append(problem)
                self._endpoints.append(self._endpoints.pop(0))  # type: ignore[arg-type]
                continue
            return self._wrap(object_, connected)
        if len(problems) == 1:
            raise problems[0]
        message = "No node of the cluster answers: " + " ".join(problem.message for problem in problems)
        raise ClusterError("cannot-connect", message, retryable=True)

    def _wrap(self, object_: str, connected: socket.socket) -> RpcChannel:
        connected.settimeout(self._call_timeout_s)
        try:
            self._open[object_] = self._endpoints[0].line(object_, connected)
        except (ChannelLost, CallRejected) as problem:
            connected.close()
            if isinstance(problem, CallRejected) and object_ not in WORDS:
                message = f"The answering node cannot serve {object_}: {problem}"
                raise ClusterError("plugin-unavailable", message, remote=True) from problem
            raise ClusterError(
                "cannot-connect",
                f"The cluster service closed the connection ({problem}). It may be stopping, too many administrators "
                "may be connected, or your certificate may belong to another cluster.",
                remote=True,
            ) from problem
        except BaseException:
            connected.close()
            raise
        return self._open[object_]

    def _drop(self, object_: str) -> None:
        line = self._open.pop(object_, None)
        if line is not None:
            line.close()


def _wire_change(change: Sequence[Any]) -> list[Any]:
    """Convert one change of a batch to its wire format."""
    if isinstance(change, Change):
        return list(plain_request(change))
    object_, method, *arguments = change
    named = dict(arguments.pop()) if arguments and isinstance(arguments[-1], Mapping) else {}
    return [object_, method, arguments, named]
