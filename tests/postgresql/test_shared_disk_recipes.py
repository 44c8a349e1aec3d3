"""Runs the recipes at the end of the guide for PostgreSQL on a shared disk."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from cluster_cli.lab.lab import NETWORK, REPOSITORY, Lab
from tests.lab.cluster import Cluster
from tests.lab.commit_client import PROGRAMS, run_query
from tests.postgresql.interruptions import shell
from tests.waiting import wait_until

NEW = Path(os.environ.get("CLUSSVC_TEST_NEW_POSTGRESQL", "/nonexistent/bin"))
OLD = PROGRAMS.parent.name
DATA = "/srv/SQL/shop"
PRIVATE = "/etc/postgresql /var/lib/postgresql /var/log /srv /mnt"


def blocks(heading):
    page = (REPOSITORY / "docs/postgresql/shared-disk.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    return re.findall(r"```sh\n(.*?)```", re.sub(r"\b15\b", OLD, section), re.DOTALL)


def paste(node, *commands):
    variables = f"CLUSSVC_SOCKET={node.socket} PGBACKREST_LOCK_PATH=/run/postgresql PGBACKREST_LOG_LEVEL_FILE=off"
    function = f'cluster() {{ {sys.executable} -m cluster_cli.main "$@"; }}'
    shell(node, "\n".join([f"export CLUSSVC_WAIT=yes {variables}", function, *commands]))


@pytest.mark.skipif(OLD == "18" or not NEW.exists(), reason="needs two major versions")
def test_an_existing_database_is_copied_restored_and_upgraded(directory):
    with Lab(directory=directory, nodes=2) as lab:
        (one, two), cluster, disk = lab.nodes, Cluster(lab), directory / "disk"
        for node in lab.nodes:
            shell(node, f"for each in {PRIVATE}; do mount -t tmpfs -o mode=755 none $each; done")
            shell(node, "install -d -o postgres /run/postgresql /mnt/backup")
        subprocess.run(["mkfs.ext4", "-qF", disk, "1G"], check=True, capture_output=True)
        cluster.form("vm")
        cluster.command("group", "SQL", "/create", "/template:postgresql", f"address={NETWORK}.200/24", f"disk={disk}")
        cluster.command("group", "SQL", "/online:NODE1", "/wait:120")
        shell(one, f"pg_createcluster --locale C.UTF-8 -p 5433 {OLD} shop --start -- --no-sync")
        shell(one, "runuser -u postgres -- psql -p 5433 -c 'create table orders as select 17'")

        paste(one, *blocks("Use an existing Debian database"))
        for node in (two, one):
            cluster.command("group", "SQL", f"/moveto:{node.name}", "/wait:120")
            assert ["17", f"{DATA}/pg_hba.conf"] == run_query(node, DATA, "table orders; show hba_file").split()

        table = run_query(one, DATA, "select pg_relation_filepath('orders')").strip()
        backup, restore = blocks("Back up the database")
        paste(one, backup, f"rm {DATA}/{table}", restore)
        wait_until(lambda: run_query(one, DATA, "select pg_is_in_recovery()") == "f\n", "the recovery has ended")

        for node in lab.nodes:
            shell(
                node,
                f"""mount -o bind,X-mount.mkdir {PROGRAMS.parent} /mnt/installed/{OLD}
                ln -s {NEW.parent} /mnt/installed/18; mount --rbind /mnt/installed /usr/lib/postgresql""",
            )
        # PostgreSQL 17.12 sets an option that 18.6 does not know.
        run_query(one, DATA, "update pg_attribute set attoptions = null where attoptions::text ~ 'pg_attver'")
        paste(one, *blocks("Upgrade to a new major version"))
        cluster.command("group", "SQL", "/moveto:NODE2", "/wait:120")
        assert run_query(two, DATA, "table orders; show server_version").startswith("17\n18.")
        cluster.command("group", "SQL", "/offline", "/wait:120")
