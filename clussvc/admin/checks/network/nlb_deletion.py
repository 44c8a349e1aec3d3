"""What ``nlb delete`` removes, and in which order."""

from __future__ import annotations

from clussvc.admin.checks.network.port_rule_references import refuse_if_followed
from clussvc.admin.checks.stop_failures import refuse_if_stop_failed
from clussvc.admin.handlers.base import Refused
from clussvc.model.config import Config
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.resources.dependency import dependents_first


def resources_to_delete(config: Config, balancer: Resource, *, whole_group: bool) -> list[Resource]:
    """Return the balancer, or all resources of its group, dependents first. Raises Refused if one must stay."""
    members = list(config.resources_of(balancer.group))
    left = members if whole_group else [balancer]
    doomed = {each.id for each in left}
    if dependents := [each.name for each in members if each.id not in doomed and balancer.id in each.depends_on]:
        message = Message(
            "{balancer!r} cannot be deleted, because these resources depend on it: {dependents}. Remove the"
            " dependencies, or add /all to delete the whole group.",
            balancer=balancer.name,
            dependents=Listed(dependents),
        )
        raise Refused(Report(code="dependents-exist", status=Win32.DEPENDENT_RESOURCE_EXISTS, message=message))
    for each in left:
        refuse_if_followed(config, each, doomed)
        refuse_if_stop_failed(config, each)
    return list(dependents_first(left))
