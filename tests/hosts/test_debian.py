"""The life of a cluster on whole machines. The tests up to the checklist set it up for the others."""

import itertools
import json
import re
import time
from pathlib import Path

import pytest

from cluster_cli.lab.cluster import TOKEN
from tests.hosts import faults
from tests.hosts.bmc import agent_parameters
from tests.hosts.services import (
    SQL_ADDRESS,
    WEB_ADDRESS,
    active_and_standby,
    no_commit_lost,
    runs,
    sql,
    wait_redundant,
    wait_served_by,
    web_answers,
)
from tests.machines.forming import wait_nodes_up, wait_witness_open
from tests.machines.pair import HOST, wait_for

QUICKSTART = Path(__file__).parents[2] / "docs/getting-started/quickstart.md"
LEASE_S = 30
"""The lease of the profile ``cloud``."""
WEB_PID = "pgrep -u nobody -f http.server"
SERVER_PIDS = f"{WEB_PID}; head -n 1 /var/lib/postgresql/SQL/*/postmaster.pid; systemctl show -P MainPID clussvc"


def web_limits(machine):
    return machine.check(f"cd /sys/fs/cgroup$(cut -d: -f3 /proc/$({WEB_PID})/cgroup) && cat memory.max cpu.max").split()


def floating_addresses(machine):
    return {WEB_ADDRESS, SQL_ADDRESS} & set(re.findall(r"[\d.]+", machine.check("ip -4 -brief address")))


def test_the_machines_are_what_they_claim(pair):
    for machine in pair.machines:
        assert machine.check("cat /etc/debian_version").startswith("13.")
        assert machine.check("cat /proc/1/comm; getenforce").split() == ["systemd", "Enforcing"]
        assert machine.check("findmnt -no FSTYPE -t cgroup,cgroup2").split() == ["cgroup2"]
        assert machine.check("nmcli -g GENERAL.CONNECTION device show eth0").strip() == f"{machine.name}-eth0"
        assert machine.check("firewall-cmd --get-zone-of-interface=eth0").strip() == "public"


def test_quickstart_forms_the_cluster(pair):
    first, second = pair.machines
    for machine in pair.machines:
        machine.check(f"hostnamectl hostname {machine.name}")
        machine.check("firewall-cmd --permanent --add-service=clussvc && firewall-cmd --reload")
    first.check(f"cluster create PAYROLL --node NODE1 --address {first.address} --profile cloud")
    first.check("systemctl enable --now clussvc")
    wait_nodes_up(first, 1)
    token = TOKEN.findall(first.check("cluster node add NODE2 --wait"))[0]
    second.check(f"cluster join {token} --node NODE2 --address {second.address}")
    second.check("systemctl enable --now clussvc")
    wait_nodes_up(first, 2)
    first.cluster(f"quorum set-witness witness://{HOST} --credential-file {pair.directory}/credential")
    wait_witness_open(first)


def test_quickstart_deploys_a_program(pair):
    """The group gets limits, and loses its failback and its third node."""
    (document,) = re.findall(r"```yaml\n(.*?)```", QUICKSTART.read_text(), re.DOTALL)
    document = re.sub(r" +(PreferredOwners|AutoFailbackType):.*\n", "", document)
    document = re.sub(r"( +)User: nobody\n", r"\g<0>\1MemoryLimit: 64\n\1CpuLimit: 50%\n", document)
    pair["NODE1"].check("cat >web.yaml && cluster deploy web.yaml", stdin=document)

    assert not web_answers()
    for machine in pair.machines:
        machine.check("firewall-cmd --permanent --add-port=8000/tcp && firewall-cmd --reload")
    assert web_answers()


def test_postgresql_replicates_once_the_firewall_is_opened_as_advised(pair):
    first = pair["NODE1"]
    first.cluster(f"group create SQL --node NODE1 --template postgresql-ha address={SQL_ADDRESS}/24")
    findings = " ".join(first.cluster("validate SQL", check=False).split())
    remedy = re.search(r"firewall-cmd [^.]*5432/tcp[^.]*?--reload", findings)
    assert remedy, findings
    for machine in pair.machines:
        machine.check(remedy[0])
    first.cluster("group start SQL --on NODE1 --wait")
    statements = "create role shop login password 'secret'; create database shop owner shop;"
    first.check("psql -h /var/lib/postgresql/SQL -U postgres", stdin=statements)
    assert sql("create table orders (id uuid); select 1") == ["1"]
    wait_redundant(pair)


