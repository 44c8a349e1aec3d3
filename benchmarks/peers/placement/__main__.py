"""Compare the placement and start order of imported CIBs with crm_simulate (Debian package pacemaker-cli-utils).

The exit code is 1 if they disagree on a configuration whose import is complete, or complete apart from fencing.
"""

from __future__ import annotations

import argparse
import shutil
import sys
from collections import Counter
from pathlib import Path

from benchmarks.peers.placement.comparison import compare
from benchmarks.peers.placement.scheduler import NoAnswer
from clussvc.model.user_input.text import read_text
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.pacemaker import translate

CONFIGURATIONS = Path(__file__).parent / "configurations"


def _compare_file(file: Path, cache: Path | None, *, everything: bool) -> Counter[str]:
    try:
        text = read_text(file.read_bytes(), file)
        plan = translate(text)
    except (OSError, ValueError, CommandFailed) as error:
        print(f"{file.stem}: unreadable: {error}")
        return Counter(unreadable=1)
    missing = [each for each in plan.untranslated if each not in plan.fence_problems]
    state = "incomplete" if missing else "complete apart from fencing" if plan.untranslated else "complete"
    print(f"{file.stem}: {state}", *missing, sep="\n  not translated: ", flush=True)
    counts = Counter([state])
    if missing and not everything:
        return counts
    try:
        if not plan.nodes:
            raise NoAnswer("the file lists no nodes")
        result = compare(text, plan, cache)
    except NoAnswer as error:
        print(f"  not compared: {error}")
        return counts + Counter(["not compared"])
    summary = f"  {result.scenarios} scenarios, {result.ties} ties, {result.orders} ordered pairs"
    print(summary, *result.disagreements, sep="\n  differs: " if missing else "\n  DISAGREEMENT: ")
    if not missing:
        counts.update({"scenarios": result.scenarios, "ties": result.ties, "ordered pairs": result.orders})
        counts["disagreements"] = len(result.disagreements)
    return counts


def main() -> int:
    """Compare every file, and print the totals."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.peers.placement", description=__doc__)
    parser.add_argument(
        "paths", nargs="*", type=Path, default=[CONFIGURATIONS], help="CIB files, or directories of them"
    )
    parser.add_argument("--all", action="store_true", help="also show how incomplete imports differ")
    parser.add_argument("--cache", type=Path, help="a directory that keeps crm_simulate's answers for the next run")
    options = parser.parse_args()
    if shutil.which("crm_simulate") is None:
        parser.error("crm_simulate is missing; install the package pacemaker-cli-utils")
    files = [file for path in options.paths for file in (sorted(path.glob("*.xml")) if path.is_dir() else [path])]
    if not files:
        parser.error("there are no .xml files; give a directory of CIBs")
    if options.cache:
        options.cache.mkdir(parents=True, exist_ok=True)
    totals = Counter(dict.fromkeys(("complete", "complete apart from fencing", "incomplete"), 0))
    for file in files:
        totals.update(_compare_file(file, options.cache, everything=options.all))
    print(f"\n{len(files)} files:", ", ".join(f"{count} {name}" for name, count in totals.items()))
    return 1 if totals["disagreements"] or totals["unreadable"] else 0


if __name__ == "__main__":
    sys.exit(main())
