"""The life of a replicated database on three machines: whatever happens, every acknowledged commit stays."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time

import pytest

from laboratory.commits import PROGRAMS, Load, as_postgres
from laboratory.database import ADDRESS, FAULTS, FOLDER, Database
from laboratory.formation import typed
from laboratory.lab import NETWORK, Lab
from tests.waiting import wait_until

pytestmark = pytest.mark.skipif(
    not (PROGRAMS / "postgres").exists() or not os.path.exists("/dev/loop-control"),
    reason="needs the package postgresql, and loop devices",
)

DATA = f"{FOLDER}/data"
KEEP_MB = 128
READERS = f"{NETWORK}.202"


def make_by_hand(node, table):
    node.run("chown", "postgres", FOLDER)
    as_postgres(node, f"{PROGRAMS}/initdb", "--no-sync", "--locale=C.UTF-8", DATA)
    as_postgres(node, "sh", "-c", f"echo 'create table {table} as select 7' | {PROGRAMS}/postgres --single -D {DATA}")


@pytest.fixture(scope="module")
def grown(folder):
    """It begins as a database that an administrator has on one machine; two more machines join."""
    with Lab(folder=folder) as lab:
        database = Database(lab, small_disks=True)
        make_by_hand(lab[1], "old")
        make_by_hand(lab[3], "strange")
        database.cluster.create("loopback")
        database.create("new=0", f"read={READERS}/24")
        database.command("res", "SQL Copy", "/priv", f"KeepMB={KEEP_MB}")
        for node, token in zip(lab.nodes[1:], database.cluster.tokens(), strict=True):
            database.cluster.join(node, token)
            wait_until(lambda node=node: database.cluster.takes_part(node), f"{node.name} takes part")
        logs(lab[3], "are another database")
        assert not lab[3].run("mv", DATA, f"{FOLDER}/kept").returncode, "what is no copy of the leader is kept"
        yield database


@pytest.fixture
def database(grown):
    grown.settle()
    return grown


def logs(node, words):
    wait_until(lambda: words in node.log.read_text(), f"{node.name} logs {words!r}")


def shows(database, words):
    wait_until(
        lambda: words in typed(database.lab[1].socket, ("res", "SQL Leader")).stderr, f"the status says {words!r}"
    )


def answers(database, nodes, query, expected):
    for node in nodes:
        wait_until(lambda node=node: database.ask(node, query) == expected, f"{node.name}: {query}")


def client(database, address, query):
    place = f"host={address} user=postgres connect_timeout=2"
    words = database.lab.enter_client(f"{PROGRAMS}/psql", "-XAtq", place, "-c", query)
    return subprocess.run(words, capture_output=True, text=True, timeout=60).stdout.strip()


def roles(database):
    leader = database.leader
    return leader, *(node for node in database.lab.nodes if node is not leader)


def restart(database):
    for word in ("/offline", "/online"):
        database.command("group", "SQL", word, "/wait:60")


def test_new_machines_get_the_old_data(database):
    answers(database, database.lab.nodes, "table old", "7")
    shows(database, "The copy on NODE3 follows timeline")


@pytest.mark.parametrize("fault", FAULTS)
def test_no_acknowledged_commit_is_lost(database, fault):
    """And afterwards all copies are in step again by themselves."""
    load = Load(database.lab, ADDRESS, rate_hz=20)
    try:
        seen = database.suffer(fault)
    finally:
        load.end()
    assert seen.lost == 0 and seen.acknowledged >= 40


def test_settings_reach_the_copies_before_the_leader(database):
    leader, *copies = roles(database)
    for value in ("Settings=work_mem=lots", "Access=host shop shop 10.0.0.0/8 scram-sha256"):
        refused = leader.cluster("res", "SQL Copy", "/priv", value)
        assert refused.returncode and "invalid" in refused.stderr, refused

    database.command("res", "SQL Copy", "/priv", "Settings=max_connections=120,work_mem=9MB")
    answers(database, database.lab.nodes, "show work_mem", "9MB")
    answers(database, copies, "show max_connections", "120")
    shows(database, "waits for its restart to take max_connections")
    database.settle()
    database.move(leader)
    answers(database, database.lab.nodes, "show max_connections", "120")

    # With less than the leader a copy could not run.
    database.command("res", "SQL Copy", "/priv", "Settings=max_connections=90,work_mem=8MB")
    answers(database, database.lab.nodes, "show work_mem", "8MB")
    restart(database)
    answers(database, database.lab.nodes, "show max_connections", "90")


def test_a_copy_that_was_written_to_is_kept_and_loses_its_readers(database):
    leader, copy, _ = roles(database)
    database.command("group", "SQL Read", f"/online:{copy.name}", "/wait:60")
    assert client(database, READERS, "select pg_is_in_recovery(), * from old") == "t|7"

    database.ask(copy, "select pg_promote()")
    database.ask(copy, 'set synchronous_commit = local; update old set "?column?" = 8')
    logs(copy, "was promoted without the cluster")
    wait_until(lambda: client(database, READERS, "table old") == "7", "another copy serves the readers")
    database.command("group", "SQL Read", "/offline", "/wait:60")

    database.ask(leader, "alter role clussvc password 'wrong'")
    copy.run("touch", f"{DATA}/standby.signal")
    database.settle()
    answers(database, [copy], "table old", "7")
    logs(leader, "the role clussvc was changed")


def test_readers_are_spread_by_load_balancing(database):
    address, node = f"{NETWORK}.203", database.lab[1]
    words = (
        f"/ip:{address}",
        "/mask:255.255.255.0",
        "/hosts:NODE1,NODE2,NODE3",
        "/rule:All 5432 TCP Multiple None probe=tcp",
    )
    made = node.run(
        "env", f"CLUSSVC_SOCKET={node.socket}", sys.executable, "-m", "cluster_cli.nlb_main", "create", "ALL", *words
    )
    assert not made.returncode, made.stderr
    database.command("group", "ALL", "/online", "/wait:60")
    unseen = {f"clussvc_node{number}" for number in (1, 2, 3)}
    wait_until(lambda: unseen.discard(client(database, address, "show primary_slot_name")) or not unseen, "all serve")
    database.command("group", "ALL", "/offline", "/wait:60")


def test_a_forgotten_slot_is_named(database):
    leader = database.lab[2]  # It began when KeepMB was set.
    database.move(database.lab[1])
    database.ask(leader, "select pg_create_physical_replication_slot('forgotten', true)")
    for _ in range(KEEP_MB // 16):
        database.ask(leader, "select pg_logical_emit_message(true, '', ''), pg_switch_wal()")
    shows(database, "the slot forgotten ")
    database.ask(leader, "select pg_drop_replication_slot('forgotten')")


def test_asynchronous_commits_wait_for_nobody(database):
    database.command("res", "SQL Leader", "/priv", "Asynchronous=1")
    restart(database)
    shows(database, "commits wait for no copy")
    answers(database, [database.leader], "select string_agg(sync_state, ' ') from pg_stat_replication", "async async")
    database.command("res", "SQL Leader", "/priv", "Asynchronous=0")
    database.settle()
    assert database.suffer("move").lost == 0, "a planned move loses nothing all the same"


def test_when_nobody_in_step_is_left(database):
    """The group waits; the administrator is told what he gives up, and that is all that is lost."""
    leader, heir, other = roles(database)
    for each in database.cluster.ask("group", "SQL Copies", on=leader)[0]["instances"]:
        if each["node"] != leader.name:
            database.command("group", each["name"], "/offline", "/wait:60")
    database.wait_in_step(leader)
    database.ask(leader, "create table late as select 1")
    shows(database, " bytes and ")
    leader.crash()
    wait_until(lambda: database.cluster.node_states(other)[leader.name] == "Down", "its death is known")
    database.command("group", "SQL Copies", "/online", "/wait:60")
    assert "may lack commits" in database.command("group", "SQL", "/explain")

    refused = other.cluster("res", "SQL Leader", f"/forceleader:{heir.name}")
    assert refused.returncode and "everything since" in refused.stderr and " bytes." in refused.stderr
    database.command("res", "SQL Leader", f"/forceleader:{heir.name}", "/yes")
    database.boot(leader)
    database.settle()
    answers(database, database.lab.nodes, "select to_regclass('late') is null, * from old", "t|7")


def insert(database, first, last):
    database.ask(
        database.leader,
        f"create table if not exists rows (n int); insert into rows select generate_series({first}, {last})",
    )


def groups(database, word, *names):
    for name in names:
        database.command("group", name, word, "/wait:60")


def copy_group(database, node):
    instances = database.cluster.ask("group", "SQL Copies", on=node)[0]["instances"]
    return next(each["name"] for each in instances if each["node"] == node.name)


def test_replicas_follow_a_limit_that_alter_system_raised_on_the_primary(database):
    for node in database.lab.nodes:
        database.ask(node, "alter system set max_prepared_transactions = 0")
    database.ask(database.leader, "alter system set max_prepared_transactions = 5")
    restart(database)
    database.ask(database.leader, "create table after_the_restart ()")
    answers(
        database,
        database.lab.nodes,
        "select current_setting('max_prepared_transactions'), count(*) from after_the_restart",
        "5|0",
    )


def test_a_primary_whose_disk_hangs_is_failed_over(database):
    leader, *copies = roles(database)
    before = database.client()
    try:
        before.wait_for(10, since_s=0)
        assert not leader.run("fsfreeze", "-f", FOLDER).returncode
        try:
            wait_until(
                lambda: any(database.ask(each, "select pg_is_in_recovery()") == "f" for each in copies),
                "a replica is promoted",
                limit_s=90,
            )
            before.wait_for(10, since_s=time.monotonic())
        finally:
            leader.run("fsfreeze", "-u", FOLDER)
    finally:
        before.end()
    database.settle()
    assert [] == before.lost(database.leader, FOLDER)
    assert "has not completed a write" in leader.log.read_text()


def test_a_node_whose_disk_went_back_is_not_promoted(database):
    """The Raft log still lists it as in step, and the primary comes back last."""
    leader, stale, other = roles(database)
    groups(database, "/offline", copy_group(database, stale), copy_group(database, other))
    stale.run("cp", "-a", DATA, f"{FOLDER}/snapshot")
    groups(database, "/online", copy_group(database, stale))
    database.wait_in_step(*(node for node in database.lab.nodes if node is not other))
    insert(database, 1, 100)
    written = int(database.ask(leader, "select pg_current_wal_flush_lsn() - '0/0'"))
    wait_until(
        lambda: database.cluster.ask("res", "SQL Leader", on=leader)[0]["position"]["offset"] >= written,
        "it is recorded",
    )

    for node in (leader, stale):
        node.crash()
    stale.boot()
    database.mount(stale)
    assert not stale.run("sh", "-c", f"find {DATA} -mindepth 1 -delete; mv {FOLDER}/snapshot/* {DATA}").returncode
    database.start(stale)
    logs(stale, "lack commits: they end at")
    assert "t" == database.ask(stale, "select pg_is_in_recovery()")

    database.boot(leader)
    groups(database, "/online", "SQL Copies")
    database.wait_in_step(*database.lab.nodes)
    answers(database, database.lab.nodes, "select count(*) from rows", "100")


def test_a_replica_follows_across_a_skipped_timeline(database):
    """The forced primary has missed a timeline. A replica that was only behind needs no new copy."""
    leader, forced, behind = roles(database)
    groups(database, "/offline", copy_group(database, behind), copy_group(database, forced))
    restart(database)
    groups(database, "/offline", "SQL")
    copied = behind.log.read_text().count("the data are copied")

    database.command("res", "SQL Leader", f"/forceleader:{forced.name}", "/yes")
    groups(database, "/online", "SQL Copies", "SQL")
    database.settle()

    assert forced is database.leader
    assert copied == behind.log.read_text().count("the data are copied")
    assert not behind.run("grep", "-rq", "skipped this timeline", f"{DATA}/pg_wal", "--include=*.history").returncode
    assert "t" == database.ask(leader, "select pg_is_in_recovery()")


def test_a_point_in_time_recovery_survives_a_move(database):
    """The backup is restored into the same directory, and the other nodes keep their later data until then."""
    leader, heir, _ = roles(database)
    database.ask(leader, "drop table if exists rows")
    insert(database, 1, 10)
    place = f"host={ADDRESS} user=clussvc passfile={FOLDER}/password"
    as_postgres(leader, f"{PROGRAMS}/pg_basebackup", "-N", "-c", "fast", "-D", f"{FOLDER}/backup", "-d", place)
    insert(database, 11, 20)
    database.ask(leader, "select pg_create_restore_point('good')")
    database.ask(leader, "delete from rows")
    groups(database, "/offline", "SQL", "SQL Copies")
    restore = f"""
        mv {DATA}/pg_wal {FOLDER}/archive; find {DATA} -mindepth 1 -delete; mv {FOLDER}/backup/* {DATA}; cd {DATA}
        echo "restore_command = 'cp {FOLDER}/archive/%f %p'" >> postgresql.auto.conf
        echo "recovery_target_name = 'good'" >> postgresql.auto.conf; touch recovery.signal
    """
    as_postgres(leader, "sh", "-ec", restore)

    groups(database, "/online", "SQL Copies")
    database.lab[1].cluster("group", "SQL", f"/online:{leader.name}", "/wait:0")
    shows(database, "is a restored backup and waits for confirmation")
    assert "add /yes" in leader.cluster("res", "SQL Leader", f"/forceleader:{leader.name}").stderr
    database.command("res", "SQL Leader", f"/forceleader:{leader.name}", "/yes")
    database.settle()
    insert(database, 21, 30)
    database.move(leader)
    database.settle()
    answers(database, database.lab.nodes, "select count(*) from rows", "30")
    assert "recovery_target" not in heir.run("cat", f"{DATA}/postgresql.auto.conf").stdout


def test_foreign_data_with_commits_of_their_own_are_kept_until_discarded(database):
    _, node, other = roles(database)
    groups(database, "/offline", copy_group(database, node))
    elsewhere = f"""
        cd {FOLDER}; cp -a data other; rm -r data other/standby.signal; mv other data
        echo 'create table precious as select 1' |
            {PROGRAMS}/postgres --single -D data -c synchronous_commit=local postgres
    """
    as_postgres(node, "sh", "-ec", elsewhere)
    database.command("group", "SQL", f"/moveto:{other.name}", "/wait:60")
    database.lab[1].cluster("group", copy_group(database, node), "/online", "/wait:0")
    logs(node, "were not created by the cluster, and have changes")
    assert not node.run("grep", "-rqs", "precious", f"{DATA}/base").returncode

    code = re.findall(r"Discard=(\w+)", node.log.read_text())[-1]
    database.command("res", "SQL Copy", "/priv", f"Discard={code}")
    database.lab[1].cluster("group", "SQL Copies", "/online", "/wait:0")
    database.settle()
    answers(database, [node], "select to_regclass('precious') is null", "t")


def test_a_stale_replica_is_not_promoted_after_a_forced_quorum(database):
    """Its old configuration lists it as in step. The group waits, and goes to a current node once all are back."""
    leader, other, stale = roles(database)
    database.ask(leader, "drop table if exists rows")
    stale.crash()
    database.wait_in_step(*(node for node in database.lab.nodes if node is not stale))
    insert(database, 1, 100)
    for node in (other, leader):
        node.crash()

    stale.boot()
    database.mount(stale)
    stale.start_service(f"/forcequorum:{stale.name}")
    for node in (other, leader):
        database.command("node", node.name, "/confirmdown")
    wait_until(
        lambda: "may have later commits" in typed(stale.socket, ("res", "SQL Leader")).stderr,
        "the status has the cause",
    )
    assert "f" != database.ask(stale, "select pg_is_in_recovery()")
    assert "The quorum was forced" in stale.cluster("res", "SQL Leader", f"/forceleader:{stale.name}").stderr

    for node in (other, leader):
        database.boot(node)
    database.wait_in_step(*database.lab.nodes)
    answers(database, database.lab.nodes, "select count(*) from rows", "100")
