"""Fencing (STONITH) of nodes that cannot stop their resources, with fence agents that power off lab machines.

The agents run on the nodes and reach the *power strip* through files in a directory, which stands for a separate
management network. An agent writes a request, and the strip, a thread of the test, executes it.
"""

from __future__ import annotations

import os
import signal
import stat
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import GROUP, STEP_TIMEOUT_S, GroupState
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

pytestmark = pytest.mark.suite("services")

AGENT = r"""#!/bin/sh
# Test fence agent. plug is the power strip's directory, and ip is the machine's name.
while IFS= read -r line; do
    case "$line" in
        action=*) action=${line#action=};;
        plug=*) plug=${line#plug=};;
        ip=*) machine=${line#ip=};;
    esac
done
[ -e "$plug/broken" ] && { echo "the power strip does not answer" >&2; exit 1; }
case "$action" in
    off) echo x > "$plug/$machine.ask"
        while [ "$(cat "$plug/$machine.state" 2>/dev/null)" != off ]; do sleep 0.05; done;;
    on) rm -f "$plug/$machine.state";;
    status) [ "$(cat "$plug/$machine.state" 2>/dev/null)" = off ] && exit 2; exit 0;;
    metadata) cat <<XML
<?xml version="1.0" ?>
<resource-agent name="fence_strip" shortdesc="Power strip of the tests">
<parameters>
<parameter name="action" required="1" /><parameter name="plug" required="1" /><parameter name="ip" required="1" />
</parameters>
<actions><action name="off" /><action name="on" /><action name="status" /><action name="metadata" /></actions>
</resource-agent>
XML
    ;;
esac
"""


class PowerStrip:
    """Powers off lab machines at the request of a fence agent."""

    def __init__(self, cluster: Cluster) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="strip-", dir=cluster.lab.directory))
        self.agent = self.directory / "fence_strip"
        self.agent.write_text(AGENT)
        self.agent.chmod(self.agent.stat().st_mode | stat.S_IXUSR)
        self.switched: list[str] = []
        self._nodes = cluster.lab.nodes
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._work)
        self._thread.start()

    def _work(self) -> None:
        while not self._over.wait(0.02):
            for node in self._nodes:
                request = self.directory / f"{node.name}.ask"
                if not request.exists():
                    continue
                request.unlink()
                if node.up:
                    node.crash()
                    self.switched.append(node.name)
                (self.directory / f"{node.name}.state").write_text("off\n")

    def breaks(self) -> None:
        """Make all further agent calls fail."""
        (self.directory / "broken").touch()

    def close(self) -> None:
        """Stop the strip's thread."""
        self._over.set()
        self._thread.join()


@pytest.fixture
def strip(cluster: Cluster) -> Iterator[PowerStrip]:
    """A power strip with a fence device for every node, and with fencing required."""
    made = PowerStrip(cluster)
    for node in cluster.lab.nodes:
        cluster.command(
            *("fence", f"STRIP {node.name}", "/create", f"/node:{node.name}", f"/agent:{made.agent}"),
            *("/prop", "Timeout=15000", "/priv", f"plug={made.directory}", f"ip={node.name}"),
        )
    cluster.command("/prop", "FencingRequired=1", "FencingDelay=1")
    cluster.wait_caught_up()
    yield made
    made.close()
    up = next(node for node in cluster.lab.nodes if node.service() is not None)
    for node in cluster.lab.nodes:
        cluster.command("fence", f"STRIP {node.name}", "/delete", on=up)
    cluster.command("/prop", "FencingRequired=0", "FencingDelay=5", on=up)


def stop_processes(node: Node) -> None:
    """Pause the service and its monitors. Their resources keep running, and nothing on the machine can stop them."""
    node.freeze_service()
    for monitor in node.monitors():
        os.kill(monitor, signal.SIGSTOP)


def wait_failover(cluster: Cluster, lost: Node, *, on: Node) -> None:
    """Wait until the group is online on any survivor. The preferred one is passed over if its readiness check timed
    out, which happens on a busy machine.
    """
    wanted = [GroupState(node=node.name, state="Online") for node in cluster.lab.nodes if node is not lost]
    eventually(lambda: cluster.group(on=on) in wanted, f"{GROUP} is online on a survivor", timeout_s=STEP_TIMEOUT_S)


def test_a_node_with_paused_monitors_is_fenced_before_failover(cluster: Cluster, strip: PowerStrip) -> None:
    """The application keeps running without its monitor. The fixture verifies that it never ran twice."""
    first, second, _ = cluster.lab.nodes
    stop_processes(first)
    wait_failover(cluster, first, on=second)
    assert strip.switched == [first.name]
    assert "fence device STRIP NODE1 powered it off" in cluster.command("events", on=second)


