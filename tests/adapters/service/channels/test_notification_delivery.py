"""Notification delivery: no notification is lost silently. The receivers are small servers on loopback."""

import email
import queue
import socket
import threading
from contextlib import contextmanager
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from clussvc.service.hook_main import deliver
from clussvc.service.workers import notifications
from tests.adapters.service.test_notifications import FAILED
from tests.unit.groups.samples import cluster

EVENTS = [{"at_ms": 0, "message": "Something failed."}]


@contextmanager
def web_server(status=200, location="/new"):
    """Run a server that answers /old with this status and everything else with 200. Yields its address and the
    requests.
    """
    requests = []

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"] or 0))
            requests.append((self.command, self.path, b"Something failed" in body, self.headers["Authorization"]))
            self.send_response(status if self.path == "/old" else 200)
            self.send_header("Location", location.format(port=self.server.server_port))
            self.end_headers()

        def do_GET(self):
            self.do_POST()

    with HTTPServer(("127.0.0.1", 0), Hook) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()
            thread.join()


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_a_redirect_is_followed_with_the_body(status):
    with web_server(status) as (address, requests):
        deliver("NotifyWebhook", f"http://{address}/old", "C", EVENTS, "", {})
    assert requests[1] == ("POST", "/new", True, None)


@pytest.mark.parametrize(("location", "why"), [("http://localhost:{port}/new", "final URL"), ("/old", "more than")])
def test_a_redirect_to_another_host_or_in_a_loop_is_a_failure(location, why):
    with web_server(301, location) as (address, requests), pytest.raises(ValueError, match=why):
        deliver("NotifyWebhook", f"http://{address}/old", "C", EVENTS, "", {})
    assert {path for _, path, *_ in requests} == {"/old"}


def test_credentials_in_the_url_become_basic_authentication():
    with web_server() as (address, requests):
        deliver("NotifyWebhook", f"http://ann:p%40ss@{address}/", "C", EVENTS, "", {})
    assert requests == [("POST", "/", True, "Basic YW5uOnBAc3M=")]


def relay_one_mail(server):
    """Accept one mail for every recipient except "gone". Returns the requested recipients and the mail."""
    recipients, mail = [], None
    with server.accept()[0] as client, client.makefile("rb") as lines:
        client.sendall(b"220 .\r\n")
        while (line := lines.readline().lower().strip()) not in (b"quit", b""):
            if line == b"data":
                client.sendall(b"354 .\r\n")
                mail = email.message_from_bytes(b"".join(iter(lines.readline, b".\r\n")))
            recipients += [line[9:-1].decode()] if line.startswith(b"rcpt") else []
            client.sendall(b"550 unknown user\r\n" if b"gone@" in line else b"250 .\r\n")
        client.sendall(b"221 .\r\n")
    return recipients, mail


def test_every_recipient_gets_the_mail_and_a_refused_one_is_reported(monkeypatch):
    monkeypatch.setattr(notifications, "ATTEMPT_DELAYS_S", (0, 0))
    reported = queue.SimpleQueue()
    made = notifications.Notifier(reported.put)
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        relay = f"127.0.0.1:{server.getsockname()[1]}"
        private = {"EventLog": "none", "NotifyMail": "a@x.test; gone@x.test c@x.test", "NotifyMailServer": relay}
        private["NotifyEvents"] = "error"
        config = replace(cluster(), private=private)
        made.submit(config, FAILED, is_sender=True)
        recipients, mail = relay_one_mail(server)
    assert recipients == ["a@x.test", "gone@x.test", "c@x.test"]
    assert mail["Message-ID"]
    assert "refused gone@x.test (550 unknown user)" in reported.get(timeout=60)
    assert ["NotifyMail has lost notifications" in each for each in made.problems(config)] == [True]
    assert not list(made.problems(replace(config, private={**private, "NotifyMail": "a@x.test"})))


def test_a_missing_program_or_file_is_named_before_it_is_needed(tmp_path):
    private = {"NotifyProgram": f"{tmp_path}/page --now", "NotifyWebhook": f"{tmp_path}/url"}
    found = list(notifications.Notifier().problems(replace(cluster(), private=private)))
    assert ["NotifyWebhook" in found[0], f"{tmp_path}/page cannot" in found[1]] == [True, True]
