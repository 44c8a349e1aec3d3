"""The properties of an NFS Share: their declarations, and their parsed and checked form."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.shares.nfs.access import Rule, from_exports, parse_flavors
from clussvc.resources.types.shares.nfs.common import MANAGE_GROUPS, ROOT_ACCESS, STATE_DIRECTORY, access_of, items
from clussvc.resources.types.shares.nfs.settings import Setting, server_setting, share_setting

NAME_LENGTH_MAX: Final = 255

PROPERTIES: Final = (
    PropertyInfo(
        name="ShareName",
        kind="S",
        required=True,
        doc="Clients mount ADDRESS:/ShareName. It may be a path, such as /srv/nfs/projects.",
    ),
    PropertyInfo(
        name="Path",
        kind="S",
        syntax="path",
        required=True,
        doc="The directory: absolute, or relative to the mount point of the disk on which the share depends.",
    ),
    PropertyInfo(
        name="FurtherShares",
        kind="M",
        default=(),
        doc="Further exports of the same server, each NAME=PATH.",
        syntax="text",
    ),
    PropertyInfo(
        name="Access",
        kind="M",
        default=(),
        doc="A list of CLIENT,grant,C (write), CLIENT,grant,R (read) or CLIENT,deny,F; the first match applies. CLIENT "
        "is an address, network, host name, wildcard, @NETGROUP or Everyone, and must use a reserved port. A new "
        "share needs it, or ShareAccess.",
    ),
    ROOT_ACCESS,
    PropertyInfo(
        name="GracePeriod",
        kind="D",
        default=10,
        maximum=180,
        doc="Seconds after a failover in which clients can reclaim their locks, while new locks wait; 0: "
        "locks are lost.",
        unit="s",
        reloadable=False,
    ),
    STATE_DIRECTORY,
    PropertyInfo(
        name="ShareAccess",
        kind="M",
        doc="Rights per share, each NAME CLIENT(OPTIONS) ... as in /etc/exports. They replace Access and "
        "AllowRootAccess for that share.",
        level=2,
        syntax="text",
        item_start=r"[\w./-]+\s",
        comma_after=r"\([^)]*$",
    ),
    PropertyInfo(
        name="Versions",
        kind="M",
        doc="The NFS versions: 3, 4 or both. If not set, 4, which includes 4.1 and 4.2.",
        reloadable=False,
        level=2,
    ),
    PropertyInfo(
        name="Version3Locks",
        kind="D",
        maximum=1,
        doc="0: version 3 clients get no locks, and the grace period can end early. If not set, they get locks unless "
        "GracePeriod is 0.",
        reloadable=False,
        level=2,
    ),
    PropertyInfo(
        name="SecurityFlavors",
        kind="M",
        doc="How clients may authenticate: any of sys, krb5, krb5i, krb5p and none. If not set, sys.",
        level=2,
    ),
    PropertyInfo(
        name="Keytab",
        kind="S",
        syntax="path",
        doc="The file with the Kerberos keys of nfs/NAME, on the group's disk. A krb5.conf beside it is used.",
        reloadable=False,
        level=2,
    ),
    PropertyInfo(
        name="IdmapDomain",
        kind="S",
        doc="The NFSv4 domain of the user names that Kerberos clients send. If not set, the realm in lower case.",
        reloadable=False,
        level=2,
    ),
    MANAGE_GROUPS,
    PropertyInfo(
        name="Settings",
        kind="M",
        doc="Further parameters of Ganesha, each BLOCK.Name=Value.",
        reloadable=False,
        level=2,
        syntax="settings",
    ),
    PropertyInfo(
        name="ShareSettings",
        kind="M",
        doc="Further parameters of an export, each SHARE:Name=Value.",
        level=2,
        syntax="settings",
        item_start=r"[\w./-]+:\w+\s*=",
    ),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerProperties:
    """Valid properties. Share names have no slash at either end, so the root's name is empty."""

    paths: Mapping[str, str]
    rules: Mapping[str, tuple[Rule, ...]]
    version3: bool
    version3_locks: bool
    version4: bool
    grace_s: int
    manage_groups: bool
    keytab: str
    idmap_domain: str
    settings: tuple[Setting, ...]
    share_settings: tuple[Setting, ...]


