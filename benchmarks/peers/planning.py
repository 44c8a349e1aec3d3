"""Planning time compared with ``crm_simulate``. Run ``python -m benchmarks.peers.planning``.

Both plan 1000 resources on 8 nodes in three situations: first placement, steady state, and one node lost. Ours are in
300 groups with owners, preferences and anti-affinity. Pacemaker's are 1000 independent
primitives with a stickiness, and the status section of a running cluster. The time of ``crm_simulate`` includes
starting the program and reading its file (a few hundredths of a second). Ours is only the planner, which runs
in-process.
"""

from __future__ import annotations

import argparse
import json
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from benchmarks.planning.placement import NODES, NOW_MS, RESOURCES, cluster, without_node
from benchmarks.support.failures import Failures
from benchmarks.support.machine import machine
from clussvc.groups.planning.planner import plan
from clussvc.model.config import Config

RESULTS: Final = Path(__file__).parent.parent / "results"
REPEATS: Final = 5

OPERATION: Final = (
    '<lrm_rsc_op id="d{number}_{id}" operation_key="d{number}_{name}_{interval}" operation="{name}"'
    ' crm-debug-origin="x" crm_feature_set="3.16.1" transition-key="{call}:1:{expected}:{zero}"'
    ' transition-magic="0:{expected};{call}:1:{expected}:{zero}" call-id="{call}" rc-code="{expected}" op-status="0"'
    ' interval="{interval}" last-rc-change="1700000000" exec-time="9" queue-time="0"'
    ' op-digest="{digest}"/>'
)
DIGEST: Final = "f2317cad3d54cec5d7d7aa7d0bf35cf8"
RECURRING_DIGEST: Final = "4811cef7f7f94e3a35a70be7916cb2fd"
"""It also covers the timeout. With any other digest, Pacemaker would schedule every monitor again."""
ZERO: Final = "00000000-0000-0000-0000-000000000000"


def operation(number: int, kind: str, name: str, *, expected: int, call: int, interval: int = 0) -> str:
    """Return one entry of a resource's operation history."""
    digest = RECURRING_DIGEST if interval else DIGEST
    return OPERATION.format(
        number=number, id=kind, name=name, expected=expected, call=call, interval=interval, zero=ZERO, digest=digest
    )


def status(*, lost: int | None, placed: bool) -> str:
    """Return the status section, which records the operations on each node."""
    parts = []
    for node in range(1, NODES + 1):
        up = node != lost
        history = ""
        for number in range(RESOURCES if placed else 0):
            call = 3 * number
            if number % NODES + 1 == node:
                lines = operation(number, "last_0", "start", expected=0, call=call + 2)
                lines += operation(number, "monitor_10000", "monitor", expected=0, call=call + 3, interval=10_000)
            else:
                lines = operation(number, "last_0", "monitor", expected=7, call=call + 1)
            kind = 'class="ocf" provider="pacemaker" type="Dummy"'
            history += f'<lrm_resource id="d{number}" {kind}>{lines}</lrm_resource>'
        parts.append(
            f'<node_state id="{node}" uname="n{node}" in_ccm="{str(up).lower()}"'
            f' crmd="{"online" if up else "offline"}" join="{"member" if up else "down"}"'
            f' expected="{"member" if up else "down"}" crm-debug-origin="x"><lrm id="{node}"><lrm_resources>'
            f"{history}</lrm_resources></lrm></node_state>"
        )
    return "".join(parts)


def cib(*, lost: int | None = None, placed: bool = False) -> str:
    """Return a complete Pacemaker configuration (CIB)."""
    nodes = "".join(f'<node id="{number}" uname="n{number}"/>' for number in range(1, NODES + 1))
    resources = "".join(
        f'<primitive id="d{number}" class="ocf" provider="pacemaker" type="Dummy"><operations>'
        f'<op id="d{number}-m" name="monitor" interval="10s" timeout="20s"/></operations></primitive>'
        for number in range(RESOURCES)
    )
    return (
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"'
        ' have-quorum="1" dc-uuid="1"><configuration><crm_config><cluster_property_set id="o">'
        '<nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>'
        f"<nodes>{nodes}</nodes><resources>{resources}</resources><constraints/>"
        '<rsc_defaults><meta_attributes id="r"><nvpair id="r1" name="resource-stickiness" value="1000"/>'
        f"</meta_attributes></rsc_defaults></configuration><status>{status(lost=lost, placed=placed)}</status></cib>"
    )


def simulate(content: str, directory: Path, repeats: int) -> tuple[list[float], int]:
    """Return the run times of crm_simulate in ms and the number of planned actions. Without ``--simulate`` it only
    plans.
    """
    file, graph = directory / "cib.xml", directory / "graph"
    file.write_text(content)
    taken_ms = []
    for _ in range(repeats):
        start_s = time.perf_counter()
        subprocess.run(
            ["crm_simulate", "--xml-file", str(file), "--save-graph", str(graph), "--quiet"],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        taken_ms.append((time.perf_counter() - start_s) * 1000)
    return taken_ms, graph.read_text().count("<rsc_op ")


def time_planner(config: Config, repeats: int) -> tuple[list[float], int]:
    """Return the run times of our planner in milliseconds, and the number of decisions."""
    taken_ms = []
    decisions = 0
    for _ in range(repeats):
        start_s = time.perf_counter()
        decisions = len(plan(config, now_ms=NOW_MS).updates)
        taken_ms.append((time.perf_counter() - start_s) * 1000)
    return taken_ms, decisions


def _row(contender: str, situation: str, taken_ms: list[float], planned: int) -> dict[str, Any]:
    return {
        "contender": contender,
        "situation": situation,
        "n": len(taken_ms),
        "median_ms": round(statistics.median(taken_ms), 1),
        "max_ms": round(max(taken_ms), 1),
        "planned": planned,
    }


def measure(repeats: int) -> Iterator[dict[str, Any]]:
    """Yield the times of each planner in each situation. crm_simulate is left out if it is not installed."""
    placed = cluster(placed=True)
    for situation, config, content in (
        ("first placement", cluster(placed=False), cib()),
        ("at rest", placed, cib(placed=True)),
        ("one node lost", without_node(placed), cib(placed=True, lost=NODES)),
    ):
        yield _row("clussvc", situation, *time_planner(config, repeats))
        if shutil.which("crm_simulate"):
            with tempfile.TemporaryDirectory() as directory:
                yield _row("crm_simulate", situation, *simulate(content, Path(directory), repeats))


def main() -> int:
    """Run the benchmark, print the results and save them."""
    parser = argparse.ArgumentParser(prog="planning", description="Compare planning time with crm_simulate.")
    parser.add_argument("--output", type=Path)
    arguments = parser.parse_args()
    if shutil.which("crm_simulate") is None:
        print("crm_simulate: skipped, since it is not installed (Debian: pacemaker-cli-utils)")
    found: list[dict[str, Any]] = []
    failures = Failures()
    with failures.contained("planning"):
        found += measure(REPEATS)
    for row in found:
        print(f"{row['contender']:<14} {row['situation']:<16} {row['median_ms']:>9} ms   at most {row['max_ms']} ms")
    path = arguments.output or RESULTS / f"planning-{time.strftime('%Y%m%dT%H%M%S')}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"machine": machine(), "resources": RESOURCES, "nodes": NODES, "plans": found}) + "\n")
    print(f"\nResults saved to {path}")
    return failures.exit_code


if __name__ == "__main__":
    sys.exit(main())
