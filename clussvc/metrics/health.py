"""What load balancers ask: can this node act, and does a group run here?

Only a member that holds quorum says yes: any other one has let go of everything, whatever the log said last.
"""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus

from clussvc.model.config import Config, Group
from clussvc.model.states import GroupState, NodePhase
from clussvc.model.view import LiveView
from clussvc.resources.aggregate import group_state


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """A status for programs and a sentence for people."""

    status: HTTPStatus
    because: str


def can_act(view: LiveView) -> bool:
    """Whether the node is a member under a lease."""
    return view.phase is NodePhase.MEMBER and view.holds_quorum


def of_node(view: LiveView) -> Verdict:
    """200 for a member that can act, 503 for any other node."""
    if can_act(view):
        return Verdict(status=HTTPStatus.OK, because="This node is a member and can act.")
    why = f" ({view.note})" if view.note else ""
    return Verdict(
        status=HTTPStatus.SERVICE_UNAVAILABLE,
        because=f"This node cannot act{why}: it is {view.phase.value} and holds {view.votes_held} of"
        f" {view.votes_needed} votes needed.",
    )


def of_group(config: Config, view: LiveView, name: str) -> Verdict:
    """200 where the group is online, 503 elsewhere, 404 for a group that does not exist."""
    group = config.group_named(name)
    if group is None:
        return Verdict(status=HTTPStatus.NOT_FOUND, because=f"There is no group {name!r}.")
    if not can_act(view):
        return of_node(view)
    here = next((each for each in (group, *config.instances_of(group.id)) if each.owned == view.node), None)
    if here is None:
        owner = f"it is on {config.node_name(group.owned)}" if group.owned is not None else "no node has it"
        why = "it has no instance here" if group.parallel else owner
        return Verdict(status=HTTPStatus.SERVICE_UNAVAILABLE, because=f"Group {group.name} is not here: {why}.")
    return _of_own(config, here)


def _of_own(config: Config, group: Group) -> Verdict:
    state = group_state(config.resources_of(group.id))
    online = state is GroupState.ONLINE
    return Verdict(
        status=HTTPStatus.OK if online else HTTPStatus.SERVICE_UNAVAILABLE,
        because=f"Group {group.name} is here and {state.value}.",
    )