def parse(values: Mapping[str, PropertyValue]) -> ServerProperties:
    """Parse complete property values. Raises ValueError, whose arguments are the problems."""
    problems = [*_share_problems(values), *_text_problems(values)]
    paths = {name.strip("/"): path for name, path in shares(values)}

    def attempt[T](name: str, parser: Callable[[], tuple[T, ...]]) -> tuple[T, ...]:
        try:
            return parser()
        except ValueError as error:
            problems.append(f"{name}: {error}")
            return ()

    flavors = attempt("SecurityFlavors", lambda: parse_flavors(items(values, "SecurityFlavors"))) or ("sys",)
    rules = dict.fromkeys(paths, attempt("Access", lambda: access_of(values, flavors)))
    rules.update(attempt("ShareAccess", lambda: tuple(_share_access(values, paths, flavors))))
    versions = attempt("Versions", lambda: _versions(values))
    grace_s = int(str(values["GracePeriod"]))
    parsed = ServerProperties(
        paths=paths,
        rules=rules,
        version3="3" in versions,
        version3_locks="3" in versions and bool(grace_s and values.get("Version3Locks", 1)),
        version4="4" in versions,
        grace_s=grace_s,
        manage_groups=bool(values.get("ManageGroups")),
        keytab=str(values.get("Keytab") or ""),
        idmap_domain=str(values.get("IdmapDomain") or ""),
        settings=attempt("Settings", lambda: _once([*map(server_setting, items(values, "Settings"))])),
        share_settings=attempt("ShareSettings", lambda: _share_settings(values, paths)),
    )
    used = {flavor for each in rules.values() for rule in each for flavor in rule.rights.flavors}
    if not parsed.keytab and (kerberos := sorted(each for each in used if each.startswith("krb5"))):
        problems.append(f"the security flavor {kerberos[0]} needs the server's keys: set Keytab")
    if values.get("Version3Locks") and not grace_s:
        problems.append("Version3Locks needs a GracePeriod, in which clients reclaim their locks: set one")
    if problems:
        raise ValueError(*problems)
    return parsed


def shares(values: Mapping[str, PropertyValue]) -> Iterator[tuple[str, str]]:
    """Yield the name and the path of each share, as the administrator wrote them."""
    yield str(values.get("ShareName") or ""), str(values.get("Path") or "")
    for each in items(values, "FurtherShares"):
        name, _, path = each.partition("=")
        yield name.strip(), path.strip()


def _share_problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    paths: dict[str, str] = {}
    for name, path in shares(values):
        parts = [] if name == "/" else name.removeprefix("/").removesuffix("/").split("/")
        if len(name) > NAME_LENGTH_MAX or not all(re.fullmatch(r"[\w.-]{1,80}", x) and x.strip(".") for x in parts):
            yield (
                f"{name!r} cannot be the name of an NFS share: use letters, digits, dots, hyphens and underscores, "
                "and slashes between the parts of a path"
            )
            continue
        if not path or not _is_quotable(path):
            yield f'the path {path!r} of {name!r} must name a directory, without ", \\ and line breaks'
        if name.strip("/") in paths:
            yield f"there are two shares {name!r}"
        paths[name.strip("/")] = path
    for inner in filter(None, paths):
        # Clients reach an inner share through a directory of the nearest outer one.
        outer = os.path.dirname(inner)
        while outer and outer not in paths:
            outer = os.path.dirname(outer)
        if outer in paths:
            expected = os.path.normpath(os.path.join(paths[outer], inner.removeprefix(outer).lstrip("/")))
            if os.path.normpath(paths[inner]) != expected:
                yield f"the share /{inner} is inside the share /{outer}: give it the path {expected}, or another name"


def _text_problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    for name in ("StateFolder", "Keytab"):
        if not _is_quotable(str(values.get(name) or "")):
            yield f'{name} is {values[name]!r}: it must be a path without ", \\ and line breaks'
    if not re.fullmatch(r"[A-Za-z0-9_.-]{0,253}", str(values.get("IdmapDomain") or "")):
        yield f"IdmapDomain is {values['IdmapDomain']!r}: it must be a domain name, such as example.com"


def _is_quotable(text: str) -> bool:
    return text.isprintable() and not re.search(r'["\\]', text)


def _versions(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    versions = items(values, "Versions") or ("4",)
    if unknown := [each for each in versions if each not in ("3", "4")]:
        raise ValueError(f"{unknown[0]!r} is not supported; use 3, 4 or both. Version 4 includes 4.1 and 4.2")
    return versions


def _share_access(
    values: Mapping[str, PropertyValue], paths: Mapping[str, str], flavors: tuple[str, ...]
) -> Iterator[tuple[str, tuple[Rule, ...]]]:
    seen = set()
    for item in filter(None, items(values, "ShareAccess")):
        written, *clients = item.split()
        name = _known(written.strip("/"), paths)
        if name in seen:
            raise ValueError(f"there are two items for /{name}; list all its clients in one")
        seen.add(name)
        try:
            yield name, from_exports(" ".join(clients), flavors)
        except ValueError as error:
            raise ValueError(f"/{name}: {error}") from None


def _share_settings(values: Mapping[str, PropertyValue], paths: Mapping[str, str]) -> tuple[Setting, ...]:
    settings = [share_setting(each) for each in items(values, "ShareSettings")]
    for each in settings:
        _known(each.scope, paths)
    return _once(settings)


def _known(name: str, paths: Mapping[str, str]) -> str:
    if name not in paths:
        raise ValueError(f"there is no share {name!r}; start the item with one of {', '.join(f'/{x}' for x in paths)}")
    return name


def _once(settings: list[Setting]) -> tuple[Setting, ...]:
    seen = set()
    for each in settings:
        if (each.scope, each.name.casefold()) in seen:
            raise ValueError(f"{each.name} is given twice for {each.scope or '/'}; remove one")
        seen.add((each.scope, each.name.casefold()))
    return tuple(settings)
