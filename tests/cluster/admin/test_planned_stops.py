"""The contract of planned stops, for each command: dependents stop first and cleanly, and a kill is reported."""

import json
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.commands.services.running import STATUS_KILLED
from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Lab, environment
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.docs.pages import text_at
from tests.waiting import wait_until

COMMANDS = {
    ("group", "offline"): "group G /offline /wait",
    ("group", "restart"): "group G /restart /wait",
    ("group", "moveto"): "group G /moveto:NODE2 /wait",
    ("group", "delete"): "group G /delete /withresources",
    ("resource", "offline"): "res Store /offline /wait",
    ("resource", "disable"): "res Store /disable /wait",
    ("resource", "restart"): "res Store /restart /wait",
    ("resource", "delete"): "res Stuck /delete",
    ("cluster", "apply"): "/apply:{directory}/empty.yaml /prune /yes",
    ("node", "drain"): "node NODE1 /drain /wait",
    ("node", "stop"): "node NODE1 /stop /wait",
    ("cluster", "shutdown"): "/shutdown /yes",
}
KEEP_RUNNING = {("resource", "moveto"), ("node", "restart"), ("cluster", "restart")}
PROGRAM = """
trap "sleep $2; echo $1 >>$0.stopped; exit" TERM
touch $0.$1
while :; do sleep 1; done
"""
DUMMY_UPS = Path("/lib/nut/dummy-ups")


@pytest.fixture(scope="module")
def formed(directory):
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        (directory / "empty.yaml").write_text("groups: {}")
        yield cluster


@pytest.fixture
def running(formed, tmp_path):
    """The group G on NODE1. App and Stuck depend on Store, and Stuck needs longer than its timeout."""
    formed.repair()
    run_cli(formed.lab[1].socket, ("group", "G", "/delete", "/withresources"))
    (tmp_path / "app").write_text(PROGRAM)
    resources = {
        name: {"Type": "Generic Application", "Parameters": {"CommandLine": f"sh {tmp_path}/app {name} {needs_s}"}}
        for name, needs_s in (("Store", 0), ("App", 3), ("Stuck", 30))
    }
    (tmp_path / "g.yaml").write_text(json.dumps({"groups": {"G": {"Resources": resources}}}))
    formed.command(f"/apply:{tmp_path}/g.yaml", "/yes")
    for name in ("App", "Stuck"):
        formed.command("res", name, "/adddep:Store")
    formed.command("group", "G", "/online:NODE1", "/wait:60")
    formed.command("res", "Stuck", "/prop", "PendingTimeout=2000")
    wait_until(lambda: all((tmp_path / f"app.{name}").exists() for name in resources), "the programs handle signals")
    yield formed
    run_cli(formed.lab[1].socket, ("node", "NODE1", "/resume"))


def test_every_command_that_stops_resources_is_listed():
    verbs = {verb for _, verb in COMMANDS}
    offered = {(kind, option.name) for kind, _ in COMMANDS for option in OBJECTS[kind].options if option.name in verbs}

    assert offered - KEEP_RUNNING == set(COMMANDS)


@pytest.mark.parametrize("command", COMMANDS, ids="-".join)
def test_the_stop_is_clean_and_the_kill_is_reported(running, directory, tmp_path, command):
    done = run_cli(running.lab[1].socket, COMMANDS[command].format(directory=directory).split())

    assert "Resource Stuck was killed during a planned stop on NODE1" in done.stdout, done
    assert (done.returncode, done.stdout.count("was killed")) == (STATUS_KILLED & 0xFF, 1)
    if command != ("resource", "delete"):
        assert (tmp_path / "app.stopped").read_text().split() == ["App", "Store"]
    for node in {"stop": [running.lab[1]], "shutdown": running.lab.nodes}.get(command[1], ()):
        node.wait_service_exit()


