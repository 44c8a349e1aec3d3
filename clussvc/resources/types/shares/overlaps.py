"""Warnings about shared directories that overlap: SMB with NFS, or a share with a server's secrets.

Paths are compared as they are written, so an overlap through a symbolic link or a bind mount is not found.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import product
from typing import Final

from clussvc.resource_manager.hooks.results import Verdict
from clussvc.resource_manager.hooks.views import Change, ClusterView, ResourceView
from clussvc.resources.types.shares.values.samba_settings import by_key, is_false

SERVER, SHARE, GANESHA, KERNEL = "File Server", "File Share", "NFS Share", "Kernel NFS Share"
_EXPIRY: Final = "attr_expiration_time"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Directory:
    resource: ResourceView
    path: str
    """Empty if it is not known yet."""
    is_writable: bool = False
    is_cached: bool = False
    """Samba's clients, or Ganesha itself, cache it in a way that changes by the other protocol do not invalidate."""
    share: str = ""


def overlap_warnings(change: Change) -> Iterator[Verdict]:
    """Yield the overlaps of a server or share with a StateFolder, and in validation those of an export with SMB."""
    resource = change.new
    if change.old is None:
        return  # It has no disk yet.
    states, shares, exports = _directories(resource.cluster, "" if change.is_validation else resource.group)
    own_exports = [export for export in exports if export.resource == resource]
    own = own_exports + [share for share in shares if share.resource == resource]
    own_states = [state for state in states if state.resource == resource]
    for state, shared in dict.fromkeys((*product(states, own), *product(own_states, shares + exports))):
        if path := _common_path(state, shared):
            yield Verdict.warning(
                f"{shared.resource.name} shares {path}, where {state.resource.name} keeps passwords and keys. "
                "A client with root's rights can read them.",
                "Share a directory that does not contain the StateFolder.",
                code="state-shared",
            )
    for smb, nfs in product(shares, own_exports) if change.is_validation else ():
        if (path := _common_path(smb, nfs)) and (risks := dict(_risks(smb, nfs))):
            where = f"{smb.resource.name} and {nfs.resource.name} share {path} by both SMB and NFS"
            remedy = f"Use separate directories, or {', and '.join(risks.values())}."
            yield Verdict.warning(f"{where}: {'; '.join(risks)}.", remedy, code="shares-overlap")


@lru_cache(1)
def _directories(cluster: ClusterView, group: str) -> tuple[list[_Directory], list[_Directory], list[_Directory]]:
    """Return Samba's state directories, the SMB shares and the NFS exports. Validation needs them for every share."""
    shares = cluster.resources(SHARE, group=group)
    servers = cluster.resources(SERVER, group=group) + [share for share in shares if not share.providers(SERVER)]
    states = [_Directory(resource=server, path=server.path(server.text("StateFolder"))) for server in servers]
    nfs = cluster.resources(GANESHA, group=group) + cluster.resources(KERNEL, group=group)
    return states, [*map(_smb_share, shares)], [export for server in nfs for export in _exports(server)]


def _common_path(one: _Directory, other: _Directory) -> str:
    """Return the inner one of two directories if the other one contains it."""
    outer, inner = sorted((one.path, other.path), key=len)
    return inner if outer and f"{inner}/".startswith(f"{outer.rstrip('/')}/") else ""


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
    if smb.resource.number("WindowsAcls"):
        yield "NFS clients are not bound by Windows ACLs", f"turn off WindowsAcls of {smb.resource.name}"


def _smb_share(share: ResourceView) -> _Directory:
    settings = by_key(line for source in (*share.providers(SERVER)[:1], share) for line in source.items("Settings"))
    if security := share.items("Security"):
        is_writable = _grants_writing(security)
    else:
        is_read_only = not is_false(settings.get("readonly", "no")) or is_false(settings.get("writeable", "yes"))
        is_writable = "writelist" in settings or not is_read_only
    is_cached = not is_false(settings.get("oplocks", "yes"))
    return _Directory(resource=share, path=share.path(share.text("Path")), is_writable=is_writable, is_cached=is_cached)


def _exports(server: ResourceView) -> Iterator[_Directory]:
    lists = {item.split()[0].strip("/"): item for item in server.items("ShareAccess")}
    settings = dict(_assignments([*server.items("Settings"), *server.items("ShareSettings")]))
    access = server.items("Access")
    for item in (f"{server.text('ShareName')}={server.text('Path')}", *server.items("FurtherShares")):
        written, _, path = item.partition("=")
        name = written.strip().strip("/")
        clients = lists.get(name) or server.text("Clients")
        expiry = settings.get(f"{name}:{_EXPIRY}", settings.get(f"export_defaults.{_EXPIRY}"))
        yield _Directory(
            resource=server,
            path=server.path(path.strip()),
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
