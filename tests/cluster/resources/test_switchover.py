"""The contract of every replicated service, on real servers: neither a planned move nor a restart loses a write."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from clussvc.resources.catalogue import BUILT_IN, built_in_type
from clussvc.resources.types.ocf.positions import SERVERS
from cluster_cli.lab.lab import Lab
from tests.cluster.conftest import short_directory
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.resources import test_promoted_agents as agents
from tests.cluster.resources.replication_support import DATA, NEEDS_POSTGRESQL
from tests.cluster.resources.test_promoted_agents import HOME, must, needs
from tests.cluster.timing import LONG_LEASE
from tests.lab.replicated_database import GROUP, Database
from tests.mariadb import support as mariadb
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("cluster"), pytest.mark.safety]

SCRIPT = f"""
def cli(resource, *words):
    return resource.run(["redis-cli", *words]).output

def info(resource):
    return dict(line.strip().partition(":")[::2] for line in cli(resource, "info", "replication").splitlines())

def online(resource):
    server = ["redis-server", "{HOME}/redis.conf", "--pidfile", "{HOME}/redis-server.pid"]
    resource.start_process([*server, "--replicaof", "127.0.0.1", "1"])
    resource.wait_until(lambda: is_alive(resource))

def is_alive(resource): return "PONG" in cli(resource, "ping")
def looks_alive(resource): return is_alive(resource)
def promote(resource): cli(resource, "replicaof", "no", "one")
def demote(resource): cli(resource, "replicaof", "127.0.0.1", "1")
def follow(resource, leader): cli(resource, "replicaof", leader.address, "6379")
def replication_position(resource): return int(info(resource)["master_repl_offset"])
def replication_problem(resource): return info(resource)["master_link_status"] != "up" and "its link is down"
"""


class Promoted:
    """A service whose replicas a Leadership promotes."""

    primary_type, replica_type = "Leadership", "OCF Agent"
    primary_name = "Lead"

    def create(self, cluster):
        cluster.form(LONG_LEASE)
        for node in cluster.lab.nodes:
            self.prepare(node)
        for group in ("COPIES", GROUP):
            cluster.command("group", group, "/create")
        cluster.command("group", "COPIES", "/prop", "GroupType=parallel")
        cluster.command("res", "Copy", "/create", "/group:COPIES", f"/type:{self.replica_type}", "/priv", *self.values)
        cluster.command("res", "Lead", "/create", f"/group:{GROUP}", "/type:Leadership", "/priv", "Of=Copy")
        cluster.command("group", "COPIES", "/online", "/wait:120")
        cluster.command("group", GROUP, "/online:NODE1", "/wait:120")


class Redis(Promoted, agents.Redis):
    port, pid_file = 6379, f"{HOME}/redis-server.pid"

    def break_replication(self, node):
        must(node, "redis-cli config set masterauth wrong; redis-cli client kill type master")


class Script(Redis):
    replica_type, values = "Generic Script", (f"ScriptFilepath={HOME}/store.py",)

    def prepare(self, node):
        super().prepare(node)
        must(node, f"cat >store.py <<'END'\n{SCRIPT}\nEND")


class MariaDB(Promoted, agents.MariaDB):
    port, pid_file = 3306, f"{HOME}/pid"

    def break_replication(self, node):
        conflict = f"set sql_log_bin=0; insert into numbers values ({len(self.written)})"
        must(node, f"mariadb -S socket -e '{conflict}' shop")


class PostgreSQL:
    primary_type, port, pid_file = "PostgreSQL Leader", 5432, f"{DATA}/postmaster.pid"
    primary_name = f"{GROUP} Primary"

    def create(self, cluster):
        self.database = Database(cluster.lab, cluster=cluster)
        cluster.form(LONG_LEASE)
        self.database.create("asynchronous=1")
        self.database.query(cluster.lab[1], "create table written (n int)")

    def write(self, node, number):
        return self.database.query(node, f"insert into written values ({number}) returning n")

    def read(self, node):
        return self.database.query(node, "select n from written order by n").split()

    def break_replication(self, node):
        must(node, f"kill -STOP {self.database.query(node, 'select pid from pg_stat_wal_receiver')}")


class ReplicatedMariaDB:
    primary_type, port, pid_file = "MariaDB Primary", 3306, f"{mariadb.FOLDER}/run/mariadb.pid"
    primary_name = f"{GROUP} Primary"

    def create(self, cluster):
        self.database = mariadb.Database(cluster.lab, group=GROUP)
        cluster.form(LONG_LEASE)
        self.database.create(f"address={mariadb.ADDRESS}/24")
        self.database.command("replica", "durability", GROUP, "--async", "--force")

    def write(self, node, number):
        return not self.database.run_sql(node, f"INSERT INTO shop.numbers VALUES ({number})").returncode

    def read(self, node):
        return self.database.run_sql(node, "SELECT n FROM shop.numbers ORDER BY n").stdout.split()

    def break_replication(self, node):
        conflict = f"INSERT INTO shop.numbers VALUES ({len(self.written)})"
        self.database.sql(node, f"SET sql_log_bin = 0, tx_read_only = 0; {conflict}")


SERVICES = [
    pytest.param(ReplicatedMariaDB, id="mariadb-ha", marks=mariadb.NEEDS_MARIADB),
    pytest.param(PostgreSQL, id="postgresql", marks=NEEDS_POSTGRESQL),
    pytest.param(Redis, id="redis", marks=needs("redis-server")),
    pytest.param(MariaDB, id="mariadb", marks=needs("mariadbd", "bc")),
    pytest.param(Script, id="script", marks=needs("redis-server")),
]


def test_every_replicated_type_and_known_agent_is_covered():
    """A mirrored disk needs DRBD, so tests/machines cuts its link."""
    covered = {"Mirrored Disk", *(each.values[0].primary_type for each in SERVICES)}
    assert covered == {name for name in BUILT_IN if built_in_type(name).info.leads}
    assert SERVERS.keys() <= {each.id for each in SERVICES}


class OtherAgent(Promoted):
    values = ("Agent=Stateful", "state=/run/state")

    def prepare(self, node):
        must(node, "echo 9 >/run/state.position")


@needs()
def test_any_other_agent_is_named_as_unverified_until_it_has_a_position_command():
    with short_directory() as name, Lab(directory=Path(name)) as lab:
        cluster = ConsistentCluster(lab)
        OtherAgent().create(cluster)

        def output(*words):
            result = lab[1].cluster(*words, timeout_s=120)
            return result.stdout + result.stderr

        def move(node):
            return output("group", "move", GROUP, node, "--wait")

        assert "Set PositionCommand on Copy" in output("validate", GROUP)
        assert 1 == output("group", "move", GROUP, "NODE2", "--dry-run").count("no position")
        assert "not verified" in move("NODE2")
        assert "not verified" in output("node", "drain", "NODE2", "--wait")
        for group in (GROUP, "COPIES"):
            cluster.command("group", group, "/offline", "/wait:120")
        cluster.command("node", "NODE2", "/resume")
        cluster.command("res", "Copy", "/priv", "PositionCommand=cat $OCF_RESKEY_state.position | head -1")
        cluster.command("group", "COPIES", "/online", "/wait:120")
        cluster.command("group", GROUP, "/online:NODE2", "/wait:120")
        assert "not verified" not in output("validate", GROUP)

        must(lab[2], "echo 10 >/run/state.position")
        assert "has not received the last writes" in move("NODE1")
        must(lab[1], "echo 11 >/run/state.position")
        assert "not verified" not in move("NODE1")
        assert cluster.group(GROUP, on=lab[1]).node == "NODE1"

        for node in lab.nodes:
            must(node, "rm /run/state.position")
        assert "final position of the primary on NODE1 is unknown" in move("NODE2")


GATE = """
from pathlib import Path

