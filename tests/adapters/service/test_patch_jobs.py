"""The jobs of a patch run, as real processes. This process is no systemd service, like the node of a lab."""

import json
import time

import pytest

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.typed_state import from_json
from clussvc.model.patching.jobs import Action, HostFacts, JobRequest
from clussvc.model.patching.runs import PATCH_TOPIC
from clussvc.rollouts.patching.node import earlier_jobs, job_main, jobs, packages
from clussvc.rollouts.patching.node.jobs import answer_patch
from cluster_cli.lab.lab import eventually
from tests.operations.harness import World


@pytest.fixture
def world(tmp_path):
    """A fake cluster in which this process answers for the machine of every node."""
    world = World()
    inquire = world.access.inquire

    def answer(question, nodes=()):
        if question.get("topic") != PATCH_TOPIC:
            return inquire(question, nodes)
        return {node: answer_patch(world.access, tmp_path / "patch", {**question, "index": 0}) for node in nodes}

    world.access.inquire = answer
    return world


def start(world, command):
    """Start a run, and return a function that asks for its update."""
    number = world.send(api.patch.run_with({"PatchCommand": command, "PatchReboot": "never"}, ["NODE1"]))["number"]
    question = {"topic": PATCH_TOPIC, "operation": number, "action": "update"}
    return lambda: world.access.inquire(question, ["NODE1"])["NODE1"]


@pytest.mark.parametrize("settings", [{}, {"PatchReboot": "never"}, {"PatchCommand": "true"}])
def test_a_node_that_shares_its_machine_refuses_the_run(world, settings):
    with pytest.raises(Failed, match="refuses to update packages and to reboot"):
        world.send(api.patch.run_with(settings, None, True))


@pytest.mark.parametrize("action", ["check", "update", "reboot", "restart"])
def test_so_does_its_job(tmp_path, monkeypatch, action):
    monkeypatch.setattr(job_main.subprocess, "Popen", lambda *args, **_: pytest.fail(f"it ran {args}"))
    request = JobRequest(action=Action(action))

    job_main.Job(tmp_path / "job.json", request).run()

    assert "does not run as a systemd service" in (tmp_path / "job.json").read_text()


def test_a_job_runs_once_without_input_and_with_bounded_output(world, tmp_path):
    flood = r"head -c 5000000 /dev/zero | tr '\0' x; printf '\n\033[2Jlast words\n'"
    job = start(world, f"echo $CLUSSVC_NODE >>{tmp_path}/runs; {flood}; read answer")

    eventually(lambda: job()["state"] == "failed", "the job has failed")

    assert job()["error"] == "the command exited with status 1"
    assert job()["output"].endswith("last words")
    assert "\x1b" not in job()["output"]
    assert (tmp_path / "runs").read_text() == "NODE1\n"
    assert sum(log.stat().st_size for log in tmp_path.glob("patch/*/*.log*")) <= 2 * job_main.LOG_BYTES_MAX


def test_a_killed_job_is_not_repeated(world, tmp_path):
    job = start(world, f"echo started >>{tmp_path}/runs; kill -KILL $PPID")

    eventually(lambda: job()["state"] == "interrupted", "the job is known to be gone")

    assert job()["state"] == "interrupted"
    assert (tmp_path / "runs").read_text() == "started\n"


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        ("boot/vmlinuz-6.1.0-30-amd64", "a kernel was installed"),
        ("var/lib/dpkg/info/libc6:amd64.list", "libc6 was updated"),
        ("var/lib/dpkg/info/libc6-dev:amd64.list", ""),
    ],
)
def test_debian_needs_a_reboot_after_these_files_have_changed(tmp_path, path, reason):
    (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / path).touch()

    assert packages.reboot_reason(packages.Apt(tmp_path), time.time() - 60, tmp_path) == reason
    assert packages.reboot_reason(packages.Apt(tmp_path), time.time() + 60, tmp_path) == ""


