"""Settings with which a node could not serve the console, the HTTP API or the metrics. NODE3 really tests them."""

from __future__ import annotations

import json
import os
import socket

import pytest
from cryptography.hazmat.primitives import serialization

from clussvc.model.properties.listeners import CONSOLE, LISTENERS_TOPIC, METRICS
from clussvc.service.queries.listeners import answer_listeners
from clussvc.service.workers.listener_watch import ListenerWatch
from tests.adapters.service.channels.servers import server_context
from tests.cli.fake_access import FakeAccess
from tests.cli.next_steps.test_duties import attempt

HOST = "127.0.0.1"


class Machines(FakeAccess):
    own_ports = ()

    def inquire(self, question, nodes=()):
        answers = super().inquire(question, nodes)
        if question["topic"] == LISTENERS_TOPIC and "NODE3" in answers:
            answers["NODE3"] |= answer_listeners(question, HOST, self.own_ports)
        return answers


@pytest.fixture
def user(connect):
    return connect(Machines())


@pytest.fixture
def taken_port():
    with socket.create_server((HOST, 0)) as other:
        yield other.getsockname()[1]


@pytest.fixture
def files(tmp_path):
    """A directory with good.pem, and with files that are unusable in different ways."""
    for name in ("own", "other"):
        server_context(tmp_path / f"{name}.pem")
    certificate, key = (tmp_path / "own.pem").read_bytes(), (tmp_path / "own.key").read_bytes()
    encrypted = serialization.load_pem_private_key(key, None).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"word")
    )
    (tmp_path / "good.pem").write_bytes(certificate + key)
    (tmp_path / "mixed.pem").write_bytes(certificate + (tmp_path / "other.key").read_bytes())
    (tmp_path / "encrypted.pem").write_bytes(certificate + encrypted)
    os.mkfifo(tmp_path / "fifo")
    return tmp_path


def failed_listeners(user):
    status = json.loads(user.run("cluster status --output json", exits=None))
    return [problem for problem in status["problems"] if problem["code"] == "listener-failed"]


def test_an_unusable_certificate_is_refused_also_in_a_preview_and_a_file(user, files):
    for name in ("nope.pem", "own.pem", "own.key", "mixed.pem", "encrypted.pem", "fifo", "."):
        code, output = attempt(user, f"config set ConsoleCertificate={files}/{name}")
        assert (code != 0, "on NODE3," in output) == (True, True), (name, output)
    (files / "cluster.yaml").write_text(f"cluster: {{Parameters: {{ConsoleCertificate: {files}/nope.pem}}}}")
    for line in (f"config set ConsoleCertificate={files}/nope.pem --dry-run", f"config apply {files}/cluster.yaml"):
        assert "on NODE3, there is no file" in attempt(user, line)[1]
    assert not user.access.config().setting("ConsoleCertificate")

    user.run(f"cluster config set ConsoleCertificate={files}/good.pem")


@pytest.mark.parametrize("setting", ["ConsolePort", "MetricsPort"])
def test_a_port_in_use_is_refused_unless_the_service_has_it(user, taken_port, setting):
    assert f"another program uses port {taken_port}" in attempt(user, f"config set {setting}={taken_port}")[1]
    assert not user.access.config().setting(setting)

    user.access.own_ports = (taken_port,)
    user.run(f"cluster config set {setting}={taken_port}")


def test_the_http_api_needs_the_default_port(user, taken_port, monkeypatch):
    monkeypatch.setattr("clussvc.model.properties.listeners.CONSOLE_PORT_DEFAULT", taken_port)

    assert "another program uses port" in attempt(user, "api enable")[1]
    assert not user.access.config().setting("HttpApi")


def test_status_has_a_problem_while_a_node_cannot_serve(user, files, taken_port):
    user.access.own_ports = (taken_port,)
    user.run(f"cluster config set ConsoleCertificate={files}/good.pem MetricsPort={taken_port}")
    node = user.access.config().node_named("NODE3").id
    watch = ListenerWatch(user.access, node, HOST, {CONSOLE: lambda: False, METRICS: lambda: True})
    (files / "good.pem").rename(files / "away.pem")

    watch.report()

    causes = [(problem["node"], problem["cause"]) for problem in failed_listeners(user)]
    assert causes == [
        ("NODE3", f"there is no file {files}/good.pem"),
        ("NODE3", f"another program uses port {taken_port}"),
    ]
    assert json.loads(user.run("cluster status --output json", exits=None))["health"] != "ok"
    user.run("cluster config set ConsolePasswords=1", "cluster config unset MetricsPort")
    assert len(failed_listeners(user)) == 1

    (files / "away.pem").rename(files / "good.pem")
    watch.report()

    assert failed_listeners(user) == []