def test_production_checklist(pair):
    first = pair["NODE1"]
    first.cluster("self-fence enable")
    first.cluster("notification set Program='/usr/bin/tee -a /srv/alerts.json'")
    first.cluster("notification test")
    first.check("cluster config backup payroll.zip --unencrypted")
    findings = first.run("cluster validate --report validation.html")
    print(findings.stdout)
    assert findings.returncode == 0, findings.stderr
    assert "SELinux is enforcing, and clussvc runs unconfined" in first.check("cat validation.html")
    first.cluster("simulate any node down")
    first.cluster("stress WEB --for 1s --force")


def test_power_cut(pair):
    active, standby = active_and_standby(pair)
    limits = [str(64 << 20), "50000", "100000"]
    assert web_limits(active) == limits
    with no_commit_lost():
        active.check("echo synced >/srv/probe && sync /srv/probe /srv")
        assert active.check("echo unsynced >>/srv/probe; cat /srv/probe") == "synced\nunsynced\n"
        active.crash()
        wait_served_by(standby)
        active.power_on()
    assert web_limits(standby) == limits

    active.wait_booted()
    assert active.check("cat /srv/probe") == "synced\n"
    wait_redundant(pair)


@pytest.mark.parametrize(
    "command",
    [
        pytest.param("firewall-cmd --reload", id="firewalld"),
        pytest.param("nmcli device modify eth0 +ipv4.routes 192.0.2.0/24 && nmcli device reapply eth0", id="reapply"),
        pytest.param("nmcli connection up $HOSTNAME-eth0", id="reactivate"),
        pytest.param("systemctl restart NetworkManager && nm-online -s", id="restart"),
    ],
)
def test_reconfiguration_keeps_the_addresses(pair, command):
    active, _ = active_and_standby(pair)
    servers = active.check(SERVER_PIDS)
    with no_commit_lost():
        active.check(command)
        wait_served_by(active)
    assert floating_addresses(active) == {WEB_ADDRESS, SQL_ADDRESS}
    assert active.check(SERVER_PIDS) == servers


def test_needrestart_spares_the_cluster(pair):
    active, _ = active_and_standby(pair)
    servers = active.check(SERVER_PIDS)
    active.check("cd /usr/lib/x86_64-linux-gnu && cp -a libm.so.6 new && mv new libm.so.6")
    # SELinux lets needrestart write to a pipe, but not to the agent's files.
    # It restarts firewalld, which rejects new connections to the agent until it has loaded its zones.
    output = active.check("needrestart -l -r a 2>&1 | cat; until firewall-cmd -q --state; do sleep 1; done")
    restarted, _, deferred = output.partition("being deferred")
    assert "systemctl restart" in restarted
    assert " clussvc.service" in deferred
    wait_served_by(active)
    assert floating_addresses(active) == {WEB_ADDRESS, SQL_ADDRESS}
    assert active.check(SERVER_PIDS) == servers


@pytest.mark.parametrize("clock", ["stopped", "running"])
def test_pause_beyond_the_lease(pair, clock):
    active, standby = active_and_standby(pair)
    paused = faults.paused_with_its_clock if clock == "stopped" else faults.paused_without_its_clock
    # A watchdog whose clock runs would reset the machine.
    active.cluster("self-fence enable" if clock == "stopped" else "self-fence enable --method sysrq")
    boot = active.boot_id()
    offset_s = time.monotonic() - active.uptime_s()
    with no_commit_lost():
        wait_witness_open(standby)
        with paused(active):
            wait_served_by(standby)
        wait_for(lambda: not floating_addresses(active), "the resumed machine has given up the addresses")
    missed_s = time.monotonic() - active.uptime_s() - offset_s
    assert (missed_s > LEASE_S) == (clock == "stopped")
    wait_redundant(pair)
    wait_served_by(standby)
    assert not active.run(WEB_PID).stdout
    assert active.boot_id() == boot


