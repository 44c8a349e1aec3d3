"""Run the pages in docs/postgresql as they are written, one after the other on the same database."""

import os

import pytest

from tests.guides.catalog import NODES, Guide, new_lab, run
from tests.guides.test_guides import runner  # noqa: F401
from tests.lab.commit_client import PROGRAMS
from tests.postgresql.backup_site import needs_pgbackrest

NEW = os.environ.get("CLUSSVC_TEST_NEW_POSTGRESQL", "")
IN_SYNC = run("NODE1 wait expect='(?s)(replica +streaming +yes.*){2}'", "cluster postgresql status SQL")

MONITORING = Guide(
    page="postgresql/clients.md#monitor-postgresql-and-route-clients-by-lag",
    setup=new_lab("--cluster vm")
    + run(
        "NODE1 wait",
        "cluster group create SQL --template postgresql-ha address=10.77.0.50/24 read=10.77.0.51/24",
    )
    + run("NODE1", "cluster group SQL /online:NODE1 /wait:120"),
)
TLS = Guide(
    page="postgresql/clients.md#tls-for-databases",
    after=MONITORING,
    setup=run(NODES, "cd /srv/shared"),
    cleanup=run("NODE1 expect=/etc/postgresql/tls/node.key", "cluster /export:tls.yaml && cat tls.yaml"),
)
DURABILITY = Guide(
    page="postgresql/replication.md#choose-the-durability-of-commits",
    after=TLS,
    setup=IN_SYNC,
    cleanup=run(
        "NODE1",
        "cluster postgresql configure-node SQL NODE3 --promotable --delay 0",
        "cluster postgresql durability SQL --all --no-strict --force",
    ),
)
SLOTS = Guide(
    page="postgresql/clients.md#keep-replication-slots-through-a-failover",
    after=DURABILITY,
    cleanup=run("NODE1", "cluster postgresql slot-drop SQL archive --force"),
)
BACKUPS = Guide(
    page="postgresql/backups.md",
    until="postgresql-point-in-time-recovery",
    after=SLOTS,
    setup=IN_SYNC,
    substitutions={"/srv/backups": "/srv/shared/backups"},
)
UPGRADES = Guide(
    page="postgresql/upgrades.md",
    after=BACKUPS,
    setup=IN_SYNC,
    substitutions={"--to 18": f"--to 18 --programs {NEW}"},
)
needs_newer = pytest.mark.skipif(not NEW or PROGRAMS.parent.name == "18", reason="needs two major versions")


@pytest.mark.parametrize(
    "guide",
    [
        *(MONITORING, TLS, DURABILITY, SLOTS),
        pytest.param(BACKUPS, marks=needs_pgbackrest),
        pytest.param(UPGRADES, marks=[needs_pgbackrest, needs_newer]),
    ],
    ids=lambda guide: guide.name,
)
def test_guide_works_as_written(runner, guide):  # noqa: F811
    runner.run(guide)
