"""Optional duties on nodes that lack a time zone or a program. Each node answers from its own set of files."""

from __future__ import annotations

import contextlib
import json
import shlex
import shutil
import zoneinfo
from dataclasses import asdict
from pathlib import Path

import pytest

from clussvc.model.resources.duties import DUTIES_TOPIC
from clussvc.model.resources.resource_type import complete_private
from clussvc.plugin.replica_admin.backup_schedule import LastBackups, due_times
from clussvc.plugin.replica_admin.restore_tests.scheduler import is_due
from clussvc.resources.catalogue import built_in_type
from clussvc.resources.types.mariadb.server import programs as mariadb
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.postgresql.server import programs as postgresql
from clussvc.service.resource_types.duties import answer_duties, find_unmet
from clussvc.service.resource_types.readiness_check import ReadinessChecker
from tests.cli.fake_access import FakeAccess

ZONE = "Old/Name"
TASK = "--type 'Scheduled Task' CommandLine=true Schedule=@daily"
BACKUPS = "BackupStanza=db BackupOptions=repo1-path=/srv/backups"
TEMPLATES = {"postgresql": "postgresql-ha", "mariadb": "mariadb-ha"}
PROGRAMS = {
    *(*postgresql.REPLICA, *postgresql.BACKUPS, *postgresql.RESTORE_TESTS, *postgresql.STANDBY_CLUSTER),
    *mariadb.PACKAGES,
}


class Machines(FakeAccess):
    """Nodes that have ZONE and all programs, except that NODE3 lacks what is in ``removed``."""

    def __init__(self, directory):
        super().__init__()
        self.removed = set()
        self.questions = 0
        self.programs = directory / "bin"
        self.zones = directory / "zones"
        self._berlin = next(filter(Path.exists, (Path(path, "Europe/Berlin") for path in zoneinfo.TZPATH)))
        self.programs.mkdir()
        (self.zones / ZONE).parent.mkdir(parents=True)
        self._install(set())

    def _install(self, without):
        for name in PROGRAMS:
            (self.programs / name).unlink(missing_ok=True)
        for name in PROGRAMS - without:
            (self.programs / name).touch(0o755)
        (self.zones / ZONE).unlink(missing_ok=True)
        if ZONE not in without:
            shutil.copy(self._berlin, self.zones / ZONE)

    @contextlib.contextmanager
    def on(self, name):
        self._install(self.removed if name == "NODE3" else set())
        yield self.config().node_named(name).id
        self._install(set())

    def inquire(self, question, nodes=()):
        answers = super().inquire(question, nodes)
        self.questions += question["topic"] == DUTIES_TOPIC
        for name, answer in answers.items():
            with self.on(name) as node:
                if question["topic"] == DUTIES_TOPIC:
                    answer |= answer_duties(json.loads(json.dumps(question)))
                elif question["topic"] == "ready":
                    answer["unmet"] = [asdict(lack) for lack in find_unmet(self.config(), node, question["groups"])]
        return answers

    def run_checks(self):
        with self.on("NODE3") as node:
            checker = ReadinessChecker(
                node, ready=lambda questions: [()] * len(questions), config=self.config, execute=self.execute
            )
            checker._round(self.config())


@pytest.fixture
def user(connect, tmp_path, monkeypatch):
    machines = Machines(tmp_path)
    monkeypatch.setenv("PATH", str(machines.programs))
    original = zoneinfo.TZPATH
    zoneinfo.reset_tzpath([*original, str(machines.zones)])
    yield connect(machines)
    zoneinfo.reset_tzpath(original)
    zoneinfo.ZoneInfo.clear_cache()


def prepare(user, kind):
    """Create what a duty belongs to, and return the start of the command that sets its properties."""
    if kind == "cluster":
        return "config set"
    if kind == "task":
        user.run("cluster group create JOBS", f"cluster resource create Job --group JOBS {TASK}")
        return "resource set Job"
    user.run(f"cluster group create DB --template {TEMPLATES[kind]} address=10.0.0.9/24")
    user.run(f"cluster resource set 'DB Replica' ProgramFolder={user.access.programs}")
    return "resource set 'DB Replica'"


def attempt(user, line):
    result = user._invoke(["cluster", *shlex.split(line)], None)
    return result.exit_code, " ".join(result.output.split())


def unmet_problems(user, command):
    document = json.loads(user.run(f"cluster {command} -o json", exits=None))
    return [problem for problem in dictionaries_in(document) if problem.get("code") == "duty-unmet"]


def dictionaries_in(value):
    if isinstance(value, dict):
        yield value
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from dictionaries_in(item)


