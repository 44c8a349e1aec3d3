"""Deployments on real nodes: a stored release that does not run yet, a clean revert, and a renamed listener."""

from __future__ import annotations

import json
import sys

from tests.waiting import wait_until

SERVER = """
import http.server, os, signal, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(500 if sys.argv[1] == "bad" else 200)
        self.end_headers()
def stop_slowly(*_):
    time.sleep(0.5)  # A successor that starts too early finds the port taken.
    os._exit(0)
signal.signal(signal.SIGTERM, stop_slowly)
server = http.server.socketserver.TCPServer
server.allow_reuse_address = True
listening = server(("127.0.0.1", 8093), Handler)
with open(sys.argv[2], "a") as starts:
    print(sys.argv[1], file=starts)
listening.serve_forever()
"""


def test_a_deployment_starts_from_what_runs_and_replaces_a_renamed_listener(formed, directory):
    starts = directory / "starts"
    (directory / "server.py").write_text(SERVER)

    def file(name, release):
        back = {
            "CommandLine": [sys.executable, str(directory / "server.py"), release, str(starts)],
            "ReadinessCheck": "tcp://127.0.0.1:8093",
            "ConfigFiles": {str(directory / "release"): {"content": release}},
        }
        front = {"CommandLine": "sleep 999", "ReadinessCheck": "http://127.0.0.1:8093/", "StartTimeout": "3s"}
        resources = {
            name: {"Type": "Generic Application", "Parameters": back},
            "front": {
                "Type": "Generic Application",
                "Dependencies": [name],
                "Parameters": front | {"CheckInterval": 100},
            },
        }
        (directory / "app.yaml").write_text(
            json.dumps({"groups": {"APP": {"MinHealthyTime": 1, "Resources": resources}}})
        )
        return str(directory / "app.yaml")

    def run(*words, status=0):
        done = formed.lab[1].cluster(*words)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def check_serves(release):
        assert starts.read_text().split()[-1] == release
        assert (directory / "release").read_text().strip() == release
        run("status", "APP", "--check")

    run("config", "apply", file("back", "v1"), "--force")
    run("group", "start", "APP", "--wait")
    for release, status, serving in (("bad", 1, "v1"), ("v2", 0, "v2")):
        run("config", "apply", file("back", release), "--force")
        wait_until(lambda: "restart is needed" in run("resource", "show", "back"))
        run("deploy", file("back", release), status=status)
        check_serves(serving)

    assert "back on its previous revision" in run("deploy", file("api", "bad"), "--prune", status=1)
    check_serves("v2")
    assert "stop back, start api" in run("deploy", file("api", "v3"), "--prune", "--dry-run")
    run("deploy", file("api", "v3"), "--prune")
    check_serves("v3")
    assert "Address already in use" not in run("logs", "APP")
    run("deploy", "rollback", "APP")
    check_serves("v2")
    run("group", "delete", "APP", "--force")