def nut_files(directory, server, role):
    """Return NUT's files with the manual's settings. A marker file stands for the power-off."""
    page = text_at("operations/maintenance.md#power-off-with-a-ups")
    script, monitor, driver = map(textwrap.dedent, re.findall(r"```\w+\n(.*?) *```", page, re.DOTALL))
    stop, power_off = script.strip().rsplit("\n", 1)
    assert power_off == "systemctl poweroff"
    assert "/usr/local/sbin/cluster-poweroff" in monitor
    return {
        "cluster-poweroff": f"{stop}\ncp {directory.parent}/app.stopped {directory}/off\n",
        "wall": "#!/bin/sh\ncat\n",
        "upsmon.conf": f"MONITOR ups@{server} 1 mon secret {role}\nPOLLFREQ 1\nPOLLFREQALERT 1\nFINALDELAY 0\n"
        f"POWERDOWNFLAG {directory}/killpower\n{monitor.replace('/usr/local/sbin', str(directory))}",
        "ups.conf": f"[ups]\ndriver = dummy-ups\nport = ups.seq\n{driver}",
        "ups.seq": "ups.status: OL\nbattery.runtime: 900\n",
        "upsd.conf": f"LISTEN {server}\n",
        "upsd.users": "[mon]\npassword = secret\nupsmon primary\n",
    }


@pytest.mark.skipif(not DUMMY_UPS.exists(), reason="needs the package nut-server")
def test_a_low_battery_stops_the_cluster_and_it_returns_with_the_power(running, tmp_path):
    nodes = running.lab.nodes
    for node in nodes:
        own, is_primary = tmp_path / node.name, node is nodes[1]
        own.mkdir()
        for name, text in nut_files(own, nodes[1].address, "primary" if is_primary else "secondary").items():
            (own / name).write_text(text)
            (own / name).chmod(0o700)
        paths = dict.fromkeys(("NUT_CONFPATH", "NUT_STATEPATH", "NUT_ALTPIDPATH"), str(own))
        env = environment(
            PATH=f"{own}:{Path(sys.executable).parent}:/usr/sbin:/usr/bin", CLUSSVC_SOCKET=str(node.socket), **paths
        )
        server = f"{DUMMY_UPS} -a ups -u root; /lib/nut/upsd -u root; " if is_primary else ""
        line = f"exec >{own}/log 2>&1; {server}/lib/nut/upsmon -p -D &"
        subprocess.run(node.enter("sh", "-ec", line), env=env, check=True, timeout=60)

    (tmp_path / "NODE2/ups.seq").write_text("ups.status: OB\nbattery.runtime: 500\n")

    for node in nodes:
        off = tmp_path / node.name / "off"
        wait_until(lambda off=off: off.exists() and off.read_text(), f"{node.name} powers off", limit_s=120)
        assert off.read_text().split() == ["App", "Store"]
        node.wait_service_exit()
        node.crash()
    running.repair()
    wait_until(lambda: "Online" in running.command("group", "G"), "the group runs again")


def test_a_restarted_interface_fails_no_resource(formed):
    formed.repair()
    formed.create_web_group(failback=False)
    node = formed.lab[1]
    own = f"address add {node.address}/24 dev eth0"

    node.run(
        "sh", "-ec", f"ip address flush dev eth0; ip link set eth0 down; ip {own}; ip link set eth0 up"
    ).check_returncode()

    log = node.data / "service.log"
    wait_until(lambda: "has been added again" in log.read_text(), "the group's address is back")
    assert "resource.failed" not in log.read_text()


def test_a_node_without_its_address_says_so_first(formed):
    formed.repair()
    node = formed.lab[3]
    node.stop_service()
    node.wait_service_exit()
    formed.lab.node_ip(node, "address flush dev eth0")
    node.start_service()

    missing = f"does not have the address {node.address}"
    wait_until(lambda: missing in node.cluster("status").stdout, "the status names the address", limit_s=120)
    assert "Check the power" not in node.cluster("status").stdout
    assert [name for name in ("explain", "diagnose") if missing not in node.cluster(name).stdout] == []
    formed.lab.node_ip(node, f"address add {node.address}/24 dev eth0")
    formed.wait_all_up()
