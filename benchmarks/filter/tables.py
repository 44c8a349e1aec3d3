"""The tables of the filter's benchmarks. A ratio is the median of the ratios within each round."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from typing import Final

from benchmarks.filter.farm import HOSTS
from benchmarks.filter.frames import CONTENDERS, NFTABLES, NO_FILTER, OURS, XT_CLUSTER
from benchmarks.filter.links import LINKS
from benchmarks.published.markdown import NOT_MEASURED, Results, markdown_table, paragraph, select

FRAMES, ONE_HOST, PROXY = "filter-frames", "filter-one-host", "filter-haproxy"
WORKLOADS: Final = {"keep-alive": "keep-alive", "close": "a connection per request"}
COMPARISONS: Final = (
    (f"Farm of {HOSTS} hosts, against HAProxy", PROXY, "haproxy", "2"),
    ("Farm of one host, against its own address", ONE_HOST, "own", "0.95"),
    ("Farm of one host, against a machine without a cluster", ONE_HOST, "plain", ""),
)
"""The label, the part, the other route, and the target."""

ByRound = dict[int, float]


def _by_round(results: Results, part: str, key: str, **fields: object) -> ByRound:
    return {row["round"]: row[key] for row in select(results, part, **fields) if key in row}


def _median(values: ByRound) -> str:
    return f"{statistics.median(values.values()):,.0f}" if values else NOT_MEASURED


def _ratio(ours: ByRound, theirs: ByRound) -> str:
    ratios = [ours[number] / theirs[number] for number in ours if theirs.get(number, 0) > 0]
    if not ratios:
        return NOT_MEASURED
    if statistics.median(ratios) < 0:
        return "below 0"
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}, n = {len(ratios)})"


def _minus(values: ByRound, base: ByRound) -> ByRound:
    return {number: value - base[number] for number, value in values.items() if number in base}


def frame_times(results: Results) -> str:
    """Return the times of every contender."""
    if not select(results, FRAMES):
        return ""
    columns = [(link, verb) for link in LINKS for verb in ("drop", "accept")]
    lines = []
    for contender in CONTENDERS:
        times = [_by_round(results, FRAMES, f"{verb}_ns", link=link, contender=contender) for link, verb in columns]
        lines.append([contender, *map(_median, times)])
    return markdown_table(("Time per frame with its sender, ns", *(f"{link}: {verb}" for link, verb in columns)), lines)


def _drop_lines(results: Results, link: str) -> list[Sequence[str]]:
    times = {name: _by_round(results, FRAMES, "drop_ns", link=link, contender=name) for name in CONTENDERS}
    peers = [times[name] for name in (NFTABLES, XT_CLUSTER) if times[name]]
    better = min(peers, key=lambda peer: statistics.median(peer.values()), default={})
    ours, floor = times[OURS], times[NO_FILTER]
    comparisons = {
        "whole path": (ours, better),
        "more than without a filter": (_minus(ours, floor), _minus(better, floor)),
    }
    return [[f"{link}: {label}", *map(_median, pair), _ratio(*pair), "0.5"] for label, pair in comparisons.items()]


def drop_ratios(results: Results) -> str:
    """Return the cost of a drop against the better of the other products."""
    if not select(results, FRAMES):
        return ""
    lines = [line for link in LINKS for line in _drop_lines(results, link)]
    header = ("Dropping another host's frame, ns", "clussvc", "The better peer", "Ratio", "Target, at most")
    return markdown_table(header, lines)


def refusals(results: Results) -> str:
    """Return a sentence for each contender that could not be measured."""
    rows = [row for row in select(results, FRAMES) if "refusal" in row]
    sentences = [f"Not measured: {row['contender']} on {row['link']} ({row['refusal'].rstrip('.')})." for row in rows]
    return paragraph(" ".join(sentences))


def request_rates(results: Results) -> str:
    """Return the rates of the farms and of the other routes."""
    rows = select(results, ONE_HOST, PROXY)
    if not rows:
        return ""
    lines = []
    for workload, words in WORKLOADS.items():
        for label, part, route, target in COMPARISONS:
            ours = _by_round(results, part, "per_second", workload=workload, route="farm")
            theirs = _by_round(results, part, "per_second", workload=workload, route=route)
            cells = [_median(ours), _median(theirs), _ratio(ours, theirs)]
            lines.append([label, words, *cells, target])
    table = markdown_table(("Requests per second", "Clients", "Farm", "Other", "Ratio", "Target, at least"), lines)
    farm_failures = sum(row["failed"] for row in rows if row["route"] == "farm")
    other_failures = sum(row["failed"] for row in rows) - farm_failures
    return (
        f"{table}\n\nFailed requests: {farm_failures:,} through the farms, and {other_failures:,} on the other routes."
    )
