"""The HTTPS server of the web console and the HTTP API. :mod:`clussvc.service.workers.console` starts it.

Pages authenticate with a header that they set themselves, which prevents cross-site request forgery (CSRF).

This web UI (dashboard) uses no session cookie, and its Content Security Policy limits cross-site scripting (XSS).
"""

from __future__ import annotations

import contextlib
import gzip
import json
import os
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, cast

from clussvc.admin.client import CommandRefused
from clussvc.admin.roles import LINK_S, SESSION_S, caller_by_certificate
from clussvc.model.errors import ClusterError, error_text
from clussvc.plugin.commands.session import CommandFailed
from clussvc.system.http_server import HttpServer, Limits, Request, Response
from clussvc.system.net.freebind import listen_early
from cluster_cli.console import api
from cluster_cli.console.confinement import take_standard_streams
from cluster_cli.console.ending import Ending
from cluster_cli.console.identity import ServerIdentity
from cluster_cli.console.passwords import TooManyAttempts, by_password, is_still_allowed
from cluster_cli.console.slots import Slots
from cluster_cli.console.tokens import Grant, TokenStore

PAGES: Final = Path(__file__).with_name("pages")
KINDS: Final = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}
HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
    " connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}
LIMITS: Final = Limits(connections=128, body_bytes=1 << 20, receive_s=20, send_s=20, keep_alive=True)
REQUESTS_MAX: Final = 20
"""Limit of concurrent requests. Each uses some of the connections that the service has for commands."""
REQUESTS_PER_USER_MAX: Final = 12
BROWSER_ID_LENGTH_MAX: Final = 64
BACKLOG: Final = 256
RECHECK_S: Final = 30
"""How often PAM rechecks that the account of a session may still be used."""
UNUSED_S: Final = 3_600
"""A console that was started for a link exits after being idle for this long."""

NO_INDEX: Final = -1
"""A long poll for a change since this index is answered at once."""
REPORT_GAP_S: Final = 0.05
SESSION_ENDED: Final = "Your session has ended."

Answer = tuple[int, Mapping[str, Any]]
Proof = Mapping[str, Any] | str
"""The result of authentication: the arguments for ``Upkeep.sign_in``, or the reason for refusing the caller."""

_reporting: Final = threading.Lock()