CASES = [
    ("cluster", f"TimeZone={ZONE}", ZONE),
    ("cluster", f"'PatchSchedule=Sun 02:00' PatchTimeZone={ZONE}", ZONE),
    ("task", f"TimeZone={ZONE}", ZONE),
    ("postgresql", f"{BACKUPS} BackupTimeZone={ZONE}", ZONE),
    ("postgresql", BACKUPS, "pgbackrest"),
    ("postgresql", f"{BACKUPS} RestoreTestSchedule=@daily", "pg_checksums"),
    ("postgresql", "Standby=1 'Source=host=far user=copies sslmode=require'", "pg_waldump"),
    ("postgresql", "Standby=1 SourceStanza=far SourceOptions=repo1-path=/srv/far", "pgbackrest"),
    ("mariadb", f"{BACKUPS} BackupTimeZone={ZONE}", ZONE),
    ("mariadb", BACKUPS, "mbstream"),
]


@pytest.mark.parametrize(("kind", "values", "needed"), CASES)
def test_a_lack_refuses_the_setup_and_later_is_only_a_problem(user, kind, values, needed):
    machines, setter = user.access, prepare(user, kind)
    machines.removed = {needed}
    status, output = attempt(user, f"{setter} {values}")
    assert status and all(word in output for word in ("on NODE3,", needed, "the package")), output

    machines.removed = set()
    user.run(f"cluster {setter} {values}")
    assert [] == unmet_problems(user, "validate")

    machines.removed = {needed}
    user.run(f"cluster {setter} {values}")
    assert {"NODE3"} == {problem["node"] for problem in unmet_problems(user, "validate")}
    machines.run_checks()
    problem, *_ = unmet_problems(user, "status")
    assert needed in problem["summary"] and "the package" in problem["next_step"] and "undo" not in problem["next_step"]
    assert {} == machines.config().node_named("NODE3").unready

    machines.removed = set()
    machines.run_checks()
    assert [] == unmet_problems(user, "status")


def test_a_node_that_is_no_possible_owner_needs_nothing(user):
    setter = prepare(user, "task")
    user.access.removed = {ZONE}
    user.run("cluster resource remove-owner Job NODE3", f"cluster {setter} TimeZone={ZONE}")

    assert [] == unmet_problems(user, "validate")


def test_a_program_that_only_improves_a_message_refuses_nothing(user):
    setter = prepare(user, "postgresql")
    user.access.removed = {"pg_waldump"}
    status, output = attempt(user, f"{setter} {BACKUPS}")

    assert not status and "pg_waldump" in output


def test_a_mistyped_zone_is_refused_although_no_node_answers(connect):
    user = connect(FakeAccess())
    status, output = attempt(user, f"{prepare(user, 'task')} TimeZone=Berlin")

    assert status and "no time zone 'Berlin'" in output


def test_the_nodes_are_not_asked_for_each_task_of_a_document(user, tmp_path):
    task = f"{{Type: Scheduled Task, Parameters: {{CommandLine: 'true', Schedule: '@daily', TimeZone: {ZONE}}}}}"
    resources = "".join(f"      Job{number}: {task}\n" for number in range(20))
    (tmp_path / "jobs.yaml").write_text(f"groups:\n  JOBS:\n    Resources:\n{resources}")
    user.run(f"cluster config apply {tmp_path}/jobs.yaml")

    assert 0 < user.access.questions < 5


@pytest.mark.parametrize("type_name", ["PostgreSQL Copy", "MariaDB Replica"])
def test_a_database_starts_without_the_zone_of_its_backups_and_schedules_them_in_utc(type_name):
    of_type = built_in_type(type_name)
    given = {"Folder": "/srv/db", "Password": "secret", "BackupStanza": "db", "RestoreTestSchedule": "0 4 * * *"}
    values = complete_private(
        of_type.info, given | {"BackupOptions": ("repo1-path=/b",), "BackupTimeZone": "Gone/Zone"}
    )

    assert [] == list(of_type.check(values))
    assert 3_600 == due_times(values, LastBackups(any_s=1, full_s=1))["incr"]
    assert [False, True] == [is_due(values, now_s, seen_s=1) for now_s in (4 * 3_600 - 1, 4 * 3_600)]


def test_only_a_mariadb_without_data_needs_the_programs_for_a_clone(tmp_path):
    (tmp_path / "mariadbd").write_text("#!/bin/sh\necho 'mariadbd Ver 11.4.5-MariaDB'\n")
    layout = Layout.of({"Folder": str(tmp_path), "ProgramFolder": str(tmp_path), "User": "no-such-user"})
    assert any("mariadb-backup" in problem for problem in mariadb.installation_problems(layout))

    (tmp_path / "data/mysql").mkdir(parents=True)
    assert not any("no program" in problem for problem in mariadb.installation_problems(layout))
