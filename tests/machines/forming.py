"""A cluster of the two emulated machines."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager

from cluster_cli.lab.cluster import TOKEN
from tests.machines.pair import LIMIT_S, Machine, Pair
from tests.waiting import wait_until


def query(machine: Machine, words: str):
    """Return the JSON output of ``cluster WORDS``, or None if the command fails."""
    done = machine.run(f"cluster --output json {words}")
    return json.loads(done.stdout) if done.returncode == 0 else None


def wait_nodes_up(machine: Machine, count: int) -> None:
    def are_up() -> bool:
        return [node["state"] for node in query(machine, "node") or ()] == ["Up"] * count

    wait_until(are_up, f"{count} nodes are up", limit_s=LIMIT_S)


@contextmanager
def formed(pair: Pair) -> Iterator[Pair]:
    """Boot the machines and form the cluster PAIR. Its heartbeats use only the network "cluster"."""
    with pair:
        first, second = pair.machines
        first.check(f"clussvc create --cluster PAIR --address {first.address} --profile vm --quorum majority")
        first.start_service()
        wait_nodes_up(first, 1)
        (token,) = TOKEN.findall(first.check(f"cluster /addnodes:{second.name}"))
        second.check(f"clussvc join - --address {second.address}", stdin=token)
        second.start_service()
        wait_nodes_up(first, 2)
        yield pair
