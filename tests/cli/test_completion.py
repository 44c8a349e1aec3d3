"""Tab completion in real shells."""

import os
import pty
import select
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.admin.server import AdminServer
from cluster_cli.completion import candidates
from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.cli.fake_access import FakeAccess

FILES = REPOSITORY / "packaging" / "completion"
SHELLS = {
    "bash --norc -i": f"source {FILES}/cluster",
    "zsh -fi": f"fpath=({FILES} $fpath); autoload compinit; compinit -uD",
}


@pytest.fixture
def env(tmp_path):
    with AdminServer(FakeAccess(), tmp_path / "s"):
        path = f"{Path(sys.executable).parent}:{os.defpath}"
        yield {"PATH": path, "HOME": str(tmp_path), "CLUSSVC_SOCKET": str(tmp_path / "s"), "TERM": "vt100"}


def test_options_are_completed_without_a_service(tmp_path):
    assert candidates(["res", "X", "/addd"], str(tmp_path)) == ["/adddependency"]
    assert candidates(["group", ""], str(tmp_path)) == []


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_names_and_arguments(shell, env):
    if not shutil.which(shell.split()[0]):
        pytest.skip(f"{shell} is not installed")
    (ours, theirs), shown = pty.openpty(), bytearray()

    def shows(text):
        shown.extend(os.read(ours, 4096) if select.select([ours], [], [], 0)[0] else b"")
        return text in shown

    with subprocess.Popen(
        ["setsid", "-c", *shell.split()], stdin=theirs, stdout=theirs, stderr=theirs, env=env
    ) as process:
        try:
            os.write(ours, f"{SHELLS[shell]}; bindkey -e; PS1=rea''dy\n".encode())
            eventually(lambda: shows(b"ready"), "the prompt")
            os.write(ours, b"cluster group Cl\t/moveto:node2\t\x01printf '<%s>' \n")
            eventually(lambda: shows(b"<group><Cluster Group></moveto:NODE2>"), "the line is completed")
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


@pytest.mark.skipif(not shutil.which("fish"), reason="fish is not installed")
def test_fish_completes_node_names(env):
    script = f"source {FILES}/cluster.fish; complete -C 'cluster node '"
    assert subprocess.check_output(["fish", "-Nc", script], env=env, text=True).split() == ["NODE1", "NODE2", "NODE3"]
