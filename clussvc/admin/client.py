"""The Python client of the administration API: connects to a cluster, calls it, and retries where that is safe.

It is used by the command line and by programs::

    with connect(None) as cluster:                      # this machine
        for group in cluster.call("Group", "status"):
            print(group["name"], group["state"])
        cluster.change("Group", "move", "SQL", "NODE2")

A target is ``None`` or ``.`` (the local Unix socket), an address or host name with an optional ``:PORT``, the name
of a cluster that has a certificate directory, or the name of a node of such a cluster or of the local one. The
directory is ``$CLUSSVC_CERTS`` or ``~/.config/clussvc/NAME/``, and holds
``certificate.pem``, ``key.pem``, ``ca.pem`` and ``addresses`` (one HOST:PORT per line), as written by
``cluster admincert``.

Importing this module is cheap; Pyro5 and TLS are loaded with the first connection.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import re
import socket
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, NamedTuple, cast, overload

from clussvc import api
from clussvc.admin import chunking
from clussvc.admin.connecting.endpoints import CERTIFICATE_FILES as CERTIFICATE_FILES
from clussvc.admin.connecting.endpoints import (
    CONNECT_TIMEOUT_S,
    RECONNECT_PAUSE_S,
    RECONNECT_S,
    TRANSIENT,
    Endpoint,
    NoAnswer,
    TlsEndpoint,
    UnixEndpoint,
    first_to_answer,
)
from clussvc.admin.connecting.endpoints import UNREACHABLE as UNREACHABLE
from clussvc.admin.transport import CallRejected, ChannelLost, MessageTooLarge, PlainChannel, ProxyChannel, RpcChannel
from clussvc.admin.wire import DEFAULT_PORT, DEFAULT_SOCKET, MESSAGE_BYTES_MAX, POLL_WAIT_MS_MAX
from clussvc.admin.wire import POLL_EVENTS_MAX as POLL_EVENTS_MAX
from clussvc.api.requests import WORDS, Change, Query, QueryType, R, Start, declaration_of
from clussvc.api.requests import plain as plain_request
from clussvc.api.support.sizes import check_request
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.messages import Message, Suggestion
from clussvc.model.reports import Report, outcome_unknown, severities_from
from clussvc.model.states import NodeState
from clussvc.model.user_input.text import NotUtf8, read_text
from clussvc.model.waits import LONGEST_WAITS

if TYPE_CHECKING:
    from pathlib import Path

    from clussvc.admin.connecting.node_watch import NodeWatch
    from clussvc.api.results.history import EventRow
    from clussvc.api.results.objects import NodeRow
    from clussvc.api.results.operations import OperationRow

CALL_TIMEOUT_S = LONGEST_WAITS.outlasting_s(60.0)
"""Timeout of one call, beyond the time for which it asks the service to wait. The service gives up first."""
PROBING_TIMEOUT_S = 300.0
"""Replaces the default timeout for ``PROBING_QUERIES``."""
PROBING_QUERIES = frozenset({("Insight", "validate"), ("Insight", "explain")})
"""These query all nodes in about ten rounds, and a slow node can use up the time limit of each round."""
HEAD_START_S = 1.0
"""If a node has not accepted a connection within this time, the next one is tried as well."""
ATTEMPTS_MAX = 3
"""How many times a change with an unknown outcome is sent, always with the same request id."""

REPEAT_WITHIN_S = 10.0
"""A change is not retried later than this after the first attempt. The cluster remembers only RECENT_REQUESTS_MAX
requests, and a retry of a forgotten one would take effect twice.
"""

WAIT_S_MAX = 25.0
WAIT_PAUSE_S = 0.05
"""A wait is a series of long polls of at most WAIT_S_MAX each, with this pause between them."""

_ENDS_SERVICE = ("node stop", "node evict", "cluster stop")
"""Operations after which the answering service may be gone for good."""
UNDECIDED = ("no-quorum",)
"""Refusal codes that say nothing about an earlier attempt of the same change, which may have taken effect."""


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

    A call that gets no answer within ``call_timeout_s``, plus its own ``wait_ms``, counts as a lost connection. With
    the cluster's name or address as the target, queries leave a failed node within seconds, whatever the timeout.
    By default, ``validate`` and ``explain`` get five minutes.
    ``plain`` avoids loading Pyro5 for a local connection, which makes a short program start faster.

    Raises ClusterError: ``service-not-running``, ``access-denied``, ``unknown-cluster``, ``no-certificate``,
    ``cannot-connect``.
    """
    local = UnixEndpoint(socket_path or default_socket(), PlainChannel if plain else ProxyChannel)
    if target in (None, "", "."):
        return ClusterClient([local], call_timeout_s)
    assert target is not None
    host, colon, port = target.rpartition(":")
    # An IPv6 address needs no brackets before a port, so its last group counts as one if it can be.
    is_last_group = _is_address(target) and (len(port) < 4 or not _is_address(host))
    if colon and port.isdecimal() and not is_last_group:
        return _connect_to_host(host, int(port), call_timeout_s)
    if _is_address(target) and os.environ.get("CLUSSVC_CERTS"):
        return _connect_to_host(target, DEFAULT_PORT, call_timeout_s)
    directory = certificate_folder(target)
    addresses = directory / CERTIFICATE_FILES["addresses"]
    if addresses.is_file():
        client = _connect_to_listed(directory, call_timeout_s)
        # A directory that was found by the cluster's name needs no such check.
        return _require_name(client, target, directory, call_timeout_s) if os.environ.get("CLUSSVC_CERTS") else client
    try:
        return _local_by_name(target, local, directory, call_timeout_s)
    except ClusterError as problem:
        if problem.code not in ("unknown-cluster", "access-denied"):
            raise
        if _is_host(target):
            return _connect_to_host(target, DEFAULT_PORT, call_timeout_s)
        return _connect_to_remote_node(target, problem, call_timeout_s)


