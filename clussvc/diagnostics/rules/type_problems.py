"""Resource types that a node cannot use, and the problems that the types themselves have found."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.diagnostics.snapshot import Snapshot, listed_name
from clussvc.model.config import Config
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Health, Problem
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault
from clussvc.model.user_input.phrases import joined


def reported_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the results of the hook ``find_problems``."""
    return iter(snapshot.view.type_problems)


def unusable_types(snapshot: Snapshot) -> Iterator[Problem]:
    """Report a missing, broken or differing type for each group that may need it on that node."""
    config = snapshot.config
    affected: dict[tuple[str, str, TypeFault], list[str]] = {}
    for node in (node for node in config.nodes.values() if node.up):
        for key in sorted({*node.lacking, *node.type_faults} & config.types.keys()):
            info = config.types[key].declaration
            fault = node.type_faults.get(key) or _missing(config, info)
            # A package that takes the name of a built-in type is ignored, and affects no group.
            groups = _groups_needing(config, node, key) if info.package or key in node.lacking else [""]
            for group in groups:
                affected.setdefault((group, info.name, fault), []).append(node.name)
    for (group, type_name, fault), names in affected.items():
        nodes = joined(names)
        yield Problem(
            code="type-unusable",
            health=Health.DEGRADED,
            kind="group" if group else "node",
            object=group or ", ".join(names),
            group=group,
            node="" if names[1:] else names[0],
            summary=f"the type {type_name} is missing, broken or different on {nodes}",
            cause=f"it {fault.reason}",
            next_step=f"On {nodes}, {fault.remedy}.",
        )


def _missing(config: Config, info: TypeDeclaration) -> TypeFault:
    if not info.package:
        return TypeFault(reason="is unknown to that release", remedy="upgrade clussvc")
    return TypeFault(reason="is not installed", remedy=f"install the package {info.package}")


def _groups_needing(config: Config, node: Node, key: str) -> list[str]:
    own = (resource for resource in config.resources.values() if resource.type.casefold() == key)
    possible = (resource for resource in own if resource.possible_owners is None or node.id in resource.possible_owners)
    return list(dict.fromkeys(listed_name(config, config.groups[resource.group]) for resource in possible))
