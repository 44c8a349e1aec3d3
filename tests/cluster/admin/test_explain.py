"""``cluster explain`` on real nodes: each question that it answers, after its event."""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import time
import zipfile
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

import pytest

from clussvc.model.service_log.lines import stamp
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import eventually
from tests.cluster.quorum.test_missed_outages import outages
from tests.waiting import wait_until

SCRIPT = "def is_alive(resource): return True\nlooks_alive = is_alive\n"
WEB_SERVER = Path(__file__).parents[3] / "resource_scripts" / "web_server.py"


@contextmanager
def service(cluster, name, kind, *values):
    """Create a temporary group with the single resource "NAME App"."""
    cluster.command("group", name, "/create")
    cluster.command("res", f"{name} App", "/create", f"/group:{name}", f"/type:{kind}", "/priv", *values)
    try:
        yield f"{name} App"
    finally:
        cluster.command("group", name, "/offline", "/wait:60")
        cluster.command("res", f"{name} App", "/delete")
        cluster.command("group", name, "/delete")


def downtime_s(group, explanation):
    """Return the shortest and the longest downtime that an explanation allows."""
    print(explanation)
    in_seconds = re.sub(r"\b(\d+) ms\b", lambda short: f"{int(short[1]) / 1_000} s", explanation)
    match = re.search(rf"{group} was down for (up to |between ([\d.]+)(?: s)? and )?([\d.]+) s", in_seconds)
    assert match, explanation
    return float(match[2] or 0 if match[1] else match[3]), float(match[3])


