"""The command that measures the published figures, ``python -m benchmarks``."""

import subprocess
from pathlib import Path
from xml.etree import ElementTree

import pytest

from benchmarks.__main__ import RESULTS, main
from benchmarks.published import chart, results, runner, summary, tables
from benchmarks.published.plan import PLAN
from benchmarks.published.results import Result
from benchmarks.published.runner import Part
from clussvc.system.process.procfs import environment_of
from tests.docs.pages import ROOT
from tests.unit.benchmarks import fake_parts

PAGE = "before\n<!-- generated: {} -->\nold figures\n<!-- end -->\nafter\n"
MACHINE = {
    "processor": "Z80",
    "cores": 2,
    "memory_gib": 1,
    "system": "Debian",
    "kernel": "6",
    "python": "3",
    "date": "2000-01-01",
}


def commit(root):
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
    subprocess.run(["git", "add", "."], cwd=root, check=True)
    subprocess.run(["git", *identity, "commit", "-q", "--allow-empty", "-m", "next"], cwd=root, check=True)


@pytest.fixture
def root(tmp_path):
    root = tmp_path / "checkout"
    (root / "docs").mkdir(parents=True)
    (root / "README.md").write_text(PAGE.format("summary"))
    (root / "docs/performance.md").write_text(PAGE.format("conditions"))
    (root / "benchmarks").mkdir()
    (root / "benchmarks/README.md").write_text(PAGE.format("planner"))
    (root / ".gitignore").write_text(f"{RESULTS}\n")
    subprocess.run(["git", "init", "-q"], cwd=root, check=True)
    commit(root)
    return root


def saved(root):
    return results.load(root / RESULTS / str(results.revision_of(root)))


def measured(*rows, **versions):
    return Result(rows=list(rows), revision="abcdef12", machine=MACHINE, versions=versions)


def test_a_run_continues_after_a_change_of_documentation_and_starts_anew_after_one_of_code(root, tmp_path):
    calls = tmp_path / "calls"
    ours = Part("postgresql", 1, fake_parts.crashes, 5, {"calls": str(calls)})
    plan = [[ours], [Part("patroni-sync", 1, fake_parts.crashes, 5, programs=("no-such-program",))]]

    assert 0 == main([], root, plan)
    assert "| PostgreSQL: node crashes | 0.50 s | not measured |" in (root / "README.md").read_text()
    assert "(needs no-such-program)" in " ".join((root / "docs/performance.md").read_text().split())
    (root / "docs/index.md").write_text("new")
    commit(root)
    assert 0 == main([], root, plan)
    assert "x" == calls.read_text()

    first = results.revision_of(root).commit
    (root / "code.py").touch()
    commit(root)
    assert 0 == main([], root, plan)
    assert "xx" == calls.read_text()
    assert first not in (root / "README.md").read_text()

    assert 0 == main(["--publish", str(root / RESULTS / first)], root, plan)
    assert first in (root / "README.md").read_text()


def test_a_failed_part_leaves_nothing_behind_and_is_repeated(root, tmp_path):
    assert 1 == main([], root, [[Part("postgresql", 1, fake_parts.fails_and_litters, 5)]])

    (row,) = saved(root)["postgresql"].rows
    assert not any(environment_of(row["pid"]))
    assert not Path(row["directory"]).exists()
    assert "| 7.00 s |" in (root / "README.md").read_text()
    assert "Medians of 1 rounds" in (root / "README.md").read_text()
    assert "`postgresql` (failed)" in " ".join((root / "docs/performance.md").read_text().split())

    assert 0 == main([], root, [[Part("postgresql", 1, fake_parts.crashes, 5, {"calls": str(tmp_path / "calls")})]])
    assert 5 == len(saved(root)["postgresql"].rows)


def test_a_part_has_a_time_limit_and_so_has_the_run(root, monkeypatch):
    monkeypatch.setattr(runner, "LIMIT_MARGIN_S", 0)
    plan = [[Part("postgresql", 0.1, fake_parts.hangs, 5)], [Part("witness", 61, fake_parts.hangs, 5)]]

    assert 1 == main(["--quick", "--minutes", "1"], root, plan)

    (directory,) = (root / RESULTS).iterdir()
    problems = {name: result.problem for name, result in results.load(directory).items()}
    assert {"postgresql": "ran out of time", "witness": "did not fit into the time"} == problems
    assert "old figures" in (root / "README.md").read_text()


def test_the_parts_of_a_stage_run_side_by_side(root, tmp_path):
    left, right = str(tmp_path / "left"), str(tmp_path / "right")
    stage = [
        Part("pacemaker-crash", 1, fake_parts.meets, 1, {"own": left, "other": right}),
        Part("keepalived-crash", 1, fake_parts.meets, 1, {"own": right, "other": left}),
    ]

    assert 0 == main([], root, [stage])
    assert [False, False] == [result.alone for result in saved(root).values()]


