"""What a forced promotion may lose."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from clussvc.model.resources.replicas import describe_position
from clussvc.model.security.risks import Risk, RiskKind
from clussvc.model.service_log.lines import format_time

if TYPE_CHECKING:
    from clussvc.api.results.objects import ResourceRow


def promotion_risks(primary: ResourceRow, node: str) -> list[Risk]:
    """Return the risk of promoting the replica on a node, unless it is known to have every commit."""
    text = _doubtful_data(primary, node) or _missing_commits(primary, node)
    return [Risk.of(RiskKind.LOSES_DATA, "may-lose-commits", text)] if text else []


def _doubtful_data(primary: ResourceRow, node: str) -> str:
    """Describe why it is unknown whether the node has the newest data."""
    if node in primary.get("unproven", ()) and node in primary["in_step"] and primary["state"] != "Online":
        return (
            f"The replica on {node} was restarted, and may lack commits that it had acknowledged. Start the node of the"
            " last primary if you can."
        )
    if primary.get("copies_files"):
        ages = "".join(f" {copy['node']} {copy['words']}." for copy in primary.get("copies", ()))
        name = primary["name"]
        return f"The files of '{name}' on {node} would replace those of all other nodes, even newer ones.{ages}"
    awaited = [name for name in primary.get("awaited", ()) if name != node]
    if awaited:
        return (
            f"{', '.join(awaited)} may have commits that {node} lacks, and no record shows whether that is so. They are"
            f" lost if {node} is promoted. Start the replicas on those nodes if you can."
        )
    return ""


def _missing_commits(primary: ResourceRow, node: str) -> str:
    """Describe the commits that the node lacks according to the comparison, the synchronous set or its score."""
    newest, in_sync, copies = primary.get("newest"), primary.get("in_step", []), primary.get("copies", ())
    is_online = primary["state"] == "Online"
    if newest is not None and node not in newest:
        remedy = f"Use {' or '.join(newest)}" if newest else "The copies have diverged, so compare them first"
        return f"Another replica has commits that {node} lacks, which are lost if {node} is promoted. {remedy}."
    if in_sync and node not in in_sync:
        return (
            f"The replica on {node} was out of sync: promoting it permanently loses the commits made since it was last"
            f" in sync. {_describe_loss(copies, in_sync, node)} Recorded as in sync: {', '.join(in_sync)}. Use one of"
            " these if it has the right data."
        )
    if primary.get("read_quorum") and not is_online:
        return (
            f"Commits did not wait for every replica, so {node} may lack some, which are then lost. Start the replicas"
            f" on {primary['read_quorum']} of {', '.join(in_sync)} if you can."
        )
    if not in_sync and any(copy["node"] == node and copy["fitness"] < 0 for copy in copies):
        return (
            f"The replica on {node} has a negative or missing promotion score, so its data may be stale, and promoting"
            " it loses whatever is missing. Bring back a node with current data if you can."
        )
    if in_sync and primary.get("position") and primary["node"] and not is_online:
        return (
            f"The data on {node} would be promoted without a check that it has reached the recorded position"
            f" ({describe_position(primary['position'])}). Missing commits are then removed from all nodes."
            " That is intended only if you have restored a backup there."
        )
    return ""


def _describe_loss(replicas: Sequence[Mapping[str, Any]], in_sync: Sequence[str], node: str) -> str:
    """Describe the loss, and name a replica with more data. The primary may have committed after its last report."""
    known = sorted((replica for replica in replicas if replica["until_ms"]), key=lambda replica: -replica["fitness"])
    chosen = next((replica for replica in known if replica["node"] == node), None)
    amount = "The amount is unknown."
    if chosen is None:
        return amount
    best = next(replica for replica in known if replica["node"] not in in_sync)
    size = known[0]["fitness"] - chosen["fitness"]
    if size > 0:
        amount = f"That is at least {size:,} bytes, and whatever the primary wrote after its last report."
    better = f" The replica on {best['node']} has more." if best["fitness"] > chosen["fitness"] else ""
    return f"It may lack everything since {format_time(chosen['until_ms'])}. {amount}{better}"
