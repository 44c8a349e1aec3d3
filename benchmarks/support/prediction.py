"""The outage that ``cluster simulate`` predicts."""

from __future__ import annotations

import json
from typing import Any

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import Node


def predicted_outage(owner: Node, group: str) -> dict[str, Any] | None:
    """Return the parts of a group's outage if its owner were lost now, or None if the release predicts none."""
    completed = run_cli(owner.socket, ("simulate", "node", owner.name, "down"), as_data=True)
    assert completed.stdout, f"cluster simulate failed on {owner.name}: {completed.stderr}"
    outages = json.loads(completed.stdout).get("outages", ())
    return next((outage for outage in outages if outage["group"] == group), None)
