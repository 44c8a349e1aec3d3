"""Notifications with real processes and with mail and web servers on loopback; the system log and the setup log."""

import email
import email.policy
import json
import queue
import socket
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest

from clussvc.diagnostics.alerts.messages import Alert, AlertStage
from clussvc.model.problems import Health, Problem
from clussvc.model.records import HistoryEntry, Record
from clussvc.model.reports import Severity
from clussvc.service.main import main
from clussvc.service.workers import notifications
from clussvc.system.service_log import system_log
from cluster_cli.lab.lab import eventually
from tests.unit.groups.samples import cluster, group, resource

ODD = "Resource <b>שלום</b> failed\r\nBcc: all@example.com\x1b[2J =?utf-8?q?=0A?="
RECORD = Record(
    name="resource.failed", message=ODD, kind="resource", object="A", event_id=1069, severity=Severity.ERROR
)
FAILED = HistoryEntry(cursor=7, at_ms=0, record=RECORD)


@pytest.fixture(autouse=True)
def complaints(monkeypatch):
    said = queue.SimpleQueue()
    monkeypatch.setattr(notifications, "ATTEMPT_DELAYS_S", (0.1, 0))
    monkeypatch.setattr(notifications, "log", SimpleNamespace(warning=lambda event, **fields: said.put(fields)))
    return said


def tell(*entries, **properties):
    made, config = (
        notifications.Notifier(),
        replace(cluster(), private={"EventLog": "none", "NotifyEvents": "error", **properties}),
    )
    for entry in entries:
        made.submit(config, entry, is_sender=True)


def test_a_webhook_is_retried_and_gets_only_selected_events(tmp_path, complaints):
    got = []

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self):
            got.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(200 if got[1:] else 503)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Hook) as server:
        server.timeout = 60
        (tmp_path / "url").write_text(f"http://127.0.0.1:{server.server_port}/\r\n", encoding="utf-8-sig")
        tell(
            replace(FAILED, record=replace(RECORD, severity=Severity.INFORMATION)),
            FAILED,
            NotifyWebhook=f"{tmp_path}/url",
        )
        server.handle_request()
        server.handle_request()
    assert [(each["event_id"], each["message"]) for each in got[1]["events"]] == [(1069, ODD)]
    assert "503" in complaints.get_nowait()["because"]


def test_an_alert_is_one_message_that_keeps_the_keys_of_release_0_5(tmp_path):
    problem = Problem(
        code="node-down", health=Health.DEGRADED, kind="node", object="N1", cause="a\nb", next_step="Look."
    )
    alert = Alert(
        incident="1a",
        state=AlertStage.FIRING,
        subject="N1 is down",
        severity=Severity.ERROR,
        began_ms=0,
        at_ms=0,
        problems=(problem,),
        events=(FAILED,),
    )
    sent, notifier = tmp_path / "sent", notifications.Notifier()
    config = replace(cluster(), private={"EventLog": "none", "NotifyProgram": f"sh -c '(cat; echo) >>{sent}'"})
    notifier.submit(config, FAILED, is_sender=True)
    notifier.send_alert(config, alert)
    notifier.send_alert(config, replace(alert, state=AlertStage.RESOLVED, problems=(), events=()))
    notifier.wait_attempted(60)

    begin, end = map(json.loads, sent.read_text().splitlines())
    assert (begin["cluster"], begin["subject"], begin["incident"]) == (config.name, "N1 is down", "1a")
    assert [event["name"] for event in begin["events"]] == ["alert.firing", "resource.failed"]
    assert (begin["problems"][0]["code"], end["state"], end["problems"]) == ("node-down", "resolved", [])
    assert "a\n  b" in begin["text"] and "\N{REPLACEMENT CHARACTER}" not in begin["text"]


def test_moves_of_the_built_in_group_are_sent_only_if_it_has_resources(tmp_path):
    empty = replace(cluster(group("Core", 1)), default_group="Core")
    used = replace(cluster(group("Core", 1), resource("IP", "Core")), default_group="Core")
    notifier, sent = notifications.Notifier(), tmp_path / "sent"
    for config, message in ((empty, "moved while empty"), (used, "moved with a resource")):
        record = Record(name="group.moved", message=message, kind="group", object="Core")
        private = {"EventLog": "none", "NotifyEvents": "group.moved", "NotifyProgram": f"sh -c 'cat >>{sent}'"}
        notifier.submit(replace(config, private=private), replace(FAILED, record=record), is_sender=True)

    eventually(lambda: sent.exists() and "moved with a resource" in sent.read_text(), "the program has run")
    assert "moved while empty" not in sent.read_text()


def test_event_text_cannot_inject_mail_headers():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(60)
        relay = f"127.0.0.1:{server.getsockname()[1]}"
        tell(FAILED, NotifyMail="ann@example.com", NotifyMailServer=relay, NotifyEvents="1069")
        with server.accept()[0] as client, client.makefile("rb") as lines:
            commands = []
            for code in (220, 250, 250, 250):
                client.sendall(b"%d .\r\n" % code)
                commands.append(lines.readline().lower().strip())
            client.sendall(b"354 .\r\n")
            mail = email.message_from_bytes(b"".join(iter(lines.readline, b".\r\n")), policy=email.policy.default)
            client.sendall(b"250 .\r\n221 .\r\n")
            lines.read()
    assert commands[2:] == [b"rcpt to:<ann@example.com>", b"data"]
    assert (mail.get_content_type(), mail["Bcc"]) == ("text/plain", None)
    assert "<b>שלום</b>" in mail["Subject"] and "\x1b" not in mail.get_content()


def test_a_hung_hook_is_killed_and_the_queue_is_bounded(monkeypatch, complaints):
    monkeypatch.setattr(notifications, "DELIVERY_TIMEOUT_S", 1.0)
    monkeypatch.setattr(notifications, "WAITING_MAX", 5)
    tell(*[FAILED] * 50, NotifyProgram="sleep 1000")
    last = [complaints.get(timeout=60) for _ in notifications.ATTEMPT_DELAYS_S][-1]
    assert last == {"because": "NotifyProgram: it did not finish within 1 s", "events": 5}


def test_syslog_gets_one_line_and_never_blocks(tmp_path, monkeypatch):
    monkeypatch.setitem(system_log.SOCKETS, "syslog", str(tmp_path / "log"))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as unread:
        unread.bind(str(tmp_path / "log"))
        tell(*[FAILED] * 1_000, EventLog="syslog")
        line = unread.recv(4_096).decode()
    assert line.startswith("<27>ClusSvc: [1069] resource.failed: Resource") and line.isprintable()


def test_the_setup_log_records_a_failure_without_the_token(tmp_path, monkeypatch):
    monkeypatch.setenv("CLUSSVC_SETUP_LOG", str(tmp_path / "setup.log"))
    assert main(["join", "clj1-hidden", "--node", "B", "--address", "127.0.0.1", "--config", f"{tmp_path}/n.toml"]) == 1
    line = (tmp_path / "setup.log").read_text()
    assert "clussvc join TOKEN --node B" in line and "failed: " in line and "hidden" not in line
