"""``cluster patch`` on machines with systemd: real packages from a local repository, and real reboots.

The tests share one cluster and run in order. Each machine has its own overlay over the host's files.
"""

import json
import re
import subprocess
from datetime import UTC, datetime, timedelta

import pytest

from cluster_cli.lab.lab import eventually
from tests.systemd.lan import boot_lan, form_cluster
from tests.systemd.machine import missing

pytestmark = [pytest.mark.suite("cluster"), pytest.mark.skipif(bool(missing()), reason=missing())]

CONTROL = "Package: demo\nVersion: {}\nArchitecture: all\nMaintainer: none <none@example.com>\nDescription: demo\n"
SERVICES = """
cluster group create SOLO
cluster res Solo /create /group:SOLO '/type:Generic Application' /priv 'CommandLine=/bin/sleep 1000001'
cluster group start SOLO --on node1 --wait
cluster group WEB /create /prop GroupType=parallel
cluster res Web /create /group:WEB '/type:Generic Application' /priv 'CommandLine=/bin/sleep 1000002'
cluster group start WEB --wait
"""
HOOK = "echo $CLUSSVC_NODE $CLUSSVC_PATCH_STEP $CLUSSVC_PATCH_REBOOTED $(pgrep -cf ^/bin/sleep.100000) >>{}"
LOSE_SESSION = """\
cluster patch >session 2>&1 &
until grep -qs 'cluster patch wait' session; do kill -0 $!; sleep 0.2; done
kill $!
"""
"""Kills the command once it has announced its run, and fails if it ends earlier."""
HOLD_LOCK = "import fcntl, time; lock = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(lock, 2); time.sleep(999)"


class Site:
    """The cluster and its apt repository."""

    def __init__(self, lan, directory):
        self.hosts, self.directory, self.version = lan.hosts, directory, 0

    def publish(self, postinst=""):
        """Put the next version of the package into the repository."""
        self.version += 1
        tree = self.directory / f"demo-{self.version}"
        files = {
            "DEBIAN/control": CONTROL.format(self.version),
            "DEBIAN/conffiles": "/etc/demo.conf\n",
            "DEBIAN/postinst": f"#!/bin/sh\nset -e\n{postinst}\n",
            "etc/demo.conf": f"version {self.version}\n",
        }
        for name, text in files.items():
            (tree / name).parent.mkdir(parents=True, exist_ok=True)
            (tree / name).write_text(text)
        (tree / "DEBIAN/postinst").chmod(0o755)
        build = f"mkdir -p repo; dpkg-deb -b {tree} repo; cd repo; dpkg-scanpackages . >Packages"
        subprocess.run(["sh", "-ec", build], cwd=self.directory, check=True, capture_output=True)

    def data(self, line, node="node2"):
        return json.loads(self.hosts[node].run("sh", "-c", f"cluster {line} -o json").stdout or "null")

    def finished_report(self):
        """Wait for the latest run, asking any node that is up, and return its report."""

        def ended():
            reports = (self.data("patch report", node) for node in self.hosts)
            return next((report for report in reports if report and report.get("ended_ms")), None)

        eventually(ended, "the run has ended", timeout_s=300)
        return ended()

    def states(self, node="node2"):
        return [row["state"] for row in self.data("node list", node)]

    def boots(self):
        return [host.sh("cat /proc/sys/kernel/random/boot_id") for host in self.hosts.values()]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    directory = tmp_path_factory.mktemp("patch")
    with boot_lan(directory) as lan:
        site = Site(lan, directory)
        site.publish()
        for host in lan.hosts.values():
            host.sh("rm -rf /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/* /var/lib/apt/lists/*")
            host.write("/etc/apt/sources.list", f"deb [trusted=yes] file:{directory}/repo ./\n")
            host.sh(f"dpkg -i {directory}/repo/demo_1_all.deb; echo mine >/etc/demo.conf")
        form_cluster(lan, "/profile:vm")
        lan.hosts["node1"].sh(SERVICES)
        yield site


def outcomes(report):
    return {row["node"]: row["outcome"] for row in report["nodes"]}


