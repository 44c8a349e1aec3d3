"""Translation of Pacemaker's nodes: membership, standby, attributes and capacity."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from cluster_cli.importers.pacemaker.capacity import read_utilization
from cluster_cli.importers.pacemaker.cib import Cib, flag, label
from cluster_cli.importers.pacemaker.plan import ImportedNode, ImportPlan

_STATE: Final = re.compile(
    r"master-.+|.+-(data-status|xlog-loc|master-baseline|last-committed|bootstrap|no-grastate)"
    r"|db2hadr_.+|rmq-node-attr-.+|lpa_\w+_lpt"
)
"""Promotion scores, and the replication state of pgsql, galera, db2, rabbitmq-cluster and SAPHana."""


def translate_nodes(cib: Cib, plan: ImportPlan, cluster_nodes: Sequence[str]) -> None:
    """Fill in the nodes of the plan. Without nodes in the file, those of this cluster are assumed."""
    members = {name.casefold() for name in cluster_nodes}
    any_matches = any(name.casefold() in members for name in cib.nodes)
    for element in cib.children(cib.root, "nodes/node"):
        node = ImportedNode(name=element.get("uname", ""), id=element.get("id", ""))
        if (kind := element.get("type", "member")) not in ("member", "normal"):
            plan.report(label(element), f"there are no nodes of the type {kind} here; add it as a full node")
            cib.dismiss(element)
            continue
        if members and node.name.casefold() not in members:
            plan.report(label(element), "this cluster has no node of that name; add it, or rename it in the file")
            cib.dismiss(element)
            if not any_matches:
                # The names are probably spelled differently. Keep them, so that a ban is refused instead of lost.
                plan.nodes[node.name] = node
            continue
        values = cib.values(element, "instance_attributes")
        node.paused = flag(values, "standby")
        if node.paused:
            plan.note(label(element), "it is in standby, so the import cordons it")
        if flag(values, "maintenance"):
            plan.report(label(element), "it is in maintenance; see 'cluster maintenance on --node NAME'")
        node.attributes = {name: values[name] for name in values if name not in ("standby", "maintenance")}
        node.capacity = read_utilization(cib, plan, node.name, cib.values(element, "utilization"))
        plan.nodes[node.name] = node
    if any_matches:
        known = {name.casefold() for name in plan.nodes}
        plan.other_nodes = [name for name in cluster_nodes if name.casefold() not in known]
    elif not cib.nodes:
        cib.nodes = [*cluster_nodes]
        plan.nodes = {name: ImportedNode(name=name) for name in cluster_nodes}
        if cluster_nodes:
            plan.note("nodes", "the file lists none, so all nodes of this cluster are assumed")


def drop_agent_state(plan: ImportPlan) -> None:
    """Leave out the attributes in which agents keep their state. Pacemaker may change them after the CIB was saved."""
    for node in plan.nodes.values():
        for name in [*filter(_STATE.fullmatch, node.attributes)]:
            del node.attributes[name]
            plan.note(f"attribute {name}", "it is an agent's state, which may be outdated, and is not imported")


def ban_other_nodes(plan: ImportPlan) -> None:
    """Keep everything off the nodes that Pacemaker does not know, such as an added voter."""
    for node in plan.other_nodes:
        plan.note(f"node {node}", "it is not in the file, so it is not a possible owner of the imported resources")
        for resource in plan.resources:
            resource.banned.add(node)
