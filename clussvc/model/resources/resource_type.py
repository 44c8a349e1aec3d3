"""Resource type declarations, as values that the replicated log distributes to every node.

``apply`` must decide identically on all nodes, whichever release or packages they have installed. It therefore reads
types from the configuration (:attr:`clussvc.model.config.Config.types`), where updates register them, and never from
the installed code. Checks that need a type's code run earlier, on the node that receives the command.

Type and property names are case-insensitive, as in MSCS. The declaration's spelling is stored and displayed.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from itertools import dropwhile
from typing import Any, Final, Literal, get_args

from clussvc.model.aliases import display_name
from clussvc.model.ids import NAME_LENGTH_MAX
from clussvc.model.levels import DATA_LOCATIONS_LEVEL, LEVEL_MAX, REFERENCES_LEVEL, WORDS_LEVEL
from clussvc.model.messages import Message
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.traits import ADDRESS_KIND, Capability, ObjectKind, State, Syntax, Unit
from clussvc.model.security.mask import MASK
from clussvc.model.settings import TYPE_PROPERTIES_MAX
from clussvc.model.user_input import units
from clussvc.model.user_input.foreign_keys import hint_for

PropertyKind = Literal["D", "S", "M"]
"""DWORD (a number), string, multi-string: the letters that ``cluster res /priv`` prints."""

DWORD_MAX: Final = 2**32 - 1
RESET_CONNECTIONS: Final = "ResetConnections"
"""A property of the address types."""

DEFAULTS_LEVEL: Final = 5
"""From this level on, a new property may have a default. It is registered once the cluster has the property's level."""

STATE_PREFIX: Final = "State."
"""A property whose name starts with this is runtime state, whether it is declared or not."""

_KIND_NAMES: Final[Mapping[str, str]] = {"D": "a number", "S": "a text", "M": "a list of texts"}


