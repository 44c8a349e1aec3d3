"""A web program whose readiness can be broken, and the outages that a node has recorded."""

from __future__ import annotations

import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.admin.client import connect
from cluster_cli.lab.lab import PREFIX, VIP, Node
from tests.lab.cluster import Cluster

WEB: Final = "SHOP"
WEB_PROGRAM: Final = Path(__file__).with_name("web_program.py")
CHECK_INTERVAL_MS: Final = 200
"""With the default of 2 s, the check would miss some short faults."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedOutage:
    """A row of the product's outage table, in seconds of CLOCK_MONOTONIC."""

    earliest_s: float
    latest_s: float
    earliest_end_s: float
    ended_s: float
    code: str
    """The code of the cause."""
    cause: str


def create_web_group(cluster: Cluster, broken_mark: Path, *, stop_s: float = 0) -> None:
    """Start the web program on NODE1. It answers HTTP 500 while ``broken_mark`` exists."""
    address = f"Address={VIP}", f"SubnetMask={PREFIX}"
    program = (
        f"CommandLine={sys.executable} -S {WEB_PROGRAM} {broken_mark} {stop_s}",
        f"ReadinessCheck=http://{VIP}/whoami",
        f"CheckInterval={CHECK_INTERVAL_MS}",
    )
    cluster.command("group", WEB, "/create")
    cluster.command("res", f"{WEB} IP", "/create", f"/group:{WEB}", "/type:IP Address", "/priv", *address)
    cluster.command("res", f"{WEB} App", "/create", f"/group:{WEB}", "/type:Generic Application", "/priv", *program)
    cluster.command("res", f"{WEB} App", f"/adddep:{WEB} IP")
    cluster.command("group", WEB, "/online:NODE1", "/wait:60")


def recorded_outages(node: Node, group: str, since_s: float) -> tuple[float, list[RecordedOutage]]:
    """Return the downtime in seconds that a node reports for the group since then, and the outages."""
    lead_s = time.time() - time.monotonic()
    with connect(socket_path=str(node.socket)) as client:
        reports = client.call("Insight", "outages", round(1000 * (since_s + lead_s)))
    gaps = [gap for report in reports if report["name"] == group for gap in report["gaps"]]
    rows = [
        RecordedOutage(
            earliest_s=gap["earliest_ms"] / 1000 - lead_s,
            latest_s=gap["latest_ms"] / 1000 - lead_s,
            earliest_end_s=(gap["earliest_end_ms"] or float("inf")) / 1000 - lead_s,
            ended_s=(gap["ended_ms"] or float("inf")) / 1000 - lead_s,
            code=gap["facts"].get("cause", {}).get("code", ""),
            cause=gap["cause"],
        )
        for gap in gaps
    ]
    return sum(row.ended_s + lead_s - gap["began_ms"] / 1000 for row, gap in zip(rows, gaps, strict=True)), rows
