"""One trial of the fault matrix: inject a fault, leave it in place, and record what clients and administrators see."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import secrets
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from benchmarks.faults import servers
from benchmarks.faults.catalogue import FAULTS, LINKS, ROLES, Drop
from benchmarks.faults.subjects import Answers, Entry, Subject, assign_roles, await_quiet_lease, lease_ms
from clussvc.admin.client import CommandRefused, connect
from clussvc.model.errors import ClusterError
from cluster_cli.lab.drops import LARGE_BYTES
from cluster_cli.lab.lab import Node, eventually

GAP_S: Final = 0.3
"""A longer time without an answer is an interruption."""
STABLE_S: Final = 3.0
"""How long the service must run without an interruption before a trial ends."""
REPORT_S: Final = 10.0
"""The time after a fault at which every node's status must name a broken link."""
LARGE_HOLD_S: Final = 15.0
"""How long the loss of large packets lasts at least for clussvc, which reacts later to it than to other faults."""
CALL_TIMEOUT_S: Final = 2.0

Row = dict[str, Any]


def gaps(answers_s: Sequence[float], since_s: float, now_s: float) -> list[tuple[float, float]]:
    """Return the start and length of each time without an answer that ends after ``since_s``, or is still open."""
    times_s = [*(at_s for at_s in answers_s if at_s < now_s), now_s]
    return [(before, after - before) for before, after in itertools.pairwise(times_s) if after > since_s]


def _is_stable(answers: Answers, for_s: float) -> bool:
    now_s = time.monotonic()
    return all(length_s <= GAP_S for _, length_s in gaps([0, *answers()], now_s - for_s, now_s))


def _sleep_until(at_s: float) -> None:
    time.sleep(max(0, at_s - time.monotonic()))


def run(subject: Subject, entry: Entry, fault: str, *, owner_coordinates: bool, hold_s: float) -> Row:
    """Run a trial and return its results. The fault is still in place afterwards."""
    before_ms = lease_ms(subject)
    nodes = assign_roles(subject, owner_coordinates=owner_coordinates)
    is_partial = isinstance(FAULTS[fault], Drop)
    limit_s = hold_s + entry.limit_s
    row: Row = {"roles": [node.name for node in nodes]}
    with subject.client() as answers, subject.watched() as spans:
        await_quiet_lease(subject, before_ms)
        eventually(lambda: spans and _is_stable(answers, 0.5), "the client is served before the fault")
        server = subject.server(nodes[0])
        time.sleep(random.random())
        assert spans[-1].node == nodes[0].name, "the service has moved without a fault"
        row["lease_ms"] = lease_ms(subject)
        fault_s = time.monotonic()
        FAULTS[fault](subject.lab, nodes)
        if subject.cluster is not None and is_partial:
            if FAULTS[fault].only == "large":
                _change(subject.group, nodes[0])  # An idle cluster may send no large packet.
                hold_s = max(hold_s, LARGE_HOLD_S)
            _sleep_until(fault_s + REPORT_S)
            row |= _administer(subject.group, nodes, fault)
        _sleep_until(fault_s + max(hold_s, entry.watch_s if is_partial else STABLE_S))
        while not (stable := _is_stable(answers, STABLE_S)) and time.monotonic() < fault_s + limit_s:
            time.sleep(0.5)
        end_s = time.monotonic()
        silences = gaps(answers(), fault_s, end_s)
    return row | {
        "outage_s": round(max(length_s for _, length_s in silences), 3),
        "interruptions": [(round(at - fault_s, 2), round(length, 2)) for at, length in silences if length > GAP_S],
        "served": stable,
        "twice": servers.served_twice(spans),
        "moves": servers.moves(spans),
        "restarted": subject.server(nodes[0]) != server,
        "lasted_s": round(end_s - fault_s, 1),
        "load": round(os.getloadavg()[0], 1),
    }


def _change(group: str, node: Node) -> bool:
    """Return whether a configuration change that needs a large packet commits through this node."""
    values = [{"name": "Description", "text": secrets.token_urlsafe(LARGE_BYTES)[:LARGE_BYTES]}]
    return _call(node, "Group", "set_properties", secrets.token_hex(16), group, values, []) is not None


def _administer(group: str, nodes: Sequence[Node], fault: str) -> Row:
    """Read every node's status, and then try a configuration change through every node."""
    with ThreadPoolExecutor(len(nodes)) as threads:
        reports = list(threads.map(lambda node: _call(node, "Insight", "health") or {}, nodes))
        commits = sum(threads.map(lambda node: _change(group, node), nodes))
    problems = {node.name: report.get("problems", []) for node, report in zip(nodes, reports, strict=True)}
    row = {"commits": commits, "problems": problems}
    if fault in LINKS:
        broken = [[nodes[ROLES.index(role)].name for role in link] for link in LINKS[fault].links.split()]
        row["ok_on"] = [name for name, report in zip(problems, reports, strict=True) if report.get("health") == "ok"]
        row["unnamed_on"] = [name for name, listed in problems.items() if not names_a_link(name, listed, broken)]
    return row


def names_a_link(reporter: str, problems: Sequence[Row], links: Sequence[Sequence[str]]) -> bool:
    """Return whether a problem, other than a group's, names both ends of a link. A node need not name itself."""
    texts = [f"{reporter} {problem['summary']} {problem['cause']}" for problem in problems if not problem["group"]]
    return any(sender in text and receiver in text for text in texts for sender, receiver in links)


def _call(node: Node, *args: Any) -> Any:
    """Return the answer of a node, which is empty for a change, or None if it refuses or does not answer in time."""
    try:
        with contextlib.closing(connect(socket_path=str(node.socket), call_timeout_s=CALL_TIMEOUT_S)) as client:
            return client.call_once(*args) or {}
    except ClusterError, CommandRefused:
        return None