@dataclass(frozen=True, slots=True, kw_only=True)
class PropertyInfo:
    """The declaration of one private property of a type."""

    name: str
    """The case-insensitive name."""
    kind: PropertyKind
    """``D`` for a number, ``S`` for a string, or ``M`` for a list, which the type gets as a tuple of strings."""
    required: bool = False
    """The resource cannot be brought online without it."""
    default: PropertyValue | None = None
    """The value used when the property is not set. Without one, it is then missing from ``resource.properties``."""
    minimum: int = 0
    """Smallest allowed number (kind D only)."""
    maximum: int = DWORD_MAX
    """Largest allowed number (kind D only). With 1, the property is a switch that also takes ``yes`` and ``no``."""
    secret: bool = False
    """The value is a password or key, and is never shown, logged or exported."""
    doc: str = ""
    """The description for users."""

    # The traits (PROPERTY_TRAITS).
    label: str = ""
    """The caption of its field in the console, if the name is not clear enough."""
    unit: Unit = ""
    """The unit in which a duration or a size is stored: ``ms``, ``s``, ``min``, ``h``, ``d``, ``B``, ``KiB``, ``MiB``,
    ``GiB`` or ``TiB``. It can be typed in any other.
    """
    reloadable: bool | None = None
    """Whether a change applies without a restart. None means the ``reloadable`` of the type."""
    state: State = ""
    """Why the value is not ordinary configuration; see ``State``."""
    level: int = 0
    """The functional level from which every node knows the property. It is refused below that level."""
    per_node: bool = False
    """It names something that each node has for itself, so ``check_config`` checks a change on every node."""
    syntax: Syntax = ""
    """How a value is read; see ``Syntax``."""
    item_start: str = ""
    """For a list, a regular expression for the start of an item. Other text after a comma continues the last item."""
    comma_after: str = ""
    """With ``item_start``, a regular expression that must occur in an item before it can contain a comma."""
    refers_to: ObjectKind = ""
    """The value names such objects, and follows their renames; see ``ObjectKind``. It needs ``api_version=3``."""
    name_key: str = ""
    """With ``refers_to``: each item has words, quoted as in a shell, and the name is in ``KEY=NAME``."""
    words: units.Words = ()
    """For an enumerated number, the words that users may give, such as ``(("never", 0), ("always", 1))``. The type
    gets the number.
    """
    locates_data: bool = False
    """It says where the resource keeps its data. They would not follow a new value, so that is refused unless the
    resource is offline.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class ExclusiveClaim:
    """Declares that properties of a resource name something that only one resource in the cluster may use."""

    kind: str
    """``address``, ``disk``, ``name`` or ``port``. Only claims of the same kind can conflict. A port is claimed on the
    addresses that the resource depends on, and only while the resource should be online.
    """
    properties: tuple[str, ...]
    """The private properties that name the claimed item: strings or lists of strings, or numbers for a port."""
    everywhere: bool = False
    """All nodes that run the resource use the item at once, like the virtual addresses of an NLB cluster. It then also
    conflicts with the nodes' own addresses. For a port, it means that the port is claimed on every address of the node.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class TypeDeclaration:
    """One resource type as administrators see it."""

    name: str
    """The case-insensitive name, which must equal that of the package's entry point."""
    description: str
    """One sentence for lists of types."""
    private: tuple[PropertyInfo, ...] = ()
    """The private properties, each a ``PropertyInfo``."""
    looks_alive_interval_ms: int = 5_000
    """The interval of ``looks_alive``. 0 means that failures are reported by events alone."""
    is_alive_interval_ms: int = 60_000
    """The interval of ``is_alive``."""
    required_dependencies: tuple[str, ...] = ()
    """Type names or provider kinds. A resource must depend on one resource of each, directly or through others."""
    resource_class: str = "Unknown"
    """The MSCS resource class: Unknown, Storage or Network."""
    extensible: bool = False
    """Resources may have undeclared private properties, as scripts do. Of these, ``Initialize`` is ``one-shot``."""
    quorum_capable: bool = False
    """The type has the entry points ``arbitrate`` and ``release`` and can be a cluster's quorum (quorum-capable in
    MSCS).
    """
    claims: tuple[ExclusiveClaim, ...] = ()
    """What only one resource may use, each an ``ExclusiveClaim``."""
    leads: str = ""
    """For a primary resource, the name of the property that identifies the replicated resource in a parallel group. The
    primary resource receives the replica on its own node as if it were a dependency.
    """
    travels: bool = False
    """The type supports live migration. The next owner is prepared through the entry point ``expect``."""
    version: int = 1
    """Incremented with every change of the declaration, so that nodes can tell which is newer."""
    package: str = ""
    """The installed package that provides the type; empty for a built-in type."""

    # The traits (TYPE_TRAITS).
    api_version: int = 0
    """The lowest ``clussvc.plugin.API_VERSION`` that the type needs. New types use 1. With 0, units are guessed from
    the descriptions, and ``RUNS_ANY_PROGRAM`` is assumed.
    """
    capabilities: tuple[Capability, ...] = ()
    """How the cluster treats its resources, each a ``Capability``."""
    stands_for: str = ""
    """Another type whose requests this one satisfies as a provider, such as ``ADDRESS_KIND`` or ``DISK_KIND``."""
    reloadable: bool = False
    """The default of ``PropertyInfo.reloadable``."""
    fixed_port: int = 0
    """The TCP port on which it listens, if it has no property ``Port``. No address may use it as its ``ProbePort``."""

    def property_named(self, name: str) -> PropertyInfo | None:
        """Find a property by name (case-insensitive)."""
        wanted = name.casefold()
        return next((known for known in self.private if known.name.casefold() == wanted), None)

    def unit_of(self, known: PropertyInfo) -> str:
        """Return the unit in which a property is stored; empty if it is not a duration or a size."""
        if self.package and not self.api_version:
            return known.unit or units.guessed(known.name, known.kind, known.doc)
        return known.unit

    def quantity_of(self, known: PropertyInfo) -> units.Quantity:
        """Return how a numeric property is typed and shown."""
        return units.Quantity(self.unit_of(known), words=known.words)

    @property
    def provider_kind(self) -> str:
        """The other type whose requests this one satisfies, or "". An address that one node has at a time is one."""
        has_address = any(claim.kind == "address" and not claim.everywhere for claim in self.claims)
        return self.stands_for or (ADDRESS_KIND if has_address and self.name != ADDRESS_KIND else "")

    @property
    def declares_reloading(self) -> bool:
        """Whether the declaration decides which changes need a restart. Otherwise only the type's code can."""
        return self.reloadable or any(known.reloadable is not None for known in self.private)

    def needing_restart(self, changed: Iterable[str]) -> list[str]:
        """Return the changed properties that are not reloadable. One of them defers the whole change."""
        exceptions = {known.name.casefold() for known in self.private if known.reloadable == (not self.reloadable)}
        return [name for name in changed if (name.casefold() in exceptions) == self.reloadable]

    def state_of(self, name: str) -> State:
        """Return the trait ``state`` of a property. A script declares none, so the names of its properties decide."""
        if known := self.property_named(name):
            state = known.state
        else:
            state = "one-shot" if self.extensible and name.casefold() == "initialize" else ""
        return state or ("runtime" if name.casefold().startswith(STATE_PREFIX.casefold()) else "")

    def is_state(self, name: str) -> bool:
        """Return whether a property is state and not configuration."""
        return self.state_of(name) in ("runtime", "volatile", "commanded")

    def file_may_set(self, name: str, present: object) -> bool:
        """Return whether a file or a restore may change the property, which has the value ``present`` or None."""
        return not self.is_state(name) and not (present in (0, "0") and self.state_of(name) == "one-shot")

    def file_may_remove(self, name: str) -> bool:
        """Return whether a file or a restore may remove the property."""
        return not self.state_of(name)