def online(resource): pass
def offline(resource): resource.wait_until(lambda: not Path("/run/hold").exists())
looks_alive = is_alive = lambda resource: True
"""
"""A dependent of the primary. It holds up an accepted move, so that a fault can begin before the demotion."""


@pytest.fixture(scope="module", params=SERVICES)
def service(request):
    with short_directory() as name, Lab(directory=Path(name)) as lab:
        service = request.param()
        service.cluster, service.written = ConsistentCluster(lab), []
        service.create(service.cluster)
        for node in lab.nodes:
            must(node, f"cat >/run/gate.py <<'END'\n{GATE}\nEND")
        command = service.cluster.command
        command(
            "res", "Gate", "/create", f"/group:{GROUP}", "/type:Generic Script", "/priv", "ScriptFilepath=/run/gate.py"
        )
        command("res", "Gate", f"/adddep:{service.primary_name}")
        command("res", "Gate", "/online", "/wait:60")
        yield service


def write(service, node):
    accepted = service.write(node, len(service.written))
    if accepted:
        service.written.append(str(len(service.written)))
    return accepted


def settle(service):
    """Check that the primary has every write, and wait for replication. Return the nodes, the primary first."""
    cluster = service.cluster

    def roles():
        owner = cluster.group(GROUP, on=cluster.lab[1]).node
        return sorted(cluster.lab.nodes, key=lambda node: node.name != owner)

    wait_until(
        lambda: cluster.group(GROUP, on=cluster.lab[1]).state == "Online" and write(service, roles()[0]),
        "a write",
        limit_s=120,
    )
    primary, *replicas = roles()
    assert service.written == service.read(primary)
    for node in replicas:
        wait_until(lambda node=node: service.read(node) == service.written, f"{node.name} replicates", limit_s=120)
        wait_until(lambda node=node: not dry_run(primary, node).returncode, f"{node.name} can take over")
    return primary, *replicas


def dry_run(primary, target):
    return primary.cluster("group", "move", GROUP, target.name, "--dry-run")


@contextmanager
def stalled_during(service, primary, *command):
    """Run a command that moves the primary, and make a last write that no replica receives. Yield its result."""
    must(primary, "touch /run/hold")
    with ThreadPoolExecutor() as pool:
        running = pool.submit(primary.cluster, *command, timeout_s=180)
        wait_until(lambda: service.cluster.group(GROUP, on=primary).state != "Online", "the move begins")
        chain = f"chain o {{ type filter hook output priority 0; tcp sport {service.port} oif != lo drop; }}"
        must(primary, f"nft 'table inet stall {{ {chain}; }}'")
        try:
            assert write(service, primary)
            must(primary, "rm /run/hold")
            yield running.result()
        finally:
            must(primary, "nft delete table inet stall")


def test_a_move_keeps_every_write(service):
    _, target, _ = settle(service)
    service.cluster.command("group", GROUP, f"/moveto:{target.name}", "/wait:120")
    assert target is settle(service)[0]


@pytest.mark.parametrize("operation", ["move", "drain"])
def test_a_move_during_a_stall_returns_to_the_old_primary(service, operation):
    primary, target, _ = settle(service)
    command = ("group", "move", GROUP, target.name) if operation == "move" else ("node", "drain", primary.name)

    with stalled_during(service, primary, *command, "--wait") as result:
        assert primary.name == service.cluster.group(GROUP, on=primary).node
        assert service.written == service.read(primary)

    primary.cluster("node", "resume", primary.name)
    assert result.returncode
    assert re.search("has not received the last writes|is out of sync", result.stdout + result.stderr)


def test_a_shutdown_during_a_stall_waits_for_the_old_primary(service):
    primary, other, _ = settle(service)

    with stalled_during(service, primary, "node", primary.name, "/stop", "/wait:60"):
        wait_until(lambda: "resource promote" in service.cluster.command("explain", GROUP, on=other), "the group waits")

    primary.wait_service_exit()
    primary.start_service()
    service.cluster.wait_all_up()
    # Once the stall ends, the kernel may still deliver the last writes to a replica, which can then be promoted.
    settle(service)


def test_a_killed_primary_does_not_return_with_older_data(service):
    primary, *_ = settle(service)
    must(primary, f"kill -9 $(head -1 {service.pid_file})")
    settle(service)


def test_broken_replication_is_reported_and_refuses_a_move(service):
    primary, broken, _ = settle(service)

    service.break_replication(broken)
    assert write(service, primary)

    wait_until(lambda: dry_run(primary, broken).returncode, "the move is refused")
    assert "replica-out-of-sync" in primary.cluster("status", "--output", "json").stdout
    assert primary.cluster("group", "move", GROUP, broken.name, "--wait").returncode
