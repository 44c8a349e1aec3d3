"""Edits of an access list with the format ``:security`` of cluster.exe, and checks that all access lists share."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

SECURITY: Final = "Security"
"""The property that ``:security`` edits. The order of its entries does not matter."""
_RIGHTS: Final = ("R", "C", "F")
"""From least to most."""
_SHORTEST_SUBNET: Final = 8


class _Entry(NamedTuple):
    who: str
    verb: str
    right: str


_OPEN: Final = _Entry("Everyone", "grant", "C")
"""What an empty list means."""
NOBODY: Final = "nobody"
_CLOSED: Final = (_Entry(NOBODY, "grant", "R"), _Entry(NOBODY, "deny", "F"))
"""A list that admits no one, in a form that every release accepts."""


def edited(stored: Sequence[str], edits: Sequence[str]) -> tuple[str, ...]:
    """Apply grant, deny, set and revoke to a list of triples. Raises ValueError with a message for the user.

    Only ``set`` lifts a denial. The first grant replaces the open default, and the result is never empty.
    """
    entries, changes = [*_entries(stored)], [*_entries(edits)]
    if not changes:
        raise ValueError("the edit names no account; write WHO,grant,RIGHT or WHO,revoke")
    if not entries and all(change.verb in ("deny", "revoke") for change in changes):
        entries = [_OPEN]
    if tuple(entries[-2:]) == _CLOSED and all(entry.verb == "deny" for entry in entries[:-2]):
        del entries[-2:]
    for change in changes:
        own = [entry for entry in entries if entry.who.casefold() == change.who.casefold()]
        entries = [entry for entry in entries if entry not in own] + _changed(own, change)
    if not any(entry.verb == "grant" for entry in entries):
        entries += _CLOSED
    return tuple(field for entry in entries for field in entry)


def _changed(own: Sequence[_Entry], change: _Entry) -> list[_Entry]:
    """Return the entries of one account after a change."""
    grants = [entry for entry in own if entry.verb == "grant"]
    denials = [entry for entry in own if entry.verb == "deny"]
    if change.verb == "set":
        return [change._replace(verb="grant")]
    if change.verb == "revoke":
        return denials
    if change.verb == "deny":
        return [change._replace(right="F")]  # Every right includes reading.
    return [max((*grants, change), key=lambda entry: _RIGHTS.index(entry.right)), *denials]


def _entries(fields: Sequence[str]) -> Iterator[_Entry]:
    rest = [field.strip() for field in fields]
    while rest:
        who, verb, right = (*rest[:3], "", "")[:3]
        verb, right = verb.casefold(), right.upper()
        if not who or verb not in ("grant", "deny", "set", "revoke"):
            raise ValueError(f"'{who},{verb}' is not valid; give an account, then grant, deny, set or revoke")
        if right not in _RIGHTS and verb != "revoke":
            raise ValueError(f"'{who},{verb}' needs a right; use F or C to read and write, or R to read")
        yield _Entry(who, verb, right)
        del rest[: 3 if right in _RIGHTS else 2]


def mistyped_network(text: str) -> str:
    """Return the problem with a network such as 192.0.2.0/2, of whose address a server would ignore nearly all."""
    try:
        given = ipaddress.ip_interface(text)
    except ValueError:
        return ""
    if given.network.prefixlen >= _SHORTEST_SUBNET or given.ip == given.network.network_address:
        return ""
    return f"{text} stands for all of {given.network}; correct the prefix length, or write that network"
