"""What the type of a replica implements to get restore tests."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.data.restore_tests import SCHEDULE, schedule_of
from clussvc.model.user_input import units
from clussvc.plugin.replication.replica_type import RebuildableType
from clussvc.plugin.sdk.cron import CronSchedule, zone_or_utc
from clussvc.state.resources.value_rules import check_absolute
from clussvc.system.guarded import GuardedPath

if TYPE_CHECKING:
    from clussvc.plugin.jobs import Job

SKIPPED: Final = "restore-test-skipped"


@dataclass(frozen=True, slots=True, kw_only=True)
class Restored:
    """What a restore test has restored."""

    backup: str
    """The label of the backup."""
    reached_s: int
    """The Unix time of the last replayed commit, or else of the backup's end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreTest:
    """One restore test on this node."""

    job: Job
    """Has the replica's ``values``. Start all programs with its ``run``, so that the cluster can kill them."""
    directory: GuardedPath
    """The empty scratch directory, which belongs to the account in the property ``User``."""
    archived: Any
    """The result of ``archived_position`` on the primary, just before the test."""
    reserve_bytes: int
    """The free space below which the test is stopped."""
    query: str = ""
    """The administrator's query; may be empty."""
    database: str = ""
    """The database for that query; may be empty."""

    def require_space(self, size_bytes: int) -> None:
        """Skip the test unless this much fits into the scratch directory."""
        needed = size_bytes + self.reserve_bytes
        free = self.directory.free_bytes()
        if free < needed:
            amounts = f"{units.rounded(free, 'B')} of free space, and the test needs {units.rounded(needed, 'B')}"
            raise ClusterError(SKIPPED, f"{self.directory.parent} has {amounts}")

    def judge(self, rows: Sequence[Sequence[object]]) -> None:
        """Fail the test if the query has returned no row, or false, 0 or NULL as its first value."""
        if not rows or not rows[0]:
            raise ClusterError("query-failed", "RestoreTestQuery returned no row")
        value = rows[0][0]
        if not value or value in ("0", "f", "false"):
            raise ClusterError("query-failed", "RestoreTestQuery returned false, 0 or NULL")


class RestoreTestable(RebuildableType):
    """A replica whose backups the cluster can test. It declares ``RESTORE_TEST_PROPERTIES``."""

    @classmethod
    def archived_position(cls, job: Job) -> Any:
        """On the primary: return how far it has archived, as a JSON value. Must change nothing.

        Without it, an archive that has lost its newest files looks complete.
        """
        return None

    @classmethod
    @abstractmethod
    def test_restore(cls, test: RestoreTest) -> Restored:
        """Restore the newest backup into ``test.directory``, replay the archive, and check the data.

        The scratch server must not archive, replicate, listen on the network or run scheduled work. An error fails
        the test, except that the codes ``restore-test-skipped`` and ``disk-full`` skip it.
        """


def cron_schedule(values: Mapping[str, PropertyValue]) -> CronSchedule | None:
    """Return the schedule, in the time zone of the backups, or in UTC if this node lacks it. Raises ValueError."""
    text = schedule_of(values)
    return CronSchedule(text, zone_or_utc(values.get("BackupTimeZone"))) if text else None


def restore_test_problems(values: Mapping[str, PropertyValue]) -> list[str]:
    """Return the problems of ``RESTORE_TEST_PROPERTIES``, for the type's ``check``."""
    problems = list(check_absolute(values, "RestoreTestFolder"))
    try:
        cron_schedule(values)
    except ValueError as error:
        problems.append(f"{SCHEDULE} is {values[SCHEDULE]!r}: {error}")
    return problems
