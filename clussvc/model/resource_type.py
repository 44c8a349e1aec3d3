"""What a resource type declares of itself, as values that the log carries to every node.

What ``apply`` judges must be the same on all nodes, whatever release or package each of them has. So it never asks the
program what a type is, but the configuration (:attr:`clussvc.model.config.Config.types`), into which declarations come
by an update. Whatever needs code to be judged is asked of the type itself before that, by the node that takes the
command.

Names of types and of properties are compared without regard to case, as administrators of MSCS expect; the spelling of
the declaration is the one that is stored and shown.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

from clussvc.model.ids import NAME_LENGTH_MAX
from clussvc.model.monitoring import PropertyValue
from clussvc.model.settings import TYPE_PROPERTIES_MAX

PropertyKind = Literal["D", "S", "M"]
"""DWORD (a number), string, multi-string: the letters that ``cluster res /priv`` prints."""

DWORD_MAX: Final = 2**32 - 1
ADDRESS_TYPE: Final = "IP Address"
"""Other types may stand for this one: see :func:`stands_for`."""

_KIND_WORDS: Final[Mapping[str, str]] = {"D": "a number", "S": "a text", "M": "a list of texts"}


@dataclass(frozen=True, slots=True, kw_only=True)
class PropertyInfo:
    """One private property of a type."""

    name: str
    kind: PropertyKind
    required: bool = False
    """The resource cannot be brought online without it."""
    default: PropertyValue | None = None
    """What counts when it was never set; None: nothing."""
    minimum: int = 0
    """Smallest allowed number (kind D only)."""
    maximum: int = DWORD_MAX
    """Largest allowed number (kind D only)."""
    secret: bool = False
    """It is shown to nobody: a password or a key."""
    doc: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Claim:
    """Something of which there is one in the cluster, and which a resource has by its properties."""

    kind: str
    """``address``, ``disk``, ``name``, ``port``: claims of one kind are compared. A port is had at the addresses on
    which the resource depends, while it is wanted online."""
    properties: tuple[str, ...]
    """The private properties that name it: texts, or lists of texts; of a port, numbers."""
    everywhere: bool = False
    """All nodes that run the resource have it at once, as a load-balanced cluster has its addresses. What belongs to
    nodes themselves is then no more free than what belongs to resources. Of a port: it is had at every address of the
    node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TypeDeclaration:
    """One resource type as administrators see it."""

    name: str
    description: str
    private: tuple[PropertyInfo, ...] = ()
    looks_alive_interval_ms: int = 5_000
    """0: failures are reported by events alone."""
    is_alive_interval_ms: int = 60_000
    required_dependencies: tuple[str, ...] = ()
    """Names of types; a resource must depend on one of each."""
    resource_class: str = "Unknown"
    """The class in the sense of MSCS: Unknown, Storage or Network."""
    extensible: bool = False
    """True for scripts: they may have any further property."""
    quorum_capable: bool = False
    """It has the entry points ``arbitrate`` and ``release``, and can be the quorum of a cluster (in MSCS: the
    quorum-capable characteristic)."""
    claims: tuple[Claim, ...] = ()
    leads: str = ""
    """The property that names a resource of a parallel group, whose copies it leads: it is told of the one on its node,
    as of something on which it depends."""
    travels: bool = False
    """It can keep running through a planned move: the next owner is told before, by the entry point ``expect``."""
    version: int = 1
    """Raised with every change of the declaration, so that nodes know whose is the newer one."""
    package: str = ""
    """The installed package that brings it; empty: it comes with the product."""

    def property_named(self, name: str) -> PropertyInfo | None:
        """The property of that name, whatever the case of its letters."""
        wanted = name.casefold()
        return next((known for known in self.private if known.name.casefold() == wanted), None)


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisteredType:
    """A type as the cluster knows it: what it declares, and what administrators have set instead."""

    declaration: TypeDeclaration
    description: str | None = None
    """None, here and below: as declared."""
    looks_alive_interval_ms: int | None = None
    is_alive_interval_ms: int | None = None
    private: Mapping[str, PropertyValue] = field(default_factory=dict)

    @property
    def name(self) -> str:
        """The name under which it is listed."""
        return self.declaration.name

    @property
    def effective(self) -> TypeDeclaration:
        """The declaration with what administrators have set instead."""
        said = {
            "description": self.description,
            "looks_alive_interval_ms": self.looks_alive_interval_ms,
            "is_alive_interval_ms": self.is_alive_interval_ms,
        }
        changed: dict[str, Any] = {name: value for name, value in said.items() if value is not None}
        return replace(self.declaration, **changed) if changed else self.declaration


