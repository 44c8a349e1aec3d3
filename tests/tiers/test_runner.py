"""The runner and its plugins, with real pytest processes in a small project."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.tiers.isolation import namespace_command
from tests.tiers.runner import run_suites
from tests.tiers.suites import Suite
from tests.tiers.summary import summary

pytestmark = pytest.mark.suite("exhaustive")

SYSTEM = Suite("example", "system", "", has_deadlines=True)
CONFTEST = """
pytest_plugins = ("tests.tiers.recording", "tests.tiers.isolation")

def pytest_addoption(parser):
    parser.addoption("--suite")
"""
HEADER = """
import os, pathlib, signal, pytest
from cluster_cli.lab.lab import WaitTimeout

def first_run():
    with open(__name__ + ".runs", "a") as runs:
        runs.write("x")
        return runs.tell() == 1
"""
TIMES_OUT_ONCE = """
def test_it(tmp_path):
    if first_run():
        (tmp_path / "service.log").write_text("slow")
        raise WaitTimeout("no answer")
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("CLUSSVC_TEST_WORKERS", "1")
    Path("conftest.py").write_text(CONFTEST)
    Path("pytest.ini").write_text("[pytest]\naddopts = -p xdist.plugin --basetemp=.temporary\nmarkers = safety")


def run(*suites, key="source", arguments=(), **files):
    for name, text in files.items():
        Path(f"test_{name}.py").write_text(HEADER + text)
    return run_suites(suites, Path("results").resolve(), arguments, key)


def run_counts():
    return {path.stem.removeprefix("test_"): path.stat().st_size for path in Path().glob("*.runs")}


def test_a_timeout_is_repeated_and_named_with_its_logs():
    (result,) = run(SYSTEM, slow=TIMES_OUT_ONCE, other="def test_it(): first_run(); pytest.skip('needs a tape')")

    assert (result.verdict, run_counts()) == ("passed", {"slow": 2, "other": 1})
    assert "after a timeout:\n  test_slow.py::test_it" in summary([result])
    assert "example (1): needs a tape" in summary([result])
    assert [log.read_text() for log in result.first.logs.rglob("*service.log")] == ["slow"]


def test_a_second_timeout_fails():
    (result,) = run(SYSTEM, stuck="def test_it(): first_run(); raise WaitTimeout()")

    assert (result.verdict, run_counts()) == ("FAILED", {"stuck": 2})


def test_a_failed_check_is_never_repeated_even_beside_a_timeout():
    (result,) = run(
        SYSTEM,
        check="def test_it(): assert not first_run(), 'timed out with two owners'",
        marked="@pytest.mark.safety" + TIMES_OUT_ONCE,
        teardown="@pytest.fixture(autouse=True)\ndef check(): yield; assert False, 'two owners'" + TIMES_OUT_ONCE,
        cleanup="def test_it():\n try: assert not first_run()\n finally: raise WaitTimeout() from None",
        slow=TIMES_OUT_ONCE,
    )

    assert result.verdict == "FAILED"
    assert run_counts() == {"check": 1, "marked": 1, "teardown": 1, "cleanup": 1, "slow": 2}


@pytest.mark.parametrize(("key", "verdict", "runs"), [("source", "FAILED", 1), ("changed", "passed", 2)])
def test_an_interrupted_run_continues_with_its_failures_unless_the_source_changed(key, verdict, runs):
    script = Suite("script", "all", "", script=("sh", "-c", "printf x >>script.runs"))
    interrupt = f"def test_it():\n if first_run(): os.kill({os.getpid()}, signal.SIGINT); signal.pause()"
    last = Suite("last", "all", "", script=("false",))
    files = {"a": "def test_it(): assert not first_run()", "b": interrupt}
    assert run(script, SYSTEM, last, arguments=["-n0"], **files)[-1].verdict == "unfinished"

    results = run(script, SYSTEM, last, key=key)

    assert [result.verdict for result in results] == ["passed", verdict, "FAILED"]
    assert run_counts() == {"script": runs, "a": runs, "b": 2}


def test_a_file_that_cannot_be_imported_fails_the_suite_although_the_repeat_passes():
    (result,) = run(SYSTEM, broken="import nothing_of_this_name", slow=TIMES_OUT_ONCE)

    assert result.verdict == "FAILED"


def test_each_worker_has_its_own_network():
    if subprocess.run([*namespace_command(), "true"], check=False).returncode:
        pytest.skip("this user may not create network namespaces")
    report = "def test_it(worker_id): pathlib.Path(worker_id).write_text(os.readlink('/proc/self/ns/net'))"

    run(SYSTEM, arguments=["-n2", "--dist=each"], network=report)

    assert len({Path("gw0").read_text(), Path("gw1").read_text(), os.readlink("/proc/self/ns/net")}) == 3