def test_a_tree_that_changes_is_not_measured(root, capsys):
    plan = [[Part("postgresql", 1, fake_parts.edits, 5, {"path": str(root / "new.py")})]]

    with pytest.raises(SystemExit, match="postgresql was discarded"):
        main([], root, plan)
    assert [] == list((root / RESULTS).rglob("*.json"))

    with pytest.raises(SystemExit):
        main([], root, plan)
    assert "uncommitted changes" in capsys.readouterr().err

    assert 0 == main(["--allow-dirty"], root, plan)
    assert "with uncommitted changes" in " ".join((root / "README.md").read_text().split())


def test_a_subject_replaces_only_its_own_figures_and_names_their_commit(root, tmp_path, capsys):
    page = root / "docs/performance.md"
    page.write_text(PAGE.format("conditions") + PAGE.format("standby program"))
    crash = {"fault": "crash", "outage_s": 1.25}
    results.save_figures(root, {"postgresql": measured(crash), "standby-keepalived": measured(crash)})
    arguments = {"calls": str(tmp_path / "calls")}
    plan = [[Part(name, 1, fake_parts.crashes, 5, arguments)] for name in ("postgresql", "standby-clussvc")]

    assert 0 == main(["--subject", "standby"], root, plan)

    assert ["postgresql", "standby-clussvc"] == list(results.load_figures(root))
    common, own = (" ".join(match[0].split()) for match in tables.GENERATED.finditer(page.read_text()))
    assert "at commit abcdef12" in common and "standby" not in common
    assert f"at commit {results.revision_of(root)}" in own and "`standby-keepalived` (not run)" in own
    assert "| Its node crashes | 0.50 " in capsys.readouterr().out
    assert "| 1.25 s |" in (root / "README.md").read_text()


def test_the_stored_figures_are_enough_to_write_the_pages_and_the_chart(root):
    with pytest.raises(SystemExit, match="Run script/benchmark"):
        main(["--render"], root)
    results.save_figures(root, {"postgresql": measured({"fault": "crash", "outage_s": 1.25})})

    assert 0 == main(["--render"], root)

    assert "1.25 s" in (root / "README.md").read_text()
    assert "1.25 s" in (root / results.CHART).read_text()


def test_the_pages_and_the_chart_agree_with_the_stored_figures():
    if not (ROOT / results.FIGURES).exists():
        assert not (ROOT / results.CHART).exists()
        return
    for name, text in tables.generated_files(ROOT).items():
        assert text == (ROOT / name).read_text(), "run python -m benchmarks --render"


def test_the_summary_names_versions_failovers_and_lost_commits():
    pause = {"fault": "pause", "outage_s": 2, "from": "NODE1", "to": "NODE1"}
    parts = {"postgresql": measured(pause | {"to": "NODE2", "lost": 1}), "patroni-sync": measured(pause, Patroni="9.9")}

    table = summary.summary(parts)

    assert "| clussvc | Patroni 9.9, synchronous |" in table
    assert "| 2.00 s, fails over, commits lost | 2.00 s |" in table


def test_the_bars_are_proportional_to_the_outages():
    crash = {"fault": "crash", "outage_s": 1}
    parts = {"postgresql": measured(crash), "patroni-sync": measured(crash | {"outage_s": 35})}

    _, ours, theirs, *_ = ElementTree.fromstring(chart.svg(parts)).findall("{*}rect")

    assert 35 == float(theirs.get("width")) / float(ours.get("width"))


def test_every_part_of_the_summary_runs_alone():
    alone = {stage[0].name for stage in PLAN if len(stage) == 1}

    assert {part for parts in summary.SERVICES.values() for part in parts.values()} <= alone


def test_a_fault_that_never_ended_has_no_time_and_no_flaw_is_hidden():
    trial = {"fault": "isolated", "outage_s": 2, "served": True, "twice": False}
    parts = {
        "partial": measured(trial),
        "partial-coordinator": measured(trial | {"outage_s": 1, "twice": True}),
        "partial-pacemaker": measured(trial | {"twice": True}),
        "partial-keepalived": measured(trial, trial | {"served": False}),
    }

    cells = "| 2.00, split brain | 2.00, split brain (no fencing) | not restored |"
    assert cells in tables.partial_faults(parts)


def test_the_pages_have_exactly_the_parts_that_are_rendered():
    names = [match[2] for page in results.PAGES for match in tables.GENERATED.finditer((ROOT / page).read_text())]

    assert sorted(tables.RENDERERS) == sorted(names)


@pytest.mark.parametrize("name", tables.RENDERERS)
def test_every_table_can_do_without_its_parts(name):
    assert tables.render(name, {"other": measured({})})


def test_the_plan_has_unique_names():
    names = [part.name for stage in PLAN for part in stage]

    assert len(names) == len(set(names))
