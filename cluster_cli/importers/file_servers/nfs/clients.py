"""Translation of the clients of one export to an item of the property ShareAccess."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from clussvc.resources.types.shares.nfs import access
from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.nfs.syntax import ANONYMOUS_ID, Client, Export, Kind, network

_ADDRESS_PATTERN: Final = re.compile(r"([\d.*?]|\[[^\]]*\])+|[\da-fA-F:*?]+")
"""A wildcard that can match the text of an IPv4 or IPv6 address."""
_ONE_DISK: Final = "the export is on one file system, the group's disk"
_UNNEEDED: Final = {
    "async": "the server replies only when a write is on the disk, so that a failover loses none",
    "no_wdelay": "the server does not delay writes",
    "nohide": _ONE_DISK,
    "crossmnt": f"{_ONE_DISK}; copy the file systems that are mounted below it too",
    "mp": "the server starts only when the group's disk is mounted",
    "mountpoint": "the server starts only when the group's disk is mounted",
    "fsid": "the cluster keeps the ids of exports the same on all nodes",
    "insecure_locks": "locks need the same rights as other requests",
    "no_auth_nlm": "locks need the same rights as other requests",
    "no_acl": "the server applies the ACLs of the file system",
    "nordirplus": "it only tunes the kernel's server",
    "pnfs": "clients reach the data through the server",
    "reexport": _ONE_DISK,
}
_LOST: Final = {
    "replicas": "clients are not told of replicas; they wait for the group to fail over",
    "security_label": "clients get no security labels; mount with the option context=",
}
_RESTRICTIONS: Final = {
    "subtree_check": "Ganesha does not check that a file handle is inside the export; remove the option to accept that",
    "xprtsec": "an NFS Share does not offer TLS; use sec=krb5p instead",
    "refer": "an NFS Share does not refer clients to another server; mount that one instead",
}
"""Options without which a client would get more than before."""


def entries(export: Export, findings: Findings) -> list[str]:
    """Return the entries that can be kept. Raises Untranslatable if a client would gain rights without its entry."""
    kept: list[str] = []
    for client in reversed(export.clients):
        if str(network(client.name)) in access.NO_ADDRESS:
            reason = "no host has that address; name the clients, or write * for all"
            findings.report(client.where, f"the client {client.name} of {export.path} is left out, because {reason}")
            continue
        options = ""
        try:
            options = _options(client, findings)
            kept.insert(0, _entry(client, options))
        except Untranslatable as error:
            if kept and (not options or any(exceeds(each, f"*({options})") for each in kept)):
                raise Untranslatable(error.where, f"{client.name} would get the rights of others: {error}") from error
            findings.report(error.where, f"the client {client.name} of {export.path} is left out, because {error}")
    if not kept:
        raise Untranslatable(export.where, "none of its clients can be imported")
    try:
        _rules(kept)
    except ValueError as error:
        raise Untranslatable(export.where, str(error)) from error
    return kept


def exceeds(entry: str, limit: str) -> bool:
    """Return whether the options of an entry allow anything that those of another do not."""
    own, other = (_rules([each])[0].rights for each in (entry, limit))
    return own.exceed(other) or (own.anonymous_uid, own.anonymous_gid) != (other.anonymous_uid, other.anonymous_gid)


def _rules(listed: Sequence[str]) -> Sequence[access.Rule]:
    return access.from_exports(" ".join(listed), ("sys",))


def _entry(client: Client, options: str) -> str:
    name, where = client.name, client.where
    if client.detached_from:
        remedy = f"remove the space after {client.detached_from}, or write * before the options if that is meant"
        raise Untranslatable(where, f"options after a space apply to every host, which is hardly meant; {remedy}")
    if client.kind is Kind.GSS:
        raise Untranslatable(where, f"that form is obsolete; write *(sec={name.removeprefix('gss/')})")
    if client.kind is Kind.WILDCARD and _ADDRESS_PATTERN.fullmatch(name):
        remedy = "write a network such as 192.0.2.0/24, or * for all"
        raise Untranslatable(
            where, f"exports(5) matches wildcards with names, and Ganesha also with addresses; {remedy}"
        )
    if client.kind is Kind.NETWORK or re.fullmatch(r"[\d.]+|.*:.*", name):
        if (found := network(name)) is None:
            raise Untranslatable(where, "it is not an address or a network; write it as in 192.0.2.0/24")
        name = str(found) if client.kind is Kind.NETWORK else str(found.network_address)
    if name.lower() == "everyone":
        raise Untranslatable(where, "an NFS Share would take that name for all hosts; write the host's full name")
    entry = f"{name if client.kind is Kind.NETGROUP else name.lower()}({options})"
    try:
        _rules([entry])
    except ValueError as error:
        raise Untranslatable(where, str(error)) from error
    return entry


def _options(client: Client, findings: Findings) -> str:
    others, where = client.options.others, client.where
    for name, value in others.items():
        if name in _RESTRICTIONS and not (name == "xprtsec" and "none" in value.split(":")):
            raise Untranslatable(where, _RESTRICTIONS[name])
        if name in _LOST or name in _RESTRICTIONS:
            findings.report(where, f"{name} is left out: {_LOST.get(name) or _RESTRICTIONS[name]}")
        elif name in _UNNEEDED and (name, value) not in (("fsid", "0"), ("fsid", "root")):
            findings.note(where, f"{name} is not needed: {_UNNEEDED[name]}")
    flavors = client.options.by_flavor()
    first = next(iter(flavors.values()))
    squash = (first.squashes_root, first.squashes_all)
    kept = {name: each for name, each in flavors.items() if (each.squashes_root, each.squashes_all) == squash}
    writes = all(each.writes for each in kept.values())
    if len({*flavors.values()}) > 1:
        outcome = f"{client.name} gets {'rw' if writes else 'ro'} with {':'.join(kept)} only"
        findings.report(where, f"rights cannot differ between flavors, so {outcome}; give it one sec= option")
    ids = {name: int(others[name]) % 2**32 for name in ("anonuid", "anongid") if name in others}
    if max(ids.values(), default=0) > access.ID_MAX:
        raise Untranslatable(where, "no user or group has the id -1; write 65534")
    options = (
        "rw" if writes else "ro",
        "all_squash" if first.squashes_all else "" if first.squashes_root else "no_root_squash",
        *(f"{name}={value}" for name, value in ids.items() if value != ANONYMOUS_ID),
        "insecure" if "insecure" in others else "",
        "" if [*kept] == ["sys"] else f"sec={':'.join(kept)}",
    )
    return ",".join(filter(None, options))
