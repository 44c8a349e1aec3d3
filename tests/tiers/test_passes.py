"""The record of passes, in a real git repository, and the choice of the oldest suites."""

import os
import shutil
import subprocess
from dataclasses import replace
from functools import partial

import pytest

from tests.tiers import oldest, passes, whole_pass
from tests.tiers.members import ROOT
from tests.tiers.passes import Pass
from tests.tiers.results import DIRECTORY_VARIABLE
from tests.tiers.runner import run_suites
from tests.tiers.source import identify
from tests.tiers.suites import Suite
from tests.tiers.summary import summary

pytestmark = pytest.mark.skipif(not shutil.which("git"), reason="git is not installed")


def git(*arguments):
    return subprocess.check_output(["git", *arguments], text=True).strip()


@pytest.fixture
def clone(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for variable in list(os.environ):
        if variable.startswith("GIT_") or variable in whole_pass.NARROWING_VARIABLES:
            monkeypatch.delenv(variable)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(tmp_path / "gitconfig"))
    files = {
        "gitconfig": "[user]\nname = Test\nemail = test@example.com\n",
        ".gitignore": "build/",
        ".gitattributes": (ROOT / ".gitattributes").read_text(),
        "script/lib.sh": "missing_for_tapes() { echo mt-st; }\nmissing_for_nothing() { :; }\n",
        passes.RECORD: "",
        passes.PAGE: "Limits\n<!-- generated: passes -->\n<!-- end -->\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    git("init", "-qb", "main")
    git("add", ".")
    git("commit", "-qm", "Start")
    return tmp_path


def suite(command="true", **details):
    return Suite("soak", "all", "", script=("sh", "-c", command, "sh"), **details)


def run(clone, *suites, arguments=()):
    record = partial(whole_pass.record, source=identify(clone))
    return run_suites(suites, clone / "build", arguments, "key", record)


def test_a_pass_is_recorded_and_is_no_change_of_the_source(clone):
    source = identify(clone)

    run(clone, suite(), replace(suite(), name="fuzz"))

    assert set(passes.read(clone)) == {"soak", "fuzz"}
    assert (clone / passes.PAGE).read_text().count(git("rev-parse", "HEAD")[:8]) == 2
    assert identify(clone) == source


HALF_SKIPPED = f"""printf '["a",0,"",true]\n["b",1,"",true]' >${DIRECTORY_VARIABLE}/tests.jsonl"""


@pytest.mark.parametrize(
    ("partial_suite", "user", "reason"),
    [
        (suite("false"), 0, "did not pass"),
        (suite("touch new.py"), 0, "uncommitted"),
        (suite("echo >>script/lib.sh; git commit -qam Change"), 0, "changed during"),
        (suite(packages="tapes"), 0, "mt-st"),
        (suite(packages="nothing"), 1000, "need root"),
        (suite(HALF_SKIPPED), 0, "1 of its 2"),
        (suite(is_sweep=True, minutes=1), 0, "budget"),
    ],
)
def test_less_than_a_whole_pass_is_not_recorded(clone, monkeypatch, capsys, partial_suite, user, reason):
    monkeypatch.setattr(os, "geteuid", lambda: user)

    run(clone, partial_suite)

    assert passes.read(clone) == {}
    assert reason in capsys.readouterr().out


def test_a_selection_or_a_dirty_start_is_not_recorded(clone, monkeypatch):
    run(clone, suite(), arguments=["-k", "one"])
    (clone / "fix.py").touch()
    run(clone, suite("rm fix.py"))
    monkeypatch.setenv("PYTEST_ADDOPTS", "-k one")
    run(clone, suite())

    assert passes.read(clone) == {}


def test_a_sweep_gets_its_budget_and_a_new_seed(clone):
    sweep = suite('echo "$CLUSSVC_SEED $*" >build/seen', is_sweep=True, minutes=7)
    (first,) = run(clone, sweep)

    (second,) = run(clone, sweep)

    seed = passes.read(clone)["soak"].seed
    assert seed != first.seed
    assert (clone / "build/seen").read_text() == f"{seed} --minutes 7\n"
    assert f"CLUSSVC_SEED={seed} script/test soak --minutes 7" in summary([second])


def test_the_records_of_two_machines_merge(clone):
    newer = Pass("soak", "newer", "2027-02-01", 60)
    other = Pass("fuzz", "other", "2027-01-01", 60)
    git("checkout", "-qb", "second")
    passes.update(clone, other, Pass("soak", "older", "2027-01-01", 60))
    git("commit", "-qam", "Second")
    git("checkout", "-q", "main")
    passes.update(clone, newer)
    git("commit", "-qam", "First")

    git("merge", "-q", "--no-edit", "second")
    passes.update(clone)

    assert passes.read(clone) == {"soak": newer, "fuzz": other}
    assert (clone / passes.PAGE).read_text().count("`soak`") == 1


def test_the_suites_that_waited_longest_and_fit_come_first():
    suites = [Suite(name, "all", "", minutes=10) for name in ("recent", "old", "too long", "never")]
    recorded = {
        "recent": Pass("recent", "c", "2027-03-01", 600),
        "old": Pass("old", "b", "2027-02-01", 600),
        "too long": Pass("too long", "a", "2027-01-01", 601),
    }
    names = []

    for chosen in oldest.choose(suites, recorded, lambda: 1200 - 600 * len(names)):
        names.append(chosen.name)

    assert names == ["never", "old"]
