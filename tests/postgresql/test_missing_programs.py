"""Optional duties on nodes that lack a program or a time zone."""

import shutil
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, PREFIX
from tests.cluster.conftest import short_directory
from tests.lab.commit_client import PROGRAMS
from tests.missing_files import OLD_ZONE, ZONE_FILES, without
from tests.postgresql.backup_site import needs_pgbackrest, running_site
from tests.postgresql.support import await_result, sql
from tests.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.slow, pytest.mark.xdist_group("missing-programs"), needs_pgbackrest]
FAR = {"directory": "/run/far", "port": 5434}
WALDUMP = f"{PROGRAMS}/pg_waldump"


@pytest.fixture
def site(request):
    with short_directory() as directory, running_site(Path(directory), getattr(request, "param", 3)) as made:
        yield made


def status(site):
    return " ".join(site.lab[1].cluster("status", "--full").stdout.split())


def test_a_node_that_loses_what_backups_need_still_starts_and_takes_over(site):
    node = site.lab[3]
    setup = "--unencrypted", "--repository", site.repository, "--time-zone", OLD_ZONE
    with without([node], *ZONE_FILES):
        refusal = site.refusal("setup-backups", *setup)
    assert "NODE3" in refusal and "tzdata" in refusal and not site.repository.exists()
    site.do("setup-backups", *setup)

    node.crash()
    node.boot()
    site.mount(node)
    with without([node], *ZONE_FILES, shutil.which("pgbackrest")):
        site.start(node)
        site.wait_in_sync(*site.lab.nodes)
        wait_until(lambda: "tzdata" in status(site), "status names the package", limit_s=60)
        assert "package pgbackrest" in status(site) and "undo" not in status(site)
        site.run("group", "move", "SQL", node.name, "--timeout", "90")
        site.sql("create table written ()", node)

    site.run("postgresql", "backup", "SQL")
    assert "tzdata" not in node.cluster("validate", "SQL").stdout
    wait_until(lambda: "tzdata" not in status(site), "the problem ends", limit_s=90)


@pytest.mark.parametrize("site", [1], indirect=True)
def test_a_standby_cluster_outlasts_its_programs_and_is_promoted_by_force(site):
    site.sql("create table written ()")
    site.do("setup-backups", "--unencrypted", "--repository", site.repository, "--force")
    follow = "--address", f"{NETWORK}.202/{PREFIX}", "--port", FAR["port"], "--folder", FAR["directory"]
    follow += "--repository", site.repository, "--stanza", "SQL"
    with without([site.lab[1]], WALDUMP):
        refusal = site.refusal("follow", *follow, group="FAR")
    assert "NODE1" in refusal and "pg_waldump" in refusal and "package postgresql" in refusal
    site.run("postgresql", "follow", "FAR", *follow)
    for node in site.lab.nodes:
        await_result(node, "select count(*) from written", "0", **FAR)

    def start_times():
        return [sql(node, "select pg_postmaster_start_time()", **FAR) for node in site.lab.nodes]

    started = start_times()
    with without(site.lab.nodes, WALDUMP, shutil.which("pgbackrest")):
        assert "package postgresql" in site.refusal("promote", group="FAR")
        assert started == start_times()
        assert "accepts writes" in site.run("postgresql", "promote", "FAR", "--force")
