"""Whether another version of a package's type suits the values that were stored under the registered one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import TypeDeclaration, TypeFault, adds_traits, check_kinds, complete_private


def version_conflict(config: Config, new: TypeDeclaration, *, with_secrets: bool = True) -> TypeFault | None:
    """Return why ``new`` cannot replace the registered declaration. The result contains no stored value.

    Without ``with_secrets``, return only what keeps that version from running the resources.
    """
    known = config.types.get(new.name.casefold())
    if known is None or not new.package or known.declaration.package != new.package:
        return None
    old = known.declaration
    if adds_traits(old, new):
        return None
    for resource in (one for one in config.resources.values() if one.type.casefold() == old.name.casefold()):
        for change, remedy in _conflicts(old, new, resource.private, with_secrets):
            return TypeFault(
                reason=f"has version {new.version}, which does not suit resource {resource.name!r}: it {change}",
                remedy=f"install version {old.version} of the type again, or {remedy}",
            )
    return None


def _conflicts(
    old: TypeDeclaration, new: TypeDeclaration, stored: Mapping[str, PropertyValue], with_secrets: bool
) -> Iterator[tuple[str, str]]:
    """Yield what the new version changes for these values, each with the remedy."""
    for name, value in sorted(stored.items()):
        before, after = old.property_named(name), new.property_named(name)
        reset = f"reset {name} on the resources until the new version is registered"
        if check_kinds(new, {name: value}) and not check_kinds(old, {name: value}):
            if after is None:
                yield f"leaves out {name}", reset
            elif before is None or before.kind != after.kind:
                yield f"gives {name} another kind", reset
            else:
                yield f"limits {name} to a range that excludes its value", f"change {name} on the resources"
        units = (old.unit_of(before), new.unit_of(after)) if before and after else ("", "")
        if all(units) and units[0] != units[1]:
            yield f"reads {name} in {units[1]} instead of {units[0]}", reset
        if with_secrets and before and before.secret and not (after and after.secret):
            yield f"would show the secret {name}", reset
    for name in sorted(_unset(new, stored) - _unset(old, stored)):
        remedy = f"set {name} on the resources" if old.property_named(name) else f"one in which {name} has a default"
        yield f"requires {name}, which is not set", remedy


def _unset(info: TypeDeclaration, stored: Mapping[str, PropertyValue]) -> set[str]:
    complete = complete_private(info, stored)
    return {known.name for known in info.private if known.required and complete.get(known.name, "") in ("", ())}