@pytest.mark.parametrize(
    ("fault", "truth"),
    [("crash", "the machine rebooted"), ("mute", "NODE1 did not crash"), ("kill_service", "NODE1 kept running")],
)
def test_explain_gives_the_cause_of_a_failover_and_the_fate_of_the_node(cluster, fault, truth):
    first, second, _ = cluster.lab.nodes
    then = stamp(time.time_ns() // 1_000_000)
    fault_s = time.monotonic()
    getattr(first, fault)()
    cluster.wait_group(second.name, on=second)
    reported = cluster.command("explain", "WEB", "/last", on=second)
    assert "Node NODE1 went down" in reported and "failed over to NODE2" in reported, reported
    assert "Resource WEB IP is online on NODE2" in reported, reported
    assert ("it is not yet known" in reported) == (fault != "kill_service"), reported
    shortest_s, longest_s = downtime_s("WEB", reported)
    assert shortest_s <= time.monotonic() - fault_s and longest_s >= (0 if fault == "kill_service" else 1.2), reported
    assert "cannot be shut down safely" in cluster.command("explain", "NODE3", on=second)

    cluster.reset()
    assert truth in cluster.command("explain", "NODE1", "/last", on=second)
    reported = cluster.command("explain", "WEB", f"/at:{then[11:]}", on=second)
    # The node may have sent its last heartbeat before that moment.
    assert re.search("WEB (was online on NODE1|may have been down)", reported) and truth in reported, reported


def test_a_power_loss_of_all_nodes_is_in_the_history_with_its_duration(cluster):
    since, last_s = stamp(time.time_ns() // 1_000_000), time.monotonic()
    for node in cluster.lab.nodes:
        node.crash()
    off_s = time.monotonic()
    time.sleep(3)  # The outage itself.
    middle = stamp(time.time_ns() // 1_000_000)
    dark_s = time.monotonic() - off_s
    cluster.reset()
    events = partial(cluster.command, "events", f"/since:{since}")
    wait_until(lambda: events("/kind:node.outage").count("lost power") == 3, "every node has reported its outage")
    assert events("/kind:cluster.outage").count("no node had quorum") == 1

    reported = cluster.command("explain", "WEB", f"/at:{middle}")
    assert re.search(r"WEB (was|may have been) down\.", reported) and "last sign of life" in reported, reported
    shortest_s, longest_s = downtime_s("WEB", reported)
    assert shortest_s <= time.monotonic() - last_s and dark_s <= longest_s, reported
    assert "was down completely" in run_cli(cluster.lab[1].socket, ["diagnose", f"/since:{since}"]).stdout
    answer = cluster.query("events", "/availability", "/object:WEB", f"/since:{since}", on=cluster.lab[1])
    (web,) = answer["groups"]
    assert web["unplanned_ms"] >= 1_000 * dark_s and web["percent"] < 100 and not web["down_now"], web


def test_a_loss_of_quorum_is_explained_during_and_after_it(cluster):
    first, *others = cluster.lab.nodes
    # Both go silent at once. Between two crashes, NODE1 could lose its lease while NODE3 still answers.
    cluster.lab.switch_ip(*(f"link set {node.port} down" for node in others))
    for node in others:
        node.crash()
    explain = partial(cluster.command, "explain", "WEB")
    wait_until(lambda: "NODE1 has run no groups since" in explain("/last"), "NODE1 has stopped WEB")
    middle = stamp(time.time_ns() // 1_000_000 + 1)
    wait_until(lambda: "WEB did not run on NODE1" in explain(f"/at:{middle}"), "that moment has passed")
    assert all(f"{node.name} stopped answering NODE1" in explain("/last") for node in others[1:]), explain("/last")
    assert explain().count("is not running on NODE1") <= 1
    assert "Down now" in cluster.command("events", "/availability", "/object:WEB")

    for node in others:
        node.boot()
        node.start_service()
    cluster.wait_group(first.name, on=first)
    wait_until(lambda: "no node had quorum" in explain(f"/at:{middle}"), "the outage is in the history")
    assert re.search(r"WEB (was|may have been) down\.", explain(f"/at:{middle}"))


def test_the_downtime_of_a_hung_server_lies_within_its_bounds(cluster):
    """The server was down from the signal on, but the cluster knows only when its health check last passed."""
    with service(cluster, "SITE", "Generic Script", f"ScriptFilepath={WEB_SERVER}", "Port=8099") as app:
        cluster.command("res", app, "/prop", "IsAlivePollInterval=500")
        cluster.command("group", "SITE", "/online:NODE1", "/wait:60")
        (server,) = (each for each in cluster.lab[1].processes() if app in each.argv)
        os.kill(server.pid, signal.SIGSTOP)
        hung_ms = time.time_ns() // 1_000_000
        explain = partial(cluster.command, "explain", "SITE", "/last")
        wait_until(lambda: "SITE was down for" in explain(), "the server is back")
        (outage,) = outages(cluster.lab[1], "SITE")
        assert outage["earliest_ms"] <= hung_ms <= outage["latest_ms"], explain()
        assert downtime_s("SITE", explain())[1] >= (outage["ended_ms"] - hung_ms - 50) / 1_000
        assert re.search(r"SITE .*> ?\d", cluster.command("events", "/availability", "/object:SITE"))


def test_explain_links_a_failure_to_a_configuration_change(cluster):
    with service(cluster, "BILLING", "Generic Application", "CommandLine=sleep 1000") as app:
        cluster.command("group", "BILLING", "/online", "/wait:60")
        cluster.command("group", "WEB", "/prop", "Description=innocent")
        cluster.command("res", app, "/fail")
        wait_until(
            lambda: "BILLING was down for" in cluster.command("explain", "BILLING", "/last"), "the service is back"
        )
        assert "BILLING was not changed" in cluster.command("explain", "BILLING", "/last")
        cluster.command("group", "WEB", "/prop:Description", "/usedefault")

        cluster.command("res", app, "/priv", "CommandLine=sleeep 1000", "/reason:CHG-17")
        cluster.command("res", app, "/fail")
        wait_until(
            lambda: "there is no program 'sleeep'" in cluster.command("explain", "BILLING"), "explain reports the cause"
        )
        wait_until(
            lambda: "cluster group start BILLING" in cluster.command("explain", app), "explain gives the next step"
        )
        assert "likely cause: root changed CommandLine of BILLING App" in cluster.command("explain", "BILLING", "/last")
        # Ignore the exit code, which also reflects what other tests did to this cluster.
        diagnose = partial(run_cli, cluster.lab[1].socket, ["diagnose"])
        wait_until(lambda: "BILLING App fails repeatedly" in diagnose().stdout, "diagnose reports repeated failures")

        reported = cluster.command("explain", app, "/changes").splitlines()[0]
        assert "from 'sleep 1000' to 'sleeep 1000'" in reported and "CHG-17" in reported and "likely cause" in reported
        undone = cluster.lab[1].cluster(*shlex.split(reported.partition("Undo: cluster ")[2]))
        assert undone.returncode == 0, undone.stderr
        wait_until(
            lambda: "is online on" in cluster.command("explain", app), "the undo command has restored the resource"
        )


def test_explain_covers_placement_failback_and_overall_health(cluster):
    first, second, third = cluster.lab.nodes
    for node, more in ((first, ""), (second, "# edited")):
        node.run("sh", "-c", 'printf %s "$0" >/run/app.py', SCRIPT + more)
    with service(cluster, "MAIL", "Generic Script", "ScriptFilepath=/run/app.py"):
        cluster.command("group", "MAIL", "/setowners:NODE1,NODE2")
        cluster.command("group", "MAIL", "/online:NODE1", "/wait:60")
        cluster.command("group", "MAIL", "/moveto:NODE2", "/reason:CHG-18", "/wait:60")
        cluster.wait_caught_up()
        assert "/run/app.py cannot be read" in cluster.command("explain", "MAIL", "/node:NODE3")
        assert "NODE1 can take it" in cluster.command("explain", "MAIL", "/node:NODE1")
        reported = cluster.command("explain", "MAIL")
        assert "CHG-18" in reported and "To fail back: cluster group move MAIL NODE1" in reported

        reported = cluster.command("explain", on=third)
        assert "groups are online" in reported and "MAIL App cannot run on NODE3" in reported, reported
        assert "MAIL App differs between NODE1 and NODE2" in reported
        assert run_cli(first.socket, ("validate", "MAIL")).returncode == 13

        assert run_cli(third.socket, ("group", "MAIL", "/delete")).returncode
        assert "tried to delete group 'MAIL'" in cluster.command("explain", "MAIL", "/refusals")


def test_explain_predicts_a_node_shutdown_and_a_network_failure(cluster):
    reported = cluster.command("explain", "NODE1")
    assert (
        "can be shut down safely" in reported
        and "WEB to NODE2" in reported
        and "a second node failure can cause" in reported
    ), reported
    reported = cluster.command("explain", "Cluster Network 1")
    assert "clients would not reach WEB" in reported and "no node would hold quorum" in reported, reported


def test_a_template_reports_what_each_node_is_missing(cluster):
    made = cluster.command(
        "group",
        "NEW",
        "/create",
        "/template:application",
        f"user={os.geteuid()}",
        "address=10.77.0.209/24",
        "program=nope",
    )
    assert re.findall(r"NEW Program cannot run on (\w+): there is no program nope", made) == ["NODE1", "NODE2", "NODE3"]
    for args in (("res", "NEW Program"), ("res", "NEW IP"), ("group", "NEW")):
        cluster.command(*args, "/delete")


def test_stress_is_traced_and_reported_to_the_notification_hook(cluster):
    reported = cluster.lab.directory / "told"
    reported.touch()
    cluster.command("log", "/trace:resources,log,commands")
    cluster.command("/priv", f"NotifyProgram=sh -c '(cat; echo) >>{reported}'", "NotifyEvents=group.moved")
    try:
        with service(cluster, "DRILL", "Generic Application", "CommandLine=sleep 1000"):
            cluster.command("group", "DRILL", "/online:NODE1", "/wait:60")
            assert "Add /yes" in run_cli(cluster.lab[1].socket, ("stress", "DRILL")).stderr
            report = cluster.command("stress", "DRILL", "/seconds:0", "/yes")
            assert all(each in report for each in ("fail DRILL App", "offline and online", "move to NODE3")), report

        def moves():
            events = (each for line in reported.read_text().split("\n")[:-1] for each in json.loads(line)["events"])
            return [each["node"] for each in events if "stress test" in each["message"]]

        eventually(lambda: len(moves()) >= 3, "the hook is notified", timeout_s=60)
        assert sorted(moves()) == ["NODE1", "NODE2", "NODE3"]
    finally:
        cluster.command("log", "/trace:off")
        cluster.command("/priv:NotifyProgram,NotifyEvents,ClusterLogTrace", "/usedefault")
    traced = re.findall(r"(NODE\d) DBG .*BringOnline.*DRILL App \(", cluster.command("log"))
    assert traced[-1] == "NODE1" and set(traced[-3:]) == {"NODE1", "NODE2", "NODE3"}


def test_log_files_and_a_support_archive_without_secrets(cluster, tmp_path):
    secrets = ("db_password=hunter-one", "Source=ftp://me:hunter-two@host/", "Options=--token hunter-three")
    with service(cluster, "VAULT", "Generic Script", "ScriptFilepath=/run/none.py") as app:
        cluster.command("res", app, "/priv", *secrets)
        cluster.command("res", app, "/priv", "db_password=hunter-four")
        cluster.command("log", "/gen", f"/copy:{tmp_path}", "/span:5")
        cluster.command("log", f"/support:{tmp_path}/all.zip", "/span:5")
    assert "Group VAULT was created" in (tmp_path / "NODE3_cluster.log").read_text()
    assert re.search(r"Resource [-0-9a-f]{36} VAULT App", (tmp_path / "cluster.obj").read_text())
    with zipfile.ZipFile(tmp_path / "all.zip") as archive:
        files = {name: archive.read(name).decode() for name in archive.namelist()}
    assert "VAULT" in json.loads(files["configuration.json"])["groups"]
    assert [line for text in files.values() for line in text.splitlines() if "hunter" in line] == []
    pictures = [
        ElementTree.fromstring(each).get("aria-label") for each in re.findall("<svg.*?</svg>", files["report.html"])
    ]
    assert any("WEB Server (Online, Generic Script) needs WEB IP" in each for each in pictures)