class Continued:
    """Runs on NODE1 whose commands log their steps. The post-update hook fails until the file ``fixed`` exists."""

    def __init__(self, world, directory, monkeypatch):
        self.world = world
        self.directory = directory
        self.boots = 0
        for module in (earlier_jobs, jobs, job_main):
            monkeypatch.setattr(module, "boot_id", lambda: f"boot {self.boots}")
        monkeypatch.setattr(jobs, "_facts", lambda *_: HostFacts(starts_at_boot=True))
        monkeypatch.setattr(jobs, "_launch", self._launch)
        monkeypatch.setattr(job_main.Job, "_reboot", self.reboot)

    def _launch(self, path, unit):
        job_main.Job(path, from_json(JobRequest, json.loads(path.with_suffix(".request").read_text()))).run()
        return ""

    def reboot(self):
        self.boots += 1

    def patch(self, command="true"):
        """Return the steps that have run, each with whether the node had rebooted."""
        steps = self.directory / "steps"
        steps.write_text("")
        log = f"echo $CLUSSVC_PATCH_STEP$CLUSSVC_PATCH_REBOOTED >>{steps}"
        settings = {"PatchBefore": log, "PatchCommand": f"{log}; {command}", "PatchReboot": "always"}
        settings["PatchAfter"] = f"{log}; test -e {self.directory}/fixed"
        self.world.finish(self.world.send(api.patch.run_with(settings, ["NODE1"]))["number"])
        return steps.read_text().split()


@pytest.fixture
def continued(world, tmp_path, monkeypatch):
    return Continued(world, tmp_path, monkeypatch)


ALL_STEPS = ["before0", "update0", "after1"]


def test_a_continued_run_repeats_neither_the_update_nor_the_reboot(continued, world, tmp_path):
    assert continued.patch() == ALL_STEPS
    assert continued.patch() == ["after1"]
    (tmp_path / "fixed").touch()
    assert continued.patch() == ["after1"]

    (row,) = world.send(api.patch.report())["nodes"]
    assert (row["outcome"], row["rebooted"], continued.boots) == ("patched", True, 1)
    assert "The update was not repeated" in " ".join(row["notes"])
    assert continued.patch() == ALL_STEPS


def test_a_failed_update_is_repeated_without_its_hook(continued):
    assert continued.patch("false") == ["before0", "update0"]
    assert continued.patch("false") == ["update0"]


def test_another_command_or_a_resume_starts_over(continued, world):
    continued.patch()
    assert continued.patch(": other") == ALL_STEPS
    world.send(api.node.resume("NODE1"))
    assert continued.patch(": other") == ALL_STEPS
    assert continued.boots == 3


@pytest.mark.parametrize(
    ("statuses", "error", "reboots"),
    [
        ([102], "", True),
        ([103, 0], "", False),
        ([103, 102], "", True),
        ([103, 103, 103], "status 103 (zypper asked to be run again 3 times)", False),
        ([106], "status 106 (a repository could not be refreshed)", False),
        ([4], "status 4", False),
    ],
)
def test_a_command_passes_on_the_exit_status_of_zypper(tmp_path, statuses, error, reboots):
    left = tmp_path / "left"
    left.write_text("".join(f"{status}\n" for status in statuses))
    command = f"zypper() {{ read status <{left}; sed -i 1d {left}; return $status; }}; zypper patch"

    job_main.Job(tmp_path / "job.json", JobRequest(action=Action.UPDATE, command=command)).run()

    job = json.loads((tmp_path / "job.json").read_text())
    assert job["error"].removeprefix("the command exited with ") == error
    assert bool(job["reboot_reason"]) == reboots
    assert left.read_text() == ""


@pytest.mark.parametrize(
    ("label", "options"),
    [
        (
            "unconfined_u:unconfined_r:unconfined_t:s0\0",
            ["--property=SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0"],
        ),
        ("system_u:system_r:unconfined_service_t:s0\0", []),
        ("unconfined\n", []),
    ],
)
def test_a_job_gets_the_selinux_context_that_the_unit_has_set(tmp_path, label, options):
    (tmp_path / "current").write_text(label)

    assert options == jobs.selinux_options(tmp_path / "current")