def _connect_to_listed(directory: Path, call_timeout_s: float) -> ClusterClient:
    """Connect to any node that a certificate directory lists."""
    listed = _read_endpoints(directory / CERTIFICATE_FILES["addresses"])
    return ClusterClient([TlsEndpoint(host, port, directory) for host, port in listed], call_timeout_s)


def _connect_to_node(node: NodeRow, directory: Path, call_timeout_s: float) -> ClusterClient:
    if not node["admin_port"] or not node["addresses"]:
        raise ClusterError("cannot-connect", f"Node {node['name']} accepts no remote administration; name another.")
    endpoints = [TlsEndpoint(address, node["admin_port"], directory) for address in node["addresses"]]
    return ClusterClient(endpoints, call_timeout_s)


def _connect_to_remote_node(name: str, unknown: ClusterError, call_timeout_s: float) -> ClusterClient:
    """Connect to the node of that name in the clusters that have certificate directories, or raise ``unknown``.

    Every cluster must answer, because several may have a node of that name.
    """
    nodes: dict[Path, NodeRow] = {}
    for directory in _certificate_directories():
        if not (directory / CERTIFICATE_FILES["addresses"]).is_file():
            continue
        try:
            with _connect_to_listed(directory, min(call_timeout_s, CONNECT_TIMEOUT_S)) as client:
                node = client._node_named(name)
        except ClusterError as problem:
            template = "{unknown} Cluster {cluster!r} could not be queried for a node of that name: {problem}"
            message = Message(template, unknown=unknown.message, cluster=directory.name, problem=problem.message)
            raise ClusterError(unknown.code, message) from problem
        if node is not None:
            nodes[directory] = node
    if not nodes:
        raise unknown
    if len(nodes) > 1:
        template = "The clusters {clusters} each have a node {name}. Give the cluster's name or the node's address."
        clusters = ", ".join(directory.name for directory in nodes)
        raise ClusterError("unknown-cluster", Message(template, clusters=clusters, name=name))
    directory, node = nodes.popitem()
    return _connect_to_node(node, directory, call_timeout_s)


def _connect_to_host(host: str, port: int, call_timeout_s: float) -> ClusterClient:
    host = host.strip("[]")
    return ClusterClient([TlsEndpoint(host, port, _certificate_directory_for(host))], call_timeout_s)