def _defaults_from(cls: type[Any], first: str) -> dict[str, Any]:
    return {field.name: field.default for field in dropwhile(lambda field: field.name != first, fields(cls))}


PROPERTY_TRAITS: Final = _defaults_from(PropertyInfo, "label")
TYPE_TRAITS: Final = _defaults_from(TypeDeclaration, "api_version")
"""The traits, with their defaults. They are not encoded while they have those."""


def without_traits(info: TypeDeclaration) -> TypeDeclaration:
    """Return the declaration with the default of every trait."""
    return replace(info, private=tuple(replace(known, **PROPERTY_TRAITS) for known in info.private), **TYPE_TRAITS)


def has_traits(info: TypeDeclaration) -> bool:
    """Return whether the declaration states any trait."""
    return bool(info.api_version) or info != without_traits(info)


def for_level(info: TypeDeclaration, level: int) -> TypeDeclaration:
    """Return what to register at that functional level: the declaration without the defaults of later properties,
    which an older node would pass to a type that does not know them, and without later traits.
    """
    first = max(level + 1, DEFAULTS_LEVEL)
    private = tuple(replace(known, default=None) if known.level >= first else known for known in info.private)
    if level < REFERENCES_LEVEL:
        private = tuple(replace(known, refers_to="", name_key="") if known.refers_to else known for known in private)
    if level < WORDS_LEVEL:
        private = tuple(replace(known, words=()) for known in private)
    if level < DATA_LOCATIONS_LEVEL:
        private = tuple(replace(known, locates_data=False) for known in private)
    return replace(info, private=private)


def adds_traits(old: TypeDeclaration, new: TypeDeclaration) -> bool:
    """Return whether ``old`` is what was stored of ``new`` at a lower functional level. They have the same version."""
    if old == new:
        return False
    earlier = (for_level(new, level) for level in range(DEFAULTS_LEVEL - 1, LEVEL_MAX + 1))
    return any(old in (stored, without_traits(stored)) for stored in earlier)


@dataclass(frozen=True, slots=True, kw_only=True)
class RegisteredType:
    """A registered resource type: its declaration and the administrators' overrides."""

    declaration: TypeDeclaration
    description: str | None = None
    """In this field and the two intervals, None means the declared value."""
    looks_alive_interval_ms: int | None = None
    is_alive_interval_ms: int | None = None
    private: Mapping[str, PropertyValue] = field(default_factory=dict)

    @property
    def name(self) -> str:
        """The declared name of the type."""
        return self.declaration.name

    @property
    def effective(self) -> TypeDeclaration:
        """The declaration with the overrides applied."""
        overrides = {
            "description": self.description,
            "looks_alive_interval_ms": self.looks_alive_interval_ms,
            "is_alive_interval_ms": self.is_alive_interval_ms,
        }
        changed: dict[str, Any] = {name: value for name, value in overrides.items() if value is not None}
        return replace(self.declaration, **changed) if changed else self.declaration


