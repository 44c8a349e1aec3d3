"""Serves the console over HTTPS. It is started and told everything by :mod:`clussvc.service.console_keeper`.

A page proves who it is by a header that it sets itself, so no other site can act with a visitor's rights.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import select
import socket
import ssl
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any, Final

from clussvc.admin.client import CommandRefused
from clussvc.admin.roles import LINK_S, SESSION_S, caller_by_certificate
from clussvc.linux.connection_table import ConnectionTable, Slot, shut_down
from clussvc.model.errors import ClusterError
from clussvc.tls import load_keys, server_side
from cluster_cli.console import desk
from cluster_cli.console.doors import Pass, Passes
from cluster_cli.console.passwords import TooManyAttempts, by_password, is_still_allowed
from cluster_cli.session import Failed
from cluster_cli.syntax import SyntaxProblem

PAGES: Final = Path(__file__).with_name("pages")
KINDS: Final = {".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}
HEADERS: Final = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
    " connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}
CONNECTIONS_MAX: Final = 128
QUESTIONS_MAX: Final = 20
"""At once; each takes some of the connections that the service has for commands."""
QUESTIONS_OF_ONE_MAX: Final = 12
BACKLOG: Final = 256
RECHECK_S: Final = 30
"""How often PAM is asked whether the account of a session may still be used."""
BODY_BYTES_MAX: Final = 1 << 20
SILENCE_S: Final = 20
UNUSED_S: Final = 3_600
"""One that was started for a link ends after that."""

REPORT_GAP_S: Final = 0.05
ENDED: Final = "Your visit has ended."

Answer = tuple[int, Mapping[str, Any]]
Proof = Mapping[str, Any] | str
"""The arguments of ``Upkeep.sign_in``, or why the caller is not let in."""

_reporting: Final = threading.Lock()


class Console:
    """Raises OSError, ValueError or OverflowError when it cannot be served so."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._settings = settings
        self.links, self.visits = Passes(LINK_S), Passes(SESSION_S)
        self.used_s = time.monotonic()
        self.pages = {f"/{each.name}": each for each in PAGES.iterdir()} | {"/": PAGES / "index.html"}
        self.connections = ConnectionTable(CONNECTIONS_MAX)
        self._asking, self._asking_changed = Counter[str](), threading.Condition()
        self._certificate = Path(settings["ConsoleCertificate"] or f"{settings['keys']}/node.pem")
        self.served()
        self._context()
        family = socket.AF_INET6 if ":" in settings["host"] else socket.AF_INET
        self._listener = socket.create_server((settings["host"], int(settings["port"])), family=family, backlog=BACKLOG)
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def port(self) -> int:
        """The port at which it listens."""
        return int(self._listener.getsockname()[1])

    def close(self) -> None:
        """Stop accepting connections."""
        shut_down(self._listener)
        self._listener.close()

    def served(self) -> dict[str, str]:
        """Where, and by what it is recognised."""
        host, text = self._settings["host"], self._certificate.read_text()
        first = text.partition(ssl.PEM_HEADER)[2].partition(ssl.PEM_FOOTER)[0]
        digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(ssl.PEM_HEADER + first + ssl.PEM_FOOTER)).digest()
        place = f"[{host}]" if ":" in host else host
        return {"address": f"https://{place}:{self._settings['port']}/", "fingerprint": digest.hex(":").upper()}

    def _context(self) -> ssl.SSLContext:
        """For each connection, since certificates are renewed."""
        context, keys = server_side(require_client=False), self._settings["keys"]
        key = None if self._settings["ConsoleCertificate"] else Path(keys, "node.key")
        load_keys(context, Path(keys, "ca.pem"), self._certificate, key, for_people=True)
        return context

    def _accept(self) -> None:
        while True:
            try:
                threading.Thread(target=self._attend, args=self._listener.accept(), daemon=True).start()
            except (OSError, RuntimeError):
                if self._listener.fileno() < 0:
                    return
                time.sleep(0.1)

    def _attend(self, plain: socket.socket, client: Any) -> None:
        # The second handle is needed because TLS takes the descriptor away from the first.
        with plain, contextlib.suppress(OSError), plain.dup() as handle:
            slot = self.connections.admit(client[0], lambda: shut_down(handle))
            if slot is None:
                return
            try:
                plain.settimeout(SILENCE_S)
                if plain.recv(1, socket.MSG_PEEK):
                    with self._context().wrap_socket(plain, server_side=True) as secure:
                        _Request(secure, client, self, slot)
            finally:
                self.connections.release(slot)

    def enter(self, said: Mapping[str, Any], connection: ssl.SSLSocket, address: str) -> Answer:
        """Begin a session."""
        with_password = self._takes_passwords and "account" in said and "ticket" not in said
        try:
            if "ticket" in said:
                proof = self._by_link(str(said["ticket"]), address)
            elif with_password:
                proof = self._by_password(str(said["account"]), str(said["password"]), address)
            else:
                proof = self._by_certificate(connection)
            if isinstance(proof, str):
                return self._shut_out(proof)
            begun = self._call("sign_in", address, **proof)
        except TooManyAttempts:
            return self._shut_out("Too many sign-ins from your address are under way; try again in a moment.")
        except CommandRefused as refused:
            return self._shut_out(refused.report.message)
        except ClusterError as error:
            return self._shut_out(error.message)
        word = self.visits.give(Pass(begun["session"], begun["who"], by_password=with_password))
        return 200, {"ok": {"pass": word, "who": begun["who"], "role": begun["role"]}}

    def _by_link(self, ticket: str, address: str) -> Proof:
        if link := self.links.whose(ticket, use_up=True):
            return {"link": link.id}
        self._report_refusal(address, None)
        return "This link was used, or is too old."

    def _by_password(self, account: str, password: str, address: str) -> Proof:
        caller = by_password(account, password, address)
        if caller is not None and caller.role is not None:
            return {"who": caller.who, "role": caller.role.word}
        self._report_refusal(address, account[:256])
        return "That does not let you in."

    def _by_certificate(self, connection: ssl.SSLSocket) -> Proof:
        caller = caller_by_certificate(connection.getpeercert(), self._settings["cluster"])
        if caller.role is None:
            return ""
        from clussvc.admin.own_certificate import end_ms_of, key_of

        shown = ssl.DER_cert_to_PEM_cert(connection.getpeercert(binary_form=True) or b"")
        return {"who": caller.who, "role": caller.role.word, "key": key_of(shown), "ends_ms": end_ms_of(shown)}

    def _report_refusal(self, address: str, account: str | None) -> None:
        """Report one at a time, so that strangers cannot take the service's connections or its processor."""
        with _reporting:
            self._call("sign_in_refused", address, account)
            time.sleep(REPORT_GAP_S)

    def _call(self, method: str, *args: Any, **kwargs: Any) -> Any:
        return desk.call_service(self._settings["socket"], method, *args, **kwargs)

    @property
    def _takes_passwords(self) -> bool:
        return bool(self._settings["ConsolePasswords"] == "1")

    def _shut_out(self, why: str) -> Answer:
        return 401, {"error": why, "passwords": self._takes_passwords}

    def ask(self, word: str, address: str, asked: Mapping[str, Any]) -> Answer:
        """Answer a request within a session."""
        visit = self.visits.whose(word, use_up="leave" in asked)
        if visit is None:
            return self._shut_out(ENDED)
        self.used_s = time.monotonic()
        try:
            if visit.by_password and self.used_s >= visit.checked_s + RECHECK_S:
                if is_still_allowed(visit.who, address):
                    visit.checked_s = self.used_s
                else:
                    asked = {"leave": self.visits.whose(word, use_up=True)}
            with self._turn_of(visit.who):
                answer = desk.answer(self._settings["socket"], visit.id, address, asked)
        except (TimeoutError, TooManyAttempts):
            return 503, {"error": "Too many pages are open on this node; use another."}
        except (CommandRefused, Failed) as refused:
            ended = refused.report.code == "session-ended" or "leave" in asked
            return self._shut_out(ENDED) if ended else (200, {"error": refused.report.message})
        except (ClusterError, SyntaxProblem) as error:
            return 200, {"error": error.message}
        return self._shut_out(ENDED) if "leave" in asked else (200, {"ok": answer})

    @contextlib.contextmanager
    def _turn_of(self, who: str) -> Iterator[None]:
        """Wait until a further request may go to the service. Raises TimeoutError."""

        def has_room() -> bool:
            return self._asking.total() < QUESTIONS_MAX and self._asking[who] < QUESTIONS_OF_ONE_MAX

        with self._asking_changed:
            if not self._asking_changed.wait_for(has_room, 10):
                raise TimeoutError
            self._asking[who] += 1
        try:
            yield
        finally:
            with self._asking_changed:
                self._asking -= Counter([who])
                self._asking_changed.notify_all()


