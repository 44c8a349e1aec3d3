"""``python -m benchmarks`` measures the published figures and writes them into the READMEs and docs/performance.md.

It compares the products that are installed. ``script/benchmark`` runs it in a root that has the newest ones.
"""

from __future__ import annotations

import argparse
import dataclasses
import fnmatch
import math
import os
import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from benchmarks.published import results, tables, targets
from benchmarks.published.plan import PLAN, SUBJECTS, parts_of
from benchmarks.published.runner import RevisionChanged, Run, Stage, expected_s, missing_programs
from benchmarks.support.machine import ROOT

RESULTS: Final = Path("benchmarks/results")
EPILOG: Final = """Each part is saved under its commit when it ends. Run the command again to continue after an
interruption or a failed part. The exit code is 1 if a part failed or ran out of time."""


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__.replace("`", ""), epilog=EPILOG)
    parser.add_argument("parts", nargs="*", metavar="PART", help="only these parts, even if saved; * is a wildcard")
    parser.add_argument("--minutes", type=float, default=math.inf, help="leave out what does not fit into this time")
    parser.add_argument("--allow-dirty", action="store_true", help="measure a tree with uncommitted changes")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--plan", action="store_true", help="only print the parts that remain, and their times")
    mode.add_argument("--quick", action="store_true", help="try one round of each part, and do not write the pages")
    mode.add_argument(
        "--subject", choices=SUBJECTS, help="measure and print only this subject, and keep the other stored figures"
    )
    mode.add_argument("--publish", type=Path, metavar="DIRECTORY", help="only publish the results of an earlier run")
    mode.add_argument(
        "--render", action="store_true", help=f"only write the pages and the chart from {results.FIGURES}"
    )
    return parser


def remaining(plan: Sequence[Stage], directory: Path, names: Sequence[str]) -> list[Stage]:
    """Return the stages with only the named parts, or without names those that have no complete result."""
    complete = {name for name, result in results.load(directory).items() if not result.problem}
    stages = [
        [part for part in stage if (part.name in names if names else part.name not in complete)] for stage in plan
    ]
    return [stage for stage in stages if stage]


def _print_plan(stages: Sequence[Stage]) -> None:
    print(f"{'Start':>6}  {'Part':<30}{'Rounds':>6}{'Expected':>10}{'Limit':>8}")
    start_s = 0
    for stage in stages:
        for part in stage:
            start = f"{start_s // 60}:{start_s % 60:02}" if part is stage[0] else "with"
            note = f"  needs {', '.join(missing)}" if (missing := missing_programs(part)) else ""
            print(f"{start:>6}  {part.name:<30}{part.rounds:>6}{part.expected_s:>8.0f} s{part.limit_s:>6.0f} s{note}")
        start_s += round(expected_s([part for part in stage if not missing_programs(part)]))
    print(f"About {math.ceil(start_s / 60)} minutes in all. The load average is {os.getloadavg()[0]:.1f}.", flush=True)


def _publish(root: Path, directory: Path) -> None:
    saved = results.load(directory)
    if not any(result.rows for result in saved.values()):
        sys.exit(f"{directory} has no results, so the pages were not changed.")
    results.save_figures(root, saved)
    _render(root)


def _publish_subject(root: Path, directory: Path, subject: str) -> None:
    """Replace all stored figures of a subject, so that its ratios come from one revision."""
    names = parts_of(subject)
    saved = {name: result for name, result in results.load(directory).items() if name in names}
    if not any(result.rows for result in saved.values()):
        sys.exit(f"{directory} has no results of {subject}, so the pages were not changed.")
    print(f"\n{targets.TABLES[subject](saved)}\n")
    stored = results.load_figures(root) if (root / results.FIGURES).exists() else {}
    kept = {name: result for name, result in stored.items() if name not in names}
    results.save_figures(root, kept | saved)
    _render(root)


def _render(root: Path) -> None:
    if not (root / results.FIGURES).exists():
        sys.exit(f"{results.FIGURES} does not exist. Run script/benchmark to measure the figures.")
    files = tables.generated_files(root)
    for name, text in files.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    print(f"Wrote {', '.join(files)} from {results.FIGURES}.")


def _measure(run: Run, stages: Sequence[Stage]) -> list[str]:
    """Run the stages, and return the parts that were started and did not finish."""
    try:
        run.measure(stages)
    except RevisionChanged as error:
        sys.exit(f"{error} Restore the tree and run the command again.")
    except KeyboardInterrupt:
        sys.exit(f"Interrupted. Run the command again to continue, or with --publish {run.directory}.")
    saved = results.load(run.directory)
    names = [part.name for stage in stages for part in stage]
    return [name for name in names if saved[name].problem and saved[name].revision]


def main(words: Sequence[str], root: Path = ROOT, plan: Sequence[Stage] = PLAN) -> int:
    """Run the command on a checkout."""
    parser = _parser()
    arguments = parser.parse_args(words)
    if arguments.render:
        _render(root)
        return 0
    if arguments.publish:
        _publish(root, arguments.publish)
        return 0
    if arguments.subject:
        plan = [stage for stage in plan if stage[0].name in parts_of(arguments.subject)]
    names = []
    for pattern in arguments.parts:
        matches = fnmatch.filter([part.name for stage in plan for part in stage], pattern)
        if not matches:
            parser.error(f"there is no part {pattern}; --plan lists them")
        names += matches
    revision = results.revision_of(root)
    directory = root / RESULTS / f"{revision}{'-quick' if arguments.quick else ''}"
    stages = remaining(plan, directory, names)
    if arguments.quick:
        stages = [[dataclasses.replace(part, rounds=1) for part in stage] for stage in stages]
    if revision.changes and not (arguments.allow_dirty or arguments.plan):
        parser.error("the working tree has uncommitted changes; commit them, or use --allow-dirty")
    _print_plan(stages)
    if arguments.plan:
        return 0
    deadline_s = time.monotonic() + 60 * arguments.minutes
    failed = _measure(Run(root=root, revision=revision, directory=directory, deadline_s=deadline_s), stages)
    if arguments.quick:
        rendered = [tables.render(name, results.load(directory)) for name in tables.RENDERERS]
        print(*filter(None, rendered), sep="\n\n")
    elif arguments.subject:
        _publish_subject(root, directory, arguments.subject)
    else:
        _publish(root, directory)
    if failed:
        print(f"These parts did not finish: {', '.join(failed)}. Run the command again to repeat them.")
    return int(bool(failed))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
