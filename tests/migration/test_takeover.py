"""The takeover guide, run as written against real Pacemaker. The lab has no systemd, so systemctl is a stand-in."""

import re
import shutil
from pathlib import Path

import pytest

from tests.guides.catalog import DOCS, NODES, Guide, new_lab, run
from tests.guides.test_guides import runner  # noqa: F401
from tests.migration.agent_lab import needs_agent
from tests.migration.test_paf import BIN
from tests.systemd.conftest import machine  # noqa: F401
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(not all(map(shutil.which, ("pacemakerd", "crm", "socat"))), reason="needs Pacemaker")

FILES = Path(__file__).parent / "takeover"
GUIDE = (DOCS / "migration/pacemaker-takeover.md").read_text()
FORWARD, BACK, DOWNTIME = re.split("## Going back|## Migrating with downtime", GUIDE)
# The servers' process ids, and the time of the last start, promotion or demotion of the replica.
STATE = "(pgrep -a socat; stat -c %y /run/Stateful-db.state; ip -br -4 address)"
ECHO = "echo hello >&7 && read -t 10 answer <&7 && test $answer = hello"
PACEMAKER = (
    new_lab("--cluster loopback")
    + run(NODES, f"{FILES}/prepare", "systemctl enable --now corosync pacemaker")
    + run("NODE1 wait expect='Online: . NODE1 NODE2 NODE3'", "crm_mon -1")
)
SERVICES = (
    run("NODE1", f"HOME=/run crm -F configure load update {FILES}/cluster.crm")
    + run("NODE1 wait expect='server.*Started NODE2' expect='db-address.*Started NODE2'", "crm_mon -1")
    + run("NODE1", "HOME=/run crm -F configure delete at-first-{web,db,caches}", "crm_resource --wait")
    + run("NODE1 expect='translation is complete'", "HOME=/run crm configure show | cluster import -")
    + run("client", "exec 7<>/dev/tcp/10.77.0.50/7000", ECHO)
    + run(NODES, f"{STATE} >/run/before")
)
UNTOUCHED = run(NODES, f"{STATE} | diff /run/before -") + run("client", ECHO)
SERVED = run("client wait expect=hello", "echo hello | socat - TCP:10.77.0.50:7000,connect-timeout=2")
PSQL = f"PGCONNECT_TIMEOUT=2 {BIN}/psql -h 10.77.0.50 -U postgres -XAt"
STREAMING = f"{PSQL} -c \"select count(*) from pg_stat_replication where state = 'streaming'\""
PAF = (
    run("NODE2 NODE1 NODE3", f"{FILES}/paf-database {BIN}")
    + run("NODE2", f"(cd / && runuser -u postgres -- {BIN}/pg_ctl stop -D /srv/paf/data)")
    + run("NODE2", "crm_attribute --node NODE2 --name master-pgsqld --update 1001")
    + run("NODE1", f"sed s,BIN,{BIN}, {FILES}/paf.crm | HOME=/run crm -F configure load update -")
    + run("client wait expect=^2$", STREAMING)
)


def follow(runner, tmp_path, page):  # noqa: F811
    (tmp_path / "guide.md").write_text(page)
    runner.run(Guide(page=str(tmp_path / "guide.md"), setup=PACEMAKER, substitutions={"systemctl": "pacemaker-units"}))


