"""Optional duties on a node that lacks a program or a time zone."""

import shutil
import tempfile

from tests.mariadb.support import NEEDS_MARIADB, mount_disk
from tests.missing_files import OLD_ZONE, ZONE_FILES, without

pytestmark = NEEDS_MARIADB


def test_a_node_that_loses_what_backups_need_still_starts_and_takes_over(database):
    *_, spare = database.settle()
    backup = shutil.which("mariadb-backup")
    with tempfile.TemporaryDirectory(dir="/tmp") as repository:
        shutil.chown(repository, "mysql")
        setup = "mariadb", "setup-backups", "DB", "--unencrypted", "--repository", repository, "--time-zone", OLD_ZONE
        with without([spare], backup):
            refusal = database.member().cluster(*setup).stderr
        assert spare.name in refusal and "package mariadb-backup" in refusal
        database.command(*setup)

        spare.crash()
        spare.boot()
        mount_disk(spare)
        with without([spare], *ZONE_FILES, backup):
            spare.start_service()
            database.settle()
            database.wait_for_text("tzdata", "status", "--full")
            database.move(spare)
            database.sql(spare, "INSERT INTO shop.numbers VALUES (1)")
            assert "package mariadb-backup" in spare.cluster("mariadb", "backup", "DB", timeout_s=90).stderr
