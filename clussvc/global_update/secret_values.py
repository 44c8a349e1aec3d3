"""The secrets among the private properties of an object.

A whole property is secret if its type declares that, its name says so, or the user has marked it. Any other property
may have a secret inside it, such as the password in a URL.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.model.config import Config, FenceDevice, Group, Network, Node, Resource
from clussvc.model.monitoring import PropertyValue
from clussvc.model.redaction import texts_of_secret
from clussvc.model.resource_type import RegisteredType
from clussvc.model.secrets import MASK, embedded_secrets, is_secret_parameter, looks_secret, masked_text, masked_value
from clussvc.resources.known_types import known_types

Holder = Config | Node | Group | Resource | FenceDevice | Network | RegisteredType
"""An object that has private properties."""


def marked_names(config: Config, holder: Holder) -> frozenset[str]:
    """The properties that the user has marked or the type declares as secret, in folded case; they need not be set."""
    if isinstance(holder, Resource) and holder.instance_of is not None:
        holder = config.resources.get(holder.instance_of, holder)
    if isinstance(holder, Group) and holder.instance_of is not None:
        holder = config.groups.get(holder.instance_of, holder)
    names = [] if isinstance(holder, Network | RegisteredType) else [*holder.secret_properties]
    if isinstance(holder, Resource) and (known := known_types(config).get(holder.type.casefold())):
        names += [each.name for each in known.declaration.private if each.secret]
    return frozenset(each.casefold() for each in names)


def wholly_secret(config: Config, holder: Holder) -> frozenset[str]:
    """The private properties of which nothing is shown."""
    if not holder.private:
        return frozenset()
    marked = marked_names(config, holder)
    by_name = is_secret_parameter if isinstance(holder, FenceDevice) else looks_secret
    return frozenset(
        name for name, value in holder.private.items() if name.casefold() in marked or by_name(name, value)
    )


def holding_secrets(config: Config, holder: Holder) -> frozenset[str]:
    """The private properties that are a secret or have one inside."""
    whole = wholly_secret(config, holder)
    return whole.union(name for name, value in holder.private.items() if name not in whole and embedded_secrets(value))


def shown_private(config: Config, holder: Holder) -> dict[str, PropertyValue]:
    """The private properties as a listing shows them."""
    whole = wholly_secret(config, holder)
    return {name: MASK if name in whole else masked_value(value) for name, value in holder.private.items()}


def texts_to_hide(config: Config, holder: Holder) -> set[str]:
    """The texts that must not appear in any message because of this object."""
    whole, found = wholly_secret(config, holder), set[str]()
    for name, value in holder.private.items():
        found.update(texts_of_secret(value) if name in whole else embedded_secrets(value))
    if isinstance(holder, Config):
        found.update(embedded_secrets(holder.quorum.device), _declared_in_quorum_path(config))
    return found


def shown_quorum_path(config: Config, mask: str = MASK) -> str:
    """The path of the quorum disk without its secrets."""
    path = config.quorum.device
    for secret in _declared_in_quorum_path(config):
        path = re.sub(rf"(?<==){re.escape(secret)}(?=&|$)", mask, path)
    return masked_text(path, mask)


def _declared_in_quorum_path(config: Config) -> list[str]:
    """The values in ``TYPE://ARGUMENT?Name=value&...`` that the quorum type declares as secret."""
    scheme, _, rest = config.quorum.device.partition("://")
    types = known_types(config)
    known = types.get(scheme.casefold()) or types.get(scheme.casefold().replace("-", " "))
    declared = {each.name.casefold() for each in known.declaration.private if each.secret} if known else set()
    pairs = (each.partition("=") for each in rest.partition("?")[2].split("&"))
    return [value for name, _, value in pairs if value and name.casefold() in declared]


def blinded(config: Config, token: str) -> Config:
    """The configuration with ``token`` in place of every secret. Nothing computed from it can confirm a guess."""

    def private(holder: Holder) -> dict[str, PropertyValue]:
        whole = wholly_secret(config, holder)
        return {
            name: _stand_in(value, token) if name in whole else masked_value(value, token)
            for name, value in holder.private.items()
        }

    def one(holder: Any) -> Any:
        return holder if (values := private(holder)) == holder.private else replace(holder, private=values)

    def section(holders: Mapping[Any, Any]) -> dict[Any, Any]:
        return {key: one(each) for key, each in holders.items()}

    return replace(
        config,
        private=private(config),
        nodes=section(config.nodes),
        groups=section(config.groups),
        resources=section(config.resources),
        fence_devices=section(config.fence_devices),
        networks=section(config.networks),
        types=section(config.types),
        quorum=replace(config.quorum, device=shown_quorum_path(config, token)),
    )


def _stand_in(value: PropertyValue, token: str) -> PropertyValue:
    """A value of the same kind, so that it still fits the declaration."""
    return zlib.crc32(token.encode()) if isinstance(value, int) else (token,) if isinstance(value, tuple) else token
