"""Handler for node attributes."""

from __future__ import annotations

from dataclasses import replace

from clussvc.global_update.result import Accepted, Result, event_records, find_node, with_node
from clussvc.global_update.updates import SetNodeAttributes
from clussvc.model.config import Config
from clussvc.model.reports import Report, bad_argument, needs_level, node_is_down
from clussvc.model.resources.clone_state import is_orphaned
from clussvc.model.resources.node_attributes import (
    ATTRIBUTES_LEVEL,
    ATTRIBUTES_MAX,
    TOTAL_LENGTH_MAX,
    attribute_problem,
    attributes_of,
)


def set_node_attributes(config: Config, update: SetNodeAttributes) -> Result:
    """Set and delete attributes of one node atomically."""
    node = find_node(config, update.node)
    if isinstance(node, Report):
        return node
    if config.level < ATTRIBUTES_LEVEL:
        return needs_level(ATTRIBUTES_LEVEL, config.level)
    if update.transient and not node.up:
        return node_is_down(node.name, node.down_because)
    for name in sorted(update.values):
        if problem := attribute_problem(name, update.values[name]):
            return bad_argument(problem)
    before = attributes_of(node, transient=update.transient)
    after = {name: value for name, value in sorted({**before, **update.values}.items()) if value is not None}
    if after == before:
        return Accepted(config=config)
    after = {name: value for name, value in after.items() if not is_orphaned(name, config.resources)}
    lifetime = "transient" if update.transient else "permanent"
    if len(after) > ATTRIBUTES_MAX or sum(map(len, (*after, *after.values()))) > TOTAL_LENGTH_MAX:
        return bad_argument(
            f"Node {node.name} can have {ATTRIBUTES_MAX} {lifetime} attributes with {TOTAL_LENGTH_MAX} characters in "
            "all. Delete those that are no longer needed."
        )
    changed = replace(node, transient_attributes=after) if update.transient else replace(node, attributes=after)
    message = f"The {lifetime} attributes of node {node.name} were changed: {', '.join(sorted(update.values))}."
    records = event_records("node.attributes", message, kind="node", subject=node.name, node=node.name)
    return Accepted(config=with_node(config, changed), records=() if update.by_agent else records)
