"""Changes of an NFS share that widen access, and those among them that would admit clients that they do not name."""

from __future__ import annotations

import ipaddress
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from clussvc.resource_manager.hooks.results import Verdict
from clussvc.resources.sdk.change_checks import lifted_restriction, opening
from clussvc.resources.sdk.server import Values
from clussvc.resources.types.shares.nfs.access import (
    FLAVORS,
    NO_ADDRESS,
    Kind,
    Level,
    Rights,
    Rule,
    Squash,
    from_exports,
)
from clussvc.resources.types.shares.nfs.common import access_of, items
from clussvc.resources.types.shares.nfs.exports import ExportedDirectory, exports_of
from clussvc.resources.types.shares.nfs.properties import shares

_Lists = dict[str, tuple[str, Sequence[Rule]]]
_NUMERIC = frozenset((Kind.ADDRESS, Kind.NETWORK))


def nfs_openings(old: Values, new: Values) -> Iterator[Verdict]:
    """Yield the ways in which a change opens a share. Raises ValueError for an invalid list."""
    before, after = _lists(old), _lists(new)
    stored = {rule.client for _, rules in before.values() for rule in rules}
    for share, (name, rules) in after.items():
        for client in sorted({rule.client for rule in rules} & NO_ADDRESS - stored):
            yield opening(
                name, f"no client has the address {client.partition('/')[0]}; name the clients, or write * for all"
            )
        earlier = before[share][1] if share in before else ()
        clients = {rule.client for rule in rules}
        added = clients - {rule.client for rule in earlier}
        for lifted, wider in _lifted(earlier, rules):
            where = f" to /{share}" if share else ""
            reason = f"{lifted.client} can gain access{where} through the entry for {wider.client}"
            if lifted.client in clients:
                is_certain = wider.kind is Kind.EVERYONE or {wider.kind, lifted.kind} <= _NUMERIC
                remedy = "list it first to keep its restriction, or else remove it"
                yield opening(name, f"{reason}; {remedy}", refused=is_certain)
            else:
                yield lifted_restriction(name, reason, adds_entries=bool(added) and wider in earlier)
        if name != "Access" or items(new, name) not in ((), items(old, name)):
            continue
        # The share gets a list that this change does not give. A new share is compared with the others.
        former = [before[share]] if share in before else [*before.values()]
        if any(rules == listed or _is_within(rules, listed) for _, listed in former):
            continue
        if not items(new, name):
            remedy = "list its clients, or write Access=Everyone,grant,C to open it"
            yield opening(former[0][0], f"without a list, every client could write to /{share}; {remedy}")
        elif share in before:
            remedy = "list its clients, or change Access in the same command"
            yield opening(
                former[0][0], f"without a list of its own, /{share} would admit the clients of Access; {remedy}"
            )


def nfs_widenings(type_name: str, old: Values, new: Values) -> Iterator[str]:
    """Yield a sentence for each right that clients gain. A new export is compared with the default options."""
    before = exports_of(type_name, old)
    for export in exports_of(type_name, new):
        former = _former_export(export, before)
        if former is not None and not _is_inside(export.path, former.path):
            yield f"The clients of /{export.name} get access to the directory {export.path}."
        earlier = former.rules if former else [*map(_with_default_options, export.rules)]
        changes = [(rule, _rights_of(rule, earlier), _rights_of(rule, export.rules)) for rule in export.rules]
        changes += [(lifted, lifted.rights, wider.rights) for lifted, wider in _lifted(earlier, export.rules)]
        for rule, had, gets in changes:
            who = "Every client" if rule.kind is Kind.EVERYONE else rule.client.removesuffix("/32")
            yield from (f"{who} {gain}." for gain in _gains(had, gets, f"/{export.name}"))