class Console:
    """The console server. The constructor raises OSError, ValueError or OverflowError for unusable settings."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self.links, self.sessions = TokenStore(LINK_S), TokenStore(SESSION_S)
        self.used_s = time.monotonic()
        self.pages = {f"/{each.relative_to(PAGES)}": each for each in PAGES.rglob("*") if each.suffix in KINDS}
        self.pages["/"] = PAGES / "index.html"
        self._slots = Slots(total=REQUESTS_MAX, per_holder=REQUESTS_PER_USER_MAX, wait_s=10)
        self.ending = Ending()
        self._http_api = _http_api(settings)
        self._identity = ServerIdentity(settings)
        self.served()
        self._identity.context()
        family = socket.AF_INET6 if ":" in settings["host"] else socket.AF_INET
        listener = socket.create_server((settings["host"], int(settings["port"])), family=family, backlog=BACKLOG)
        self._http = self._serve(listener)
        self.port = self._http.port
        self._floating: dict[str, HttpServer] = {}

    def _serve(self, listener: socket.socket) -> HttpServer:
        server = HttpServer(listener, self._route, LIMITS, refuse=_refusal, tls=self._identity.context)
        server.start()
        return server

    def serve_cluster_hosts(self, addresses: Sequence[str], names: Sequence[str]) -> list[str]:
        """Also serve at the cluster's addresses, whenever this node has them. Returns the problems."""
        self._identity.cover(addresses, names)
        for address in self._floating.keys() - addresses:
            self._floating.pop(address).stop()
        problems = []
        for address in set(addresses) - self._floating.keys():
            try:
                self._floating[address] = self._serve(listen_early(address, self.port, BACKLOG))
            except OSError as error:
                problems.append(f"The console cannot listen at the cluster address {address}: {error_text(error)}.")
        return problems

    def close(self) -> None:
        """Stop serving."""
        for server in (self._http, *self._floating.values()):
            server.stop()

    def served(self) -> dict[str, str]:
        """Return the console's URL and its certificate fingerprint."""
        host = self._settings["host"]
        url_host = f"[{host}]" if ":" in host else host
        return {"address": f"https://{url_host}:{self._settings['port']}/", "fingerprint": self._identity.fingerprint()}

    def _route(self, request: Request) -> Response:
        if self.ending.successor is not None and request.target != "/ask":
            return _refusal(503, "The console's settings have changed; try again in a moment.", "console-failed")
        with self.ending.request():
            return self._respond(request)

    def _respond(self, request: Request) -> Response:
        if request.target.startswith("/api/"):
            response = self._http_api(request)
            return replace(response, headers={**HEADERS, **response.headers})
        if request.method == "GET":
            page = self.pages.get(request.target)
            if page is None:
                return _response(404, "text/plain", b"Not found.")
            return page_response(page, request.headers.get("accept-encoding", ""))
        if request.method != "POST":
            return _refusal(501, "Only GET and POST are supported.")
        try:
            return _json(*self._post(request))
        except ValueError, TypeError, KeyError, RecursionError:
            return _refusal(400, "The request is malformed.")

    def _post(self, request: Request) -> Answer:
        body = {**json.loads(request.body)}
        if request.headers.get("origin") != f"https://{request.headers['host']}":
            return 403, {"error": "Only the console's own pages may send requests."}
        if request.target == "/enter":
            return self.sign_in(body, cast(ssl.SSLSocket, request.connection), request.client)
        token = request.headers.get("authorization", "").removeprefix("Bearer ")
        return self.handle_request(token, request.client, body)

    def sign_in(self, body: Mapping[str, Any], connection: ssl.SSLSocket, address: str) -> Answer:
        """Open a session with a link, a password or a client certificate."""
        with_password = self._takes_passwords and "account" in body and "ticket" not in body
        try:
            if "ticket" in body:
                proof = self._by_link(str(body["ticket"]), address)
            elif with_password:
                proof = self._by_password(str(body["account"]), str(body["password"]), address)
            else:
                proof = self._by_certificate(connection)
            if isinstance(proof, str):
                return self._unauthorized(proof)
            signed_in = self._call("sign_in", address, **proof)
        except TooManyAttempts:
            return self._unauthorized("Too many sign-in attempts from your address; try again in a moment.")
        except CommandRefused as refused:
            return self._unauthorized(refused.report.message)
        except ClusterError as error:
            return self._unauthorized(error.message)
        browser = _browser_of(body)
        if "ticket" in body or with_password:  # A new tab presents a certificate without the user's doing.
            self._sign_out(self.sessions.take_all(browser), address)
        grant = Grant(signed_in["session"], signed_in["who"], by_password=with_password, browser=browser)
        token = self.sessions.issue(grant)
        return 200, {"ok": {"pass": token, "who": signed_in["who"], "role": signed_in["role"]}}

    def _sign_out(self, grants: Sequence[Grant], address: str) -> None:
        """End sessions in the service. Their tokens are gone already, so they are unusable even if that fails."""
        for grant in grants:
            with contextlib.suppress(CommandRefused, CommandFailed, ClusterError):
                api.sign_out(self._settings["socket"], grant.id, address)

    def _by_link(self, ticket: str, address: str) -> Proof:
        if link := self.links.lookup(ticket, use_up=True):
            return {"link": link.id}
        self._report_refusal(address, None)
        return "This link has expired or was already used."

    def _by_password(self, account: str, password: str, address: str) -> Proof:
        caller = by_password(account, password, address)
        if caller is not None and caller.role is not None:
            return {"who": caller.who, "role": caller.role.word}
        self._report_refusal(address, account[:256])
        return "Sign-in failed."

    def _by_certificate(self, connection: ssl.SSLSocket) -> Proof:
        caller = caller_by_certificate(connection.getpeercert(), self._settings["cluster"])
        if caller.role is None:
            return ""
        from clussvc.admin.own_certificate import expiry_ms_of, key_of

        shown = ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")
        return {"who": caller.who, "role": caller.role.word, "key": key_of(shown), "ends_ms": expiry_ms_of(shown)}

    def _report_refusal(self, address: str, account: str | None) -> None:
        """Report refusals one at a time, so that unauthenticated clients cannot use up the service's connections or
        CPU.
        """
        with _reporting:
            self._call("sign_in_refused", address, account)
            time.sleep(REPORT_GAP_S)

    def _call(self, method: str, *args: Any, **kwargs: Any) -> Any:
        return api.call_service(self._settings["socket"], method, *args, **kwargs)

    @property
    def _takes_passwords(self) -> bool:
        return bool(self._settings["ConsolePasswords"] == "1")

    def _unauthorized(self, reason: str) -> Answer:
        return 401, {"error": reason, "passwords": self._takes_passwords}

    def handle_request(self, token: str, address: str, request: Mapping[str, Any]) -> Answer:
        """Answer a request within a session."""
        session = self.sessions.lookup(token, use_up="leave" in request)
        if "leave" in request:
            own = [session] if session else []
            self._sign_out([*own, *self.sessions.take_all(_browser_of(request))], address)
        if session is None or "leave" in request:
            return self._unauthorized(SESSION_ENDED)
        self.used_s = time.monotonic()
        try:
            if session.by_password and self.used_s >= session.checked_s + RECHECK_S:
                if not is_still_allowed(session.who, address):
                    self.sessions.lookup(token, use_up=True)
                    self._sign_out([session], address)
                    return self._unauthorized(SESSION_ENDED)
                session.checked_s = self.used_s
            with self._slots.held_by(session.who):
                answer = self._answer(session, address, request)
        except TimeoutError, TooManyAttempts:
            return 503, {"error": "Too many pages are open on this node; use another node."}
        except (CommandRefused, CommandFailed) as refused:
            ended = refused.report.code == "session-ended"
            problem: dict[str, Any] = {"error": refused.report.message, "code": refused.report.code}
            problem["risks"] = refused.report.fields.get("risks", [])
            return self._unauthorized(SESSION_ENDED) if ended else (200, problem)
        except ClusterError as error:
            return 200, {"error": error.message}
        return 200, {"ok": answer}

    def _answer(self, session: Grant, address: str, request: Mapping[str, Any]) -> Any:
        """Answer a request. The long poll of a page also tells it whether this console is ending."""
        if "watch" not in request:
            return api.answer(self._settings["socket"], session.id, address, request)
        if self.ending.successor is not None:
            request = {"watch": [NO_INDEX, *request["watch"][1:]]}
        answer = api.answer(self._settings["socket"], session.id, address, request)
        return {**answer, "successor": self.ending.successor}


