"""A file that declares a server, a database and a program, with real servers of both kinds."""

import json
import sys
from typing import NamedTuple

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.mariadb.support import MOUNT_POINT, SMALL, cluster_with_disks
from tests.postgresql.support import run, shell
from tests.waiting import wait_until


class Engine(NamedTuple):
    word: str
    address: str
    client: tuple[str, ...]
    """The command with which the administrator runs the SQL that follows."""
    own_client: str
    """The same for the application, from its variables."""
    foreign_role: str
    replica: dict


ENGINES = (
    Engine(
        "postgresql",
        f"{NETWORK}.201",
        ("postgresql", "psql", "postgresql", "--", "-XAtqc"),
        "psql -XAtqc",
        "create role taken login password 'own-password'; ",
        {},
    ),
    Engine(
        "mariadb",
        f"{NETWORK}.202",
        ("mariadb", "client", "mariadb", "--", "-BNe"),
        "mariadb --no-defaults -u $MYSQL_USER $MYSQL_DATABASE -BNe",
        "create user taken identified by 'own-password'; ",
        {"Settings": [*SMALL]},
    ),
)


@pytest.fixture(scope="module")
def lab(directory):
    with cluster_with_disks(directory, nodes=2) as running:
        yield running


def document_of(engine, databases):
    server = engine.word
    values = {"address": f"{engine.address}/{PREFIX}", "folder": f"{MOUNT_POINT}/{server}"}
    if server == "postgresql":
        values["log"] = f"{MOUNT_POINT}/postgresql/log"
    app = {
        "CommandLine": f"/bin/sleep infinity {len(server)}",
        "User": "nobody",
        "ReleaseCommand": ["sh", "-c", f"{engine.own_client} 'create table if not exists visits (n int)'"],
        "SecretConfigFiles": {f"/run/{server}.ini": "$(my_shop.password)"},
    }
    resources = {f"{server}-app": {"Type": "Generic Application", "Parameters": app}}
    return {
        "groups": {
            server: {"Template": {f"{server}-ha": values}},
            f"{server} Replicas": {"Resources": {f"{server} Replica": {"Parameters": engine.replica}}},
            f"{server}-shop": {"PreferredOwners": ["NODE2"], "Databases": databases, "Resources": resources},
        }
    }


@pytest.mark.parametrize("engine", ENGINES, ids=lambda engine: engine.word)
def test_a_declared_database_serves_its_program_and_is_never_dropped_or_taken_over(lab, engine):
    node, server = lab[2], engine.word
    app, database = f"{server}-app", f"{server}-shop Database my_shop"

    def deploy(document, *words, status=0):
        file = node.directory / "shop.yaml"
        file.write_text(json.dumps(document))
        return run(node, "deploy", str(file), "--min-healthy", "0", *words, status=status)

    def as_application(sql, status=0):
        return run(node, "resource", "run", app, "--", "sh", "-c", f"{engine.own_client} '{sql}'", status=status)

    def administer(machine, sql):
        """Run the client in the machine's network."""
        command = ("env", f"CLUSSVC_SOCKET={machine.socket}", sys.executable, "-m", "cluster_cli.main")
        done = machine.run(*command, *engine.client, sql)
        assert not done.returncode, done.stdout + done.stderr
        return done.stdout.strip()

    def process():
        return shell(node, f"pgrep -f '^/bin/sleep infinity {len(server)}'")

    document = document_of(engine, {"my_shop": server})
    deploy(document)
    as_application("insert into visits values (7)")
    password = shell(node, f"cat /run/{server}.ini")
    assert password.startswith("Aa1-")

    administer(lab[1], f"{engine.foreign_role}select 1")
    refused = deploy(document_of(engine, {"my_shop": server, "taken": server}), status=1)
    assert "the role taken exists" in refused
    started = process()

    wait_until(lambda: not node.cluster("group", "move", server, "--wait").returncode, "the primary moves")
    assert "1" == administer(node, "select 1")
    assert "7" == as_application("select n from visits") and started == process()

    run(node, "resource", "stop", database, "--force")
    run(node, "resource", "remove-dependency", app, database)
    run(node, "resource", "delete", database, "--force")
    document["groups"][f"{server}-shop"]["PersistentState"] = "online"
    deploy(document)
    assert "7" == as_application("select n from visits")
    assert password != shell(node, f"cat /run/{server}.ini")
