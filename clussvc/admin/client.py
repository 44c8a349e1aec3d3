"""The client's end of the administration: find a cluster, call its objects, and repeat safely what may be repeated.

Used by the command line and by programs::

    with connect(None) as cluster:                      # this machine
        for group in cluster.call("Group", "status"):
            print(group["name"], group["state"])
        cluster.change("Group", "move", "SQL", "NODE2")

A target is ``None`` or ``.`` (the Unix socket of this machine), ``HOST:PORT``, or the name of a cluster for which there
is a certificate folder: ``$CLUSSVC_CERTS`` or ``~/.config/clussvc/NAME/`` with ``certificate.pem``, ``key.pem``,
``ca.pem`` and ``addresses`` (lines of HOST:PORT), as ``cluster admincert`` writes them.

Loading this module is cheap; Pyro5 and TLS are loaded when the first connection is made.
"""

from __future__ import annotations

import contextlib
import functools
import os
import re
import socket
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, cast

from clussvc.admin import pieces
from clussvc.admin.lines import Line, Lost, NotUnderstood, PlainLine, ProxyLine, TooLarge
from clussvc.admin.wire import DEFAULT_PORT, DEFAULT_SOCKET, MESSAGE_BYTES_MAX, OBJECT_NAMES
from clussvc.model.errors import ClusterError
from clussvc.model.reports import Report, Severity, outcome_unknown
from clussvc.model.text import read_text

CONNECT_TIMEOUT_S = 5.0
CALL_TIMEOUT_S = 60.0
"""Longer than the service itself waits for anything (30 s)."""
ATTEMPTS_MAX = 3
"""How often a change is sent whose outcome is unknown; all under one request id."""

REPEAT_WITHIN_S = 10.0
"""A change is not sent again later than this after the first time: the cluster remembers a bounded number of requests
(RECENT_REQUESTS_MAX), and a repetition of one that it has forgotten would take effect a second time."""

WAIT_S_MAX = 25.0
WAIT_PAUSE_S = 0.05
"""A wait is one question after the other, each held open by the service for so long at most."""

UNREACHABLE = ("service-not-running", "cannot-connect")
"""Errors after which an attempt was certainly not made."""
UNDECIDED = ("no-quorum",)
"""Refusals that speak of this attempt alone; what an earlier one under its request id did, the node cannot know."""

CERTIFICATE_FILES = {"certificate": "certificate.pem", "key": "key.pem", "ca": "ca.pem", "addresses": "addresses"}
"""Names of the files of a certificate folder, by the keys of ``Cluster.make_admin_certificate``."""


class CommandRefused(Exception):
    """The cluster said no; the report says why, unchanged."""

    def __init__(self, report: Report) -> None:
        super().__init__(report.message)
        self.report = report


def default_socket() -> str:
    """Where the service of this machine listens: CLUSSVC_SOCKET, or the usual place."""
    return os.environ.get("CLUSSVC_SOCKET") or DEFAULT_SOCKET


def certificate_folder(cluster: str) -> Path:
    """Where the certificate for a cluster is kept: CLUSSVC_CERTS, or a folder of the cluster's name in the home."""
    given = os.environ.get("CLUSSVC_CERTS")
    if given:
        return Path(given)
    base = os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    return Path(base) / "clussvc" / cluster


def certificate_end(folder: Path) -> str:
    """The day on which the certificate in a folder ends; empty if there is none."""
    from clussvc.admin.own_certificate import end_of

    with contextlib.suppress(OSError, ValueError):
        return f"{end_of(folder):%Y-%m-%d}"
    return ""