def stands_for(info: TypeDeclaration, wanted: str) -> bool:
    """Whether a resource of that type is what somebody wants who names the type ``wanted``.

    Who asks for an *IP Address* takes any address that one node has at a time, such as one of IPv6.
    """
    if wanted.casefold() == info.name.casefold():
        return True
    address = any(claim.kind == "address" and not claim.everywhere for claim in info.claims)
    return address and wanted.casefold() == ADDRESS_TYPE.casefold()


# --- what declarations say of values ----------------------------------------------------------------------------------


def complete_private(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> dict[str, PropertyValue]:
    """``values`` under the spelling of the type, with the defaults of the type filled in."""
    complete = {known.name: known.default for known in info.private if known.default is not None}
    for name, value in values.items():
        known = info.property_named(name)
        complete[known.name if known else name] = value
    return complete


def missing_values(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Which required properties are not there, or empty, in sentences."""
    complete = complete_private(info, values)
    missing = [known.name for known in info.private if known.required and complete.get(known.name, "") in ("", ())]
    return tuple(f"{name} is required by the type {info.name} and is not set" for name in missing)


def check_kinds(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """What is wrong with each value by itself: unknown names, wrong kinds, numbers out of range."""
    problems = []
    for name, value in values.items():
        known = info.property_named(name)
        if known is None:
            if not info.extensible:
                names = ", ".join(other.name for other in info.private)
                problems.append(f"{name} is not a property of the type {info.name}, which has: {names}")
        elif not _has_kind(value, known.kind):
            problems.append(f"{known.name} is {value!r}; it must be {_KIND_WORDS[known.kind]}")
        elif isinstance(value, int) and not known.minimum <= value <= known.maximum:
            problems.append(f"{known.name} is {value}; it must lie in {known.minimum}..{known.maximum}")
    return tuple(problems)


def _has_kind(value: PropertyValue, kind: PropertyKind) -> bool:
    if kind == "D":
        return isinstance(value, int) and not isinstance(value, bool)
    if kind == "S":
        return isinstance(value, str)
    return isinstance(value, tuple) and all(isinstance(item, str) for item in value)


def claimed(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> Iterable[tuple[Claim, str]]:
    """Every single thing that a resource with these values claims, written in one way."""
    complete = complete_private(info, values)
    for claim in info.claims:
        for name in claim.properties:
            value = complete.get(name, ())
            texts = (value,) if isinstance(value, str) else value if isinstance(value, tuple) else ()
            for text in filter(None, (_one_way(claim.kind, text) for text in texts)):
                yield claim, text


def _one_way(kind: str, text: str) -> str:
    """Two texts that mean the same thing become one; empty: it cannot be understood yet."""
    text = text.strip()
    if kind != "address":
        return text.casefold() if kind == "name" else text
    try:
        return str(ipaddress.ip_address(text.partition("/")[0].partition("%")[0]))
    except ValueError:
        return ""


# --- what is wrong with a declaration ---------------------------------------------------------------------------------


def problem_with(info: TypeDeclaration) -> str:
    """Why the cluster cannot know a type by this declaration, in words; empty: it can."""
    if not 0 < len(info.name) <= NAME_LENGTH_MAX or info.name != info.name.strip():
        return f"a name has 1 to {NAME_LENGTH_MAX} characters and no blank at either end"
    if len(info.private) > TYPE_PROPERTIES_MAX:
        return f"it has {len(info.private)} properties; at most {TYPE_PROPERTIES_MAX} are allowed"
    seen: set[str] = set()
    for known in info.private:
        if not known.name or known.name.casefold() in seen:
            return f"it has two properties {known.name!r}" if known.name else "one of its properties has no name"
        seen.add(known.name.casefold())
        if known.default is not None and check_kinds(info, {known.name: known.default}):
            return f"the default of {known.name} does not fit: {check_kinds(info, {known.name: known.default})[0]}"
    unknown = [name for claim in info.claims for name in claim.properties if name.casefold() not in seen]
    if unknown:
        return f"it claims something by {unknown[0]}, which is none of its properties"
    if info.looks_alive_interval_ms < 0 or info.is_alive_interval_ms <= 0:
        return "its intervals are no numbers of milliseconds"
    return ""
