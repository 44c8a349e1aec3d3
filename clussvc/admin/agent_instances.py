"""The identity of an OCF agent (OCF_RESOURCE_INSTANCE): set at creation, and unique in the cluster.

Agents derive PID files, container names and SCSI serial numbers from it, so it must survive a rename.
"""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.agents import INSTANCE, OCF_TYPE, instance_name
from clussvc.model.config import Config, Resource
from clussvc.model.monitoring import PropertyValue
from clussvc.model.reports import Report, bad_property

Changes = Mapping[str, PropertyValue | None]


def with_instance(config: Config, resource: Resource, private: Changes) -> Changes:
    """The private properties of a new resource, with its name as the identity unless one was given.

    Below functional level 2 nothing is added: an older node would take the property for a parameter of the agent.
    """
    if resource.type != OCF_TYPE or config.level < 2 or _given(private):
        return private
    name = instance_name(resource.name)
    if _user_of(config, resource, name) is not None:
        name = f"{name}-{resource.id[:8]}"
    return {**private, INSTANCE: name}


def instance_refusal(config: Config, resource: Resource, changes: Changes) -> Report | None:
    """Refuse an identity that another resource has, or that older nodes would not understand."""
    name = _given(changes) if resource.type == OCF_TYPE else ""
    if not name:
        return None
    owner = f"resource {resource.name!r}"
    if config.level < 2:
        return bad_property(owner, INSTANCE, "it needs functional level 2; upgrade all nodes, then 'cluster /upgrade'")
    if (other := _user_of(config, resource, name)) is not None:
        why = f"resource {other.name!r} uses {name!r} already, and the agents would share files; choose another value"
        return bad_property(owner, INSTANCE, why)
    return None


def _given(values: Changes) -> str:
    return next((str(value or "") for name, value in values.items() if name.casefold() == INSTANCE.casefold()), "")


def _user_of(config: Config, resource: Resource, name: str) -> Resource | None:
    agents = (each for each in config.resources.values() if each.type == OCF_TYPE and each.instance_of is None)
    return next((each for each in agents if each.id != resource.id and _given(each.private) == name), None)