@dataclass(frozen=True, slots=True, kw_only=True)
class TypeFault:
    """What is wrong with a type on one node."""

    reason: str
    """A predicate of the type, such as ``cannot be loaded: ...``."""
    remedy: str
    """What to do on that node, as a clause."""


def stands_for(info: TypeDeclaration, wanted: str) -> bool:
    """Return whether a resource of this type satisfies a request for the type ``wanted``."""
    return wanted.casefold() in (info.name.casefold(), (info.provider_kind or info.name).casefold())


# --- Checking values against a declaration ----------------------------------------------------------------------------


def complete_private(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> dict[str, PropertyValue]:
    """Return ``values`` with the type's spelling of each name and with the type's defaults filled in."""
    complete = {known.name: known.default for known in info.private if known.default is not None}
    for name, value in values.items():
        known = info.property_named(name)
        complete[known.name if known else name] = value
    return complete


def missing_values(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Return a message for each required property that is missing or empty."""
    complete = complete_private(info, values)
    missing = [known.name for known in info.private if known.required and complete.get(known.name, "") in ("", ())]
    return tuple(f"{name} is required by the type {display_name(info.name)} and is not set" for name in missing)


def check_kinds(
    info: TypeDeclaration, values: Mapping[str, PropertyValue], marked: Container[str] = ()
) -> tuple[str, ...]:
    """Return a message for each unknown name, wrong kind or number out of range.

    None of them quotes a secret. ``marked`` has the case-folded names that an administrator has marked as secret.
    """
    problems: list[str] = []
    unknown = {} if info.extensible else _unknown_names(info, values)
    for name, value in values.items():
        known = info.property_named(name)
        if known is None:
            problems += [unknown[name]] if name in unknown else []
        elif not _has_kind(value, known.kind):
            shown = MASK if _is_secret(known, marked) else value
            problems.append(f"{known.name} is {shown!r}; it must be {_KIND_NAMES[known.kind]}")
        elif isinstance(value, int) and not known.minimum <= value <= known.maximum:
            problems.append(_out_of_range(known, value, info.unit_of(known), is_secret=_is_secret(known, marked)))
    return tuple(problems)


def _is_secret(known: PropertyInfo, marked: Container[str]) -> bool:
    from clussvc.model.security.secrets import looks_secret  # It compiles long patterns.

    return known.secret or known.name.casefold() in marked or looks_secret(known.name)


def _unknown_names(info: TypeDeclaration, names: Iterable[str]) -> dict[str, str]:
    """Return a message for each undeclared name. Only the first for which there is no hint lists the properties."""
    messages: dict[str, str] = {}
    is_listed = False
    for name in names:
        if info.property_named(name) is not None:
            continue
        declared = [known.name for known in info.private]
        listed = ", ".join(declared)
        if hint := hint_for(name, declared):
            remedy = f" ({hint})"
        else:
            remedy = "" if is_listed else f", which has: {listed}"
            is_listed = True
        messages[name] = Message(
            "{name} is not a property of that type{remedy}"
            if messages
            else "{name} is not a property of the type {type}{remedy}",
            name=name,
            type=display_name(info.name),
            known=listed,
            remedy=remedy,
        )
    return messages


def _out_of_range(known: PropertyInfo, value: int, unit: str, *, is_secret: bool) -> Message:
    shown, least, most = (
        units.exact(number, unit) if unit else str(number) for number in (value, known.minimum, known.maximum)
    )
    return Message(
        "{name} is {shown}; it must be in the range {allowed}",
        name=known.name,
        value=MASK if is_secret else value,
        minimum=known.minimum,
        maximum=known.maximum,
        shown=repr(MASK) if is_secret else shown,
        allowed=f"{least}..{most}",
    )


def _has_kind(value: PropertyValue, kind: PropertyKind) -> bool:
    if kind == "D":
        return isinstance(value, int) and not isinstance(value, bool)
    if kind == "S":
        return isinstance(value, str)
    return isinstance(value, tuple) and all(isinstance(item, str) for item in value)


def claimed(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> Iterable[tuple[ExclusiveClaim, str]]:
    """Yield every item that a resource with these values claims, in normalised form."""
    complete = complete_private(info, values)
    for claim in info.claims:
        for name in claim.properties:
            value = complete.get(name, ())
            texts = (value,) if isinstance(value, str) else value if isinstance(value, tuple) else ()
            for text in filter(None, (_normalized(claim.kind, text) for text in texts)):
                yield claim, text


def _normalized(kind: str, text: str) -> str:
    """Normalise a claimed item so that equivalent spellings compare equal. Empty if it cannot be parsed yet."""
    text = text.strip()
    if kind != "address":
        return text.casefold() if kind == "name" else text
    try:
        return str(ipaddress.ip_address(text.partition("/")[0].partition("%")[0]))
    except ValueError:
        return ""


# --- Checking a declaration -------------------------------------------------------------------------------------------


def declaration_problem(info: TypeDeclaration) -> str:
    """Return why the declaration cannot be registered, or an empty string if it can."""
    if not 0 < len(info.name) <= NAME_LENGTH_MAX or info.name != info.name.strip():
        return Message("a name has 1 to {limit} characters and no space at either end", limit=NAME_LENGTH_MAX)
    if len(info.private) > TYPE_PROPERTIES_MAX:
        return f"it has {len(info.private)} properties; at most {TYPE_PROPERTIES_MAX} are allowed"
    seen: set[str] = set()
    for known in info.private:
        if not known.name or known.name.casefold() in seen:
            return f"it has two properties {known.name!r}" if known.name else "one of its properties has no name"
        seen.add(known.name.casefold())
        if known.default is not None and check_kinds(info, {known.name: known.default}):
            return Message(
                "the default of {name} does not fit: {problem}",
                name=known.name,
                problem=check_kinds(info, {known.name: known.default})[0],
            )
        if problem := _trait_problem(known):
            return f"the property {known.name} {problem}"
    unknown = [name for claim in info.claims for name in claim.properties if name.casefold() not in seen]
    if unknown:
        return Message(
            "it has a claim on {unknown}, which is not one of its properties",
            unknown=unknown[0],
        )
    if info.looks_alive_interval_ms < 0 or info.is_alive_interval_ms <= 0:
        return Message(
            "its poll intervals are not valid numbers of milliseconds",
        )
    return ""


def _trait_problem(known: PropertyInfo) -> str:
    for trait, choices in (("unit", Unit), ("state", State), ("syntax", Syntax), ("refers_to", ObjectKind)):
        value, allowed = getattr(known, trait), get_args(choices)
        if value not in allowed:
            return f"has the {trait} {value!r}; use one of: {', '.join(filter(None, allowed))}"
    if known.unit and known.kind != "D":
        return "has a unit, so it must be of kind D"
    if known.words and (known.kind != "D" or known.unit):
        return "has words, so it must be of kind D, without a unit"
    for word, number in known.words:
        if not re.fullmatch("[a-z][a-z0-9-]*", word) or not known.minimum <= number <= known.maximum:
            return f"has the word {word!r}; a word is in lower case, and its number is in the property's range"
    if (known.item_start or known.syntax in ("settings", "text")) and known.kind != "M":
        return "has the syntax of a list, so it must be of kind M"
    if known.refers_to and (known.kind == "D" or known.secret):
        return "has refers_to, so it must be of kind S or M, and not secret"
    if known.name_key and not known.refers_to:
        return "has a name_key, so it needs refers_to"
    try:
        re.compile(known.item_start)
        re.compile(known.comma_after)
    except re.error as error:
        return f"has a pattern that is not a regular expression: {error}"
    return ""
