"""Asks resource types about the values that a change would give their resources, before it is proposed.

What a declaration says is judged by every node that applies the change. What needs the type's own code cannot be: so it
is asked here, of the node that takes the command, and again before the resource comes online. The server's own checker
runs last, on the node that runs the resource or could run it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from clussvc.admin.list_values import FREE_TEXT_LISTS, how_to_quote
from clussvc.admin.many import Ahead
from clussvc.admin.typing_check import refusal_of_mistakes
from clussvc.global_update.object_values import secret_texts
from clussvc.global_update.outcome import with_resources
from clussvc.global_update.update import Batch, CreateResource, SetResourceProperties, Update
from clussvc.groups.config_checks import check_on, checking_node, interface_nodes
from clussvc.model.config import Config, Resource
from clussvc.model.config_check import INTERFACE_PROPERTIES
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.redaction import without_secrets
from clussvc.model.reports import Report, bad_property
from clussvc.model.resource_type import complete_private
from clussvc.ports import ClusterAccess
from clussvc.resources.known_types import check_private, find_type


def refusal_of_types(access: ClusterAccess, config: Config, update: Update, remarks: list[str]) -> Report | None:
    """The first thing that a type says against the update; None: nothing. What could not be asked is remarked.

    A restore is never refused for these reasons: the cluster has accepted its values once.
    """
    refusal = refusal_of_mistakes(config, update, remarks) or _first_objection(access, config, update, remarks)
    if refusal is not None and isinstance(access, Ahead) and access.restoring:
        remarks.append(f"{refusal.message.removesuffix(' Nothing was changed.')} It is restored all the same.")
        return None
    return refusal


def _first_objection(access: ClusterAccess, config: Config, update: Update, remarks: list[str]) -> Report | None:
    if not config.types:
        return None  # Then every node judges as the first release did.
    for resource, names in _given(config, update):
        info, owner = find_type(config, resource.type), f"resource {resource.name!r}"
        if info is None or check_private(config, info, resource.private):
            continue  # Incomplete, or refused by all nodes with better words.
        try:
            problems = access.value_problems(info.name, complete_private(info, resource.private))
        except ClusterError as error:
            remarks.append(f"The values of {owner} were not checked by their type: {error.message}.")
            continue
        if problems := problems or _server_problems(access, config, resource, names, remarks):
            named = ", ".join(names)[:255]
            why = "; ".join(each.removeprefix(f"{named}: ") for each in problems)
            return bad_property(owner, named, why + _hint(resource, names))
    return None


def _hint(resource: Resource, names: tuple[str, ...]) -> str:
    """How to write a comma, if a list of several items was refused."""
    lists = (name for name in names if isinstance(value := resource.private.get(name), tuple) and len(value) > 1)
    name = next((each for each in lists if each in FREE_TEXT_LISTS), None)
    return f". {how_to_quote(name)}" if name else ""


def _server_problems(
    access: ClusterAccess, config: Config, resource: Resource, names: tuple[str, ...], remarks: list[str]
) -> Sequence[str]:
    """The objections of the server's own checker, without the secrets that it may quote."""
    if resource.group not in config.groups:
        return ()
    wished = with_resources(config, [resource])
    if resource.type in INTERFACE_PROPERTIES:
        return _interface_problems(access, wished, resource, names, remarks)
    node = checking_node(wished, resource, access.node_id())
    return () if node is None else _problems_on(access, wished, resource, node, names, remarks)


def _interface_problems(
    access: ClusterAccess, wished: Config, resource: Resource, names: tuple[str, ...], remarks: list[str]
) -> Sequence[str]:
    """An interface must exist on every node that runs the resource; if none does, on at least one possible owner."""
    nodes, running = interface_nodes(wished, resource)
    found: list[str] = []
    for node in nodes:
        problems = _problems_on(access, wished, resource, node, names, remarks) if wished.nodes[node].up else ()
        if problems and running:
            return problems
        if not problems and not running:
            remarks += [f"Resource {resource.name!r} cannot start on every node: {each}." for each in found]
            return ()
        found += problems
    return found


def _problems_on(
    access: ClusterAccess, wished: Config, resource: Resource, node: NodeId, names: tuple[str, ...], remarks: list[str]
) -> Sequence[str]:
    where = wished.node_name(node)
    try:
        problems = access.check_config(check_on(wished, resource, node, names), where)
    except ClusterError as error:
        why = without_secrets(error.message, secret_texts(wished))
        remarks.append(f"The server's own checker could not check resource {resource.name!r} on {where}: {why}.")
        return ()
    return [without_secrets(each, secret_texts(wished)).rstrip(".") for each in problems]


def _given(config: Config, update: Update) -> Iterator[tuple[Resource, tuple[str, ...]]]:
    """Each resource that gets private values, as it would be afterwards, with the names of those values."""
    if isinstance(update, Batch):
        for each in update.updates:
            yield from _given(config, each)
        return
    if isinstance(update, CreateResource):
        resource = Resource(id=update.resource, name=update.name, type=update.type, group=update.group)
    elif isinstance(update, SetResourceProperties) and update.private and update.resource in config.resources:
        resource = config.resources[update.resource]
    else:
        return
    values = {name: value for name, value in {**resource.private, **update.private}.items() if value is not None}
    yield replace(resource, private=values), tuple(update.private)
