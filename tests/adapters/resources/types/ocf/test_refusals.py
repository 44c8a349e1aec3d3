"""The database agents of the distribution, when their server runs but turns their monitor away."""

import pytest

from clussvc.resources.types.postgresql.server.data_directory import find_programs
from tests.adapters.resources.types import test_health_contract as contract
from tests.adapters.resources.types.conftest import needs
from tests.adapters.resources.types.ocf.test_ocf_agent import needs_agents

pytestmark = [pytest.mark.suite("adapters"), needs_agents]


@needs(psql="postgresql")
def test_pgsql_is_locked_out_and_later_dead(site):
    contract.small_postgresql(site)
    data, programs = site.disk / "pg", find_programs("")
    places = {"pgdata": str(data), "pghost": "127.0.0.1"}
    (data / "pg_hba.conf").write_text("local all all trust\nhost all all 127.0.0.1/32 trust\n")
    (data / "postgresql.auto.conf").write_text(f"unix_socket_directories = '{data}'")
    values = {"pgctl": str(programs / "pg_ctl"), "psql": str(programs / "psql"), **places, **contract.OFTEN}
    server = site.online(site.resource("OCF Agent", Agent="pgsql", **values))

    contract.psql(site, "alter role postgres nologin")
    assert "not permitted to log in" in contract.warning(site, server, "server-locked-out")

    site.run("runuser", "-u", "postgres", "--", programs / "pg_ctl", "-D", data, "stop", cwd="/")
    assert "monitor of the agent" in site.failure(server)


@needs(mariadbd="mariadb-server")
def test_mysql_is_locked_out(site):
    contract.small_mariadb(site)
    data = site.disk / "mariadb"
    (data / "my.cnf").write_text(contract.MARIADB)
    files = {"config": "my.cnf", "socket": "mariadb.sock", "pid": "pid", "log": "log", "datadir": ""}
    values = {name: str(data / file) for name, file in files.items()} | contract.OFTEN | {"CheckLevel": 10}
    server = site.online(site.resource("OCF Agent", Agent="mysql", binary="/usr/sbin/mariadbd", **values))

    contract.mariadb(site, "alter user root@localhost identified by 'word'")
    assert "Access denied" in contract.warning(site, server, "server-locked-out")

    contract.mariadb(site, "alter user root@localhost identified via unix_socket")
    contract.recovers(site, server, "server-locked-out")