def test_all_nodes_are_updated_and_rebooted(site):
    """The package restarts the cluster service, asks a question, and changes a file that the administrator has."""
    hooks, boots = site.directory / "hooks", site.boots()
    site.publish("read -r answer || true; systemctl restart clussvc; touch /run/reboot-required")
    hook = HOOK.format(hooks)
    site.hosts["node1"].sh(f"cluster patch set --before '{hook}' --after '{hook}'")

    site.hosts["node1"].sh(LOSE_SESSION)
    report = site.finished_report()

    assert report["status"] == "succeeded", report
    order = [row["node"] for row in report["nodes"]]
    assert [(row["packages"], row["rebooted"]) for row in report["nodes"]] == [(["demo 1 -> 2"], True)] * 3
    assert [len(row["moves"]) for row in report["nodes"]] == [0, 0, 1]
    running_afterwards = [f"{node} {step}" for node in order for step in ("before 0 0", "after 1 1")]
    assert hooks.read_text().splitlines() == running_afterwards
    assert set(boots).isdisjoint(site.boots())
    assert [host.sh("cat /etc/demo.conf") for host in site.hosts.values()] == ["mine\n"] * 3
    events = site.hosts["node2"].sh("cluster events list --limit 1000 -o json")
    assert "node.stopped" in events
    assert "node.down" not in events
    assert site.data("status")["health"] == "ok"


def test_a_second_run_drains_nothing(site):
    site.hosts["node1"].sh("cluster patch set --before '' --after ''")

    assert set(outcomes(site.data("patch")).values()) == {"up to date"}


def test_an_unreachable_repository_is_a_failure(site):
    host = site.hosts["node1"]
    host.write("/etc/apt/sources.list.d/gone.list", "deb [trusted=yes] http://127.0.0.1:9/ ./\n")
    host.write("/etc/apt/apt.conf.d/retries", 'Acquire::Retries "0";\n')

    output = host.sh("cluster patch --nodes node1", fails=True)

    host.sh("rm /etc/apt/sources.list.d/gone.list")
    assert "could not refresh its package lists" in output
    assert "Connection refused" in output
    assert site.states() == ["Up"] * 3


def test_a_locked_package_manager_names_its_holder(site):
    host = site.hosts["node1"]
    host.write("/root/hold.py", HOLD_LOCK)
    host.sh("systemd-run --unit=holder python3 /root/hold.py")
    eventually(lambda: "lock-frontend" in host.sh("lslocks"), "the lock is held")
    pid = host.show("holder", "MainPID")["MainPID"]

    output = host.sh("cluster patch --nodes node1 --lock-timeout 2s", fails=True)

    host.sh("systemctl stop holder")
    assert f"apt is still locked by python3 (process {pid})" in output
    assert site.states() == ["Up"] * 3


def test_a_failed_package_leaves_the_node_out_until_the_next_run(site):
    host = site.hosts["node1"]
    site.publish("echo 'no space for the demo'; test -e /root/fixed")

    output = host.sh("cluster patch --nodes node1", fails=True)

    assert "no space for the demo" in output
    assert "(half-configured)" in output
    assert "while processing: demo" in output
    assert site.states() == ["Paused", "Up", "Up"]
    assert host.run("pgrep", "-f", "^/bin/sleep.100000").returncode == 1
    assert "demo" in host.sh("touch /root/fixed; cluster patch --nodes node1 --dry-run")
    host.sh("cluster patch --nodes node1")
    assert site.data("status")["health"] == "ok"


def test_a_hanging_update_is_left_running_and_never_runs_twice(site):
    host = site.hosts["node1"]
    site.publish("echo started >>/root/starts; until test -e /root/go; do sleep 0.2; done")

    output = host.sh("cluster patch --nodes node1 --update-timeout 15s", fails=True)

    assert "It was left running" in output
    host.sh("pgrep -x dpkg")
    host.sh("cluster patch --nodes node1 --no-wait; touch /root/go")
    assert site.finished_report()["status"] == "succeeded"
    assert host.sh("cat /root/starts") == "started\n"