def test_manual_fencing(cluster: Cluster, strip: PowerStrip) -> None:
    """A healthy node is fenced by command, and its groups move immediately."""
    first, second, _ = cluster.lab.nodes
    assert "responds to node 'NODE2'" in cluster.command("fence", "STRIP NODE1", "/test", on=second)
    cluster.command("node", first.name, "/fence", on=second)
    assert strip.switched == [first.name]
    wait_failover(cluster, first, on=second)
    wanted = [f"STRIP NODE1 {what} node NODE1" for what in ("is about to switch off", "switched off", "switched on")]
    eventually(
        lambda: all(each in cluster.command("events", on=second) for each in wanted), "each power action is recorded"
    )


def test_a_node_without_quorum_cannot_fence(cluster: Cluster, strip: PowerStrip) -> None:
    """Fencing is refused both during its lease and afterwards. Its own device is miswired, so that it keeps running."""
    first, second, third = cluster.lab.nodes
    cluster.command("fence", "STRIP NODE3", "/priv", "ip=nothing")
    cluster.command("/prop", "FencingRequired=0")
    third.mute()
    for target in (first, second):
        refused = third.cluster("node", target.name, "/fence")
        assert refused.returncode and "Nothing was changed" in refused.stdout + refused.stderr
    assert strip.switched == []


def test_failed_fencing_is_reported_and_confirmdown_ends_the_wait(cluster: Cluster, strip: PowerStrip) -> None:
    """When required fencing fails, nothing moves until an administrator confirms that the node is down."""
    first, second, third = cluster.lab.nodes
    strip.breaks()
    first.crash()

    def output() -> bool:
        return "could not be fenced" in second.cluster("node").stderr

    eventually(output, "the failure is shown by 'cluster node'", timeout_s=60)
    shown = second.cluster("node").stderr
    assert "the power strip does not answer" in shown
    assert "cluster node confirm-down NODE1" in shown
    time.sleep(2)
    assert cluster.group(on=second) == GroupState(node=first.name, state="Unknown"), f"{GROUP} moved"
    assert cluster.group_footprint(second) == cluster.group_footprint(third) == []
    cluster.command("node", first.name, "/confirmdown", "/yes", on=third)
    wait_failover(cluster, first, on=second)
    (strip.directory / "broken").unlink()


def test_a_node_reports_a_watchdog_that_it_cannot_open(cluster: Cluster) -> None:
    """The node list shows the warning, and the service runs anyway."""
    third = cluster.lab[3]
    written = third.config.read_text()
    third.config.write_text(written.replace("self_fence = []", 'self_fence = ["watchdog:/dev/no-watchdog"]'))
    assert third.config.read_text() != written
    try:
        third.stop_service()
        third.wait_service_exit()
        third.start_service()
        cluster.wait_all_up()
        shown = third.cluster("node").stderr
        assert "self-fencing by the watchdog /dev/no-watchdog is not reliable" in shown
        assert "load its driver" in shown
    finally:
        third.config.write_text(written)
        third.stop_service()
        third.wait_service_exit()


STUCK = """
import os, time
def online(resource): open("/run/stuck", "w").close()
def looks_alive(resource): return os.path.exists("/run/stuck")
is_alive = looks_alive
def offline(resource): os.unlink("/run/stuck")
def terminate(resource):
    while os.path.exists("/run/stuck"): time.sleep(1)
"""


@pytest.mark.parametrize("fault", ["isolated", "service killed"])
def test_a_node_reports_why_it_self_fenced(cluster: Cluster, fault: str) -> None:
    """One of its resources fails to stop. The service or the monitor fences the machine, whichever is first."""
    third, strip = cluster.lab[3], PowerStrip(cluster)
    written, script = third.config.read_text(), strip.directory / "stuck.py"
    try:
        script.write_text(STUCK)
        third.config.write_text(
            written.replace("self_fence = []", f'self_fence = ["/usr/bin/touch {strip.directory}/NODE3.ask"]')
        )
        third.stop_service()
        third.wait_service_exit()
        cluster.reset()
        cluster.command("group", "STUCK", "/create")
        cluster.command(
            "res", "DB", "/create", "/group:STUCK", "/type:Generic Script", "/priv", f"ScriptFilepath={script}"
        )
        cluster.command("group", "STUCK", "/on:NODE3", "/wait:60")
        if fault == "isolated":
            third.mute()
        else:
            third.kill_service()
        eventually(lambda: strip.switched, "the node self-fences")
    finally:
        strip.close()
        third.config.write_text(written)
    cluster.reset()
    output = cluster.command("explain", third.name)
    cluster.command("group", "STUCK", "/off", "/wait:60")
    cluster.command("res", "DB", "/delete")
    cluster.command("group", "STUCK", "/delete")
    assert " self-fenced" in output and "DB" in output, output
