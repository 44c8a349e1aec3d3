"""Checks over the network: a TCP connection, an HTTP request or a ping."""

from __future__ import annotations

import contextlib
import functools
import ipaddress
import re
import socket
import threading
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import AnsweredByOtherGroup, NoResponse, UnexpectedStatus
from clussvc.model.levels import LOCAL_PORTS_LEVEL
from clussvc.model.user_input.programs import SHARED_PORT
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.health.check import Check, Values
from clussvc.resources.types.health.http_headers import headers_of, server_name
from clussvc.system.guarded import GuardedPath
from clussvc.system.net.listeners import answering_process
from clussvc.system.process.load import stretched_ms

if TYPE_CHECKING:
    import ssl

BODY_BYTES_MAX: Final = 65_536
PING_TARGETS_MAX: Final = 16
SHARED_PORT_PROPERTY: Final = PropertyInfo(
    name=SHARED_PORT,
    kind="D",
    maximum=1,
    doc="1: a proxy or another server that is not the group's own may answer its TCP and HTTP checks.",
    level=LOCAL_PORTS_LEVEL,
)
_HOST_NAME: Final = re.compile(r"(?![\d.]+$)[\w-]{1,63}(\.[\w-]{1,63})*\.?", re.ASCII)


def is_host(text: str) -> bool:
    """Return whether the text is an IP address or can be a host name."""
    with contextlib.suppress(ValueError):
        return bool(ipaddress.ip_address(text))
    return bool(_HOST_NAME.fullmatch(text))


def parse_statuses(text: str) -> set[int]:
    """Return the HTTP statuses in a text such as ``200-299,401``, or none if it is malformed."""
    statuses: set[int] = set()
    for part in text.split(","):
        found = re.fullmatch(r"([1-5]\d\d)(?:-([1-5]\d\d))?", part.strip())
        if not found or not (span := range(int(found[1]), int(found[2] or found[1]) + 1)):
            return set()
        statuses.update(span)
    return statuses


def expect_own_server(check: Check, resource: Resource, values: Values) -> None:
    """Make a TCP or HTTP check fail if another group answers it, unless these properties expect that."""
    if isinstance(check, TcpCheck):
        # Below that level, SharedPort cannot be set.
        is_exempt = resource.level < LOCAL_PORTS_LEVEL or values.get(SHARED_PORT) or values.get("Invert")
        check.is_own_server = not is_exempt


class TcpCheck(Check):
    """Passes if a TCP port accepts a connection.

    Socket timeouts limit neither a name lookup nor a response that trickles in, so each attempt runs in a thread.
    """

    is_own_server = False
    """The server belongs to the resource's group, so the check fails if a process of another group answers."""

    def __init__(self, values: Values) -> None:
        super().__init__(values)
        self.host, self.port = self._endpoint()
        self._name = f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"
        self._thread: threading.Thread | None = None
        self._socket: socket.socket | None = None
        self._limit_s = self.timeout_ms / 1000

    def _endpoint(self) -> tuple[str, int]:
        found = re.fullmatch(r"(?:(?:\[(.+)\]|([^:]+)):)?([0-9]{1,5})", self.target)
        if found and is_host(host := found[1] or found[2] or "127.0.0.1") and 0 < int(found[3]) < 65_536:
            return host, int(found[3])
        raise ValueError("give PORT or HOST:PORT, such as 80, 127.0.0.1:80 or [::1]:80")

    def attempt(self, resource: Resource) -> str:
        results: list[str] = []
        self._limit_s = stretched_ms(self.timeout_ms) / 1000
        if self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(
                target=lambda: results.append(self._connect(resource)), name="check", daemon=True
            )
            self._thread.start()
        self._thread.join(self._limit_s)
        if results:
            return results[0]
        if self._socket is not None:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
        return self._timed_out()

    def _timed_out(self) -> str:
        return NoResponse(target=self._name, limit_ms=self.timeout_ms)

    def _connect(self, resource: Resource) -> str:
        try:
            with socket.create_connection((self.host, self.port), self._limit_s) as self._socket:
                return self._other_group(resource, self._socket) or self._exchange(self._socket)
        except TimeoutError:
            return self._timed_out()
        except OSError as error:
            return f"{self._name}: {getattr(error, 'verify_message', '') or error.strerror or error}"

    def _other_group(self, resource: Resource, connected: socket.socket) -> str:
        pid = answering_process(connected) if self.is_own_server else 0
        group = resource.other_group_of(pid) if pid else ""
        return group and AnsweredByOtherGroup(target=self._name, group=group)

    def _exchange(self, connected: socket.socket) -> str:
        return ""


