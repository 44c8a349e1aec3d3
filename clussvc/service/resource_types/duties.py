"""Finds what this node lacks for optional duties: for its stored report, for validation, and for a change."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace
from functools import cache
from typing import Any

from clussvc.model.config import Config
from clussvc.model.ids import GroupId, NodeId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.nodes import UnmetDuty
from clussvc.model.resources.duties import UNMET_MAX, Duty, cluster_duties
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.user_input.time_zones import is_zone_installed
from clussvc.plugin.sdk.duties import WithDuties, unmet_duties
from clussvc.resources.catalogue import built_in_type
from clussvc.state.instances import possible_nodes
from clussvc.state.resources.known_types import type_of
from clussvc.system import codec


def find_unmet(config: Config, node: NodeId, groups: Collection[GroupId] = ()) -> tuple[UnmetDuty, ...]:
    """Return what this node lacks for the cluster and for the resources that it may own, or only for ``groups``."""
    has_zone = cache(is_zone_installed)
    class_of = cache(_class_of)
    owners_of = cache(lambda group: possible_nodes(config, group))
    unmet = [] if groups else list(unmet_duties(cluster_duties(config), WithDuties, {}, has_zone))
    for resource in config.resources.values():
        if resource.instance_of is not None or (groups and resource.group not in groups):
            continue
        of_type = class_of(resource.type)
        if of_type is WithDuties or node not in owners_of(resource.group):
            continue
        values = complete_private(type_of(config, resource), resource.private)
        lacks = unmet_duties(of_type.optional_duties(values), of_type, values, has_zone)
        unmet += [replace(lack, resource=resource.id) for lack in lacks]
    return tuple(unmet[:UNMET_MAX])


def answer_duties(question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Answer the query about ``duties`` whose ``values`` are not stored yet."""
    duties = codec.from_plain(list[Duty], question["duties"])
    values = codec.from_plain(dict[str, PropertyValue], question["values"])
    unmet = unmet_duties(duties, _class_of(question["type"]), values)
    return {"unmet": codec.to_plain(list(unmet))}


def _class_of(type_name: str) -> type[WithDuties]:
    of_type = built_in_type(type_name)
    return of_type if of_type is not None and issubclass(of_type, WithDuties) else WithDuties
