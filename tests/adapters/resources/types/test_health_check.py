"""The Health Check type in a real monitor, against real servers in its own network."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import BringOnline, OpenResource, ReloadFailed
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.resources.types.health.health_check import HealthCheck
from clussvc.service.resource_types.probing import can_probe
from tests.adapters.resources.suspending import BUDGET_MS, needs_freezer
from tests.adapters.resources.types.conftest import FIRST, needs, refusal
from tests.waiting import wait_until

SERVER = """
import http.server, ssl, threading, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        while self.path == "/trickle":
            self.wfile.write(b"H")
            time.sleep(0.02)
        self.send_response(int(self.path[1:]))
        self.end_headers()
        self.wfile.write(self.headers["Host"].encode())
plain, secure = (http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler) for port in (80, 443))
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("cert.pem", "key.pem")
secure.socket = context.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
print(flush=True)
plain.serve_forever()
"""
CERTIFICATE = "req -x509 -newkey ed25519 -nodes -subj /CN=web.test -keyout key.pem -out cert.pem"


def check(site, kind, target, **values):
    values = {"Interval": 100, "Timeout": 30_000, "Fall": 1, **values}
    return replace(site.resource("Health Check", Kind=kind, Target=target, **values), instance=1)


def scripted(site, statuses, **values):
    """Return a check that exits with these statuses in turn, prints its attempt's number, and then hangs."""
    script = site.disk / "check"
    script.write_text(
        f"echo >>$0.runs; n=$(wc -l <$0.runs); echo attempt $n; s=$(echo {statuses} | cut -c$n)\n"
        '[ "$s" ] && exit $s; sleep 600'
    )
    return check(site, "command", f"sh {script}", **values)


@pytest.mark.parametrize(
    ("kind", "target", "more", "expected"),
    [
        ("udp", "53", {}, "must be one of: command, tcp"),
        ("command", "ps ax | grep haproxy", {}, "no shell is run"),
        ("tcp", "localhost", {}, "HOST:PORT"),
        ("tcp", "127.0.0.1:65536", {}, "HOST:PORT"),
        ("tcp", "127.0.0.256:80", {}, "HOST:PORT"),
        ("tcp", "80", {"ExpectText": "ok"}, "ExpectText applies only to Kind=http"),
        ("http", "127.0.0.1/health", {}, "give a URL"),
        ("http", "http://me:secret@localhost/", {}, "give a URL"),
        ("http", "http://localhost/", {"CheckHeaders": ("Host",)}, "Name: value"),
        ("tcp", "80", {"CheckHeaders": ("Host: a",)}, "only to Kind=http"),
        ("http", "http://localhost/", {"ExpectStatus": "299-200"}, "give HTTP statuses"),
        ("http", "http://localhost/", {"HostName": "a\r\nb"}, "give a name"),
        ("ping", "gateway", {}, "IP addresses"),
        ("process", "''", {}, "name of a process"),
        ("unit", "getty@", {}, "name of a unit"),
        ("link", "eth0,eth1", {}, "one network interface"),
    ],
)
def test_mistakes_are_refused(kind, target, more, expected):
    assert expected in refusal("Health Check", Kind=kind, Target=target, **more)


def test_a_passing_check_is_no_active_service():
    assert not can_probe(HealthCheck)


def test_only_consecutive_failures_count(site):
    resource = site.online(scripted(site, "0110111", Fall=3))
    assert site.failure(resource) == "sh exited with status 1. Output: attempt 7"


@pytest.mark.parametrize(("statuses", "state"), [("001", ResourceState.FAILED), ("000", ResourceState.ONLINE)])
def test_a_failed_check_needs_rise_successes(site, statuses, state):
    resource = scripted(site, statuses, Rise=3)
    site.driver.send(OpenResource(spec=resource))
    site.driver.send(BringOnline(resource=resource.resource, epoch=1, reason=StateChangeReason.RESTART))
    assert site.driver.wait_state(resource, ResourceState.ONLINE, ResourceState.FAILED).state is state


def test_an_ordinary_group_gets_time_to_start(site):
    resource = site.online(replace(scripted(site, "11101"), instance=0))
    assert site.failure(resource).endswith("attempt 5")


@pytest.mark.parametrize("invert", [0, 1])
def test_a_hanging_command_is_killed_and_fails(site, invert):
    resource = check(site, "command", f"sh -c 'echo $$ >{site.disk}/pid; sleep 600'", Timeout=1_000, Invert=invert)
    assert "did not finish within 1000 ms" in site.driver.online(resource).detail
    assert not Path("/proc", (site.disk / "pid").read_text().strip()).exists()


