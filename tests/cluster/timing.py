"""Helpers for steps whose outcome would otherwise depend on the speed of the host."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from cluster_cli.lab.cluster import Cluster, run_cli
from cluster_cli.lab.lab import Node, eventually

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


@contextmanager
def long_lease(cluster: Cluster) -> Iterator[None]:
    """Use a long lease in the block, so that a last will arrives before the heartbeat timeout. NODE2 must stay up."""
    cluster.command("/prop", "TimingProfile=vm")
    try:
        cluster.wait_caught_up()
        yield
    finally:
        restore_timing(cluster)


def restore_timing(cluster: Cluster) -> None:
    """Return to the profile ``loopback`` through NODE2, and leave no timing trial running.

    During the trial of a faster profile, a short fault in a later test would bring the slower one back. A change to a
    slower profile ends the trial, so this first goes to one that is slightly faster than ``loopback``.
    """
    for profile in ("700ms", "loopback"):
        cluster.command("/prop", f"TimingProfile={profile}", on=cluster.lab[2])