class _Request(BaseHTTPRequestHandler):
    server: Any
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def __init__(self, connection: ssl.SSLSocket, client: Any, console: Console, slot: Slot) -> None:
        self._slot = slot
        super().__init__(connection, client, console)  # type: ignore[arg-type]  # it is no socketserver

    def do_GET(self) -> None:
        page = self.server.pages.get(self.path)
        self._send(*((200, KINDS[page.suffix], page.read_bytes()) if page else (404, "text/plain", b"Not here.")))

    def do_POST(self) -> None:
        try:
            status, answer = self._answer()
        except (ValueError, TypeError, KeyError, RecursionError):
            status, answer = 400, {"error": "The request cannot be understood."}
        self.close_connection |= status != 200
        self._send(status, "application/json", json.dumps(answer).encode())

    def _answer(self) -> Answer:
        length = int(self.headers["Content-Length"])
        if not 0 <= length <= BODY_BYTES_MAX:
            return 413, {"error": "The request is too long."}
        console: Console = self.server
        said = {**json.loads(self.rfile.read(length))}
        if self.headers["Origin"] != f"https://{self.headers['Host']}":
            return 403, {"error": "Only the pages of the console may ask it."}
        address, word = self.client_address[0], self.headers.get("Authorization", "").removeprefix("Bearer ")
        with console.connections.busy(self._slot):
            if self.path == "/enter":
                return console.enter(said, self.connection, address)
            return console.ask(word, address, said)

    def _send(self, status: int, kind: str, body: bytes) -> None:
        self.send_response_only(status)
        ends = {"Connection": "close"} if self.close_connection else {}
        for header in {
            **HEADERS,
            **ends,
            "Content-Type": f"{kind}; charset=utf-8",
            "Content-Length": str(len(body)),
        }.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """Changes stand in the history, and refusals in the log of the service."""


def main() -> None:
    """Until the service is gone."""
    with contextlib.suppress(OSError):  # Nothing of what keeps the service on time.
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, 0)
        Path("/proc/self/oom_score_adj").write_text("0")
    settings = json.loads(sys.stdin.readline())
    try:
        console = Console(settings)
    except (OSError, ValueError, OverflowError) as error:
        print(json.dumps({"error": f"{error}; see the properties ConsolePort and ConsoleCertificate"}), flush=True)
        return
    print("{}", flush=True)
    while settings["stays"] or time.monotonic() < console.used_s + UNUSED_S:
        if select.select([sys.stdin], [], [], 60)[0]:
            if not (said := json.loads(sys.stdin.readline() or "{}")):
                return
            console.links.give(Pass(said["link"], said["who"]), said["ticket"])
            console.used_s = time.monotonic()
            print(json.dumps(console.served()), flush=True)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