def test_user_invert_and_reload(site):
    resource = site.online(check(site, "command", "test -w /etc/passwd", User="nobody", Invert=1))
    site.driver.send(OpenResource(spec=replace(resource, private={**resource.private, "User": "root"})))
    assert "Invert is 1" in site.driver.wait(ReloadFailed).text


@pytest.mark.parametrize("target", ["/nope", "sleep 600"])
def test_a_changed_check_that_does_not_pass_leaves_the_old_one_running(site, target):
    broken = site.disk / "broken"
    resource = site.online(replace(check(site, "command", f"test ! -e {broken}"), pending_timeout_ms=4_000))
    site.driver.send(OpenResource(spec=replace(resource, private={**resource.private, "Target": target})))
    assert site.driver.wait(ReloadFailed).last_good == {"Target": resource.private["Target"]}
    broken.touch()
    assert site.failure(resource) == "test exited with status 1"


def test_a_changed_check_that_passes_replaces_the_old_one(site):
    resource = scripted(site, "001")
    site.online(replace(resource, private={**resource.private, "Target": "true"}))
    site.driver.send(OpenResource(spec=resource))
    assert site.failure(resource).endswith("attempt 3")


@needs(openssl="openssl")
def test_tcp_and_http(site):
    site.run("env", "-C", site.disk, "openssl", *CERTIFICATE.split())
    assert "[::1]:80: Connection refused" in site.fails(check(site, "tcp", "[::1]:80"))
    trusted = {"CaFile": str(site.disk / "cert.pem")}
    with subprocess.Popen([*site.inside, "env", "-C", site.disk, sys.executable, "-c", SERVER], stdout=-1) as server:
        try:
            server.stdout.readline()
            for url, values, expected in (
                ("http://127.0.0.1/302", {}, ""),
                ("http://127.0.0.1/503", {}, "HTTP status 503"),
                ("http://127.0.0.1/401", {"ExpectStatus": "200, 401"}, ""),
                ("http://127.0.0.1/200", {"ExpectText": "ready"}, "does not contain 'ready'"),
                ("http://127.0.0.1/trickle", {"Timeout": 200}, "did not respond within 200 ms"),
                ("https://127.0.0.1/200", {}, "signed certificate"),
                ("https://127.0.0.1/200", trusted, "mismatch"),
                ("https://127.0.0.1/200", {**trusted, "HostName": "web.test", "ExpectText": "web.test"}, ""),
                ("https://127.0.0.1/200", {"VerifyCertificate": 0}, ""),
            ):
                resource = check(site, "http", url, **values)
                if expected:
                    assert expected in site.fails(resource)
                else:
                    site.offline(site.online(resource))
            resource = site.online(check(site, "tcp", "80"))
        finally:
            server.kill()
    assert "127.0.0.1:80: Connection" in site.failure(resource)


def test_one_ping_reply_is_enough(site):
    site.online(check(site, "ping", f"10.77.0.99,{FIRST}"))
    site.online(check(site, "ping", "::1"))
    assert "did not reply" in site.fails(check(site, "ping", "10.77.0.99", Timeout=200))


def test_an_exit_is_noticed_before_the_next_interval(site):
    program = site.disk / f"{site.disk.name}-long-name"
    program.symlink_to("/bin/sleep")
    with subprocess.Popen([program, "600"]) as process:
        try:
            site.offline(site.online(check(site, "process", f"{program} 600")))
            assert "only 1 of 2" in site.fails(check(site, "process", program.name, MinProcesses=2))
            resource = site.online(check(site, "process", program.name, Interval=3_600_000))
        finally:
            process.kill()
        assert "no process matches" in site.failure(resource)  # It is a zombie now.


def test_a_lost_carrier(site):
    assert "no network interface near" in site.fails(check(site, "link", "near"))
    site.run("sh", "-ec", "ip link add near up type veth peer name far; ip link set far up")
    resource = site.online(check(site, "link", "near", StartPeriod=30_000))
    site.run("ip", "link", "set", "far", "down")
    assert site.failure(resource) == "the link of near is down"


@needs_freezer
def test_an_attempt_that_times_out_while_suspended_does_not_count(site):
    hang, pid, broken = (site.disk / name for name in ("hang", "pid", "broken"))
    line = f"sh -c 'if rm {hang}; then echo $$ >{pid}; sleep 600; fi; test ! -e {broken}'"
    resource = site.online(replace(check(site, "command", line, Timeout=4_000), suspend_ms=600_000))
    hang.touch()
    wait_until(lambda: pid.exists() and pid.read_text(), "an attempt hangs")
    site.driver.suspend(resource, budget_ms=BUDGET_MS)
    wait_until(lambda: not Path("/proc", pid.read_text().strip()).exists(), "the attempt has timed out")
    assert site.driver.resume(resource, epoch=1).state is ResourceState.ONLINE
    broken.touch()
    assert "exited with status 1" in site.failure(resource)
