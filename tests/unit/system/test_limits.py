"""Limits with cgroup v2, on a directory tree that stands in for a delegated unit."""

import subprocess

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system.process import limits
from clussvc.system.process.cgroups import SERVICE_LEAF, ControlGroup


@pytest.fixture
def unit(tmp_path, monkeypatch):
    def move(group, pid):
        (group.path.parent / "cgroup.procs").write_text("")
        (group.path / "cgroup.procs").write_text(str(pid))

    monkeypatch.setattr(limits, "own_v1_group", lambda _: None)
    monkeypatch.setattr(ControlGroup, "add", move)

    def make(name, controllers="cpu memory"):
        top = tmp_path / name
        (top / "monitor/resources").mkdir(parents=True)
        for file, text in (("controllers", controllers), ("type", "domain"), ("procs", "7")):
            (top / f"cgroup.{file}").write_text(text)
        return top, limits.Limits(top / "monitor/resources/r-app", top, "unused")

    return make


def test_the_service_moves_aside_and_the_controller_is_passed_down(unit):
    top, app = unit("clussvc.service")
    app.apply(1 << 20, 150)

    group = top / "monitor/resources/r-app"
    assert "7" == (top / SERVICE_LEAF / "cgroup.procs").read_text()
    assert 3 == len(list(top.rglob("cgroup.subtree_control")))
    assert ["1048576", "150000 100000"] == [(group / name).read_text() for name in ("memory.max", "cpu.max")]
    assert str(group / "cgroup.procs") in app.command_prefix()
    (group / "memory.events").write_text("oom 3\noom_kill 2\n")
    assert 2 == app.memory_kills()


@pytest.mark.parametrize(("name", "controllers"), [("clussvc.service", "pids"), ("session-1.scope", "memory")])
def test_a_limit_that_cannot_be_enforced_is_an_error(unit, name, controllers):
    top, app = unit(name, controllers)
    with pytest.raises(ClusterError, match="memory limit cannot be enforced"):
        app.apply(1 << 20, 0)
    assert not (top / SERVICE_LEAF).exists()


@pytest.mark.parametrize("shell", ["/bin/sh", "/bin/bash"])
def test_the_root_shell_runs_no_function_from_the_environment_of_the_program(unit, shell):
    """On RHEL and SUSE, /bin/sh is bash."""
    _, app = unit("clussvc.service")
    app.apply(1 << 20, 0)
    argv = [*app.command_prefix(), "/bin/echo", "program"]

    output = subprocess.check_output(argv, executable=shell, env={"BASH_FUNC_echo%%": "() { exit 9; }"})

    assert b"program\n" == output
