"""Debian package on a real systemd, with a real sshd: install, create a cluster, upgrade and remove.

The build takes minutes, so this runs only when named: ``script/test tests/systemd/debian_package.py``. Needs lowdown
and openssh-server.
"""

import subprocess

from cluster_cli.lab.lab import REPOSITORY, eventually

SSH = """
ip link add lan type veth peer name end; ip link set lan up; ip link set end up; ip address add 192.0.2.1/24 dev lan
hostname NODE1; mkdir -p /run/sshd; ssh-keygen -qN '' -t ed25519 -f /run/key
/usr/sbin/sshd -f /dev/null -h /run/key -o AuthorizedKeysFile=/run/key.pub
echo "192.0.2.1 $(cat /run/key.pub)" >/run/known
export CLUSSVC_SSH='ssh -F /dev/null -i /run/key -o UserKnownHostsFile=/run/known'
"""


def test_install_upgrade_and_purge(machine):
    def sh(line):
        completed = machine.run(
            "env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/run", "sh", "-ec", f"cd {machine.directory}; {line}"
        )
        assert not completed.returncode, completed.stdout + completed.stderr
        return completed.stdout

    for version in ("1-1", "1-2"):
        subprocess.run([REPOSITORY / "script" / "build-deb", machine.directory, version], check=True)
    sh("dpkg -i clussvc_1-1_*; getent group clussvc; nlb help; ! systemctl is-active clussvc")
    assert "administer a failover cluster" in sh("dpkg -x clussvc_1-1_* x; zcat x/usr/share/man/man1/cluster.1.gz")
    assert " Up" in sh(f"{SSH} cluster ONE /create /nodes:root@192.0.2.1; cluster ONE group G /create")
    sh("cluster res A /create /group:G /type:'Generic Application' /separate /priv CommandLine='sleep 99'")
    before = machine.show("clussvc", "MainPID")

    assert "still runs the old version" in sh("dpkg -i clussvc_1-2_*")
    assert machine.show("clussvc", "MainPID") == before
    monitors = sh("cluster res A /on /wait:30 >/dev/null; pgrep -af 'monitor_[m]ain'").splitlines()
    assert all("/1-1/" in each for each in monitors)
    assert "/pause /drain" in sh("cluster /update")
    assert "systemctl restart" in sh("cluster node /pause /drain; cluster /update")
    program = sh("pgrep -x sleep")
    assert "kept running" in sh("cluster node /restart")
    assert "/1-2/" in sh(f"cat /proc/{before['MainPID']}/cmdline") and sh("pgrep -x sleep") == program
    assert "monitors keep running release 1-1" in sh("cluster node 2>&1")
    sh("systemctl restart clussvc; cluster admincert x /folder:- /wait:50")
    eventually(lambda: "/resume" in sh("cluster /update"), "the service is back")
    assert "All nodes run the newest" in sh("cluster node /resume; cluster /update")

    sh("dpkg -i clussvc_1-2_*; test ! -e /usr/lib/clussvc/1-1")
    sh("dpkg --purge clussvc; test ! -e /usr/lib/clussvc; test -e /var/lib/clussvc/keys; ! pgrep -x sleep")
