"""Import of a Pacemaker configuration (CIB XML) as groups, resources and policies.

Resource agents are used unchanged. Anything without an equivalent is reported, never dropped silently. This package
does not contact the cluster; its result is a list of changes to request.
"""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.levels import LEVEL_MAX
from cluster_cli.pacemaker.cib import read_cib
from cluster_cli.pacemaker.constraints import translate_constraints
from cluster_cli.pacemaker.fencing import translate_fencing
from cluster_cli.pacemaker.plan import ImportPlan
from cluster_cli.pacemaker.resources import translate_resources


def translate(text: str, cluster_nodes: Sequence[str] = (), level: int = LEVEL_MAX) -> ImportPlan:
    """Translate a CIB. Raises CommandFailed."""
    cib, plan = read_cib(text), ImportPlan()
    translate_resources(cib, plan)
    translate_constraints(cib, plan)
    translate_fencing(cib, plan)
    plan.untranslated += cib.untranslated_sections()
    return plan
