"""Validation findings about shared directories that overlap: SMB with NFS, or a share with a server's secrets.

Paths are compared as they are written, so an overlap through a symbolic link or a bind mount is not found.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Final

from clussvc.diagnostics.snapshot import about_resource
from clussvc.model.config import Config, Resource
from clussvc.model.problems import Problem
from clussvc.model.resources.mirrors import DISK_TYPES
from clussvc.model.resources.samba_settings import by_key, is_false
from clussvc.resources.dependency import graph_of, providers_closure

GANESHA, KERNEL = "NFS Share", "Kernel NFS Share"
_SAMBA_STATE: Final = ".samba"
"""The default StateFolder of File Server and File Share."""
_EXPIRY: Final = "attr_expiration_time"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Directory:
    resource: Resource
    parts: tuple[str, ...]
    is_writable: bool
    is_cached: bool
    """Samba's clients, or Ganesha itself, cache it in a way that changes by the other protocol do not invalidate."""
    share: str = ""


def overlap_findings(config: Config, resources: Sequence[Resource]) -> Iterator[Problem]:
    """Yield a warning for each unsafe pair of a File Share and an NFS export among these resources."""
    exports = [one for each in resources if each.type in (GANESHA, KERNEL) for one in _exports(config, each)]
    shares = [_smb_share(config, each) for each in resources if exports and each.type == "File Share"]
    for smb, nfs in product(shares, exports):
        shorter, longer = sorted((smb.parts, nfs.parts), key=len)
        if not shorter or longer[: len(shorter)] != shorter or not (risks := dict(_risks(smb, nfs))):
            continue
        where = f"{smb.resource.name} and {nfs.resource.name} share {'/'.join(longer) or '/'} by both SMB and NFS"
        remedy = f"Use separate directories, or {', and '.join(risks.values())}."
        subject = about_resource(config, smb.resource, "configuration")
        yield subject.warning("shares-overlap", where, remedy, cause="; ".join(risks))


def state_findings(config: Config, resources: Sequence[Resource]) -> Iterator[Problem]:
    """Yield a warning for each share or export among these resources that overlaps a Samba server's StateFolder."""
    shares = [each for each in resources if each.type == "File Share"]
    servers = [each for each in resources if each.type == "File Server"]
    servers += [each for each in shares if all(one.type != "File Server" for one in _providers(config, each))]
    shared = [_smb_share(config, each) for each in shares]
    shared += [one for each in resources if each.type in (GANESHA, KERNEL) for one in _exports(config, each)]
    for server, directory in product(servers, shared):
        state = _resolve(config, server, "".join(_items(server, "StateFolder")) or _SAMBA_STATE)
        shorter, longer = sorted((state, directory.parts), key=len)
        if shorter and longer[: len(shorter)] == shorter:
            text = (
                f"{directory.resource.name} shares {'/'.join(longer)}, where {server.name} keeps passwords and keys. "
                "A client with root's rights can read them."
            )
            subject = about_resource(config, directory.resource, "configuration")
            yield subject.warning("state-shared", text, "Share a directory that does not contain the StateFolder.")


def _risks(smb: _Directory, nfs: _Directory) -> Iterator[tuple[str, str]]:
    if nfs.is_writable and smb.is_cached:
        yield (
            "SMB clients cache files that NFS clients change",
            f"add 'oplocks = no' to Settings of {smb.resource.name}",
        )
    if smb.is_writable and nfs.is_cached:
        yield (
            "NFS clients see changes by SMB clients late",
            f"add '/{nfs.share}:Attr_Expiration_Time=0' to ShareSettings and 'MDCACHE.Dir_Chunk=0' to Settings of "
            f"{nfs.resource.name}",
        )
    if _items(smb.resource, "WindowsAcls") == ["1"]:
        yield "NFS clients are not bound by Windows ACLs", f"turn off WindowsAcls of {smb.resource.name}"


def _smb_share(config: Config, share: Resource) -> _Directory:
    servers = [each for each in _providers(config, share) if each.type == "File Server"]
    settings = by_key(line for each in (*servers[:1], share) for line in _items(each, "Settings"))
    if security := _items(share, "Security"):
        is_writable = _grants_writing(security)
    else:
        is_read_only = not is_false(settings.get("readonly", "no")) or is_false(settings.get("writeable", "yes"))
        is_writable = "writelist" in settings or not is_read_only
    parts = _resolve(config, share, "".join(_items(share, "Path")))
    is_cached = not is_false(settings.get("oplocks", "yes"))
    return _Directory(resource=share, parts=parts, is_writable=is_writable, is_cached=is_cached)


def _exports(config: Config, server: Resource) -> Iterator[_Directory]:
    first = f"{''.join(_items(server, 'ShareName'))}={''.join(_items(server, 'Path'))}"
    lists = {each.split()[0].strip("/"): each for each in _items(server, "ShareAccess")}
    settings = dict(_assignments([*_items(server, "Settings"), *_items(server, "ShareSettings")]))
    access = _items(server, "Access")
    for item in (first, *_items(server, "FurtherShares")):
        written, _, path = item.partition("=")
        name = written.strip().strip("/")
        clients = lists.get(name) or "".join(_items(server, "Clients"))
        expiry = settings.get(f"{name}:{_EXPIRY}", settings.get(f"export_defaults.{_EXPIRY}"))
        yield _Directory(
            resource=server,
            parts=_resolve(config, server, path.strip()),
            is_writable=bool(re.search(r"[(,]rw[,)]", clients)) if clients else not access or _grants_writing(access),
            is_cached=server.type == GANESHA and (expiry, settings.get("mdcache.dir_chunk")) != ("0", "0"),
            share=name,
        )


def _assignments(items: Sequence[str]) -> Iterator[tuple[str, str]]:
    for item in items:
        key, _, value = item.partition("=")
        share, colon, name = key.strip().rpartition(":")
        yield f"{share.strip('/')}{colon}{name.lower()}", value.strip(" ;")


def _grants_writing(triples: Sequence[str]) -> bool:
    pairs = zip(triples[1::3], triples[2::3], strict=False)
    return any(verb.lower() == "grant" and right.upper() != "R" for verb, right in pairs)


def _resolve(config: Config, resource: Resource, path: str) -> tuple[str, ...]:
    """Return the parts of an absolute path, starting with an empty one; none if the path is not known yet."""
    if path and not path.startswith("/"):
        disks = [each for each in _providers(config, resource) if each.type in DISK_TYPES]
        point = "".join(_items(disks[0], "MountPoint")) if disks else ""
        path = point and f"{point}/{path}"
    parts: list[str] = []
    for part in path.split("/"):
        if part not in ("", "."):
            parts = parts[:-1] if part == ".." else [*parts, part]
    return ("", *parts) if path else ()


def _providers(config: Config, resource: Resource) -> list[Resource]:
    graph = graph_of(config.resources_of(resource.group))
    return [config.resources[each] for each in providers_closure(graph, [resource.id])[1:]]


def _items(resource: Resource, name: str) -> list[str]:
    value = next((value for key, value in resource.private.items() if key.casefold() == name.casefold()), ())
    return [text for each in (value if isinstance(value, tuple) else (value,)) if (text := str(each).strip())]