class HttpCheck(TcpCheck):
    """Passes if a GET request has the expected response. It uses no proxy and follows no redirect."""

    options = ("ExpectStatus", "ExpectText", "HostName", "CaFile", "VerifyCertificate", "CheckHeaders")
    status = 0
    """The HTTP status of the last attempt; 0 if it had none."""

    def attempt(self, resource: Resource) -> str:
        self.status = 0
        return super().attempt(resource)

    def _endpoint(self) -> tuple[str, int]:
        with contextlib.suppress(ValueError):
            url = self._url = urlsplit(self.target)
            plain = re.fullmatch(r"[!-~]+", self.target) and url.username is None and url.port != 0
            if plain and url.scheme in ("http", "https") and url.hostname and is_host(url.hostname):
                return url.hostname, url.port or (443 if url.scheme == "https" else 80)
        raise ValueError("give a URL such as http://127.0.0.1/health, in ASCII and without spaces or a user name")

    def missing(self) -> Sequence[str]:
        return missing(files=[str(self.values["CaFile"])])

    @functools.cached_property
    def _tls(self) -> ssl.SSLContext:
        from clussvc.system.tls import external_context

        if not self.values["VerifyCertificate"]:
            return external_context(verify=False)
        context = external_context()
        if path := str(self.values["CaFile"]):
            try:
                with GuardedPath(path).open("rb") as file:
                    context.load_verify_locations(f"/proc/self/fd/{file.fileno()}")
            except OSError as error:
                raise OSError(f"the CaFile {path} cannot be loaded: {error.strerror}") from error
        else:
            context.load_default_certs()
        return context

    def _exchange(self, connected: socket.socket) -> str:
        import http.client

        url, name, text = self._url, str(self.values["HostName"]), str(self.values["ExpectText"])
        path = (url.path or "/") + (f"?{url.query}" if url.query else "")
        headers = {"Host": name or url.netloc, "Connection": "close", **headers_of(self.values)}
        tls_name = name or server_name(headers["Host"]) or self.host
        with contextlib.closing(http.client.HTTPConnection(self.host, self.port)) as client:
            # TLS takes over the socket that it wraps, and the original must remain for the shutdown at the timeout.
            client.sock = connected.dup()
            if url.scheme == "https":
                client.sock = self._tls.wrap_socket(client.sock, server_hostname=tls_name)
            try:
                client.request("GET", path, headers=headers)
                with client.getresponse() as response:
                    self.status = response.status
                    if response.status not in parse_statuses(str(self.values["ExpectStatus"])):
                        return UnexpectedStatus(target=self._name, status=response.status)
                    if text and text.encode() not in response.read(BODY_BYTES_MAX):
                        return f"the response of {self._name} does not contain {text!r}"
            except http.client.HTTPException:
                return f"{self._name} sent no valid HTTP response"
        return ""


class PingCheck(Check):
    """Passes if one of several addresses replies to an ICMP echo request."""

    def __init__(self, values: Values) -> None:
        super().__init__(values)
        try:
            self._addresses = [str(ipaddress.ip_address(each)) for each in self.target.replace(",", " ").split()]
        except ValueError:
            self._addresses = []
        if not 0 < len(self._addresses) <= PING_TARGETS_MAX:
            raise ValueError(f"give 1 to {PING_TARGETS_MAX} IP addresses, separated by commas")

    def attempt(self, resource: Resource) -> str:
        from clussvc.system.net.ping import any_replies

        replied = any_replies(self._addresses, self.timeout_ms / 1000)
        if replied is None:
            raise ClusterError("not-permitted", f"this node cannot send a ping to {self.target}")
        return "" if replied else f"{self.target} did not reply to a ping within {self.timeout_ms} ms"
