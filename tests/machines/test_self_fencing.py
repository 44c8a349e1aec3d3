"""``cluster self-fence`` with real resets. NODE1 has an emulated watchdog device, and NODE2 has softdog.

The tests build on each other. A machine that resets itself stays off.
"""

import os
import shlex
import signal
import subprocess
import sys
import time

import pytest

from tests.machines.forming import query, wait_nodes_up, wait_witness_open
from tests.machines.pair import wait_for

SCRIPT = """
import os, time
def online(resource):
    pass
def terminate(resource):
    while os.path.exists("/run/stuck"):
        time.sleep(1)
def looks_alive(resource):
    return True
is_alive = looks_alive
"""
SHARING = (
    "python -c 'import pathlib, clussvc.monitor.fencing.machine as m; "
    'print(m.Machine(pathlib.Path("/")).sharing_problem())\''
)


def cluster(machine, words, *, succeeds=True):
    command = [sys.executable, "-m", "cluster_cli", *shlex.split(words), "--socket", str(machine.admin_socket)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert succeeds in (None, done.returncode == 0), done.stdout + done.stderr
    return done.stdout + done.stderr


def watchdog(machine):
    """Return the kernel's state and timeout."""
    return machine.check("cd /sys/class/watchdog/watchdog0 && cat state timeout").split()


def signal_service(machine, name):
    machine.check(f"sync; kill -{name} $(pgrep -of 'bin/clussvc [r]un')")


def run_on(pair, machine):
    for node in pair.machines:
        wait_nodes_up(node, 2)
        wait_witness_open(node)

    def has_arrived():
        cluster(machine, f"group move APP {machine.name}", succeeds=None)
        return [(group["node"], group["state"]) for group in query(machine, "group APP")] == [(machine.name, "Online")]

    wait_for(has_arrived, f"APP runs on {machine.name}")


def test_nothing_is_armed_if_one_node_fails(pair):
    first, second = pair.machines
    first.check("modprobe i6300esb")
    assert "NODE2: it has no watchdog" in cluster(first, "self-fence enable --method watchdog", succeeds=False)

    second.check("modprobe softdog nowayout=1")
    assert "nowayout=0" in cluster(first, "self-fence enable --method watchdog", succeeds=False)
    assert watchdog(first)[0] == watchdog(second)[0] == "inactive"

    second.check("modprobe -r softdog && modprobe softdog soft_margin=600 && echo >/dev/watchdog")
    assert "another program holds" in cluster(first, "self-fence test --method watchdog", succeeds=False)
    second.check("printf V >/dev/watchdog")


def test_a_container_is_recognised(pair):
    assert "container" in pair["NODE1"].check(f"unshare --pid --fork --mount-proc {SHARING}")


def test_one_command_arms_all_nodes_and_the_timeout_follows_the_timing(pair):
    first, second = pair.machines
    for machine in pair.machines:
        machine.check("cat >/srv/app.py", stdin=SCRIPT)
    cluster(first, "group create APP")
    cluster(first, 'resource create APP --group APP --type "Generic Script" ScriptFilepath=/srv/app.py')
    cluster(first, "group start APP")

    print(cluster(first, "self-fence enable"))
    assert watchdog(first) == watchdog(second) == ["active", "19"]

    cluster(first, "config set TimingProfile=wan")
    wait_for(lambda: watchdog(first) == watchdog(second) == ["active", "23"], "the timeouts have followed")

    cluster(first, "self-fence disable")
    assert watchdog(first)[0] == watchdog(second)[0] == "inactive"
    cluster(first, "self-fence enable")


def test_a_pause_with_stopped_clocks_may_outlast_the_watchdog(pair):
    for machine in pair.machines:
        machine.command_emulator("stop")
    time.sleep(30)
    for machine in pair.machines:
        machine.command_emulator("cont")
    run_on(pair, pair["NODE2"])


@pytest.mark.parametrize("pause_s", [9, 18])
def test_a_pause_with_a_running_clock_resets_nothing(pair, pause_s):
    """The first one ends near the end of the release budget."""
    machine = pair["NODE2"]
    emulator = int((machine.directory / "pid").read_text())
    os.kill(emulator, signal.SIGSTOP)
    time.sleep(pause_s)
    os.kill(emulator, signal.SIGCONT)
    wait_for(lambda: watchdog(machine)[0] == "active", "the machine responds")
    run_on(pair, machine)


def test_a_monitor_that_was_running_before_uses_sysrq(pair):
    machine = pair["NODE2"]
    # A hung terminate is abandoned after 5 s. The emulator's stalls can stretch the 4 s budget of "wan" beyond that.
    cluster(machine, "config set TimingProfile=vm")
    wait_for(lambda: all(watchdog(node) == ["active", "19"] for node in pair.machines), "the timing has changed")
    run_on(pair, machine)
    machine.check("touch /run/stuck")
    signal_service(machine, "STOP")
    wait_for(lambda: not machine.is_on, "the machine has reset itself")
    assert "sysrq: Resetting" in (machine.directory / "console.log").read_text(errors="replace")


def test_softdog_returns_after_a_reboot(pair):
    first, second = pair.machines

    second.boot()

    wait_for(lambda: "softdog" in second.check("cat /proc/modules"), "the service has loaded the module")
    wait_for(lambda: watchdog(second) == ["active", "19"], "the watchdog is armed")
    assert "can no longer self-fence" not in cluster(first, "status", succeeds=None)


def test_a_clean_stop_disarms_the_watchdog_and_a_hang_does_not(pair):
    first, second = pair.machines
    signal_service(second, "TERM")
    wait_for(lambda: watchdog(second)[0] == "inactive", "the watchdog is disarmed")

    signal_service(first, "STOP")
    wait_for(lambda: not first.is_on, "the watchdog has reset the machine")
    assert "sysrq" not in (first.directory / "console.log").read_text(errors="replace")
