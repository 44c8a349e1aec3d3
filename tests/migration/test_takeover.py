"""The takeover guide, run as written against real Pacemaker. The lab has no systemd, so systemctl is a stand-in."""

import re
import shutil
from pathlib import Path

import pytest

from tests.guides.catalog import DOCS, NODES, Guide, new_lab, run
from tests.guides.test_guides import runner  # noqa: F401

pytestmark = pytest.mark.skipif(not all(map(shutil.which, ("pacemakerd", "crm", "socat"))), reason="needs Pacemaker")

FILES = Path(__file__).parent / "takeover"
FORWARD, BACK = (DOCS / "getting-started/pacemaker-takeover.md").read_text().split("## Going back")
# The servers' process ids, and the time of the last start, promotion or demotion of the replica.
STATE = "(pgrep -a socat; stat -c %y /run/Stateful-db.state; ip -br -4 address)"
ECHO = "echo hello >&7 && read -t 10 answer <&7 && test $answer = hello"
PACEMAKER = (
    new_lab("--cluster loopback")
    + run(NODES, f"{FILES}/prepare", "systemctl enable --now corosync pacemaker")
    + run("NODE1 wait expect='Online: . NODE1 NODE2 NODE3'", "crm_mon -1")
    + run("NODE1", f"HOME=/run crm -F configure load update {FILES}/cluster.crm")
    + run("NODE1 wait expect='server.*Started NODE2' expect='db-address.*Started NODE2'", "crm_mon -1")
    + run("NODE1", "cibadmin --delete-all --force --xpath //rsc_location", "crm_resource --wait")
    + run("client", "exec 7<>/dev/tcp/10.77.0.50/7000", ECHO)
    + run(NODES, f"{STATE} >/run/before")
)
UNTOUCHED = run(NODES, f"{STATE} | diff /run/before -") + run("client", ECHO)
SERVED = run("client wait expect=hello", "echo hello | socat - TCP:10.77.0.50:7000,connect-timeout=2")


def follow(runner, tmp_path, page):  # noqa: F811
    (tmp_path / "guide.md").write_text(page)
    runner.run(Guide(page=str(tmp_path / "guide.md"), setup=PACEMAKER, substitutions={"systemctl": "pacemaker-units"}))


def test_takeover_then_failover_then_back(runner, tmp_path):  # noqa: F811
    adopted = (
        run("NODE1 reject='Failed|Pending|restart'", "cluster res")
        + run("NODE1 reject='AdoptRunning: 1'", "cluster /export")
        + UNTOUCHED
    )
    failover = (
        run("host", "script/lab crash NODE2")
        + run("NODE1 wait expect='web +NODE[13] +Online'", "cluster group")
        + run("NODE1 expect=power-NODE2-1", "cluster events /kind:fence.switched-off")
        + SERVED
        + run("host", "script/lab boot NODE2")
        + run("NODE2", f"{FILES}/prepare")
        + run("NODE1 wait expect='NODE2 +2 Up'", "cluster node")
    )
    before, after = BACK.split("\n5. ")
    stopped = run(NODES, "! pgrep -a socat")
    follow(runner, tmp_path, FORWARD + adopted + failover + before + stopped + after + SERVED)


def test_going_back_before_the_adoption_interrupts_nothing(runner, tmp_path):  # noqa: F811
    back = "".join(step for step in re.split(r"(?m)^\d\. ", BACK) if not step.startswith("If you did"))
    follow(runner, tmp_path, FORWARD.split("\n7. ")[0] + back + run("NODE1", "crm_resource --wait") + UNTOUCHED)
