"""Which requests of a job run it, and which find an earlier run."""

import hashlib
from dataclasses import replace

import pytest

from clussvc.api.engine.jobs import job_id_of, only_reads, run_job
from clussvc.api.engine.run import Run
from clussvc.model.operations import Failure, Operation, PlannedStep, Progress
from clussvc.model.security.redaction import Redactor

FAILURE = Failure(code="broken", status=1, message="")


class Node:
    """A driver whose node runs each job id once."""

    def __init__(self, busy=()):
        steps = (PlannedStep(name="step", has_undo=True),) * 2
        self.operation = Operation(kind="Trial.run", description="", steps=steps, progress=Progress(position=1))
        self.busy = list(busy)
        self.states = {}
        self.ran = []

    def call(self, query):
        job_id, name = query.args[2:4]
        if job_id not in self.states and name in self.busy:
            self.busy.remove(name)
            self.states[job_id] = {"error": "busy", "code": "job-running"}
        elif job_id not in self.states:
            self.ran.append(name)
            self.states[job_id] = {"result": None}
        return self.states[job_id]

    def commit(self, progress, change=None):
        self.operation = self.operation.with_progress(progress, 0)

    def record(self):
        return self.operation

    def new_id(self):
        return str(len(self.states))

    def now_s(self):
        return 0

    def sleep(self, seconds):
        pass

    redact = staticmethod(str)
    job_only_reads = staticmethod(only_reads)

    def new_run(self, **progress):
        self.commit(replace(self.operation.progress, **progress))
        return Run(self, {}, Redactor(()))

    def run_jobs(self, *names, **progress):
        run = self.new_run(**progress)
        for name in names:
            run_job(run, "R", name, node="N")


def test_a_step_each_undo_and_the_clean_up_run_the_same_job_once():
    node = Node()

    node.run_jobs("fix", "fix")
    for undone in range(3):
        node.run_jobs("fix", "fix", error=FAILURE, undone=undone)

    assert node.ran == ["fix"] * 4


def test_a_busy_job_does_not_make_the_next_coordinator_repeat_others():
    node = Node(busy=["second", "third", "third"])

    for _ in range(2):
        node.run_jobs("first", "second", "third")

    assert node.ran == ["first", "second", "third"]


@pytest.mark.parametrize("error", [None, FAILURE])
def test_a_step_and_its_undo_find_the_job_that_the_previous_release_has_started(error):
    run = Node().new_run(state='{"failed_jobs": 2}', error=error)

    assert job_id_of(run, "N", "fix") == hashlib.sha256(b"('', 0, 1, 2, 'N', 'fix')").hexdigest()[:24]


@pytest.mark.parametrize(
    ("name", "declared", "expected"),
    [
        ("checkpoint", None, False),
        ("check.repair", None, False),
        ("journal:files.check_size", None, True),
        ("inspect", None, True),
        ("check_out", (), False),
        ("journal:files.count", ("files.count",), True),
    ],
)
def test_the_manifest_or_else_the_first_word_makes_a_job_read_only(name, declared, expected):
    assert only_reads(name, declared) == expected
