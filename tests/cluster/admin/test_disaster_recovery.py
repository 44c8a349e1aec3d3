"""Disaster recovery: a cluster is validated and created from a workstation, loses all nodes, and is restored from a
backup.

Each machine has its own ``/etc`` and ``/var/lib``. Entering its namespaces replaces ssh, and a script replaces
systemctl.
"""

import shlex
import subprocess
import sys
from pathlib import Path

from cluster_cli.lab.lab import Lab, environment, eventually
from tests.cluster.timing import LONG_LEASE


def install(lab):
    """Install the ssh and systemctl replacements, and give every machine an empty /etc and /var/lib."""
    ways = "".join(f'{node.name}) exec {shlex.join(node.enter("sh", "-c"))} "$2";;' for node in lab.nodes)
    for name, text in (
        ("ssh", f"echo Welcome; case $1 in {ways} esac; echo no such host; exit 255"),
        ("systemctl", f"setsid -f clussvc run </dev/null >>{lab.directory}/services.log 2>&1"),
    ):
        (lab.directory / name).write_text(f"#!/bin/sh\n{text}\n")
        (lab.directory / name).chmod(0o755)
    for node in lab.nodes:
        assert not node.run("sh", "-c", "mount -t tmpfs none /etc && mount -t tmpfs none /var/lib").returncode


def test_validate_create_back_up_and_recover(directory):
    path = f"{directory}:{Path(sys.executable).parent}:/usr/sbin:/usr/bin"
    env = environment(PATH=path, CLUSSVC_SSH=f"{directory}/ssh", XDG_CONFIG_HOME=str(directory))

    def sh(line, on=None, code=0):
        args = (on.enter if on else lab.enter_client)("sh", "-ec", line)
        completed = subprocess.run(args, env=env, text=True, capture_output=True, timeout=240, check=False)
        assert code in (None, completed.returncode), completed.stdout + completed.stderr
        return completed.stdout + completed.stderr

    with Lab(directory=directory, nodes=3) as lab:
        one, two, other = lab.nodes
        install(lab)
        create, hook = (
            f"cluster SHOP /create /nodes:NODE1,NODE2 /profile:{LONG_LEASE} /user:a@b /unattend",
            "/etc/clussvc/extensions/x",
        )
        sh(f"printf '#!/bin/sh\\necho $* >>/etc/told; cat /etc/licence' | install -D /dev/stdin {hook}", two)
        assert "/etc/licence" in sh("cluster validate /nodes:NODE2", code=186)
        sh("touch /etc/licence", two)
        lab.switch_ip(f"link set {two.port} mtu 1300")
        chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }"
        sh(f"nft '{chain}; add rule inet t c tcp dport 3344 drop'", two)
        refusal = sh(create, code=13)
        assert "large packets do not arrive from NODE1 to NODE2" in refusal
        assert "NODE2: nftables blocks TCP port 3344" in refusal
        sh(refusal.partition("To open them now, run: ")[2].splitlines()[0], two)
        lab.switch_ip(f"link set {two.port} mtu 1500")
        assert sh(create).count(" Up") == 2
        assert "cluster node add HOST --ssh --cluster SHOP" in sh(create, code=87)
        assert "joined SHOP NODE2" in sh("cat /etc/told", two)

        (directory / "g.yaml").write_text(
            "groups: {G: {PreferredOwners: [NODE2, NODE1], Resources: {APP: {Type: Generic Application,"
            " CryptoCheckpoints: [/etc/app.key], Parameters: {CommandLine: sleep 999}}}}}"
        )
        sh(f"echo opens >/etc/app.key; cluster /apply:{directory}/g.yaml /yes; cluster group G /on:NODE1 /wait:60", one)
        eventually(lambda: "NODE1" in sh("cluster res APP /cryptochk", one), "the key is saved")
        (trusted,) = directory.glob("clussvc/**/ca.pem")
        sh(f"cluster SHOP /backup:{directory}/old.zip /unencrypted")
        sh(f"cluster MAIL /create /nodes:NODE3 /profile:{LONG_LEASE}")
        authority = "cat /var/lib/clussvc/keys/ca.pem"
        first, of_other = trusted.read_text(), sh(authority, other)
        assert sh("cluster /cluster:SHOP,MAIL /rotatekeys /whatif").count("Nothing was changed") == 2
        assert (sh(authority, two), sh(authority, other)) == (first, of_other)
        assert sh("cluster /cluster:SHOP,MAIL /rotatekeys").count("The keys were rotated on") == 2
        assert sh(authority, other) != of_other
        assert sh("cluster /cluster:SHOP,MAIL node").count(" Up") == 3
        other.crash()
        other.boot()
        before = sh(f"cluster SHOP /backup:{directory}/b.zip /unencrypted >/dev/null; cluster SHOP /export")
        assert (directory / "b.zip").stat().st_mode & 0o077 == 0
        assert first != trusted.read_text() == sh(authority, two)

        recover = f"cluster /recover:{directory}/b.zip"
        one.crash()
        one.boot()
        sh("mount -t tmpfs none /etc; mount -t tmpfs none /var/lib", one)
        assert "NODE2 is running" in sh(f"cluster /recover:{directory}/old.zip", one, code=1)
        two.crash()
        two.boot()
        install(lab)
        sh(f"{recover}; systemctl; cluster admincert x /folder:- /wait:60", one)
        sh("cluster SHOP node NODE2 /evict")
        assert "Offline" in sh("cluster SHOP /addnodes /nodes:NODE2; cluster SHOP group G")
        assert "administrators' certificates" in sh(f"cluster SHOP /restore:{directory}/b.zip /yes")
        assert sh("cluster SHOP /export") == before
        eventually(lambda: "opens" in sh("cat /etc/app.key", one, code=None), "the application has its key again")