def _former_export(export: ExportedDirectory, before: Sequence[ExportedDirectory]) -> ExportedDirectory | None:
    """Return the export with the same name, or else the nearest one that has served its directory."""
    named = [former for former in before if former.name == export.name]
    outer = [former for former in before if _is_inside(export.path, former.path)]
    return max(named or outer, key=lambda former: len(former.path), default=None)


def _is_inside(path: str, outer: str) -> bool:
    return posixpath.isabs(path) == posixpath.isabs(outer) and PurePosixPath(path).is_relative_to(outer)


def _with_default_options(rule: Rule) -> Rule:
    return replace(rule, rights=Rights(level=rule.rights.level))


def _rights_of(clients: Rule, rules: Sequence[Rule]) -> Rights:
    """Return the rights of the first rule that is certain to match all clients of another."""
    for rule in rules:
        is_certain = rule.kind is Kind.EVERYONE or {rule.kind, clients.kind} <= _NUMERIC
        if rule.client == clients.client or (is_certain and _may_include(rule, clients)):
            return rule.rights
    return Rights(level=Level.DENIED)


def _gains(had: Rights, gets: Rights, share: str) -> Iterator[str]:
    if gets.level is Level.DENIED:
        return
    if had.level is Level.DENIED:
        yield f"can {'write to' if gets.level is Level.WRITE else 'read'} {share}, and had no access"
        had = Rights(level=gets.level)
    if gets.level > had.level:
        yield f"can write to {share}, and could only read"
    if _acts_as_root(gets) and not _acts_as_root(had):
        yield f"can act as root on {share}"
    elif gets.squash > had.squash and not _acts_as_root(had):
        yield f"can act as any user but root on {share}"
    if had.reserved_port and not gets.reserved_port:
        yield f"can use {share} from an unreserved port, so each of its users can pose as any other"
    weakest = max(gets.flavors, key=FLAVORS.index)
    if FLAVORS.index(weakest) > max(map(FLAVORS.index, had.flavors)):
        yield f"can use {share} with the weaker security flavor {weakest}"


def _acts_as_root(rights: Rights) -> bool:
    return rights.squash is Squash.NONE or rights.anonymous_uid == 0


def _lists(values: Values) -> _Lists:
    """Return the rules of each share, with the property that gives them."""
    if clients := values.get("Clients"):
        return {"": ("Clients", from_exports(str(clients), ("sys",)))}
    lists: _Lists = {name.strip("/"): ("Access", access_of(values)) for name, _ in shares(values)}
    for item in filter(None, items(values, "ShareAccess")):
        share, *entries = item.split()
        lists[share.strip("/")] = ("ShareAccess", from_exports(" ".join(entries), ("sys",)))
    return lists


def _is_within(rules: Sequence[Rule], limit: Sequence[Rule]) -> bool:
    """Return whether it is certain that no client can read or write more under ``rules`` than under ``limit``."""
    levels, limits = ([(rule.client, rule.rights.level) for rule in listed] for listed in (rules, limit))
    admits_all = any(rule.kind is Kind.EVERYONE for rule in limit)
    least = min(level for _, level in limits) if admits_all else Level.DENIED
    return levels == limits or all(level <= least for _, level in levels)


def _lifted(before: Sequence[Rule], after: Sequence[Rule]) -> Iterator[tuple[Rule, Rule]]:
    """Yield each rule that is dropped or overtaken, with a more generous one that may now match its clients."""
    for index, rule in enumerate(before):
        for other in after:
            if other.client == rule.client:
                break
            had, gets = rule.rights, other.rights
            if any(_gains(had, gets, "")) and other not in before[:index] and _may_include(other, rule):
                yield rule, other
                break


def _may_include(wide: Rule, narrow: Rule) -> bool:
    if {wide.kind, narrow.kind} <= _NUMERIC:
        outer, inner = ipaddress.ip_network(wide.client), ipaddress.ip_network(narrow.client)
        return outer.prefixlen < inner.prefixlen and inner.network_address in outer
    return wide.kind > Kind.ADDRESS and narrow.kind is not Kind.EVERYONE
