"""What a resource is told of those on which it depends, so that nobody types an address or a mount point twice."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from clussvc.global_update.instances import copies_led_by
from clussvc.groups.networks import on_this_node
from clussvc.model.config import Config, Resource
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitoring import PropertyValue, ProviderSpec
from clussvc.model.resource_type import ADDRESS_TYPE, stands_for
from clussvc.resources.dependency import is_optional
from clussvc.resources.known_types import find_type

PROVIDERS_MAX: Final = 64
"""The nearest are told; nobody builds that high."""
BYTES_MAX: Final = 131_072
"""For the properties of all providers together; what does not fit is left out."""

Runs = Callable[[ResourceId], bool]


def providers_of(
    config: Config, resource: Resource, node: NodeId, runs: Runs = lambda _: True
) -> tuple[ProviderSpec, ...]:
    """All that the resource depends on, directly or through others, as it is on that node; the nearest first.
    Of alternatives only what ``runs``."""
    told: list[ProviderSpec] = []
    room = BYTES_MAX
    for provider in _below(config, resource, node, runs):
        private: dict[str, PropertyValue] = {}
        for name, value in _open_values(config, provider, node).items():
            size = len(name) + 4 * len(value if isinstance(value, str) else "".join(map(str, _items(value))))
            if size <= room:
                private[name] = value
                room -= size
        info = find_type(config, provider.type)
        address = info is not None and info.name != ADDRESS_TYPE and stands_for(info, ADDRESS_TYPE)
        told.append(
            ProviderSpec(
                name=provider.name, type=provider.type, private=private, stands_for=ADDRESS_TYPE if address else ""
            )
        )
    return tuple(told)


def _led(config: Config, resource: Resource, node: NodeId) -> Resource | None:
    """The copy on that node of what the resource leads."""
    copies = copies_led_by(config, resource)
    return next((each for each in copies if config.groups[each.group].owned == node), None)


def _below(config: Config, resource: Resource, node: NodeId, runs: Runs) -> Iterator[Resource]:
    led = _led(config, resource, node)
    if led is not None:
        yield led
    seen = {resource.id}
    level = [resource]
    count = 0
    while level:
        following: list[Resource] = []
        for upper in level:
            for lower_id in upper.depends_on:
                lower = config.resources.get(lower_id)
                if lower is None or lower_id in seen or (is_optional(upper, lower_id) and not runs(lower_id)):
                    continue
                if count >= PROVIDERS_MAX:
                    return
                seen.add(lower_id)
                count += 1
                following.append(lower)
                yield lower
        level = following


def _open_values(config: Config, provider: Resource, node: NodeId) -> dict[str, PropertyValue]:
    """Only what the type declares: what a script adds for itself may be a password."""
    info = find_type(config, provider.type)
    if info is None:
        return {}
    declared = {known.name.casefold(): known for known in info.private if not known.secret}
    defaults = {known.name: known.default for known in declared.values() if known.default is not None}
    own = on_this_node(config, provider, node)
    return {**defaults, **{name: value for name, value in own.items() if name.casefold() in declared}}


def _items(value: PropertyValue) -> tuple[object, ...]:
    return value if isinstance(value, tuple) else (value,)
