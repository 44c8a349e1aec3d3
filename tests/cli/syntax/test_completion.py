"""Tab completion in real shells."""

import os
import pty
import select
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.admin.client import connect
from clussvc.admin.server import AdminServer
from cluster_cli.completion import candidates
from cluster_cli.completion.names import FileNames
from cluster_cli.lab.lab import REPOSITORY, eventually
from tests.cli.fake_access import FakeAccess

pytestmark = pytest.mark.suite("loopback")

FILES = REPOSITORY / "packaging" / "completion"
SHELLS = {
    "bash --norc -i": f"source {FILES}/cluster",
    "zsh -fi": f"fpath=({FILES} $fpath); autoload compinit; compinit -u -D",
}


@pytest.fixture
def env(tmp_path):
    (tmp_path / "exported.yaml").touch()
    with AdminServer(FakeAccess(), tmp_path / "s"):
        path = f"{Path(sys.executable).parent}:{os.defpath}"
        yield {"PATH": path, "HOME": str(tmp_path), "CLUSSVC_SOCKET": str(tmp_path / "s"), "TERM": "vt100"}


def test_words_and_options_are_completed_without_a_service(tmp_path):
    assert candidates(["res", "X", "/addd"], str(tmp_path)) == ["/adddependency:"]
    assert candidates(["group", "mo"], str(tmp_path)) == ["move"]
    assert candidates(["group", "move", ""], str(tmp_path)) == []


CASES = {
    "sta": "status|start",
    "--output json qu": "quorum",
    "group cl": "clear-failures|Cluster Group",
    "group move Cl": "Cluster Group",
    "group move --reason x WEB n": "NODE1|NODE2|NODE3",
    "group move WEB NODE1 ''": "",
    "group move WEB --dr": "--dry-run",
    "group move WEB --from=NODE2": "--from=NODE2",
    "group move WEB --output y": "yaml",
    "group move /on": "/online",
    "group create X --template postgresql-h": "postgresql-ha",
    "group create X --template virtual-machine mem": "memory=",
    "group set WEB failoverp": "FailoverPeriod=",
    "resource create X --type 'Generic A'": "Generic Application",
    "resource create X --type 'Generic Application' Comm": "CommandLine=",
    "resource set APP cur": "CurrentDirectory=",
    "resource unset APP RestartP": "RestartPeriod",
    "resource set APP CurrentDirectory=x": "",
    "config set Metr": "MetricsPort=",
    "notification set Prog": "Program=",
    "quorum set m": "majority",
    "group WEB --mov": "--moveto",
    "group WEB --moveto NODE3": "NODE3",
    "group WEB /setowners:NODE1,NODE2": "/setowners:NODE1,NODE2",
    "group X /create /template:virtual-m": "/template:virtual-machine",
    "group X /create /template:virtual-machine mem": "memory=",
    "group WEB /prop FailoverT": "FailoverThreshold=",
    "group WEB /prop:FailoverT": "/prop:FailoverThreshold",
    """res X /create '/type:"Generic A'""": "/type:Generic Application",
    "res X /create '/type:Generic Application' /priv Comm": "CommandLine=",
    "res APP /priv cur": "CurrentDirectory=",
    "res APP /maint:of": "/maint:off",
    "restype 'Generic A'": "Generic Application",
    "explain AP": "APP",
}


def test_candidates_of_both_syntaxes(env):
    socket = env["CLUSSVC_SOCKET"]
    with connect(socket_path=socket) as cluster:
        cluster.change_many([("Group", "create", "WEB"), ("Resource", "create", "APP", "Generic Application", "WEB")])

    assert CASES == {line: "|".join(candidates(shlex.split(line), socket)) for line in CASES}
    for line in ("config apply ''", "/export:", "res APP /priv CurrentDirectory=/s", "import ''"):
        with pytest.raises(FileNames):
            candidates(shlex.split(line), socket)


TYPED = {
    "group Clu\t/moveto:node2\t": "<group><Cluster Group></moveto:NODE2>",
    'group set "Cluster G\tFailoverT\t3': "<group><set><Cluster Group><FailoverThreshold=3>",
    'res X /type:"Generic A\t': "<res><X></type:Generic Application>",
    "config apply exp\t": "<config><apply><exported.yaml>",
}


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_names_and_arguments(shell, env):
    if not shutil.which(shell.split()[0]):
        pytest.skip(f"{shell} is not installed")
    (ours, theirs), shown = pty.openpty(), bytearray()

    def shows(text):
        shown.extend(os.read(ours, 4096) if select.select([ours], [], [], 0)[0] else b"")
        return text in shown

    with subprocess.Popen(
        ["setsid", "-c", *shell.split()], stdin=theirs, stdout=theirs, stderr=theirs, env=env, cwd=env["HOME"]
    ) as process:
        try:
            os.write(ours, f"{SHELLS[shell]}; bindkey -e; PS1=rea''dy\n".encode())
            eventually(lambda: shows(b"ready"), "the prompt")
            for typed, words in TYPED.items():
                os.write(ours, f"cluster {typed}\x01printf '<%s>' \n".encode())
                eventually(lambda words=words: shows(words.encode()), f"{typed!r} is completed")
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


@pytest.mark.skipif(not shutil.which("fish"), reason="fish is not installed")
def test_fish_completes_names_and_files(env):
    lines = ("cluster node drain ", 'cluster group move "Clu', "cluster /apply:exp")
    script = f"source {FILES}/cluster.fish; " + "; ".join(f"complete -C '{line}'" for line in lines)
    shown = subprocess.check_output(["fish", "-Nc", script], env=env, text=True, cwd=env["HOME"]).splitlines()

    assert ["NODE1", "NODE2", "NODE3", "Cluster Group", "/apply:exported.yaml"] == [
        line.partition("\t")[0] for line in shown
    ]