def test_a_window_starts_a_run(site):
    site.publish()
    start = datetime.now(UTC) + timedelta(seconds=65)

    site.hosts["node2"].sh(f"cluster patch schedule '{start:%Y-%m-%d %H:%M}'")

    eventually(lambda: "schedule" in site.data("patch report").get("author", ""), "it starts", timeout_s=120)
    report = site.finished_report()
    assert set(outcomes(report).values()) == {"patched"}, str(report)


def test_an_update_that_breaks_a_service_spares_its_last_node(site):
    first = site.hosts["node1"]
    for host in site.hosts.values():
        host.write("/etc/systemd/system/app.service", "[Service]\nExecStart=/bin/sh /root/app\n")
        host.sh("echo 'exec sleep 2000000' >/root/app; systemctl daemon-reload")
    first.sh("cluster group create APP")
    first.sh("cluster res App /create /group:APP '/type:Generic Service' /priv ServiceName=app")
    first.sh("cluster group start APP --on node1 --wait")
    site.publish("echo 'sleep 2; exit 1' >/root/app")

    output = first.sh("cluster patch", fails=True)

    # Which of the other nodes got the update depends on the order, and so on the groups that each one owns.
    broken = re.search(r"APP has failed on (node[23])", output)
    assert broken, output
    assert "APP is online on node1" in output
    assert first.sh("cat /root/app; systemctl is-active app") == "exec sleep 2000000\nactive\n"
    assert site.states() == ["Up"] * 3

    first.sh(f"cluster group move APP {broken[1]} --no-wait")
    eventually(lambda: "crash loop" in first.run("cluster", "status").stdout, "status shows it", timeout_s=60)
    site.publish("echo 'exec sleep 2000000' >/root/app")
    for host in site.hosts.values():
        host.sh("echo 'exec sleep 2000000' >/root/app")
    eventually(lambda: not first.run("cluster", "status", "APP", "--check-online").returncode, "it runs", timeout_s=90)
    first.sh("cluster patch")


def test_a_damaged_standby_stops_the_run_until_it_is_repaired(site):
    first = site.hosts["node1"]
    for host in site.hosts.values():
        host.sh("cp /bin/sleep /opt/run")
    first.sh("cluster group create SPARE")
    first.sh("cluster res Spare /create /group:SPARE '/type:Generic Application' /priv 'CommandLine=/opt/run 9'")
    patch = "cluster patch --command 'chmod -x /opt/run' --reboot never"

    output = first.sh(patch, fails=True)

    (damaged,) = (name for name, host in site.hosts.items() if host.run("test", "-x", "/opt/run").returncode)
    assert f"{damaged} is no longer ready for Spare" in output
    site.hosts[damaged].sh("chmod +x /opt/run")
    assert "The update was not repeated" in first.sh(f"{patch} --nodes {damaged}")


def test_a_stale_mirror_is_refused_and_a_held_package_is_reported(site):
    first = site.hosts["node1"]
    sources = first.sh("cat /etc/apt/sources.list")
    first.write("/etc/apt/sources.list", "")
    site.publish()

    assert "would get different versions of demo" in first.sh("cluster patch", fails=True)

    first.write("/etc/apt/sources.list", sources)
    output = first.sh("apt-mark hold demo; cluster patch --reboot never")
    assert "node1: These updates were kept back: demo." in output
    assert "have different versions of demo" in output


def test_a_node_that_does_not_return_stops_the_run(site):
    options = "--command 'systemctl disable clussvc' --reboot always --reboot-timeout 20s"
    site.hosts["node2"].sh(f"cluster patch {options} --no-wait")

    report = site.finished_report()

    lost = report["nodes"][0]["node"]
    assert f"{lost} did not return from its reboot within 20s" in report["error"]
    assert list(outcomes(report).values()) == ["failed", "not started", "not started"]
    survivor = report["nodes"][1]["node"]
    assert sorted(site.states(survivor)) == ["Down", "Up", "Up"]
    site.hosts[survivor].sh("cluster status SOLO --check-online")

    boots = site.boots()
    site.hosts[lost].sh("systemctl enable --now clussvc")
    eventually(lambda: "Down" not in site.states(survivor), "it has rejoined", timeout_s=60)
    site.hosts[survivor].sh(f"cluster patch {options} --nodes {lost}")
    assert site.boots() == boots
    site.hosts[lost].sh("systemctl is-enabled clussvc")
