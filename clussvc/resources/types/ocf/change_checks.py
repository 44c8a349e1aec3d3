"""Checks of an OCF agent that depend on the cluster.

Agents derive PID files, container names and SCSI serial numbers from their identity (OCF_RESOURCE_INSTANCE). It is
therefore set at creation, survives a rename, and is unique.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from clussvc.model.resources.ocf_agents import (
    INSTANCE,
    META_ATTRIBUTES,
    instance_name,
    needs_leadership,
    notification_problem,
)
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, ResourceView


def initial_identity(agent: ResourceView) -> dict[str, str]:
    """Return the identity of a new resource, which is made from its name."""
    name = instance_name(agent.name)
    if _agent_with_identity(agent, name) is not None:
        name = f"{name}-{agent.id[:8]}"
    return {INSTANCE: name}


def agent_verdicts(change: Change) -> Iterator[Verdict]:
    """Refuse a taken identity. Validation reports an agent that cannot replicate."""
    agent, identity = change.new, change.new.text(INSTANCE)
    if identity and change.sets(INSTANCE) and (other := _agent_with_identity(agent, identity)):
        reason = f"resource {other.name!r} uses {identity!r} already, and the agents would share files"
        yield Verdict.refusal(INSTANCE, f"{reason}; choose another value")
    if not change.is_validation:
        return
    if problem := notification_problem(agent.stored):
        yield Verdict.refusal(META_ATTRIBUTES, problem, code="agent-unsupported")
    if needs_leadership(agent.stored) and not agent.primaries():
        yield Verdict.warning(
            f"{agent.name} cannot start, because no Leadership promotes it.",
            "Keep it in a parallel group, and add a Leadership to an ordinary group: "
            f"cluster resource create NAME --group GROUP --type Leadership Of={shlex.quote(agent.name)}",
            code="no-leadership",
        )


def _agent_with_identity(agent: ResourceView, name: str) -> ResourceView | None:
    others = (other for other in agent.cluster.resources(agent.type) if other != agent)
    return next((other for other in others if other.text(INSTANCE) == name), None)
