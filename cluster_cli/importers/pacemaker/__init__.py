"""Import of a Pacemaker configuration (CIB XML) as groups, resources and policies.

Resource agents are used unchanged. The parsed CIB records what the translation reads. Whatever it has not read is
either listed in ``irrelevant`` or reported. This package does not contact the cluster; its result is a list of changes
to request.
"""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.levels import LEVEL_MAX
from cluster_cli.importers.pacemaker.capacity import translate_capacity, translate_priorities
from cluster_cli.importers.pacemaker.cib import read_cib
from cluster_cli.importers.pacemaker.constraints import read_constraints
from cluster_cli.importers.pacemaker.dependencies import translate_dependencies
from cluster_cli.importers.pacemaker.fencing import translate_fencing
from cluster_cli.importers.pacemaker.grouping import form_groups
from cluster_cli.importers.pacemaker.leftovers import report_leftovers
from cluster_cli.importers.pacemaker.locations import translate_locations
from cluster_cli.importers.pacemaker.nodes import ban_other_nodes, drop_agent_state, translate_nodes
from cluster_cli.importers.pacemaker.plan import ImportPlan
from cluster_cli.importers.pacemaker.preferences import translate_preferences
from cluster_cli.importers.pacemaker.resources import translate_resources


def translate(text: str, cluster_nodes: Sequence[str] = (), level: int = LEVEL_MAX) -> ImportPlan:
    """Translate a CIB for a cluster with these nodes (if known) and this functional level. Raises CommandFailed."""
    cib, plan = read_cib(text), ImportPlan(level=level)
    translate_nodes(cib, plan, cluster_nodes)
    drop_agent_state(plan)
    translate_resources(cib, plan)
    translate_locations(cib, plan)
    constraints = read_constraints(cib, plan)
    form_groups(plan, constraints)
    translate_dependencies(plan, constraints)
    translate_preferences(plan, constraints)
    translate_priorities(plan, constraints)
    translate_capacity(cib, plan)
    ban_other_nodes(plan)
    count = len(plan.untranslated)
    translate_fencing(cib, plan)
    plan.fence_problems = plan.untranslated[count:]
    report_leftovers(cib, plan)
    return plan