def _browser_of(body: Mapping[str, Any]) -> str:
    return str(body.get("browser", ""))[:BROWSER_ID_LENGTH_MAX]


def page_response(page: Path, accepted_encodings: str) -> Response:
    """Return a file of the pages, compressed for a browser. Answers to requests are not, since they hold secrets."""
    response = _response(200, KINDS[page.suffix], page.read_bytes())
    if "gzip" not in accepted_encodings:
        return response
    return replace(response, body=gzip.compress(response.body), headers={**HEADERS, "Content-Encoding": "gzip"})


def _response(status: int, content_type: str, body: bytes, *, close: bool = False) -> Response:
    return Response(
        status=status, body=body, content_type=f"{content_type}; charset=utf-8", headers=HEADERS, close=close
    )


def _json(status: int, answer: Mapping[str, Any]) -> Response:
    return _response(status, "application/json", json.dumps(answer).encode(), close=status != 200)


def _refusal(status: int, message: str, code: str = "") -> Response:
    """Refuse a request. Pages read ``error``, and clients of the HTTP API read the other keys."""
    code = code or ("too-large" if status in (413, 431) else "bad-request")
    return _json(status, {"error": message, "code": code, "message": message, "fields": {}})


def _http_api(settings: Mapping[str, Any]) -> Callable[[Request], Response]:
    """Return the handler of requests below /api. The HTTP API is imported only if it is enabled."""
    if settings.get("HttpApi") != "1":
        return lambda _: _refusal(404, "The HTTP API is disabled; run 'cluster api enable'.", "api-disabled")
    from cluster_cli.http_api.app import http_api

    return http_api(settings["socket"], settings["cluster"])


def main() -> None:
    """Serve until the service closes standard input, or an on-demand console has been idle for too long."""
    with contextlib.suppress(OSError):  # Drop the service's scheduling priority and OOM protection.
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, 0)
        Path("/proc/self/oom_score_adj").write_text("0")
    orders, replies = take_standard_streams()
    settings = json.loads(orders.readline())
    try:
        console = Console(settings)
    except (OSError, ValueError, OverflowError, ClusterError) as error:
        print(
            json.dumps({"error": f"{error_text(error)}; see the properties ConsolePort and ConsoleCertificate"}),
            file=replies,
            flush=True,
        )
        return
    print("{}", file=replies, flush=True)
    while settings["stays"] or time.monotonic() < console.used_s + UNUSED_S:
        if select.select([orders], [], [], 60)[0]:
            if not (body := json.loads(orders.readline() or "{}")):
                return
            if "successor" in body:
                console.ending.finish(body["successor"])
                return
            if "addresses" in body:
                problems = console.serve_cluster_hosts(body["addresses"], body["names"])
                print(json.dumps({"problems": problems}), file=replies, flush=True)
                continue
            console.links.issue(Grant(body["link"], body["who"]), body["ticket"])
            console.used_s = time.monotonic()
            print(json.dumps(console.served()), file=replies, flush=True)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
