"""The identity of an OCF agent (OCF_RESOURCE_INSTANCE): set at creation, and unique in the cluster.

Agents derive PID files, container names and SCSI serial numbers from it, so it must survive a rename.
"""

from __future__ import annotations

from collections.abc import Mapping

from clussvc.model.config import Config, Resource
from clussvc.model.messages import Message, Suggestion
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.reports import Report, bad_property
from clussvc.model.resources.ocf_agents import (
    INSTANCE,
    META_ATTRIBUTES,
    OCF_TYPE,
    POSITION_COMMAND,
    START_DELAY,
    TIMEOUTS,
    instance_name,
)

_SINCE_LEVEL = {
    **{name.casefold(): 2 for name in (INSTANCE, META_ATTRIBUTES, START_DELAY, *TIMEOUTS.values())},
    POSITION_COMMAND.casefold(): 3,
}

Changes = Mapping[str, PropertyValue | None]


def with_instance(config: Config, resource: Resource, private: Changes) -> Changes:
    """Return the private properties of a new resource, with its name as the identity unless one was given.

    Below functional level 2 nothing is added: an older node would pass the property to the agent as a parameter.
    """
    if resource.type != OCF_TYPE or config.level < 2 or _identity_in(private):
        return private
    name = instance_name(resource.name)
    if _resource_with_identity(config, resource, name) is not None:
        name = f"{name}-{resource.id[:8]}"
    return {**private, INSTANCE: name}


def instance_refusal(config: Config, resource: Resource, changes: Changes) -> Report | None:
    """Refuse an identity that another resource has, and properties that older nodes would not understand."""
    if resource.type != OCF_TYPE:
        return None
    owner, name = f"resource {resource.name!r}", _identity_in(changes)
    for key, value in changes.items():
        level = _SINCE_LEVEL.get(key.casefold(), 0)
        if config.level < level and value not in (None, ""):
            return bad_property(
                owner,
                key,
                Message(
                    "it needs functional level {level}; upgrade all nodes, then '{command}'",
                    level=level,
                    command=Suggestion("upgrade finish"),
                ),
            )
    if name and (other := _resource_with_identity(config, resource, name)) is not None:
        reason = (
            f"resource {other.name!r} uses {name!r} already, and the agents would share files; choose another value"
        )
        return bad_property(owner, INSTANCE, reason)
    return None


def _identity_in(values: Changes) -> str:
    return next((str(value or "") for name, value in values.items() if name.casefold() == INSTANCE.casefold()), "")


def _resource_with_identity(config: Config, resource: Resource, name: str) -> Resource | None:
    agents = (each for each in config.resources.values() if each.type == OCF_TYPE and each.instance_of is None)
    return next((each for each in agents if each.id != resource.id and _identity_in(each.private) == name), None)
