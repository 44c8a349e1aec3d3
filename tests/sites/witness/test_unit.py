"""The witness daemon under a real systemd, with ``packaging/clussvc-witness.service``."""

import sys

from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.systemd.conftest import machine  # noqa: F401
from tests.systemd.test_service_unit import PROGRAMS

UNIT = "clussvc-witness.service"
CLIENT = """
import sys
from clussvc.model.voting.witness import Witness
from clussvc.consensus.devices.stores.preparation import prepare_store
prepare_store(Witness(path="witness://127.0.0.1", token="0" * 16), sys.argv[1], cluster="c", nodes=(), force=True)
"""


def test_the_daemon_runs_unprivileged_and_accepts_credentials_that_root_adds(machine):  # noqa: F811
    def add(name):
        return machine.run("/opt/clussvc/current/bin/clussvc", "witness", "add", name, check=True).stdout

    machine.run("mkdir", "/opt/clussvc", check=True)
    machine.run("ln", "--symbolic", str(PROGRAMS.parent), "/opt/clussvc/current", check=True)
    machine.write(f"/etc/systemd/system/{UNIT}", (REPOSITORY / "packaging" / UNIT).read_text())
    # The unit hides the home and temporary directories, in one of which the clone may be.
    machine.run("mkdir", f"/etc/systemd/system/{UNIT}.d", check=True)
    visible = f"[Service]\nProtectHome=tmpfs\nBindReadOnlyPaths={REPOSITORY}\n"
    machine.write(f"/etc/systemd/system/{UNIT}.d/clone.conf", visible)
    assert "" == machine.run("systemd-analyze", "verify", UNIT).stderr
    before = add("before")

    machine.run("systemctl", "enable", "--now", UNIT, check=True)

    eventually(lambda: "listening" in machine.run("journalctl", "--unit", UNIT).stdout, "the daemon listens")
    for credential in (before, add("after")):
        done = machine.run(sys.executable, "-c", CLIENT, credential)
        assert 0 == done.returncode, done.stderr
    pid = machine.show(UNIT, "MainPID")["MainPID"]
    assert 0 != int(machine.run("stat", "--format=%u", f"/proc/{pid}", check=True).stdout)
    machine.run("systemctl", "stop", UNIT, check=True)
    assert {"Result": "success"} == machine.show(UNIT, "Result")