def connect(
    target: str | None = None,
    *,
    socket_path: str | None = None,
    call_timeout_s: float = CALL_TIMEOUT_S,
    plain: bool = False,
) -> ClusterClient:
    """A client of the cluster that the target names; the connection is made and tried.

    A call without an answer for ``call_timeout_s`` counts as a lost connection; less than the usual 60 s is for those
    who would rather ask another node. ``plain`` spares a short program the loading of Pyro5 where the node is this
    machine (:mod:`clussvc.admin.lines`).

    Raises ClusterError: ``service-not-running``, ``access-denied``, ``unknown-cluster``, ``no-certificate``,
    ``cannot-connect``.
    """
    local = _Unix(socket_path or default_socket(), PlainLine if plain else ProxyLine)
    if target in (None, "", "."):
        return ClusterClient([local], call_timeout_s)
    assert target is not None
    host, colon, port = target.rpartition(":")
    if colon and port.isdecimal():
        return ClusterClient([_Tls(host.strip("[]"), int(port), _only_folder())], call_timeout_s)
    folder = certificate_folder(target)
    addresses = folder / CERTIFICATE_FILES["addresses"]
    if addresses.is_file():
        client = ClusterClient([_Tls(*each, folder) for each in _listed(addresses)], call_timeout_s)
        if os.environ.get("CLUSSVC_CERTS"):
            # A folder that is found by the name of the cluster cannot be that of another one.
            _require_name(client, target, folder)
        return client
    return _local_by_name(target, local, folder, call_timeout_s)


def _listed(path: Path) -> list[tuple[str, int]]:
    """The endpoints in a file of them. Raises ClusterError(``no-certificate``) when it cannot be read."""
    try:
        targets = [listed_target(line) for line in read_text(path.read_bytes()).splitlines()]
    except (OSError, ValueError) as problem:
        raise ClusterError("no-certificate", f"{path} cannot be read: {problem}.") from problem
    found = [target.rpartition(":") for target in targets if target]
    if not found:
        raise ClusterError("no-certificate", f"{path} names no node; write one HOST:PORT in a line.")
    return [(host.strip("[]"), int(port)) for host, _, port in found]


def listed_target(line: str) -> str:
    """``HOST:PORT`` of a line as people write it: without remarks, with the usual port where none is given; empty if
    it names nobody."""
    text = re.split(r"(?:^|\s)[#;]", line.strip(), maxsplit=1)[0].strip().rstrip(".,;").replace(";", ":")
    if re.fullmatch(r"(\[.+\]|[^:]+):[0-9]+", text):
        return text
    host = f"[{text}]" if text.count(":") > 1 and not text.startswith("[") else text
    return f"{host.rstrip(':')}:{DEFAULT_PORT}" if host else ""


def _require_name(client: ClusterClient, name: str, folder: Path) -> None:
    known = str(client.call("Cluster", "version")["cluster"])
    if known.casefold() != name.casefold():
        client.close()
        raise ClusterError(
            "unknown-cluster",
            f"{folder}, which CLUSSVC_CERTS names, is for cluster {known!r}, not for {name!r}; nothing was done.",
        )


def _local_by_name(name: str, here: _Unix, folder: Path, call_timeout_s: float) -> ClusterClient:
    local = "no cluster service answers on this machine"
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
        local = f"the cluster of this machine is {known!r}"
    raise ClusterError(
        "unknown-cluster",
        f"Cluster {name!r} is not known here: {local}, and there is no certificate folder {folder}"
        f" ('cluster admincert' on a member makes one).",
    )


def _only_folder() -> Path:
    """The certificate folder for a bare HOST:PORT."""
    if os.environ.get("CLUSSVC_CERTS"):
        return certificate_folder("")
    base = certificate_folder("x").parent
    found = sorted(path for path in base.iterdir() if path.is_dir()) if base.is_dir() else []
    if len(found) == 1:
        return found[0]
    how_many = "there is none" if not found else f"there are {len(found)}"
    raise ClusterError(
        "no-certificate",
        f"Which certificate is to be used? {how_many} in {base}; set CLUSSVC_CERTS to the folder that holds"
        " certificate.pem, key.pem and ca.pem, or name the cluster instead of the address.",
    )


