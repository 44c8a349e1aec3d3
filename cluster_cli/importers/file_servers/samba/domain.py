"""Translation of a server's role, its domain and its id mapping."""

from __future__ import annotations

from typing import Final

from clussvc.resources.types.shares.values import domains
from cluster_cli.importers.file_servers.findings import Untranslatable
from cluster_cli.importers.file_servers.plan import Properties
from cluster_cli.importers.file_servers.samba.parameters import key
from cluster_cli.importers.file_servers.samba.syntax import Section, split_list

ROLE_PARAMETERS: Final = ("server role", "security", "domain logons", "realm", "password server")
OLD_MAPPING_PARAMETERS: Final = ("idmap backend", "idmap uid", "idmap gid")
_OWNERS_CHANGE: Final = "with other ids, files would belong to other users"


def is_member(server: Section) -> bool:
    """Return whether the server is a member of an Active Directory domain. Raises Untranslatable for other roles."""
    role, security = key(server.value("server role", "auto")), key(server.value("security", "auto"))
    if "controller" in role or role == "dc" or server.is_on("domain logons"):
        where = server.place("domain logons" if server.is_on("domain logons") else "server role")
        remedy = "keep it, and import a copy of this file that has the [global] section of a domain member"
        raise Untranslatable(where, f"this is a domain controller, which a File Server cannot be; {remedy}")
    if role not in ("auto", "standalone", "standaloneserver", "member", "memberserver"):
        raise Untranslatable(server.place("server role"), "Samba has no such server role; correct the line")
    if security not in ("auto", "user", "ads", "domain"):
        problem = f"Samba 4 has no security = {security}"
        raise Untranslatable(server.place("security"), f"{problem}; use user or ads, and check each share's user lists")
    member = security in ("ads", "domain") or role.startswith("member")
    if member and (security == "domain" or not server.value("realm")):
        remedy = "if the domain is one, set security = ads and the realm"
        raise Untranslatable(server.place("security"), f"a File Server can join only Active Directory; {remedy}")
    return member


def member_properties(server: Section) -> tuple[Properties, set[str]]:
    """Return the properties of a domain member, and the parameters that they replace. Raises Untranslatable."""
    own = f"idmap config {key(server.value('workgroup', 'WORKGROUP')).upper()} : "
    other = "idmap config * : "
    other_backend = server.value(f"{other}backend", server.value("idmap backend", "tdb")).lower()
    other_ids = server.value(f"{other}range", server.value("idmap uid"))
    if not server.value(f"{other}range") and key(server.value("idmap gid", other_ids)) != key(other_ids):
        remedy = "set 'idmap config * : range' to a range that covers both"
        raise Untranslatable(server.place("idmap gid"), f"users and groups have different id ranges; {remedy}")
    if backend := server.value(f"{own}backend").lower():
        ranges = {"IdRange": (own, server.value(f"{own}range")), "OtherIdRange": (other, other_ids)}
        _require_backend(server, own, backend, ("rid", "ad"))
        _require_backend(server, other, other_backend, ("tdb",))
    else:
        backend, ranges = other_backend, {"IdRange": (other, other_ids)}
        _require_backend(server, other, backend, ("tdb", "autorid"))
    for prefix, ids in ranges.values():
        if not domains.parse_range(ids):
            problem = f"'{prefix}range' is missing or not FIRST-LAST, and {_OWNERS_CHANGE}"
            raise Untranslatable(server.place(f"{prefix}range"), f"{problem}; add the range that is in use")
    values = {"Domain": server.value("realm").lower(), "IdMapping": backend}
    values |= {name: key(ids) for name, (_, ids) in ranges.items()}
    if server.value("netbios name"):
        values["ComputerName"] = server.value("netbios name").upper()
    controllers = [each for each in split_list(server.value("password server")) if each != "*"]
    if problem := next(domains.problems({**values, "DomainControllers": (*controllers,)}), ""):
        raise Untranslatable(server.place("realm"), problem)
    used = {f"{prefix}{option}" for prefix in (own, other) for option in ("backend", "range")}
    return {**values, **({"DomainControllers": controllers} if controllers else {})}, used


def _require_backend(server: Section, prefix: str, backend: str, supported: tuple[str, ...]) -> None:
    if backend not in supported:
        problem = f"a File Server cannot keep the id mapping {backend} here, and {_OWNERS_CHANGE}"
        remedy = f"change it to {' or '.join(supported)}, and give the files their new owners"
        raise Untranslatable(server.place(f"{prefix}backend"), f"{problem}; {remedy}")
