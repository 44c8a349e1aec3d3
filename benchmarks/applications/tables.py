"""The results as Markdown tables."""

from __future__ import annotations

import statistics
from collections.abc import Mapping
from typing import Any, Final

LABELS: Final = {
    "exits": "Release exits",
    "hangs": "Release hangs",
    "never-ready": "Release is never ready",
    "exits-later": "Release exits 3 s after it is ready",
    "hangs-later": "Release hangs 3 s after it is ready",
    "patch": "Patching",
    "good": "Good releases",
}
COLUMNS: Final = (("new", "keep-alive", "slow"), ("read",), ("write",))
TIMES: Final = {
    "drain_s": "drain and stop",
    "start_s": "start",
    "own_s": "the cluster's own time",
    "move_s": "planned move",
}


def tables(results: Mapping[str, Any]) -> str:
    """Return the requests of every scenario, and the times of the good deployments."""
    about, scenarios = results["machine"], results["scenarios"]
    load = statistics.median(figures["load"] for figures in scenarios.values())
    lines = [
        f"Measured on {about['date']}, while this machine had a load of {load:.1f} on {about['cores']} cores (median).",
        "",
        requests_table(scenarios),
    ]
    if "good" in scenarios:
        lines += ["", *_times(scenarios["good"]["rounds"])]
    return "\n".join(lines)


def requests_table(scenarios: Mapping[str, Any]) -> str:
    """Return the outcome and the failed requests of every scenario."""
    lines = [
        "| Scenario | Outcome | Failed requests without database | Failed reads | Failed writes | Late | Lost commits"
        " | Most instances out |",
        "|---|---|---|---|---|---|---|---|",
        *(_row(name, figures) for name, figures in scenarios.items()),
    ]
    return "\n".join(lines)


def _row(name: str, figures: Mapping[str, Any]) -> str:
    def total(counter: str, kinds: tuple[str, ...]) -> int:
        return sum(figures[counter].get(kind, 0) for kind in kinds)

    cells = [
        LABELS[name],
        _outcome(name, figures),
        *(f"{total('failed', kinds)} of {total('sent', kinds):,}" for kinds in COLUMNS),
        sum(figures["late"].values()),
        figures["lost_commits"],
        figures["most_out_of_service"],
    ]
    return f"| {' | '.join(map(str, cells))} |"


def _outcome(name: str, figures: Mapping[str, Any]) -> str:
    if name == "good":
        took_s = statistics.median(deployment["took_s"] for deployment in figures["rounds"])
        return f"{len(figures['rounds'])} deployed, in {took_s:.0f} s each (median)"
    if name == "patch":
        nodes = f"{figures['upgraded']} nodes upgraded, {figures['rebooted']} rebooted"
        return f"{nodes} in {figures['took_s']:.0f} s; switchovers: {figures['switchovers']}"
    return f"{'reverted' if figures['reverted'] else 'NOT reverted'} after {figures['took_s']:.0f} s"


def _times(rounds: list[dict[str, float]]) -> list[str]:
    lines = ["| per instance | min s | median s | max s |", "|---|---|---|---|"]
    medians = {}
    for key, label in TIMES.items():
        times_s = [measured[key] for measured in rounds]
        medians[key] = statistics.median(times_s)
        lines.append(f"| {label} | {min(times_s):.2f} | {medians[key]:.2f} | {max(times_s):.2f} |")
    return [*lines, "", f"The cluster's own time is that of {medians['own_s'] / medians['move_s']:.1f} planned moves."]
