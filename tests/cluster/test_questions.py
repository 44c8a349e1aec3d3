"""The questions of docs/tasks/explain-and-simulate.md, each asked of real nodes after what it is about has happened."""

from __future__ import annotations

import json
import re
import shlex
import time
import zipfile
from contextlib import contextmanager
from functools import partial
from xml.etree import ElementTree

import pytest

from clussvc.model.log_lines import stamp
from laboratory.formation import typed
from laboratory.lab import eventually
from tests.waiting import wait_until

SCRIPT = "def is_alive(resource): return True\nlooks_alive = is_alive\n"


@contextmanager
def service(cluster, name, kind, *values):
    """A group with the one resource NAME App."""
    cluster.command("group", name, "/create")
    cluster.command("res", f"{name} App", "/create", f"/group:{name}", f"/type:{kind}", "/priv", *values)
    try:
        yield f"{name} App"
    finally:
        cluster.command("group", name, "/offline", "/wait:60")
        cluster.command("res", f"{name} App", "/delete")
        cluster.command("group", name, "/delete")


@pytest.mark.parametrize(
    ("fault", "truth"),
    [("crash", "its machine was started anew"), ("mute", "NODE1 was not dead"), ("kill_service", "NODE1 ran on")],
)
def test_why_did_it_move_and_what_became_of_the_node(cluster, fault, truth):
    first, second, _ = cluster.lab.nodes
    then = stamp(time.time_ns() // 1_000_000)
    getattr(first, fault)()
    cluster.wait_group(second.name, on=second)
    told = cluster.command("explain", "WEB", "/last", on=second)
    assert "Node NODE1 went down" in told and "moved from NODE1 to NODE2" in told, told
    assert "nobody knows yet" in told and "Resource WEB IP is online on NODE2" in told, told
    missed_s = float(re.search(r"Clients missed WEB for about ([\d.]+) s", told)[1])
    assert missed_s >= (0 if fault == "kill_service" else 1.2)
    assert "may not be switched off" in cluster.command("explain", "NODE3", on=second)

    cluster.put_in_order()
    assert truth in cluster.command("explain", "NODE1", "/last", on=second)
    told = cluster.command("explain", "WEB", f"/at:{then[11:]}", on=second)
    assert "WEB was online, on NODE1" in told and truth in told, told


def test_why_not_online_who_changed_this_and_did_that_do_it(cluster):
    with service(cluster, "BILLING", "Generic Application", "CommandLine=sleep 1000") as app:
        cluster.command("group", "BILLING", "/online", "/wait:60")
        cluster.command("group", "WEB", "/prop", "Description=innocent")
        cluster.command("res", app, "/fail")
        wait_until(lambda: "Clients missed" in cluster.command("explain", "BILLING", "/last"), "it is back")
        assert "Nothing of BILLING was changed" in cluster.command("explain", "BILLING", "/last")

        cluster.command("res", app, "/priv", "CommandLine=sleeep 1000", "/reason:CHG-17")
        cluster.command("res", app, "/fail")
        wait_until(lambda: "there is no program 'sleeep'" in cluster.command("explain", "BILLING"), "it says why")
        assert "cluster group BILLING /online" in cluster.command("explain", app)
        assert "changed CommandLine of BILLING App" in cluster.command("explain", "BILLING", "/last")
        # Its exit code is about what other tests have done to this cluster, too.
        diagnose = partial(typed, cluster.lab[1].socket, ["diagnose"])
        wait_until(lambda: "BILLING App fails again and again" in diagnose().stdout, "it is a pattern")

        told = cluster.command("explain", app, "/changes").splitlines()[0]
        assert "from 'sleep 1000' to 'sleeep 1000'" in told and "CHG-17" in told
        cluster.command(*shlex.split(told.partition("Undo: cluster ")[2]))
        wait_until(lambda: "is online on" in cluster.command("explain", app), "the way back works")


def test_why_not_there_why_not_home_and_is_all_well(cluster):
    first, second, third = cluster.lab.nodes
    for node, more in ((first, ""), (second, "# edited")):
        node.run("sh", "-c", 'printf %s "$0" >/run/app.py', SCRIPT + more)
    with service(cluster, "MAIL", "Generic Script", "ScriptFilepath=/run/app.py"):
        cluster.command("group", "MAIL", "/setowners:NODE1,NODE2")
        cluster.command("group", "MAIL", "/online:NODE1", "/wait:60")
        cluster.command("group", "MAIL", "/moveto:NODE2", "/reason:CHG-18", "/wait:60")
        assert "/run/app.py cannot be read" in cluster.command("explain", "MAIL", "/node:NODE3")
        assert "NODE1 can take it" in cluster.command("explain", "MAIL", "/node:NODE1")
        told = cluster.command("explain", "MAIL")
        assert "CHG-18" in told and "To bring it home: cluster group MAIL /moveto:NODE1" in told

        told = cluster.command("explain", on=third)
        assert "groups are online" in told and "MAIL App cannot run on NODE3" in told, told
        assert "MAIL App is another one on NODE1 than on NODE2" in told
        assert typed(first.socket, ("validate", "MAIL")).returncode == 13

        assert typed(third.socket, ("group", "MAIL", "/delete")).returncode
        assert "asked for Group.delete 'MAIL'" in cluster.command("explain", "MAIL", "/refusals")


def test_may_i_switch_it_off_and_what_if_the_switch_dies(cluster):
    told = cluster.command("explain", "NODE1")
    assert "may be switched off" in told and "WEB to NODE2" in told and "not every other node may fail" in told, told
    told = cluster.command("explain", "Cluster Network 1")
    assert "clients would not reach WEB" in told and "no node would hold quorum" in told, told


def test_a_template_says_what_is_missing_where(cluster):
    made = cluster.command("group", "NEW", "/create", "/template:application", "address=10.77.0.209/24", "program=nope")
    assert re.findall(r"NEW Program cannot run on (\w+): there is no program nope", made) == ["NODE1", "NODE2", "NODE3"]
    for words in (("res", "NEW Program"), ("res", "NEW IP"), ("group", "NEW")):
        cluster.command(*words, "/delete")


def test_stress_under_a_trace_and_a_hook(cluster):
    told = cluster.lab.folder / "told"
    told.touch()
    cluster.command("log", "/trace:resources,log,commands")
    cluster.command("/priv", f"NotifyProgram=sh -c '(cat; echo) >>{told}'", "NotifyEvents=group.moved")
    try:
        with service(cluster, "DRILL", "Generic Application", "CommandLine=sleep 1000"):
            cluster.command("group", "DRILL", "/online:NODE1", "/wait:60")
            assert "Add /yes" in typed(cluster.lab[1].socket, ("stress", "DRILL")).stderr
            report = cluster.command("stress", "DRILL", "/seconds:0", "/yes")
            assert all(each in report for each in ("fail DRILL App", "offline and online", "move to NODE3")), report

        def moves():
            events = (each for line in told.read_text().split("\n")[:-1] for each in json.loads(line)["events"])
            return [each["node"] for each in events if "stress test" in each["message"]]

        eventually(lambda: len(moves()) >= 3, "the hook is told", timeout_s=60)
        assert sorted(moves()) == ["NODE1", "NODE2", "NODE3"]
    finally:
        cluster.command("log", "/trace:off")
        cluster.command("/priv:NotifyProgram,NotifyEvents", "/usedefault")
    traced = re.findall(r"(NODE\d) DBG .*BringOnline.*DRILL App \(", cluster.command("log"))
    assert traced[-1] == "NODE1" and set(traced[-3:]) == {"NODE1", "NODE2", "NODE3"}


def test_logs_as_files_and_an_archive_without_secrets(cluster, tmp_path):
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
