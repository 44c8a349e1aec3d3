"""Active Directory settings of a File Server: their properties, defaults and syntax."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import PropertyInfo

FILE_SERVER: Final = "File Server"
KEYTAB: Final = "krb5.keytab"
"""The name of a joined server's keytab in its StateFolder."""
COMPUTER_NAME_MAX: Final = 15
ID_MAPPINGS: Final = ("rid", "ad", "autorid", "tdb")
ID_RANGE: Final = "1000000-1999999"
OTHER_ID_RANGE: Final = "2000000-2999999"
ID_MAX: Final = 2**32 - 2
_LABEL: Final = r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?"

PROPERTIES: Final = (
    PropertyInfo(
        name="Domain",
        kind="S",
        doc="The DNS name of the Active Directory domain, such as ad.example.com. 'cluster file-server join' sets it. "
        "If unset, the server has only local accounts.",
        level=2,
    ),
    PropertyInfo(
        name="ComputerName",
        kind="S",
        doc="The name of the server's computer account, of at most 15 characters.",
        level=2,
    ),
    PropertyInfo(
        name="DomainControllers",
        kind="M",
        doc="The addresses or names of the domain controllers to use. If unset, they are found in the DNS.",
        level=2,
    ),
    PropertyInfo(
        name="IdMapping",
        kind="S",
        doc="How domain accounts get Unix IDs: rid (if unset; computed from the account), ad (the RFC 2307 attributes "
        "uidNumber and gidNumber), autorid or tdb. It is fixed when the server joins.",
        level=2,
    ),
    PropertyInfo(
        name="IdRange",
        kind="S",
        doc=f"The Unix IDs of the domain's accounts, FIRST-LAST. If unset, {ID_RANGE}.",
        level=2,
    ),
    PropertyInfo(
        name="OtherIdRange",
        kind="S",
        doc="With rid and ad: the Unix IDs of built-in groups and of the accounts of trusted domains. If unset, "
        f"{OTHER_ID_RANGE}.",
        level=2,
    ),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class IdMapping:
    """How the accounts of a domain get their Unix IDs."""

    backend: str
    ids: str
    other_ids: str
    """Empty if the backend maps all domains into ``ids``."""

    def __str__(self) -> str:
        other = f" OtherIdRange={self.other_ids}" if self.other_ids else ""
        return f"IdMapping={self.backend} IdRange={self.ids}{other}"

    def keeps_ids_of(self, former: IdMapping) -> bool:
        """Return whether every account keeps the ID that it has under ``former``. Ranges may grow at their end."""
        pairs = (
            (parse_range(self.ids), parse_range(former.ids)),
            (parse_range(self.other_ids), parse_range(former.other_ids)),
        )
        return self.backend == former.backend and all(
            new.start == old.start and new.stop >= old.stop for new, old in pairs
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class DomainSettings:
    """The Active Directory properties of a File Server, with their defaults and in their usual case."""

    domain: str
    computer: str
    controllers: tuple[str, ...]
    mapping: IdMapping


def settings_of(values: Mapping[str, PropertyValue]) -> DomainSettings:
    """Return the settings in the private properties of a File Server."""

    def text(name: str) -> str:
        return str(values.get(name) or "").strip()

    backend, listed = text("IdMapping").lower() or ID_MAPPINGS[0], values.get("DomainControllers")
    other_ids = (text("OtherIdRange") or OTHER_ID_RANGE) if backend in ("rid", "ad") else ""
    return DomainSettings(
        domain=text("Domain").lower().removesuffix("."),
        computer=text("ComputerName").upper(),
        controllers=tuple(each.strip() for each in listed if each.strip()) if isinstance(listed, tuple) else (),
        mapping=IdMapping(backend=backend, ids=text("IdRange") or ID_RANGE, other_ids=other_ids),
    )


def parse_range(text: str) -> range:
    """Parse ``FIRST-LAST``. The result is empty if the text is not a range of Unix IDs."""
    found = re.fullmatch(r"([0-9]{1,10}) *- *([0-9]{1,10})", text)
    return (
        range(int(found[1]), int(found[2]) + 1) if found and int(found[1]) > 0 and int(found[2]) <= ID_MAX else range(0)
    )


def is_address(text: str) -> bool:
    """Return whether the text is an IP address without a scope."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return "%" not in text


def problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """Yield the problems with the Active Directory properties of a File Server."""
    settings = settings_of(values)
    if settings.domain and not re.fullmatch(rf"{_LABEL}(\.{_LABEL})+", settings.domain):
        yield f"Domain is {settings.domain!r}: give the full DNS name of the domain, such as ad.example.com"
    if len(name := settings.computer) > COMPUTER_NAME_MAX:
        yield (
            f"ComputerName is {name!r}: it has {len(name)} characters, and a computer account can have "
            f"{COMPUTER_NAME_MAX}; choose a shorter name"
        )
    elif name and (not re.fullmatch(_LABEL, name) or name.isdecimal()):
        yield f"ComputerName is {name!r}: use letters, digits and inner hyphens, without a domain, as in FS1"
    for each in settings.controllers:
        if not is_address(each) and not re.fullmatch(rf"{_LABEL}(\.{_LABEL})*", each):
            yield f"DomainControllers has {each!r}: give IP addresses or host names"
    yield from _mapping_problems(settings.mapping)


def _mapping_problems(mapping: IdMapping) -> Iterator[str]:
    if mapping.backend not in ID_MAPPINGS:
        yield f"IdMapping is {mapping.backend!r}: use one of {', '.join(ID_MAPPINGS)}"
    for name, text in (("IdRange", mapping.ids), ("OtherIdRange", mapping.other_ids)):
        if text and not parse_range(text):
            yield f"{name} is {text!r}: give the first and the last ID, from 1 to {ID_MAX}, as in {ID_RANGE}"
    own, other = parse_range(mapping.ids), parse_range(mapping.other_ids)
    if own and other and own.start < other.stop and other.start < own.stop:
        yield f"IdRange {mapping.ids} overlaps OtherIdRange {mapping.other_ids}: move one of them"
