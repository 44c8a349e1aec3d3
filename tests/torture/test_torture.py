"""A short torture run with real processes and real faults, and the validation of its options."""

from __future__ import annotations

import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from cluster_cli.lab.lab import REPOSITORY, Lab, missing_programs
from tests.torture.__main__ import parse
from tests.torture.faults import KINDS
from tests.torture.history import Kind, Outcome, read_history
from tests.torture.machines import Supervisor
from tests.torture.overlaps import check_overlaps, read_lines
from tests.torture.run import check_registers

pytestmark = pytest.mark.suite("cluster")

LIMIT_S = 900
"""The run itself takes a minute. Forming the cluster takes longer on a busy machine."""

needs_namespaces = pytest.mark.skipif(
    os.geteuid() != 0 or bool(missing_programs()) or shutil.which("nft") is None,
    reason="needs root, iproute2 and nft",
)


def torture(*args: str, tmp_path: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [REPOSITORY / "script" / "torture", *args],
        capture_output=True,
        text=True,
        timeout=LIMIT_S,
        check=False,
        env={**os.environ, "TMPDIR": str(tmp_path), "COLUMNS": "200"},
    )


@pytest.mark.namespaces
@needs_namespaces
def test_short_run_passes() -> None:
    """The run uses three kinds of faults and two clients. The kept histories prove that it did real work."""
    with tempfile.TemporaryDirectory(prefix="t-") as name:
        tmp_path = Path(name)
        kept = tmp_path / "kept"
        faults = ("kill-some", "stop", "partition")
        done = torture(
            *("--minutes", "0.6", "--nodes", "3", "--clients", "2", "--seed", "5", "--faults", ",".join(faults)),
            *("--think-ms", "100", "--workloads", "", "--keep-histories", str(kept)),
            tmp_path=tmp_path,
        )

        assert done.returncode == 0, done.stdout + done.stderr
        for fault in faults:
            assert re.search(rf"│ {fault} +│ +[1-9]", done.stdout), f"there was no {fault}:\n{done.stdout}"
        operations = list(read_history(kept / "history.jsonl"))
        good = {one.kind for one in operations if one.outcome is Outcome.ACKNOWLEDGED}
        assert set(Kind) == good
        assert all(verdict.linearizable for verdict in check_registers(operations))
        recorded = check_overlaps(read_lines(kept / "recorder.txt"))
        assert recorded.instances > 3, "no resource was ever moved"
        assert [kept] == list(tmp_path.iterdir()), "the run left something behind"


SEND = """
import socket, sys
wire = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
wire.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(sys.argv[1]))
wire.sendto(sys.argv[2].encode(), ("224.0.0.1", 9))
"""
RECEIVE = """
import socket
wire = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
wire.bind(("", 9))
wire.settimeout(60)
print(flush=True)
print(wire.recv(100).decode())
"""


@pytest.mark.namespaces
@needs_namespaces
def test_a_blocked_link_carries_no_multicast(tmp_path: Path) -> None:
    """Heartbeats would otherwise cross a partition."""
    with Lab(directory=tmp_path, nodes=2) as lab:
        supervisor, (sender, receiver) = Supervisor(lab, {}, random.Random(1)), lab.nodes
        with subprocess.Popen(receiver.enter(sys.executable, "-SIc", RECEIVE), stdout=subprocess.PIPE) as listener:
            listener.stdout.readline()
            lab.drop((sender, receiver))
            assert sender.run(sys.executable, "-SIc", SEND, sender.address, "blocked").returncode == 0
            supervisor.unblock()
            sender.run(sys.executable, "-SIc", SEND, sender.address, "healed")
            assert listener.stdout.read() == b"healed\n"


def test_all_faults_are_enabled_by_default() -> None:
    assert tuple(KINDS) == parse([]).kinds
    assert ("kill", "pause") == parse(["--faults", "kill,pause"]).kinds


@pytest.mark.parametrize(
    "args",
    [
        ["--faults", "kill,earthquake"],
        ["--workloads", "tape"],
        ["--nodes", "2"],
        ["--clients", "0"],
        ["--minutes", "0"],
    ],
)
def test_invalid_options_are_refused(args: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        parse(args)
    assert 2 == ended.value.code
    assert args[0] in capsys.readouterr().err