def _is_address(text: str) -> bool:
    try:
        socket.inet_pton(socket.AF_INET6 if ":" in text else socket.AF_INET, text.strip("[]"))
    except OSError, ValueError:
        return False
    return True


def _is_host(target: str) -> bool:
    """Return whether a target is an address or a host name. A mistyped command must not cause a DNS query."""
    if _is_address(target):
        return True
    if not any("." in target or _is_directory_for(directory, target) for directory in _certificate_directories()):
        return False
    try:
        socket.getaddrinfo(target, DEFAULT_PORT)
    except OSError, ValueError:
        return False
    return True


def _read_endpoints(path: Path) -> list[tuple[str, int]]:
    """Return the endpoints in an ``addresses`` file. Raises ClusterError(``no-certificate``) if it is unusable."""
    try:
        targets = [listed_target(line) for line in read_text(path.read_bytes(), path).splitlines()]
    except NotUtf8 as problem:
        raise ClusterError("no-certificate", f"{problem}.") from problem
    except (OSError, ValueError) as problem:
        raise ClusterError("no-certificate", f"{path} cannot be read: {error_text(problem)}.") from problem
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


def _require_name(client: ClusterClient, name: str, directory: Path, call_timeout_s: float) -> ClusterClient:
    """Return the client if the name is that of its cluster, or a client of the node with that name."""
    known = str(client.call("Cluster", "version")["cluster"])
    if known.casefold() == name.casefold() or client._has_host(name):
        return client
    with client:
        node = client._node_named(name)
    if node is None:
        raise ClusterError(
            "unknown-cluster",
            f"{directory} (CLUSSVC_CERTS) is for cluster {known!r}, not for {name!r}; nothing was done.",
        )
    return _connect_to_node(node, directory, call_timeout_s)


def _other_local_node(client: ClusterClient, cluster: str, node: NodeRow, call_timeout_s: float) -> ClusterClient:
    """Return a client of another node of this machine's cluster.

    Without a certificate, the local service stands in, but only for a node that it knows to be running.
    """
    directory = certificate_folder(cluster)
    if (directory / CERTIFICATE_FILES["certificate"]).is_file():
        client.close()
        return _connect_to_node(node, directory, call_timeout_s)
    if node["state"] in (NodeState.DOWN.value, NodeState.UNKNOWN.value):
        client.close()
        template = "Node {name} is {state}, so nothing was done. Name the cluster {cluster!r} to use any of its nodes."
        state = "down" if node["state"] == NodeState.DOWN.value else "not known to be running"
        raise ClusterError("cannot-connect", Message(template, name=node["name"], state=state, cluster=cluster))
    client.meant_node = node["name"]
    client.notes.append(f"The local node answers in place of {node['name']}, because {directory} has no certificate.")
    return client


def _local_by_name(name: str, here: UnixEndpoint, directory: Path, call_timeout_s: float) -> ClusterClient:
    local = "the local cluster service is not running"
    try:
        client = ClusterClient([here], call_timeout_s)
    except ClusterError as problem:
        if problem.code != "service-not-running":
            raise
    else:
        version = client.call("Cluster", "version")
        known = str(version["cluster"])
        if name.casefold() in (known.casefold(), version["node"].casefold()) or client._has_host(name):
            return client
        if node := client._node_named(name):
            return _other_local_node(client, known, node, call_timeout_s)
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


def _certificate_directories() -> list[Path]:
    if os.environ.get("CLUSSVC_CERTS"):
        return [certificate_folder("")]
    try:
        return sorted(path for path in certificate_folder("x").parent.iterdir() if path.is_dir())
    except OSError:
        return []


def _is_directory_for(directory: Path, host: str) -> bool:
    """Return whether a certificate directory is named like the host, or lists it."""
    if directory.name.casefold() == host.partition(".")[0].casefold():
        return True
    with contextlib.suppress(ClusterError):
        return any(listed == host for listed, _ in _read_endpoints(directory / CERTIFICATE_FILES["addresses"]))
    return False


