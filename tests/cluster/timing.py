"""Helpers for steps whose outcome would otherwise depend on the speed of the host."""

from __future__ import annotations

import subprocess

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

LONG_LEASE = "3000ms"
"""The profile of every test cluster whose subject is not timing. A busy host does not make it lose a lease."""
TEMPORARY_REFUSALS = ("try again", "is unreachable; wait until", "gets no heartbeats from", "changed in the meantime")
"""A quorum change is refused while a node has not adopted the last change, or has missed three heartbeats."""


def change_quorum(node: Node, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a command that switches to another log. Return its first result that is not a temporary refusal."""
    results = []

    def is_final() -> bool:
        results.append(result := run_cli(node.socket, words))
        print(result.stderr, end="")
        return not result.returncode or not any(each in result.stderr.lower() for each in TEMPORARY_REFUSALS)

    eventually(is_final, "the nodes are ready for a quorum change")
    return results[-1]


def restore_timing(cluster: Cluster) -> None:
    """Return to ``LONG_LEASE`` through NODE2, and leave no timing trial running.

    During the trial of a faster profile, a short fault in a later test would bring the slower one back. A change to a
    slower profile ends the trial, so this first goes to one that is slightly faster than ``LONG_LEASE``.
    """
    for profile in ("2900ms", LONG_LEASE):
        cluster.command("/prop", f"TimingProfile={profile}", on=cluster.lab[2])
