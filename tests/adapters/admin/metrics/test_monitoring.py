"""The shipped Prometheus and Grafana files, tested with the real tools."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import pytest
import yaml

from clussvc.admin.metrics.server import MetricsServer
from clussvc.admin.packages.manifest import Manifest
from tests.adapters.admin.metrics.test_server import add, ask
from tests.cli.fake_access import FakeAccess
from tests.ports import free_port

SHIPPED = Path(__file__).resolve().parents[4] / "packaging" / "monitoring"
ALERTS, DASHBOARD = SHIPPED / "alerts.yml", SHIPPED / "dashboard.json"

needs_prometheus = pytest.mark.skipif(shutil.which("promtool") is None, reason="needs the package prometheus")


def panels() -> list[dict]:
    return json.loads(DASHBOARD.read_text())["panels"]


def expressions() -> list[str]:
    """Return all PromQL expressions of the alerts and the dashboard."""
    rules = yaml.safe_load(ALERTS.read_text())["groups"][0]["rules"]
    return [rule["expr"] for rule in rules] + [each["expr"] for panel in panels() for each in panel["targets"]]


def promtool(*words: object) -> None:
    done = subprocess.run(["promtool", *map(str, words)], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@needs_prometheus
def test_alerts_fire_when_they_should():
    promtool("check", "rules", ALERTS)
    promtool("test", "rules", Path(__file__).with_name("alerts.test.yml"))


@needs_prometheus
def test_dashboard_expressions_are_valid(tmp_path):
    rules = [{"record": f"panel:{place}", "expr": each} for place, each in enumerate(expressions())]
    (tmp_path / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "all", "rules": rules}]}))
    promtool("check", "rules", "--lint=none", tmp_path / "rules.yml")


def test_expressions_use_only_existing_metrics(monkeypatch):
    monkeypatch.setattr(Manifest, "has_type", lambda *_: True)  # An exporter runs only if its types are in use.
    access = FakeAccess()
    add(access, "WEB", "SITE")
    server = MetricsServer(access, "127.0.0.1", 0)
    server.start()
    try:
        told = set(re.findall(r"^# TYPE (clussvc_\w+) ", ask(server, "/metrics")[1], re.MULTILINE))
    finally:
        server.stop()
    asked = {name for each in expressions() for name in re.findall(r"(?<![:\w])clussvc_\w+", each)}
    assert len(asked) > 10 and asked <= told


@needs_prometheus
def test_a_real_prometheus(tmp_path):
    """Prometheus scrapes a node without errors and answers every panel, and a group that is down raises an alert."""
    access = FakeAccess()
    add(access, "WEB", "SITE")
    access.failing = {"SITE"}
    access.settle()
    server = MetricsServer(access, "127.0.0.1", 0)
    server.start()
    port = free_port()
    example = yaml.safe_load((SHIPPED / "prometheus.yml").read_text())
    example["global"] = {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"}
    example["scrape_configs"][0] |= {
        "scrape_interval": "1s",
        "static_configs": [{"targets": [f"127.0.0.1:{server.port}"]}],
    }
    example["rule_files"] = [str(ALERTS)]
    (tmp_path / "prometheus.yml").write_text(yaml.safe_dump(example))
    words = ("--config.file=prometheus.yml", "--storage.tsdb.path=data", f"--web.listen-address=127.0.0.1:{port}")
    with (tmp_path / "log").open("w") as log:
        prometheus = subprocess.Popen(["prometheus", *words], cwd=tmp_path, stdout=log, stderr=log)
    try:
        target = until(lambda: [each for each in get(port, "targets")["activeTargets"] if each["health"] != "unknown"])
        assert (target[0]["health"], target[0]["lastError"]) == ("up", "")
        pending = until(lambda: get(port, "alerts")["alerts"])
        assert ("ClussvcGroupNotOnline", "WEB") in {
            (each["labels"]["alertname"], each["labels"].get("group")) for each in pending
        }
        for panel in panels():
            for asked in panel["targets"]:
                answer = get(port, "query", query=asked["expr"].replace("$cluster", "DEMO"))
                empty_is_good = panel["title"].startswith(("Group owners", "Resource failures", "PostgreSQL"))
                assert answer["result"] or empty_is_good, panel["title"]
    finally:
        prometheus.terminate()
        prometheus.wait(30)
        server.stop()


def get(port: int, what: str, **asked: str) -> dict:
    address = f"http://127.0.0.1:{port}/api/v1/{what}?{urllib.parse.urlencode(asked)}"
    with urllib.request.urlopen(address, timeout=10) as answer:
        return json.load(answer)["data"]


def until(look):
    """Poll until the function returns something truthy, and return that."""
    end_s = time.monotonic() + 60
    while time.monotonic() < end_s:
        try:
            found = look()
        except urllib.error.HTTPError as refusal:
            refusal.close()
            found = None
        except OSError:
            found = None
        if found:
            return found
        time.sleep(0.2)
    raise AssertionError("nothing was found in time")