def _certificate_directory_for(host: str) -> Path:
    """Return the only certificate directory, or the only one for that host."""
    found = _certificate_directories()
    matching = [directory for directory in found if _is_directory_for(directory, host)] or found
    if len(matching) == 1:
        return matching[0]
    base = certificate_folder("x").parent
    how_many = "no" if not found else f"{len(found)}"
    raise ClusterError(
        "no-certificate",
        f"Cannot choose a certificate: {base} has {how_many} certificate directories. Set CLUSSVC_CERTS to the "
        "directory with certificate.pem, key.pem and ca.pem, or give the cluster's name instead of an address.",
    )


class _Connection(NamedTuple):
    channel: RpcChannel
    socket: socket.socket


class ClusterClient:
    """A client of one cluster, connected to the first endpoint that answers. Not thread-safe."""

    def __init__(self, endpoints: Sequence[Endpoint], call_timeout_s: float = CALL_TIMEOUT_S) -> None:
        self._endpoints = list(endpoints)
        """The one in use comes first."""
        self._call_timeout_s = call_timeout_s
        self._open: dict[str, _Connection] = {}
        """The connection to each object. All lead to the same node."""
        self._watch: NodeWatch | None = None
        self._effects: dict[str, Mapping[str, str]] = {}
        """For the objects whose declarations this process has not imported."""
        self._may_leave = False
        """The current call may be abandoned for another node."""
        self._must_reconnect = False
        self._had_notes = False
        self.cluster_address = ""
        """The cluster's own address, if the target led to it."""
        self.meant_node = ""
        """The node that the target named, if another one answers in its place."""
        self.notes: list[str] = []
        """Notes that came with the answers so far, without duplicates; for example, that the data may be stale."""
        self.always: dict[str, Any] = {}
        """Keyword arguments that are added to every call."""
        self._connection("Cluster")
        if isinstance(self._endpoints[0], TlsEndpoint):
            self._renew_certificate(self._endpoints[0])
            if len(endpoints) == 1:
                self._learn_nodes(self._endpoints[0])

    def _hosts(self) -> Mapping[str, list[str]]:
        """Return the result of ``Cluster.address``. It is empty after a refusal."""
        with contextlib.suppress(ClusterError):
            return dict(self._invoke("Cluster", "address", (), {}).get("ok", {}))
        return {}

    def _has_host(self, host: str) -> bool:
        """Return whether this is the cluster's address, or its network name."""
        hosts = self._hosts()
        return host.strip("[]") in hosts.get("addresses", ()) or host.lower() in hosts.get("names", ())

    def _node_named(self, name: str) -> NodeRow | None:
        """Return the node with that name, if there is one."""
        nodes: list[NodeRow] = self._invoke("Node", "status", (), {}).get("ok", [])
        return next((node for node in nodes if node["name"].casefold() == name.casefold()), None)

    def _learn_nodes(self, target: TlsEndpoint) -> None:
        """If the target is the cluster address, add the nodes, which also answer while that moves or is offline."""
        hosts = self._hosts()
        if target.peer_address not in hosts.get("addresses", ()):
            return
        self.cluster_address = target.peer_address
        for node in hosts["nodes"]:
            host, _, port = node.rpartition(":")
            self._endpoints.append(TlsEndpoint(host, int(port), target.directory))

    def _leave_cluster_address(self) -> None:
        """Prefer the nodes' own addresses. Once the cluster address is gone, a service could not even disconnect."""
        current = self._endpoints[0]
        if isinstance(current, TlsEndpoint) and current.peer_address == self.cluster_address and self._endpoints[1:]:
            self._prefer(self._endpoints[1])
            self.close()

    def _renew_certificate(self, node: TlsEndpoint) -> None:
        """Renew the client certificate if it is due (:mod:`clussvc.admin.own_certificate`). A failure is not
        an error.
        """
        from clussvc.admin.own_certificate import renew

        def ask() -> Mapping[str, str]:
            try:
                return cast("Mapping[str, str]", self.call_once("Cluster", "renew_certificate"))
            except (CommandRefused, ClusterError) as problem:
                raise ValueError(str(problem)) from problem

        with contextlib.suppress(OSError, ValueError):
            note = renew(node.directory, ask, node.peer_certificate)
            self.notes += [note] if note else []

    @overload
    def send(self, request: Query[R], *, fresh: bool = False, accept: Collection[str] = ()) -> R: ...

    @overload
    def send(
        self, request: Change, *, request_id: str | None = None, reason: str = "", accept: Collection[str] = ()
    ) -> None: ...

    @overload
    def send(
        self, request: Start, *, request_id: str | None = None, reason: str = "", accept: Collection[str] = ()
    ) -> OperationRow: ...

    def send(
        self,
        request: Query[R] | Change | Start,
        *,
        fresh: bool = False,
        request_id: str | None = None,
        reason: str = "",
        accept: Collection[str] = (),
    ) -> Any:
        """Send a request of :mod:`clussvc.api`: a query as :meth:`call` does, and any other as :meth:`change` does."""
        object_, method = request[:2]
        args, kwargs = plain_request(declaration_of(request).without_defaults(request.args, request.kwargs))
        kwargs |= {
            name: value for name, value in (("fresh", fresh), ("reason", reason), ("accept", sorted(accept))) if value
        }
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
        """Run a query. It is retried once if an idle connection turns out to be lost, or another node can answer.

        The node answers from the state that it has applied, which may be stale. With ``fresh=True`` the answer includes
        every change that was acknowledged before the call; that costs a log entry and needs quorum.

        Raises CommandRefused with the report, ClusterError(``connection-lost``), or the errors of :func:`connect`.
        """
        new = object_ not in self._open
        try:
            return self.call_once(object_, method, *args, **kwargs)
        except ClusterError as problem:
            if problem.code != "connection-lost" or (new and not self._may_leave):
                raise
            return self.call_once(object_, method, *args, **kwargs)

    def call_once(self, object_: str, method: str, *args: Any, **kwargs: Any) -> Any:
        """Like :meth:`call`, but never retried. After ``connection-lost`` the call may still have taken effect.

        Use it to implement your own retries. A change takes its request id as the first argument.
        """
        try:
            return self._result(self._invoke(object_, method, args, {**kwargs, **self.always}))
        except CommandRefused as refused:
            if "accept" not in kwargs or "accept" not in refused.report.fields.get("unexpected_arguments", ()):
                raise
        del kwargs["accept"]  # During a rolling upgrade, a node of the previous release refuses no risks.
        return self.call_once(object_, method, *args, **kwargs)

    def change(self, object_: str, method: str, *args: Any, request: str | None = None, **kwargs: Any) -> Any:
        """Make a change at most once. A lost connection or an unknown outcome is retried with the same request id.

        The keyword ``reason`` is recorded in the event history, and ``accept`` lists the risks to accept. The start of
        an operation returns its row.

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
        pending, ``waits_for`` describes what has to happen first. Raises the same errors as :meth:`call`.
        """
        until_s = float("inf") if limit_s is None else time.monotonic() + limit_s
        if operation in _ENDS_SERVICE:
            self._leave_cluster_address()

        def poll() -> Any:
            wait_s = max(0.0, min(WAIT_S_MAX, until_s - time.monotonic()))
            return self.call("Cluster", "progress", operation, [*names], int(wait_s * 1_000))

        while True:
            answer = poll() if operation in _ENDS_SERVICE else _through_outage(poll, until_s)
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
            self.notes.append(f"Some events after {cursor} are missing. Another node may still have them.")
        return at_level(answer["events"], (only or {}).get("level", "")), answer["cursor"]

    def follow(
        self, cursor: int, *, wait_ms: int = 20_000, only: Mapping[str, Any] | None = None
    ) -> Iterator[EventRow]:
        """Yield the events after the cursor as they occur, each once, also across failovers and restarts.

        Raises the same errors as :meth:`call`, but those of the connection only after a minute without any node.
        """
        while True:
            events, cursor = _through_outage(functools.partial(self.events, cursor, wait_ms=wait_ms, only=only))
            yield from events

    def close(self) -> None:
        """Close all connections."""
        for object_ in list(self._open):
            self._drop(object_)
        if self._watch is not None:
            self._watch.close()
            self._watch = None
        self._must_reconnect = False

    def __enter__(self) -> ClusterClient:
        return self

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None, tb: TracebackType | None) -> None:
        self.close()

    def _result(self, answer: Any) -> Any:
        if not isinstance(answer, dict):
            raise ClusterError("bad-answer", "The cluster service sent an answer in an unknown format.", remote=True)
        report = answer.get("report")
        if report is not None:
            raise CommandRefused(Report.from_plain(report))
        self._had_notes = bool(answer.get("notes"))
        self.notes.extend(note for note in answer.get("notes", ()) if note not in self.notes)
        return answer["ok"]

    def _invoke(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        """Call a method, transferring the request or answer in chunks if it is too large for one message."""
        if "upload" not in kwargs:
            check_request(f"{object_}.{method}", args, kwargs)
        self._may_leave = len(self._endpoints) > 1 and self._is_repeatable(object_, method)
        if self._had_notes:
            # A node without quorum adds a note to its answers. Short polls would never wait long enough for a check.
            self._check_node()
        invoke = functools.partial(self._invoke_once, object_, method)
        try:
            answer = invoke(args, kwargs)
        except ClusterError as problem:
            answer = chunking.upload(invoke, args, kwargs) if problem.code == "too-large" else None
            if answer is None:
                raise
        return chunking.completed(invoke, answer)

    def _invoke_once(self, object_: str, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        connection = self._connection(object_)
        timeout_s = self._call_timeout_s
        if timeout_s == CALL_TIMEOUT_S and (object_, method) in PROBING_QUERIES:
            timeout_s = PROBING_TIMEOUT_S
        if timeout_s:
            connection.socket.settimeout(timeout_s + _requested_wait_s(object_, method, args, kwargs))
        try:
            return connection.channel.invoke(method, args, kwargs)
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

    def _is_repeatable(self, object_: str, method: str) -> bool:
        """Return whether a call that is still running may be sent to another node."""
        declared = api.find(object_, method)
        effect = declared.effect if declared else self._effects_of(object_).get(method)
        # A change can take the cluster address away before its answer is sent. Its request id makes the retry safe.
        return effect == "read" or (effect == "change" and bool(self.cluster_address))

    def _effects_of(self, object_: str) -> Mapping[str, str]:
        """Return the effects of an object's methods, as a node reports them."""
        if object_ not in self._effects:
            self._may_leave = True
            try:
                self._effects[object_] = self._connection(object_).channel.effects()
            except ChannelLost as problem:
                self._drop(object_)
                message = f"The connection to the cluster service was lost before a call of {object_} ({problem})."
                raise ClusterError("connection-lost", message, retryable=True) from problem
        return self._effects[object_]

    def _check_node(self) -> None:
        """Choose another node for the next connection if this one has failed; see :mod:`.connecting.node_watch`."""
        if not self._may_leave or self._watch is None:
            return
        replacement = self._watch.replacement(self._endpoints)
        if replacement is not None:
            self._prefer(replacement)
            self._must_reconnect = True

    def _while_waiting(self) -> None:
        self._check_node()
        if self._must_reconnect:
            raise ConnectionAbortedError(errno.ECONNABORTED, "the node does not answer or has lost quorum")

    def _prefer(self, endpoint: Endpoint) -> None:
        position = self._endpoints.index(endpoint)
        self._endpoints = self._endpoints[position:] + self._endpoints[:position]

    def _connection(self, object_: str) -> _Connection:
        """Return the connection to an object, and open it if necessary."""
        try:
            return self._open_connection(object_)
        except ClusterError:
            if not self._must_reconnect:
                raise
        return self._open_connection(object_)  # The node was left during the handshake, before any request.

    def _open_connection(self, object_: str) -> _Connection:
        if self._must_reconnect:
            self.close()
        if object_ in self._open:
            return self._open[object_]
        endpoint, connected = self._connect()
        self._prefer(endpoint)
        if isinstance(endpoint, TlsEndpoint):
            connected = self._watched(endpoint, connected)
        return self._wrap(object_, connected)

    def _connect(self) -> tuple[Endpoint, socket.socket]:
        """Connect to the first endpoint that answers. If none does, wait for those that may only be stalled."""
        silent: dict[TlsEndpoint, NoAnswer] = {}

        def open_(endpoint: Endpoint) -> socket.socket:
            try:
                return endpoint.open()
            except NoAnswer as problem:
                assert isinstance(endpoint, TlsEndpoint)
                silent[endpoint] = problem
                raise

        try:
            return first_to_answer(self._endpoints, open_, HEAD_START_S)
        except ClusterError:
            limit_s = (self._call_timeout_s or CALL_TIMEOUT_S) - CONNECT_TIMEOUT_S
            if not silent or limit_s <= 0:
                raise
            from clussvc.admin.connecting.stalled_nodes import connect_after_stall

            directory = next(iter(silent)).directory
            connection = connect_after_stall(silent, self._untried_nodes(directory), limit_s)
            if connection is None:
                raise
            return connection

    def _untried_nodes(self, directory: Path) -> list[TlsEndpoint]:
        """Return the nodes that the certificate directory lists besides this client's endpoints."""
        tried = {(endpoint.host, endpoint.port) for endpoint in self._endpoints if isinstance(endpoint, TlsEndpoint)}
        try:
            listed = _read_endpoints(directory / CERTIFICATE_FILES["addresses"])
        except ClusterError:
            return []
        return [TlsEndpoint(host, port, directory) for host, port in listed if (host, port) not in tried]

    def _watched(self, endpoint: TlsEndpoint, connected: socket.socket) -> socket.socket:
        from clussvc.admin.connecting.node_watch import NodeWatch, WatchedSocket

        if self._watch is None or not self._watch.watches(connected):
            self.close()
            self._watch = NodeWatch(endpoint, connected)
        return cast("socket.socket", WatchedSocket(connected, self._while_waiting))

    def _wrap(self, object_: str, connected: socket.socket) -> _Connection:
        connected.settimeout(self._call_timeout_s)
        try:
            self._open[object_] = _Connection(self._endpoints[0].line(object_, connected), connected)
        except (ChannelLost, CallRejected) as problem:
            connected.close()
            if isinstance(problem, CallRejected) and object_ not in WORDS:
                message = f"The contacted node cannot serve {object_}: {problem}"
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
        connection = self._open.pop(object_, None)
        if connection is not None:
            connection.channel.close()


def _requested_wait_s(object_: str, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> float:
    """Return for how long a long poll asks the service to wait; 0 for any other call."""
    declared = api.find(object_, method)
    if not isinstance(declared, QueryType):
        return 0.0
    positional = dict(zip(declared.parameters, args, strict=False))
    wait_ms = kwargs.get("wait_ms", positional.get("wait_ms"))
    if declared.name in ("Cluster.next_status", "Cluster.next_page"):  # The service chooses their wait.
        wait_ms = POLL_WAIT_MS_MAX
    return max(0, min(wait_ms, POLL_WAIT_MS_MAX)) / 1_000 if isinstance(wait_ms, int) else 0.0


def _through_outage(poll: Callable[[], R], until_s: float = float("inf")) -> R:
    """Run a query, and repeat it while no node answers: for RECONNECT_S, but not beyond ``until_s``."""
    while True:
        try:
            return poll()
        except (ClusterError, CommandRefused) as problem:
            code = problem.code if isinstance(problem, ClusterError) else problem.report.code
            until_s = min(until_s, time.monotonic() + RECONNECT_S)
            if code not in TRANSIENT or time.monotonic() >= until_s:
                raise
        time.sleep(RECONNECT_PAUSE_S)


def _wire_change(change: Sequence[Any]) -> list[Any]:
    """Convert one change of a batch to its wire format."""
    if isinstance(change, Change):
        return list(plain_request(change))
    object_, method, *arguments = change
    named = dict(arguments.pop()) if arguments and isinstance(arguments[-1], Mapping) else {}
    return [object_, method, arguments, named]


def at_level(events: list[EventRow], level: str) -> list[EventRow]:
    """Return the events of at least this severity. A node of release 0.5.0 ignores the filter, and sends all."""
    return [event for event in events if event["severity"] in severities_from(level)] if level else events
