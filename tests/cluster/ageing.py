"""Real services that start as if they had been sending heartbeats for years."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster_cli.lab.lab import Node, eventually
from tests.lab.cluster import Cluster

WRAP = 2**32

_HOOK = """
import pathlib, sys, threading, time

def publish(native, path):
    while True:
        path.with_suffix(".new").write_text(str(native.statistics()["composed"]))
        path.with_suffix(".new").replace(path)
        time.sleep(0.1)

def aged(node, *arguments, sent, **options):
    first = pathlib.Path(__file__).with_name(f"first-{node}")
    native = real(node, *arguments, sent=sent or (int(first.read_text()) if first.exists() else 0), **options)
    threading.Thread(target=publish, args=(native, first.with_name(f"sent-{node}")), daemon=True).start()
    return native

if sys.orig_argv[1:4] == ["-m", "clussvc.service.main", "run"]:
    import clussvc.system.native
    real, clussvc.system.native.Heartbeats = clussvc.system.native.Heartbeats, aged
"""


class AgedServices:
    """Sets and observes the sequence numbers of the services that start while the patch lasts."""

    def __init__(self, directory: Path, patch: pytest.MonkeyPatch) -> None:
        self._directory = directory
        directory.mkdir(parents=True)
        (directory / "sitecustomize.py").write_text(_HOOK)
        patch.setattr(Node, "starter", None)  # A forked service would not load the hook.
        patch.setenv("PYTHONPATH", str(directory), prepend=":")

    def start_at(self, node: Node, sent: int) -> None:
        """Let the node's next service continue after this number. A restart in place keeps its own."""
        (self._directory / f"first-{node.number}").write_text(str(sent))

    def sent(self, node: Node) -> int:
        """Return the node's sequence number."""
        return int((self._directory / f"sent-{node.number}").read_text())

    def wait_sent(self, node: Node, sent: int) -> None:
        """Wait until the node has reached a sequence number."""
        eventually(lambda: self.sent(node) >= sent, f"{node.name} has sent heartbeat {sent}", timeout_s=120)


def incarnations(cluster: Cluster, on: Node) -> dict[str, int]:
    """Return the incarnation of each node. It rises whenever the node has lost its lease and is admitted again."""
    return {node["name"]: node["incarnation"] for node in cluster.query("node", on=on)}
