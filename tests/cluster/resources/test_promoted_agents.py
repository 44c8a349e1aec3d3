"""Promotable OCF agents of the distribution for Redis and MariaDB: one primary takes writes, and the others
replicate.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("cluster"), pytest.mark.safety]

HOME = "/run/copy"


def needs(*programs):
    there = Path("/usr/lib/ocf/resource.d/heartbeat").is_dir() and all(map(shutil.which, programs))
    return pytest.mark.skipif(not there, reason=f"needs the package resource-agents, and {' and '.join(programs)}")


def must(node, script):
    completed = node.run("sh", "-ec", f"mkdir -p {HOME}; cd {HOME}; {script}")
    assert not completed.returncode, completed.stdout + completed.stderr


class Redis:
    values = ("Agent=redis", f"config={HOME}/redis.conf", f"rundir={HOME}")

    def prepare(self, node):
        must(node, f"printf 'dir {HOME}\nprotected-mode no\nrepl-diskless-sync-delay 0\n' >redis.conf")

    def write(self, node, number):
        return node.run("redis-cli", "rpush", "numbers", str(number)).stdout.strip().isdecimal()

    def read(self, node):
        return node.run("redis-cli", "lrange", "numbers", "0", "-1").stdout.split()


class MariaDB:
    values = (
        *("Agent=mariadb", "binary=/usr/sbin/mariadbd", f"config={HOME}/my.cnf", f"datadir={HOME}/data"),
        *(f"{name}={HOME}/{name}" for name in ("pid", "socket", "log")),
        *("node_list=NODE1 NODE2 NODE3", "replication_user=copies", "replication_passwd=secret"),
        *("test_user=copies", "test_passwd=secret"),
    )
    ACCOUNTS = """flush privileges;
        grant all on *.* to copies@'%' identified by 'secret';
        create database shop;
        create table shop.numbers (n int primary key);
        create user app@'%';
        grant select, insert on shop.* to app@'%';
    """

    def prepare(self, node):
        lines = ("[mysqld]", f"server_id={node.number}", "read_only", "skip_name_resolve", "innodb_log_file_size=4M")
        settings, common = "\n".join(lines), f"--defaults-file={HOME}/my.cnf --datadir={HOME}/data"
        must(node, f"echo '{settings}' >my.cnf; mariadb-install-db {common} --skip-test-db --skip-name-resolve --force")
        must(node, f'echo "{self.ACCOUNTS}" | mariadbd {common} --user=root --bootstrap')
        must(node, "echo log_bin=changes >>my.cnf; chown -R mysql .")

    def _ask(self, node, query):
        return node.run("mariadb", "-S", f"{HOME}/socket", "-u", "app", "-Ne", query, "shop")

    def write(self, node, number):
        return not self._ask(node, f"insert into numbers values ({number})").returncode

    def read(self, node):
        return self._ask(node, "select n from numbers").stdout.split()


@pytest.mark.parametrize(
    "service",
    [
        pytest.param(Redis(), id="redis", marks=needs("redis-server")),
        pytest.param(MariaDB(), id="mariadb", marks=needs("mariadbd", "bc")),
    ],
)
def test_exactly_one_primary_through_a_move_and_a_crash(cluster, service):
    first, second, _ = nodes = cluster.lab.nodes
    written = []

    def check_only_primary_writes():
        alive = [node for node in nodes if node.up]
        expected = [(node.name, "Online") for node in alive]
        wait_until(lambda: ((seen := cluster.group("LEAD", on=first)).node, seen.state) in expected)
        written.append(str(len(written)))
        assert [cluster.group("LEAD", on=first).node] == [
            node.name for node in alive if service.write(node, written[-1])
        ]
        for node in alive:
            wait_until(lambda node=node: service.read(node) == written, f"{node.name} has replicated the writes")

    for node in nodes:
        service.prepare(node)
    for group in ("COPIES", "LEAD"):
        cluster.command("group", group, "/create")
    cluster.command("group", "COPIES", "/prop", "GroupType=parallel")
    cluster.command("res", "Copy", "/create", "/group:COPIES", "/type:OCF Agent", "/priv", *service.values)
    cluster.command("res", "Lead", "/create", "/group:LEAD", "/type:Leadership", "/priv", "Of=Copy")
    try:
        cluster.command("group", "COPIES", "/online", "/wait:60")
        cluster.command("group", "LEAD", f"/online:{first.name}", "/wait:60")
        check_only_primary_writes()
        cluster.command("group", "LEAD", f"/moveto:{second.name}", "/wait:60")
        check_only_primary_writes()
        second.crash()
        check_only_primary_writes()
    finally:
        print(*(node.tail() for node in nodes), sep="\n")
        for group, resource in (("LEAD", "Lead"), ("COPIES", "Copy")):
            cluster.command("group", group, "/offline", "/wait:60")
            cluster.command("res", resource, "/delete")
            cluster.delete_group(group)
        for node in (each for each in nodes if each.up):
            node.run("rm", "-r", HOME)