def test_takeover_then_failover_then_back(runner, tmp_path):  # noqa: F811
    misplaced = run(
        "NODE1 expect='caches#. +NODE1'",
        "cluster group caches#1 /moveto:NODE1 /wait:60; cluster group",
    ) + run("NODE1", "cluster group web /moveto:NODE3 /wait:60", "cluster group db-address /moveto:NODE1 /wait:60")
    misplaced += run("NODE1 expect='Pacemaker is running on NODE1, NODE2, NODE3'", "! cluster /adopt")
    adopted = (
        run("NODE1 reject='Failed|Pending|restart'", "cluster res")
        + run("NODE1 reject='AdoptRunning: 1'", "cluster /export")
        + run("NODE1 reject=AdoptRunning", "cluster status; cluster explain web")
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
    follow(
        runner,
        tmp_path,
        SERVICES + FORWARD.replace("\n4. ", f"\n{misplaced}") + adopted + failover + before + stopped + after + SERVED,
    )


def test_going_back_before_the_adoption_interrupts_nothing(runner, tmp_path):  # noqa: F811
    back = "".join(step for step in re.split(r"(?m)^\d\. ", BACK) if not step.startswith("If you did"))
    follow(
        runner, tmp_path, SERVICES + FORWARD.split("\n7. ")[0] + back + run("NODE1", "crm_resource --wait") + UNTOUCHED
    )


@needs_agent("pgsqlms")
def test_a_transaction_on_a_paf_primary_survives_the_takeover(runner, tmp_path):  # noqa: F811
    before = (
        PAF
        + run("client", f"exec 7> >({PSQL} >/dev/null)", "echo 'begin; create table t as select 42 as n;' >&7")
        + run(NODES, "head -3 /srv/paf/data/postmaster.pid >/run/before")
    )
    after = (
        run(NODES, "head -3 /srv/paf/data/postmaster.pid | diff /run/before -")
        + run("client", "echo 'commit;' >&7; exec 7>&-")
        + run(f"{NODES} wait expect=^42$", f"{PSQL} -h /srv/paf -c 'table t'")
        + run("host", "script/lab crash NODE2")
        + run("client wait expect='UPDATE 1'", f"{PSQL} -c 'update t set n = 43'")
        + run("client wait expect=^1$", STREAMING)
    )
    follow(runner, tmp_path, before + FORWARD + after)


@needs_agent("pgsqlms")
@pytest.mark.parametrize("history", ["imported", "went-back"])
def test_a_cold_start_keeps_what_was_written_after_pacemakers_last_failover(runner, tmp_path, history):  # noqa: F811
    imported = run("NODE1", "cibadmin --query | cluster import - /yes")
    went_back = FORWARD + BACK.split("\n6. ")[0] + run("client wait expect=^2$", STREAMING)
    failover = (
        run("NODE1 wait expect=value=1000", "for n in 1 3; do crm_attribute -N NODE$n -n master-pgsqld -G; done")
        + run("NODE2", "systemctl disable --now pacemaker")
        + run("client wait expect='SELECT 100'", f"{PSQL} -c 'create table t as select generate_series(1, 100) n'")
        + run("NODE1", "crm_attribute --name stop-all-resources --update true", "crm_resource --wait")
        + run("NODE1 NODE3", "systemctl disable --now pacemaker")
    )
    # The old primary starts first, so that the agent's own election has no other instance to compare it with.
    cold_start = (
        run("NODE1", "cluster group set pgsqld-clone NodeConditions=go", "cluster node set-attribute NODE2 go=1")
        + run("NODE1", 'cluster group "*" /online /wait:0 || true')
        + run("NODE1 wait expect='only 1 of 3 instances|address +NODE2 +Online$'", "cluster status; cluster group")
        + run("NODE1", "cluster node set-attribute NODE1 go=1", "cluster node set-attribute NODE3 go=1")
        + run("client wait expect=^f$", f"{PSQL} -c 'select pg_is_in_recovery()'")
        + run("client expect='UPDATE 100'", f"{PSQL} -c 'update t set n = 0'")
    )
    follow(runner, tmp_path, PAF + (imported if history == "imported" else went_back) + failover + cold_start)


@needs_agent("pgsqlms")
def test_migrating_paf_with_downtime(runner, tmp_path):  # noqa: F811
    before = run("client", f"{PSQL} -c 'create table t as select 42 as n'")
    after = run("client expect='UPDATE 1'", f"{PSQL} -c 'update t set n = 43'")
    follow(runner, tmp_path, PAF + before + DOWNTIME + after + run("client wait expect=^2$", STREAMING))


def test_daemons_outlive_the_packaged_units_under_real_systemd(machine):  # noqa: F811
    """The package's corosync.conf describes one node on the machine's own loopback interface."""

    def shell(line):
        return machine.run("sh", "-ec", line, check=True).stdout

    def daemons():
        return machine.run("pgrep", "-a", "socat").stdout.splitlines()

    machine.install({"echo.service": "[Service]\nExecStart=/usr/bin/socat TCP-LISTEN:7001 PIPE\n"})
    shell("mkdir -p /run/resource-agents; systemctl enable --now corosync pacemaker")
    wait_until(lambda: "Online:" in machine.run("crm_mon", "-1").stdout, "Pacemaker is up", limit_s=90)
    shell("""crm_attribute --name stonith-enabled --update false
        crm -F configure primitive unit systemd:echo
        crm -F configure primitive agent anything binfile=/usr/bin/socat cmdline_options='TCP-LISTEN:7000 PIPE'
        crm_resource --wait""")
    before = daemons()

    shell("""crm_attribute --name maintenance-mode --update true; crm_resource --wait
        systemctl disable --now pacemaker; systemctl disable --now corosync""")

    assert 2 == len(before) and before == daemons()
    assert "/pacemaker.service" in shell("cat /proc/$(pgrep -f 'LISTEN:700[0]')/cgroup")
