"""The process that runs hooks and one-off commands."""

import os
import signal
import sys

import pytest

from clussvc.model.monitor_messages import ResourceSpec
from clussvc.model.user_input.config_files import ConfigFile
from clussvc.rollouts.deployment.node import launcher
from clussvc.rollouts.deployment.node.records import Job
from clussvc.system.process.limits import limit_problem
from clussvc.system.process.tree import started_at
from tests.waiting import wait_until

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def job(*argv, purpose="run", timeout_s=60, **values):
    spec = ResourceSpec(
        resource="r",
        name="web",
        type="",
        group="g",
        group_name="SHOP",
        node_name="NODE1",
        private={"CommandLine": "true", **values},
        secret_names=("secretenvironment",),
    )
    preparation = "a-b" if values.keys() & {"Image", "PrepareCommand"} else ""
    return Job(
        purpose=purpose,
        spec=spec,
        argv=argv,
        timeout_s=timeout_s,
        preparation=preparation,
        reuse=False,
        absent_paths=(),
    )


def file(path, content):
    return ConfigFile(path=str(path), content=content).item


def start(run, command):
    record = launcher.record_of(run, os.urandom(8).hex())
    launcher.start(record, command, 60)
    return record


def outcome(record):
    wait_until(lambda: not record.is_running(), "the command ends")
    state = record.state()
    while state.phase == "running":
        state = record.state(state.offset)
    return state


@pytest.mark.parametrize(
    ("cause", "phase"), [("stop", "failed"), ("time", "failed"), ("lease", "lost"), ("crash", "lost")]
)
def test_an_interrupted_command_leaves_no_process(tmp_path, cause, phase):
    record = start(
        tmp_path, job("sh", "-c", "setsid sleep 100 & echo $! $PPID; wait", timeout_s=3 if cause == "time" else 60)
    )
    wait_until(lambda: record.state().stdout, "the command runs")
    daemon, supervisor = map(int, record.state().stdout.split())
    if cause == "stop":
        record.request_stop()
    elif cause == "lease":
        record.renew(0)
    elif cause == "crash":
        os.kill(supervisor, signal.SIGKILL)

    assert outcome(record).phase == phase
    assert started_at(daemon) is None


def test_a_command_starts_once_and_stores_no_secret(tmp_path):
    command = job("sh", "-c", "echo x $WORD", SecretEnvironment=("WORD=correct-horse",))
    record = start(tmp_path, command)
    first = outcome(record)
    launcher.start(record, command, 60)

    assert (first.phase, outcome(record)) == ("succeeded", first)
    assert not any(b"horse" in path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())


def test_too_much_output_is_a_failure(tmp_path):
    record = start(tmp_path, job("head", "-c", "4M", "/dev/zero"))

    assert "incomplete" in outcome(record).reason
    assert record.output.stat().st_size <= 16 << 20


@needs_root
def test_only_the_hook_sees_the_new_files(tmp_path):
    (tmp_path / "changed").write_text("old ")
    (tmp_path / "linked").symlink_to("changed")
    files = tuple(file(tmp_path / name, f"{name} ") for name in ("changed", "added", "linked"))
    line = f"sh -c 'cat changed added linked /proc/{os.getpid()}/root$PWD/changed; false'"
    state = outcome(
        start(tmp_path, job(purpose="release", ReleaseCommand=line, ConfigFiles=files, CurrentDirectory=str(tmp_path)))
    )

    assert state.reason == "exited with status 1. Output: changed added linked old"
    assert not (tmp_path / "added").exists()


def test_files_do_not_create_the_directory_of_a_release(tmp_path):
    values = {"CurrentDirectory": str(tmp_path / "1"), "ConfigFiles": (file("app.conf", "port=1"),)}

    assert outcome(start(tmp_path, job("cat", "app.conf", PrepareCommand="mkdir 1", **values))).stdout == "port=1"


@pytest.mark.skipif(bool(limit_problem("memory")), reason="needs the memory controller")
def test_the_memory_limit_applies(tmp_path):
    state = outcome(start(tmp_path, job(sys.executable, "-c", "b'x' * (200 << 20)", MemoryLimit=50)))

    assert (state.exit_status, "MemoryLimit" in state.reason) == (137, True)