class _Unix:
    """The service of this machine."""

    def __init__(self, path: str, line: Callable[[str, socket.socket], Line] = ProxyLine) -> None:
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
                f"You may not use {self.path}; ask to become a member of the group clussvc, or use root.",
            ) from problem
        except OSError as problem:
            connected.close()
            raise ClusterError(
                "service-not-running",
                f"The cluster service of this machine does not answer at {self.path} ({problem.strerror or problem});"
                " start it ('clussvc run', or 'systemctl start clussvc' where that is set up), or name a cluster to ask"
                " another machine.",
                retryable=True,
            ) from problem
        return connected


class _Tls:
    """A node's port for remote administration."""

    def __init__(self, host: str, port: int, folder: Path) -> None:
        self.host = host
        self.port = port
        self.folder = folder
        self.line = ProxyLine
        self.shown = b""
        """The node's certificate (DER)."""

    def open(self) -> socket.socket:
        """Connect, prove who we are, and make sure that a node of the cluster is at the other end."""
        import ssl

        from clussvc.admin.roles import subject_uris
        from clussvc.tls import client_side

        context = client_side()
        try:
            context.load_verify_locations(cafile=self.folder / CERTIFICATE_FILES["ca"])
            context.load_cert_chain(
                self.folder / CERTIFICATE_FILES["certificate"], self.folder / CERTIFICATE_FILES["key"]
            )
        except (OSError, ssl.SSLError) as problem:
            raise ClusterError(
                "no-certificate",
                f"The certificate in {self.folder} cannot be used ({problem});"
                " 'cluster admincert' on a member makes one.",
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
            message = f"{where} did not prove to be a node of the cluster: {problem}."
            raise ClusterError("cannot-connect", message, remote=True) from problem
        uris = subject_uris(wrapped.getpeercert())
        if not any(uri.startswith("clussvc://") and uri.split("/")[3:4] == ["node"] for uri in uris):
            wrapped.close()
            message = f"{where} shows a certificate that is not a node's ({', '.join(uris) or 'no name'})."
            raise ClusterError("cannot-connect", message, remote=True)
        self.shown = wrapped.getpeercert(binary_form=True) or b""
        return wrapped


class ClusterClient:
    """Calls the objects of one cluster, through the first of its endpoints that answers. For one thread."""

    def __init__(self, endpoints: list[_Unix] | list[_Tls], call_timeout_s: float = CALL_TIMEOUT_S) -> None:
        self._endpoints = endpoints
        self._call_timeout_s = call_timeout_s
        self._open: dict[str, Line] = {}
        self.notes: list[str] = []
        """Remarks that came with the answers so far, each once: whether they may be old."""
        self.always: dict[str, Any] = {}
        """Keywords that go with every call."""
        self._line("Cluster")
        if isinstance(self._endpoints[0], _Tls):
            self._renew_certificate(self._endpoints[0])

    def _renew_certificate(self, node: _Tls) -> None:
        """See :mod:`clussvc.admin.own_certificate`; whatever becomes of it, the connection is good."""
        from clussvc.admin.own_certificate import renew

        def ask() -> Mapping[str, str]:
            try:
                return cast("Mapping[str, str]", self.call_once("Cluster", "renew_certificate"))
            except (CommandRefused, ClusterError, AttributeError) as problem:
                # The last is how the library says that a node of an earlier release has no such method.
                raise ValueError(str(problem)) from problem

        with contextlib.suppress(OSError, ValueError):
            note = renew(node.folder, ask, node.shown)
            self.notes += [note] if note else []

    def call(self, object_: str, method: str, *args: Any, **kwargs: Any) -> Any:
        """Ask something; repeated once when an idle connection turns out to be lost.

        The node answers from what it has applied, which may be behind; with ``fresh=True`` the answer has every change
        that anybody was told of before the question. That takes a place in the log, and quorum.

        Raises CommandRefused with the report, ClusterError(``connection-lost``) or those of :func:`connect`.
        """
        new = object_ not in self._open
        try:
            return self.call_once(object_, method, *args, **kwargs)
        except ClusterError as problem:
            if new or problem.code != "connection-lost":
                raise
            return self.call_once(object_, method, *args, **kwargs)

    def call_once(self, object_: str, method: str, *args: Any, **kwargs: Any) -> Any:
        """As :meth:`call`, sent once at most: only after ``connection-lost`` it may have been done all the same.

        For those who repeat by rules of their own; a change takes its request id first.
        """
        return self._result(self._invoke(object_, method, args, {**kwargs, **self.always}))

    def change(self, object_: str, method: str, *args: Any, request: str | None = None, **kwargs: Any) -> None:
        """Change something, at most once: a lost connection or an unknown outcome is repeated under one request id.
        ``reason`` says why, for the event history.

        Raises as :meth:`call`; the report ``outcome-unknown`` or the error ``connection-lost`` only after ATTEMPTS_MAX
        attempts or REPEAT_WITHIN_S. When one attempt may have had its effect, a later one that reached nobody, or a
        node without quorum, does not turn that into a plain no.
        """
        request = request or os.urandom(16).hex()
        lost = False
        until_s = time.monotonic() + REPEAT_WITHIN_S
        for attempt in range(1, ATTEMPTS_MAX + 1):
            try:
                self.call_once(object_, method, request, *args, **kwargs)
                return
            except CommandRefused as refused:
                undecided = lost and refused.report.code in UNDECIDED
                if refused.report.code != "outcome-unknown" and not undecided:
                    raise
                lost = True
                if attempt == ATTEMPTS_MAX or time.monotonic() >= until_s:
                    report = outcome_unknown(f"at last the answer was: {refused}") if undecided else refused.report
                    raise CommandRefused(report) from refused
            except ClusterError as problem:
                if problem.code not in ("connection-lost", *(UNREACHABLE if lost else ())):
                    raise
                lost = True
                if attempt == ATTEMPTS_MAX or time.monotonic() >= until_s:
                    message = f"It is unknown whether the change took effect: {problem.message}"
                    raise ClusterError("connection-lost", message, retryable=True) from problem
                # The service may be restarting; it gets a moment before it is asked again.
                time.sleep(0.2 * attempt)

    def change_many(self, changes: Iterable[Sequence[Any]], *, request: str | None = None, **kwargs: Any) -> None:
        """Several changes in one step of the log, as ``(object, method, argument, ...)``: all of them, or none.

        A later one may name what an earlier one creates. At most CHANGES_MAX, and 512 KiB together. A mapping at the
        end of a change holds arguments by name. Raises as :meth:`change`; the refusal says which of them cannot be.
        """
        self.change("Cluster", "change_many", [_as_sent(one) for one in changes], request=request, **kwargs)

    def wait_for(self, operation: str, *names: str, limit_s: float | None = None) -> Mapping[str, Any]:
        """Wait until an operation is done with all of these, or will not happen, at most for ``limit_s``::

            cluster.change("Group", "move", "WEB", "NODE2")
            ended = cluster.wait_for("group move", "WEB", limit_s=60)  # ended["progress"]: done, pending or failed

        ``Cluster.progress`` says which operations there are. Raises as :meth:`call`; ClusterError(``older-release``)
        when the node cannot be asked so.
        """
        until_s = float("inf") if limit_s is None else time.monotonic() + limit_s
        while True:
            wait_s = max(0.0, min(self._call_timeout_s / 2, WAIT_S_MAX, until_s - time.monotonic()))
            try:
                answer = self.call("Cluster", "progress", operation, [*names], int(wait_s * 1_000))
            except AttributeError as problem:
                raise ClusterError("older-release", f"The node has an earlier release: {problem}.") from problem
            if answer["final"] or time.monotonic() >= until_s:
                return cast("Mapping[str, Any]", answer)
            # The service may be about to end; it would answer at once.
            time.sleep(WAIT_PAUSE_S)

    def events(
        self, cursor: int, *, limit: int = 100, wait_ms: int = 0, only: Mapping[str, Any] | None = None
    ) -> tuple[list[dict[str, Any]], int]:
        """Events after the cursor, and the cursor to go on with. ``only``: fields of ``model.records.Selection``."""
        answer = self.call("EventStream", "poll", cursor, limit, wait_ms, **({"only": dict(only)} if only else {}))
        if answer.get("lost"):
            self.notes.append(f"Some events after {cursor} are in no history any more.")
        return answer["events"], answer["cursor"]

    def follow(
        self, cursor: int, *, wait_ms: int = 20_000, only: Mapping[str, Any] | None = None
    ) -> Iterator[dict[str, Any]]:
        """Events after the cursor, without end."""
        while True:
            events, cursor = self.events(cursor, wait_ms=wait_ms, only=only)
            yield from events

    def close(self) -> None:
        """End all connections."""
        for object_ in list(self._open):
            self._drop(object_)

    def __enter__(self) -> ClusterClient:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None, tb: TracebackType | None) -> None:
        self.close()

    def _result(self, answer: Any) -> Any:
        if not isinstance(answer, dict):
            raise ClusterError("bad-answer", "The cluster service gave an answer of an unknown form.", remote=True)
        report = answer.get("report")
        if report is not None:
            raise CommandRefused(
                Report(
                    code=str(report["code"]),
                    status=int(report["status"]),
                    message=str(report["message"]),
                    severity=Severity(report.get("severity", "error")),
                    force_code=report.get("force_code"),
                )
            )
        self.notes.extend(note for note in answer.get("notes", ()) if note not in self.notes)
        return answer["ok"]

    def _invoke(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Call a method, with a request or an answer in pieces where it is too large for one message."""
        invoke = functools.partial(self._invoke_once, object_, method)
        try:
            answer = invoke(args, kwargs)
        except ClusterError as problem:
            answer = pieces.upload(invoke, args, kwargs) if problem.code == "too-large" else None
            if answer is None:
                raise
        return pieces.completed(invoke, answer)

    def _invoke_once(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        line = self._line(object_)
        try:
            return line.invoke(method, args, kwargs)
        except Lost as problem:
            self._drop(object_)
            if isinstance(problem, TooLarge):
                message = f"The command is too large ({problem}); at most {MESSAGE_BYTES_MAX} bytes can be sent."
                raise ClusterError("too-large", message) from problem
            message = f"The connection to the cluster service was lost during {object_}.{method} ({problem})."
            raise ClusterError("connection-lost", message, retryable=True) from problem
        except NotUnderstood as problem:
            message = f"The cluster service does not understand {object_}.{method}: {problem}; is it another version?"
            raise ClusterError("bad-request", message, remote=True) from problem
        except KeyboardInterrupt:
            self._drop(object_)
            raise

    def _line(self, object_: str) -> Line:
        """The line to an object, connected now if it is not yet; an unreachable endpoint goes to the end."""
        assert object_ in OBJECT_NAMES, object_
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
        if not problems:
            raise ClusterError("no-certificate", "The certificate folder names no addresses of nodes.")
        if len(problems) == 1:
            raise problems[0]
        message = "No node of the cluster answers: " + " ".join(problem.message for problem in problems)
        raise ClusterError("cannot-connect", message, retryable=True)

    def _wrap(self, object_: str, connected: socket.socket) -> Line:
        connected.settimeout(self._call_timeout_s)
        try:
            self._open[object_] = self._endpoints[0].line(object_, connected)
        except (Lost, NotUnderstood) as problem:
            connected.close()
            raise ClusterError(
                "cannot-connect",
                f"The cluster service closed the connection ({problem}): your certificate may be of another cluster,"
                " or too many administrators are connected.",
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


def _as_sent(change: Sequence[Any]) -> list[Any]:
    """One of many changes, in the form in which it travels."""
    object_, method, *arguments = change
    named = dict(arguments.pop()) if arguments and isinstance(arguments[-1], Mapping) else {}
    return [object_, method, arguments, named]
