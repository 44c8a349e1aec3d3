"""Run cases of lasting faults: ``python -m tests.simulation.availability --nodes 2 3 4 5 --seeds 1..500``."""

from __future__ import annotations

import argparse
import logging
import multiprocessing
import sys
from collections import Counter

from tests.simulation.availability.cases import enumerated, sampled
from tests.simulation.availability.check import run_case


def main() -> int:
    """Run the command. Return 1 if a rule was violated."""
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.availability", description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[], choices=range(2, 6), help="enumerate link patterns")
    parser.add_argument("--seeds", metavar="A..B", default="1..0", help="sample other faults and larger clusters")
    parser.add_argument("--quorum", help="run only the cases with this kind of quorum")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="run only every Nth case")
    parser.add_argument("--jobs", type=int, default=1, help="number of processes (default 1)")
    arguments = parser.parse_args()
    logging.disable(logging.CRITICAL)
    first, _, last = arguments.seeds.partition("..")
    cases = [case for nodes in arguments.nodes for case in enumerated(nodes)]
    cases += map(sampled, range(int(first), int(last or first) + 1))
    cases = [case for case in cases if arguments.quorum in (None, case.quorum)][:: arguments.every]
    counts, worst = Counter(), {}
    with multiprocessing.get_context("fork").Pool(arguments.jobs) as pool:
        for outcome in pool.imap_unordered(run_case, cases):
            key = outcome.case.quorum, outcome.case.profile
            if outcome.rule:
                print(outcome.case, outcome.what.splitlines()[0] if cases[1:] else outcome.what, flush=True)
            elif outcome.outage_ms and (key not in worst or outcome.outage_ms > worst[key].outage_ms):
                worst[key] = outcome
            counts[
                "failed" if outcome.rule else "without a working set" if outcome.outage_ms is None else "served"
            ] += 1
    for outcome in worst.values():
        print(f"longest outage: {outcome.outage_ms} ms in {outcome.case}")
    print(f"{len(cases)} cases: {', '.join(f'{count} {what}' for what, count in sorted(counts.items()))}")
    return 1 if counts["failed"] or not cases else 0


if __name__ == "__main__":
    sys.exit(main())
