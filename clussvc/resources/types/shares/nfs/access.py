"""NFS access lists: which clients may use a share, and with which rights.

A list is a sequence of rules, of which the first that matches a client applies. A name that cannot be looked up matches
nobody, so its client would fall through to a later rule. That must never give it more rights.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any, Final

FLAVORS: Final = ("krb5p", "krb5i", "krb5", "sys", "none")
NOBODY: Final = 65_534
ID_MAX: Final = 2**32 - 2
HOST_NAME: Final = re.compile(r"(?=.{1,254}$)(\w[\w-]{0,62}\.)*\w[\w-]{0,62}\.?", re.ASCII)
NO_ADDRESS: Final = frozenset(("0.0.0.0/32", "::/128"))
"""Addresses that no client has. Ganesha would take 0.0.0.0 for all clients."""
PATTERN_LENGTH_MAX: Final = 64
"""Ganesha's limit for a wildcard or a netgroup."""


class Level(IntEnum):
    """What a client may do, from least to most."""

    DENIED = 0
    READ = 1
    WRITE = 2


class Squash(IntEnum):
    """Which users of a client become the anonymous user, from the fewest rights to the most."""

    ALL = 0
    ROOT = 1
    NONE = 2


class Kind(IntEnum):
    """How a rule names its clients, in the order of precedence of exports(5)."""

    HOST = 0
    ADDRESS = 1
    NETWORK = 2
    WILDCARD = 3
    NETGROUP = 4
    EVERYONE = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class Rights:
    """The rights of a client. An anonymous id of None is the server's default."""

    level: Level
    squash: Squash = Squash.ROOT
    flavors: tuple[str, ...] = ("sys",)
    reserved_port: bool = True
    """Requests must come from a port below 1024. Otherwise any user of a client could pose as any other."""
    anonymous_uid: int | None = None
    anonymous_gid: int | None = None

    def limited_to(self, limit: Rights) -> Rights:
        """Return these rights without anything that ``limit`` does not allow."""
        if self.level is Level.DENIED:
            return self
        flavors = tuple(each for each in self.flavors if each in limit.flavors)
        identity = limit if limit.squash < self.squash or limit.squash is Squash.ALL else self
        return replace(
            identity,
            level=min(self.level, limit.level) if flavors else Level.DENIED,
            flavors=flavors or self.flavors,
            reserved_port=self.reserved_port or limit.reserved_port,
        )

    def exceed(self, limit: Rights) -> bool:
        """Return whether these rights allow anything that ``limit`` does not."""
        return self.limited_to(limit) != self


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """The rights of the clients that ``client`` names. An address or network always has a prefix length."""

    kind: Kind
    client: str
    rights: Rights


_LEVELS: Final = {
    ("grant", "F"): Level.WRITE,
    ("grant", "C"): Level.WRITE,
    ("grant", "R"): Level.READ,
    ("deny", "F"): Level.DENIED,
}
_FLAGS: Final[dict[str, dict[str, Any]]] = {
    "ro": {"level": Level.READ},
    "rw": {"level": Level.WRITE},
    "secure": {"reserved_port": True},
    "insecure": {"reserved_port": False},
    "sync": {},
    "no_subtree_check": {},
    "wdelay": {},
    "no_wdelay": {},
}
_SQUASH_FLAGS: Final = ("root_squash", "no_root_squash", "all_squash", "no_all_squash")
_OPTIONS: Final = "ro, rw, deny, root_squash, no_root_squash, all_squash, anonuid=, anongid=, secure, insecure or sec="


def from_triples(fields: Sequence[str], base: Rights) -> tuple[Rule, ...]:
    """Parse the property Access. If it is empty, everyone can write. Raises ValueError with a message for the user."""
    if len(fields) % 3:
        raise ValueError("each entry must have three parts, CLIENT,grant,RIGHT or CLIENT,deny,F")
    rules = []
    for who, verb, right in zip(fields[::3], fields[1::3], fields[2::3], strict=True):
        level = _LEVELS.get((verb.casefold(), right.upper()))
        if level is None:
            raise ValueError(f"{verb},{right} is not valid; use grant,C or grant,R or deny,F")
        rules.append(_rule(who, replace(base, level=level)))
    return _checked(rules or [_rule("*", replace(base, level=Level.WRITE))])


def from_exports(text: str, flavors: tuple[str, ...]) -> tuple[Rule, ...]:
    """Parse ``CLIENT(OPTIONS) ...`` with the defaults and the precedence of exports(5). Raises ValueError."""
    rules = []
    for entry in text.split():
        if not (found := re.fullmatch(r"([^()]+)(?:\(([^()]*)\))?", entry)):
            raise ValueError(f"{entry!r} is not CLIENT(OPTIONS); write an entry without spaces, such as *(ro,insecure)")
        rules.append(_rule(found[1], _rights([*filter(None, (found[2] or "").split(","))], flavors)))
    if not rules:
        raise ValueError("no client is given; add one, such as 192.0.2.0/24(rw)")
    return by_precedence(rules)


