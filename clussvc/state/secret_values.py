"""Finds and masks the secrets among the private properties of an object.

A whole property is secret if its type declares it secret, its name indicates a secret, or the user has marked it. Any
other property may have a secret inside it, such as the password in a URL.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.security.redaction import texts_of_property, texts_of_secret
from clussvc.model.security.secrets import (
    MASK,
    embedded_secrets,
    is_secret_parameter,
    looks_secret,
    masked_text,
    masked_value,
)
from clussvc.model.user_input.config_files import SECRET_FILES, parse_item

Holder = Config | Node | Group | Resource | FenceDevice | Network | RegisteredType
"""An object that has private properties."""


def marked_names(config: Config, holder: Holder) -> frozenset[str]:
    """Return the case-folded names of the properties that are marked or declared secret, set or not."""
    if isinstance(holder, Resource) and holder.instance_of is not None:
        holder = config.resources.get(holder.instance_of, holder)
    if isinstance(holder, Group) and holder.instance_of is not None:
        holder = config.groups.get(holder.instance_of, holder)
    names = [] if isinstance(holder, Network | RegisteredType) else [*holder.secret_properties]
    if isinstance(holder, Resource) and (known := config.types.get(holder.type.casefold())):
        names += [each.name for each in known.declaration.private if each.secret]
    return frozenset(each.casefold() for each in names)


def wholly_secret(config: Config, holder: Holder, among: Collection[str] | None = None) -> frozenset[str]:
    """Return the private properties whose entire value is secret. ``among`` limits the result to these names."""
    private = holder.private
    names = private if among is None else [name for name in among if name in private]
    if not names:
        return frozenset()
    marked = marked_names(config, holder)
    by_name = is_secret_parameter if isinstance(holder, FenceDevice) else looks_secret
    return frozenset(name for name in names if name.casefold() in marked or by_name(name, private[name]))


def holding_secrets(config: Config, holder: Holder) -> frozenset[str]:
    """Return the private properties that are secret or contain a secret."""
    whole = wholly_secret(config, holder)
    return whole.union(name for name, value in holder.private.items() if name not in whole and embedded_secrets(value))


def shown_private(config: Config, holder: Holder) -> dict[str, PropertyValue]:
    """Return the private properties with their secrets masked, as a listing shows them."""
    whole = wholly_secret(config, holder)
    return {name: MASK if name in whole else masked_value(value) for name, value in holder.private.items()}


def texts_to_hide(config: Config, holder: Holder, among: Collection[str] | None = None) -> set[str]:
    """Return the texts of this object that must not appear in any message.

    ``among`` limits the search in its private properties to these, which must be set.
    """
    whole, found = wholly_secret(config, holder, among), set[str]()
    for name in holder.private if among is None else among:
        found.update(texts_of_property(name, holder.private[name], is_secret=name in whole))
    if isinstance(holder, Config):
        found.update(embedded_secrets(holder.quorum.device), _declared_in_quorum_path(config))
        found.update(texts_of_secret(holder.witness_credential) if holder.witness_credential else ())
    return found


def shown_quorum_path(config: Config, mask: str = MASK) -> str:
    """Return the path of the quorum disk with its secrets masked."""
    path = config.quorum.device
    for secret in _declared_in_quorum_path(config):
        path = re.sub(rf"(?<==){re.escape(secret)}(?=&|$)", mask, path)
    return masked_text(path, mask)


def _declared_in_quorum_path(config: Config) -> list[str]:
    """The values in ``TYPE://ARGUMENT?Name=value&...`` that the quorum type declares as secret."""
    scheme, _, rest = config.quorum.device.partition("://")
    types = config.types
    known = types.get(scheme.casefold()) or types.get(scheme.casefold().replace("-", " "))
    declared = {each.name.casefold() for each in known.declaration.private if each.secret} if known else set()
    pairs = (each.partition("=") for each in rest.partition("?")[2].split("&"))
    return [value for name, _, value in pairs if value and name.casefold() in declared]


def with_placeholder_secrets(config: Config, token: str) -> Config:
    """Return the configuration with every secret replaced by ``token``.

    No output derived from the result can then confirm a guessed secret.
    """

    def private(holder: Holder) -> dict[str, PropertyValue]:
        return with_placeholders(holder.private, wholly_secret(config, holder), token)

    def former(resource: Resource, values: Mapping[str, PropertyValue | None]) -> dict[str, PropertyValue | None]:
        present = {name: value for name, value in values.items() if value is not None}
        return {**values, **private(replace(resource, private=present))}

    def one(holder: Any) -> Any:
        if isinstance(holder, Resource) and holder.replaced:
            holder = replace(holder, replaced=former(holder, holder.replaced))
        if isinstance(holder, Resource) and holder.reload_failure is not None:
            last_good = former(holder, holder.reload_failure.last_good)
            holder = replace(holder, reload_failure=replace(holder.reload_failure, last_good=last_good))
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
        witness_credential=config.witness_credential and token,
    )


def with_placeholders(
    values: Mapping[str, PropertyValue], whole: Collection[str], token: str
) -> dict[str, PropertyValue]:
    """Return private properties with ``token`` in place of the ``whole`` ones, and of the secrets inside the others."""
    return {
        name: _placeholder(name, value, token) if name in whole else masked_value(value, token)
        for name, value in values.items()
    }


def _placeholder(name: str, value: PropertyValue, token: str) -> PropertyValue:
    """Return a placeholder of the same kind, so that it still matches the declaration. Files keep their paths."""
    if name == SECRET_FILES and isinstance(value, tuple) and value:
        with suppress(ValueError):
            return tuple(replace(parse_item(item), content=token).item for item in value)
    return zlib.crc32(token.encode()) if isinstance(value, int) else (token,) if isinstance(value, tuple) else token
