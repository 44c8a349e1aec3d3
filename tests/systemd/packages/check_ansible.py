"""The Ansible collection with the real package, ssh, systemd and PostgreSQL."""

import json

from cluster_cli.lab.lab import eventually
from tests.ansible.control_machine import ControlMachine
from tests.systemd.packages.archive import Archive
from tests.systemd.packages.conftest import minimal_root
from tests.systemd.packages.network import ADDRESS, enable_ssh, three_machines

UPGRADE = "clussvc.cluster.upgrade"
SQL = f"psql postgresql://shop:word@{ADDRESS}/postgres -Atc"
# This stand-in kills the Ansible module between stopping the service and starting it.
INTERRUPTING = """#!/bin/sh
[ "$1" = restart ] || exec /usr/bin/systemctl.real "$@"
/usr/bin/systemctl.real stop clussvc
mv /usr/bin/systemctl.real /usr/bin/systemctl
kill -KILL $PPID
"""


def test_a_database_survives_an_interrupted_upgrade(dist, deb, next_deb, tmp_path):
    with three_machines(tmp_path, minimal_root("trixie"), dist) as network:
        first, second, _ = network.hosts.values()
        archive = Archive(tmp_path, "trixie")
        for machine in network.hosts.values():
            machine.write("/etc/postgresql-common/createcluster.d/none.conf", "create_main_cluster = false\n")
            archive.run_on(machine, "install", "python3", "postgresql")
        control = _control_machine(network, tmp_path, deb)

        assert set(network.hosts) == control.succeed("playbook", "site.json").changed
        assert set() == control.succeed("playbook", "site.json").changed

        # This is the state in which dpkg leaves a package if it is killed while unpacking.
        second.sh("sed -i '/^Package: clussvc$/{n;s/ok installed/reinstreq half-installed/}' /var/lib/dpkg/status")
        assert {"node2"} == control.succeed("playbook", "site.json", "--limit", "node2").changed
        assert "ok installed" in second.sh("dpkg --status clussvc")

        first.sh(f"cluster group create SQL --template postgresql-ha address={ADDRESS}/24")
        first.sh("cluster group start SQL --on node2 --timeout 3min")
        second.sh("psql -h /var/lib/postgresql/SQL -U postgres -c \"create user shop superuser password 'word'\"")
        first.sh(f"{SQL} 'create table t as select 42'")
        eventually(lambda: "DEMO: ok" in first.run("cluster", "status").stdout, "all are in sync", timeout_s=180)
        upgrade = ("playbook", UPGRADE, "-e", f"clussvc_package_file={next_deb}")
        second.sh("mv /usr/bin/systemctl /usr/bin/systemctl.real")
        second.write("/usr/bin/systemctl", INTERRUPTING, mode=0o755)

        interrupted = control.ansible(*upgrade)

        assert interrupted.status and "node3" not in interrupted.changed
        assert "inactive" in second.sh("systemctl is-active clussvc", fails=True)
        first.sh(f"{SQL} 'insert into t values (43)'")

        assert {"node2", "node3"} == control.succeed(*upgrade).changed

        assert {"99-1"} == {each["runs"] for each in json.loads(first.sh("cluster --output json /update"))["nodes"]}
        assert "DEMO: ok" in first.sh("cluster status")
        assert "85\n" == first.sh(f"{SQL} 'select sum(n) from t as t(n)'")
        assert set() == control.succeed(*upgrade).changed


def _control_machine(network, directory, deb):
    enable_ssh(network, directory / "key")
    (directory / "known_hosts").write_text(f"192.0.2.* {(directory / 'key.pub').read_text()}")
    variables = {
        "ansible_ssh_args": f"-F /dev/null -i {directory}/key -o UserKnownHostsFile={directory}/known_hosts",
        "ansible_pipelining": True,
        "ansible_user": "root",
        "clussvc_addresses": ["{{ ansible_host }}"],
        "clussvc_cluster": "DEMO",
        "clussvc_package_file": str(deb),
        "clussvc_timing_profile": "wan",
    }
    hosts = {name: {"ansible_host": f"192.0.2.{name[-1]}"} for name in network.hosts}
    (directory / "inventory.json").write_text(json.dumps({"clussvc": {"hosts": hosts, "vars": variables}}))
    (directory / "site.json").write_text(json.dumps([{"hosts": "clussvc", "roles": ["clussvc.cluster.node"]}]))
    control = ControlMachine(directory, inside=network.at_switch)
    control.install_collection()
    return control