@pytest.mark.parametrize("method", ["sysrq", "watchdog"])
def test_unkillable_program_resets_its_machine(pair, method):
    """A process that writes to a frozen file system survives SIGKILL."""
    survivor, stuck = active_and_standby(pair)
    survivor.cluster(f"self-fence enable --method {method}")
    program = """CommandLine='/bin/sh -c "while sleep 2; do echo $$ >/mnt/pid; done"'"""
    stuck.check("mkfs.ext4 -qF /run/volume 8M && mount /run/volume /mnt")
    survivor.cluster(f"group create STUCK --node {stuck.name}")
    survivor.cluster("group set STUCK SuspendTimeout=0")
    survivor.cluster(f"resource create STUCK --group STUCK --type 'Generic Application' {program}")
    survivor.cluster(f"group start STUCK --on {stuck.name} --wait")
    stuck.check("until [ -s /mnt/pid ]; do sleep 1; done; fsfreeze --freeze /mnt")
    boot = stuck.boot_id()
    earlier = stuck.console()

    with faults.emulator_events(stuck) as events, faults.isolated(stuck):
        before_reset = list(itertools.takewhile(lambda event: event != "RESET", events))

    assert ("WATCHDOG" in before_reset) == (method == "watchdog")
    assert ("sysrq: Resetting" in stuck.console().removeprefix(earlier)) == (method == "sysrq")
    wait_for(lambda: runs(survivor, "STUCK"), "the program has failed over")
    survivor.cluster("group stop STUCK --wait")
    survivor.cluster("group delete STUCK --force")
    wait_redundant(pair)
    assert stuck.boot_id() != boot


def test_fence_ipmilan_cuts_the_power_before_the_failover(pair):
    active, standby = active_and_standby(pair)
    device = f"IPMI --node {active.name} --agent fence_ipmilan Timeout=90s {agent_parameters(active)}"
    standby.cluster(f"fence create {device}")
    standby.cluster("fence test IPMI")
    standby.cluster("config set FencingRequired=1")
    cursor = json.loads(standby.cluster("events list --limit 1 -o json"))["cursor"]
    emulator = (active.directory / "pid").read_text()
    with no_commit_lost():
        # Only a power cycle ends this pause.
        active.command_emulator("stop")
        wait_served_by(standby)
    wait_for(lambda: active.is_on, "the board has restored the power")
    assert (active.directory / "pid").read_text() != emulator
    history = json.loads(standby.cluster(f"events list --after {cursor} --limit 1000 -o json"))
    names = [event["name"] for event in history["events"]]
    assert names.index("fence.switched-off") < names.index("resource.online")
    standby.cluster("config set FencingRequired=0 --force")
    standby.cluster("fence delete IPMI --force")
    wait_redundant(pair)


def test_patch_reboots_into_another_kernel(pair):
    """Both kernels are installed. The update makes the newer one the default, as its package would."""
    first = pair["NODE1"]
    wait_redundant(pair)
    first.cluster("self-fence enable")
    older, newer = first.check("linux-version list | sort -V").split()
    assert [machine.check("uname -r").strip() for machine in pair.machines] == [older, older]
    update = f"linux-update-symlinks install {newer} /boot/vmlinuz-{newer} && touch /run/reboot-required"
    losses = first.cluster("events list --kind node.down")

    def has_rebooted(machine):
        return f"Linux version {newer} " in machine.console()

    with no_commit_lost():
        first.cluster(f"patch --command '{update}' --after 'firewall-cmd --state' --no-wait")
        wait_for(lambda: any(map(has_rebooted, pair.machines)), "one machine runs the new kernel")
        wait_for(lambda: all(map(has_rebooted, pair.machines)), "both machines run the new kernel")
        wait_redundant(pair)
        print(first.cluster("patch wait"))
    assert [machine.check("uname -r").strip() for machine in pair.machines] == [newer, newer]
    assert web_answers()
    assert first.cluster("events list --kind node.down") == losses
