"""Pacemaker's meta attributes of an OCF resource, from its private property MetaAttributes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.ocf_agents import FALSE_WORDS, TRUE_WORDS, meta_items
from clussvc.resources.types.ocf.program import Agent


@dataclass(frozen=True, slots=True, kw_only=True)
class MetaAttributes:
    """The meta attributes, with the defaults of their agent."""

    values: Mapping[str, str]
    """All given attributes, with underscores for the hyphens in their names."""
    promotable: bool
    promoted_max: int
    notify: bool | None
    """None, the default, notifies an instance only of its own role changes and of a new primary."""

    @property
    def promotes_all(self) -> bool:
        """Whether every instance promotes itself, without a Leadership resource."""
        return self.promotable and self.promoted_max > 1


def parse_meta_attributes(agent: Agent, given: PropertyValue | None, instances: int = 0) -> MetaAttributes:
    """Parse the property for an installed agent. Raises ClusterError(``bad-property``)."""
    values = {"notify": "true"} if agent.type == "pgsqlms" else {}
    for item in meta_items(given):
        name, equals, value = item.partition("=")
        if not equals or not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_.-]*", name):
            raise ClusterError("bad-property", f"MetaAttributes has the item {item!r}; write each as name=value")
        values[name.replace("-", "_")] = value
    default = max(instances, 2) if agent.type == "galera" else 1
    maximum = values.get("promoted_max", values.get("master_max", str(default)))
    if not re.fullmatch(r"[1-9][0-9]{0,6}", maximum):
        raise ClusterError("bad-property", f"promoted-max in MetaAttributes is {maximum!r}; use a number from 1")
    promotable = _flag(values, "promotable")
    if promotable and not agent.needs_promotion:
        remedy = "remove promotable from MetaAttributes"
        raise ClusterError("bad-property", f"the agent {agent} cannot be promoted in this cluster; {remedy}")
    return MetaAttributes(
        values=values,
        promotable=agent.needs_promotion and promotable is not False,
        promoted_max=int(maximum),
        notify=_flag(values, "notify"),
    )


def _flag(values: Mapping[str, str], name: str) -> bool | None:
    if name not in values:
        return None
    if values[name].casefold() not in (*TRUE_WORDS, *FALSE_WORDS):
        raise ClusterError("bad-property", f"{name} in MetaAttributes is {values[name]!r}; use true or false")
    return values[name].casefold() in TRUE_WORDS
