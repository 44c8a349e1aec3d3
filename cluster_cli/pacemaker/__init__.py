"""A configuration of Pacemaker (CIB XML) as groups, resources and policies of this cluster.

Agents stay what they are. What has no counterpart is said and left out, never passed over. Nothing here knows the
cluster: out come the changes to ask for.
"""

from __future__ import annotations

from cluster_cli.pacemaker.cib import read_cib
from cluster_cli.pacemaker.constraints import translate_constraints
from cluster_cli.pacemaker.fencing import translate_fencing
from cluster_cli.pacemaker.plan import ImportPlan
from cluster_cli.pacemaker.resources import translate_resources


def translate(text: str) -> ImportPlan:
    """Understand a CIB. Raises Failed."""
    cib, plan = read_cib(text), ImportPlan()
    translate_resources(cib, plan)
    translate_constraints(cib, plan)
    translate_fencing(cib, plan)
    plan.untranslated += cib.untranslated_sections()
    return plan