def by_precedence(rules: Iterable[Rule]) -> tuple[Rule, ...]:
    """Sort rules as exports(5) does: hosts, networks, wildcards, netgroups, everyone. Raises ValueError."""
    return _checked(sorted(rules, key=lambda each: max(each.kind, Kind.ADDRESS)))


def parse_flavors(names: Iterable[str]) -> tuple[str, ...]:
    """Return these security flavors, the strongest first. Raises ValueError."""
    given = {each.casefold() for each in names}
    if unknown := given - set(FLAVORS):
        raise ValueError(f"{min(unknown)!r} is not a security flavor; use sys, krb5, krb5i, krb5p or none")
    return tuple(each for each in FLAVORS if each in given)


def restricts(rules: Sequence[Rule], index: int) -> bool:
    """Return whether the clients of a rule could gain rights from a later one if it did not match."""
    return any(later.rights.exceed(rules[index].rights) for later in rules[index + 1 :])


def _rule(who: str, rights: Rights) -> Rule:
    if who == "*" or who.casefold() == "everyone":
        return Rule(kind=Kind.EVERYONE, client="*", rights=rights)
    if "%" in who:
        raise ValueError(f"{who!r} names an interface; give the address or network alone")
    if re.fullmatch(r"[\d.]+|[^:/\n]*[:/].*", who):
        network = ipaddress.ip_network(who)
        return Rule(
            kind=Kind.ADDRESS if network.num_addresses == 1 else Kind.NETWORK, client=str(network), rights=rights
        )
    if HOST_NAME.fullmatch(who):
        return Rule(kind=Kind.HOST, client=who.lower(), rights=rights)
    if len(who) > PATTERN_LENGTH_MAX:
        raise ValueError(f"{who!r} is too long; a wildcard or netgroup has at most {PATTERN_LENGTH_MAX} characters")
    if re.fullmatch(r"@[A-Za-z_][\w.-]*", who, re.ASCII):
        return Rule(kind=Kind.NETGROUP, client=who, rights=rights)
    if re.fullmatch(r"([\w.*?-]|\[!?[\w.-]+\])+", who, re.ASCII) and re.search(r"[*?\[]", who):
        return Rule(kind=Kind.WILDCARD, client=who, rights=rights)
    raise ValueError(
        f"{who!r} is not a client; give an address, a network, a host name, a wildcard such as *.example.com, "
        "@NETGROUP or Everyone"
    )


def _rights(options: Sequence[str], flavors: tuple[str, ...]) -> Rights:
    rights = Rights(level=Level.READ, flavors=flavors, anonymous_uid=NOBODY, anonymous_gid=NOBODY)
    for option in options:
        name, _, value = option.partition("=")
        if option in _FLAGS:
            rights = replace(rights, **_FLAGS[option])
        elif name == "sec":
            rights = replace(rights, flavors=parse_flavors(value.split(":")))
        elif name == "anonuid":
            rights = replace(rights, anonymous_uid=_id(name, value))
        elif name == "anongid":
            rights = replace(rights, anonymous_gid=_id(name, value))
        elif option not in (*_SQUASH_FLAGS, "deny"):
            raise ValueError(f"the option {option!r} is not supported; use {_OPTIONS}")
    if sum(each.startswith("sec=") for each in options) > 1:
        raise ValueError("a client has the same rights with every flavor; give one sec=, such as sec=krb5i:krb5p")
    last = {each.removeprefix("no_"): not each.startswith("no_") for each in options if each in _SQUASH_FLAGS}
    squash = Squash.ALL if last.get("all_squash") else Squash.ROOT if last.get("root_squash", True) else Squash.NONE
    return replace(rights, squash=squash, level=Level.DENIED if "deny" in options else rights.level)


def _id(name: str, value: str) -> int:
    if not re.fullmatch(r"[0-9]{1,10}", value) or int(value) > ID_MAX:
        raise ValueError(f"{name} is {value!r}; it must be a number from 0 to {ID_MAX}")
    return int(value)


def _checked(rules: Sequence[Rule]) -> tuple[Rule, ...]:
    for pattern, later in _fall_throughs(rules):
        if later.rights.exceed(pattern.rights):
            raise ValueError(
                f"the clients of {pattern.client} would get the greater rights of {later.client} whenever their names "
                f"cannot be looked up; list them by address or host name, or allow them all that {later.client} may do"
            )
    return tuple(rules)


def _fall_throughs(rules: Sequence[Rule]) -> Iterator[tuple[Rule, Rule]]:
    """Yield each wildcard and netgroup with the later rules that still match when its lookup fails."""
    for index, rule in enumerate(rules):
        if rule.kind in (Kind.WILDCARD, Kind.NETGROUP):
            for later in rules[index + 1 :]:
                if later.kind is not rule.kind or re.fullmatch(r"[\d.*?\[\]!-]+", later.client):
                    yield rule, later
