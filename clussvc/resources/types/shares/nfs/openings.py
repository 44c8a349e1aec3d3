"""Changes of an NFS share that would admit clients that they do not name."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Sequence

from clussvc.plugin.sdk.change_checks import lifted_restriction, opening
from clussvc.plugin.sdk.server import Values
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
from clussvc.resources.types.shares.nfs.properties import shares
from clussvc.state.hooks.results import Verdict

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
        if earlier and _allows_more(_rights_of_everyone(earlier), _rights_of_everyone(rules)):
            yield opening(name, f"every client would get more access to /{share} than it has", refused=False)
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


def _rights_of_everyone(rules: Sequence[Rule]) -> Rights:
    for_all = (rule for rule in rules if rule.kind is Kind.EVERYONE or rule.client.endswith("/0"))
    return next((rule.rights for rule in for_all), Rights(level=Level.DENIED))


def _allows_more(had: Rights, gets: Rights) -> bool:
    if gets.level is Level.DENIED:
        return False
    is_less_squashed = not _acts_as_root(had) and (_acts_as_root(gets) or gets.squash > had.squash)
    has_weaker_flavor = max(map(FLAVORS.index, gets.flavors)) > max(map(FLAVORS.index, had.flavors))
    return gets.level > had.level or is_less_squashed or has_weaker_flavor or had.reserved_port > gets.reserved_port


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
            if _allows_more(had, gets) and other not in before[:index] and _may_include(other, rule):
                yield rule, other
                break


def _may_include(wide: Rule, narrow: Rule) -> bool:
    if {wide.kind, narrow.kind} <= _NUMERIC:
        outer, inner = ipaddress.ip_network(wide.client), ipaddress.ip_network(narrow.client)
        return outer.prefixlen < inner.prefixlen and inner.network_address in outer
    return wide.kind > Kind.ADDRESS and narrow.kind is not Kind.EVERYONE
