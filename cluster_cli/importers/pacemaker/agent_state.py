"""Node attributes in which agents keep their state. Pacemaker may change them after the CIB was saved."""

from __future__ import annotations

import re
from typing import Final

from cluster_cli.importers.pacemaker.plan import ImportPlan

_STATE: Final = re.compile(
    r"master-.+|.+-(data-status|xlog-loc|master-baseline|last-committed|bootstrap|no-grastate)"
    r"|db2hadr_.+|rmq-node-attr-.+|lpa_\w+_lpt"
)
"""Promotion scores, and the replication state of pgsql, galera, db2, rabbitmq-cluster and SAPHana."""


def drop_agent_state(plan: ImportPlan) -> None:
    """Remove these attributes from the plan."""
    for node in plan.nodes.values():
        for name in [*filter(_STATE.fullmatch, node.attributes)]:
            del node.attributes[name]
            plan.note(f"attribute {name}", "it is an agent's state, which may be outdated, and is not imported")
