"""A configuration of Pacemaker (CIB XML) as groups, resources and policies of this cluster.

Agents stay what they are. What has no counterpart is said and left out, never passed over. Nothing here knows the
cluster: out come the changes to ask for.
"""

from __future__ import annotations

from cluster_cli.pacemaker.cib import read_cib
from cluster_cli.pacemaker.constraints import constrain
from cluster_cli.pacemaker.fencing import translate_fencing
from cluster_cli.pacemaker.plan import Plan
from cluster_cli.pacemaker.resources import take_resources


def translate(text: str) -> Plan:
    """Understand a CIB. Raises Failed."""
    cib, plan = read_cib(text), Plan()
    take_resources(cib, plan)
    constrain(cib, plan)
    translate_fencing(cib, plan)
    plan.left_out += cib.beyond_resources()
    return plan
