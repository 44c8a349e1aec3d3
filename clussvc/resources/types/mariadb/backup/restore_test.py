"""The restore test of a MariaDB database."""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Any, Final

from clussvc.model.resources.data.restore_tests import RESTORE_TEST_PROPERTIES, Record, time_text
from clussvc.model.resources.data.restore_tests import concerns_only_tests as concerns_only_tests
from clussvc.plugin.jobs import ClusterError, Job
from clussvc.plugin.replication.restore_test import Restored, RestoreTest, RestoreTestable, restore_test_problems
from clussvc.resources.types.mariadb.backup.client import BackupTool
from clussvc.resources.types.mariadb.backup.options import Options, is_configured

PROPERTIES: Final = RESTORE_TEST_PROPERTIES
problems: Final = restore_test_problems
ARCHIVE_DELAY_MAX_S: Final = 900
"""How long after its interval a commit must be in the archive."""


def last_failure(values: Mapping[str, Any]) -> str:
    """Describe the last failed restore test, unless one has passed since."""
    failed = Record.of(values).failed
    return f"the restore test of {time_text(failed.started_s)} failed: {failed.reason}" if failed else ""


class RestoreTests(RestoreTestable):
    """The part of the replica's type that tests its backups."""

    @classmethod
    def archived_position(cls, job: Job) -> dict[str, Any]:
        """Return the time on the primary's clock that the archive must have reached.

        The repository records its own end, which reveals lost segments, but not an outdated copy of itself.
        """
        if not is_configured(job.values):
            raise ClusterError("no-backups", "the database has no backups to test. Run 'cluster mariadb setup-backups'")
        return {"time_s": int(time.time()) - Options.of(job.values).archive_interval_s - ARCHIVE_DELAY_MAX_S}

    @classmethod
    def test_restore(cls, test: RestoreTest) -> Restored:
        """Restore, replay the binary logs, and run CHECK TABLE on all tables."""
        tool = BackupTool.for_job(test.job, test.job.values)
        test.require_space(tool.needed_bytes())
        restored = tool.restore_latest(test.directory)
        if restored.reached_s < test.archived["time_s"]:
            raise ClusterError("archive-gap", f"the archive lacks everything after {time_text(restored.reached_s)}")
        rows = tool.call("examine", scratch=str(test.directory), query=test.query, database=test.database)
        if test.query:
            test.judge(rows)
        return Restored(backup=restored.backup, reached_s=restored.reached_s)
