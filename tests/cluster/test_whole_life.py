"""A cluster is validated and made from a machine that is no node, loses everything, and comes back from one file.

Each machine has its own ``/etc`` and ``/var/lib``. Entering its namespaces stands for ssh, and a script for systemctl.
"""

import shlex
import subprocess
import sys
from pathlib import Path

from laboratory.lab import Lab, environment, eventually


def install(lab):
    """Empty machines."""
    ways = "".join(f'{node.name}) exec {shlex.join(node.enter("sh", "-c"))} "$2";;' for node in lab.nodes)
    for name, text in (
        ("ssh", f"echo Welcome; case $1 in {ways} esac; echo no such host; exit 255"),
        ("systemctl", f"setsid -f clussvc run </dev/null >>{lab.folder}/services.log 2>&1"),
    ):
        (lab.folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (lab.folder / name).chmod(0o755)
    for node in lab.nodes:
        assert not node.run("sh", "-c", "mount -t tmpfs none /etc && mount -t tmpfs none /var/lib").returncode


def test_from_the_plan_to_the_recovery(folder):
    path = f"{folder}:{Path(sys.executable).parent}:/usr/sbin:/usr/bin"
    env = environment(PATH=path, CLUSSVC_SSH=f"{folder}/ssh", XDG_CONFIG_HOME=str(folder))

    def sh(line, on=None, code=0):
        words = (on.enter if on else lab.enter_client)("sh", "-ec", line)
        done = subprocess.run(words, env=env, text=True, capture_output=True, timeout=240, check=False)
        assert code in (None, done.returncode), done.stdout + done.stderr
        return done.stdout + done.stderr

    with Lab(folder=folder, nodes=3) as lab:
        one, two, other = lab.nodes
        install(lab)
        create, hook = (
            "cluster SHOP /create /nodes:NODE1,NODE2 /profile:loopback /user:a@b /unattend",
            "/etc/clussvc/extensions/x",
        )
        sh(f"printf '#!/bin/sh\\necho $* >>/etc/told; cat /etc/licence' | install -D /dev/stdin {hook}", two)
        assert "/etc/licence" in sh("cluster validate /nodes:NODE2", code=186)
        sh("touch /etc/licence", two)
        lab.switch_ip(f"link set {two.port} mtu 1300")
        assert "large packets do not arrive from NODE1 to NODE2" in sh(create, code=13)
        lab.switch_ip(f"link set {two.port} mtu 1500")
        assert sh(create).count(" Up") == 2
        assert "joined SHOP NODE2" in sh("cat /etc/told", two)

        (folder / "g.yaml").write_text(
            "groups: {G: {PreferredOwners: [NODE2, NODE1], Resources: {APP: {Type: Generic Application,"
            " CryptoCheckpoints: [/etc/app.key], Parameters: {CommandLine: sleep 999}}}}}"
        )
        sh(f"echo opens >/etc/app.key; cluster /apply:{folder}/g.yaml /yes; cluster group G /on:NODE1 /wait:60", one)
        eventually(lambda: "NODE1" in sh("cluster res APP /cryptochk", one), "the key is saved")
        (trusted,) = folder.glob("clussvc/**/ca.pem")
        sh(f"cluster SHOP /backup:{folder}/old.zip; cluster MAIL /create /nodes:NODE3 /profile:loopback")
        authority = "cat /var/lib/clussvc/keys/ca.pem"
        first, of_other = trusted.read_text(), sh(authority, other)
        assert sh("cluster /cluster:SHOP,MAIL /rotatekeys /whatif").count("Nothing was changed") == 2
        assert (sh(authority, two), sh(authority, other)) == (first, of_other)
        assert sh("cluster /cluster:SHOP,MAIL /rotatekeys").count("New keys are on") == 2
        assert sh(authority, other) != of_other
        assert sh("cluster /cluster:SHOP,MAIL node").count(" Up") == 3
        other.crash()
        other.boot()
        before = sh(f"cluster SHOP /backup:{folder}/b.zip >/dev/null; cluster SHOP /export")
        assert (folder / "b.zip").stat().st_mode & 0o077 == 0
        assert first != trusted.read_text() == sh(authority, two)

        recover = f"cluster /recover:{folder}/b.zip"
        one.crash()
        one.boot()
        sh("mount -t tmpfs none /etc; mount -t tmpfs none /var/lib", one)
        assert "NODE2 runs" in sh(f"cluster /recover:{folder}/old.zip", one, code=1)
        two.crash()
        two.boot()
        install(lab)
        sh(f"{recover}; systemctl; cluster admincert x /folder:- /wait:60", one)
        sh("cluster SHOP node NODE2 /evict")
        assert "Offline" in sh("cluster SHOP /addnodes /nodes:NODE2; cluster SHOP group G")
        assert sh(f"cluster SHOP /restore:{folder}/b.zip /yes >/dev/null; cluster SHOP /export") == before
        eventually(lambda: "opens" in sh("cat /etc/app.key", one, code=None), "the application has its key again")
