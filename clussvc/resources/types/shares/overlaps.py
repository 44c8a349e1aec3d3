"""Shared directories that overlap: SMB with NFS, or a share with a server's secrets.

Paths are compared as they are written, so an overlap through a symbolic link or a bind mount is not found.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import product
from typing import Final

from clussvc.resources.types.shares.nfs.exports import GANESHA, KERNEL, exports_of
from clussvc.resources.types.shares.smb_conf import allows_writing
from clussvc.resources.types.shares.values.samba_settings import lines_against_caching
from clussvc.state.hooks.results import Verdict, Violation
from clussvc.state.hooks.views import Change, ClusterView, ResourceView

SERVER, SHARE = "File Server", "File Share"
_NAME: Final = "Network Name"
_EXPIRY: Final = "attr_expiration_time"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Directory:
    resource: ResourceView
    written: str
    """The path as its property has it, which stays the same when the disk gets another mount point."""
    path: str
    """Empty if it is not known yet."""
    is_writable: bool = False
    cache_remedy: str = ""
    """How to turn off the cache of Samba's clients or of Ganesha, which the other protocol does not invalidate.
    Empty if there is no such cache.
    """


def cache_conflicts(resource: ResourceView) -> Iterator[Violation]:
    """Yield the ways in which a cache could corrupt a directory that this SMB share or NFS server has in common with
    one of the other protocol.
    """
    for smb, nfs, path in _common_directories(resource):
        pair = f"{smb.resource.id} {smb.written!r} {nfs.resource.id} {nfs.written!r}"
        for writer, reader, effect in (
            (nfs, smb, "SMB clients cache files that NFS clients change"),
            (smb, nfs, "NFS clients see changes by SMB clients late"),
        ):
            if writer.is_writable and reader.cache_remedy:
                yield Violation(
                    code="shares-overlap",
                    keys=(f"{pair} cached by {reader.resource.id}",),
                    summary=f"{_describe(smb, nfs, path)}: {effect}.",
                    remedy=f"Use separate directories, or {reader.cache_remedy}.",
                )


def exposed_secrets(resource: ResourceView) -> Iterator[Violation]:
    """Yield each StateFolder or Keytab that a share serves, if the one or the other is this resource's."""
    cluster = resource.cluster
    secrets = _secrets(cluster)
    if resource.type == SHARE:
        own = [_smb_share(resource)]
    else:
        own = [export for export in _exports(cluster) if export.resource == resource]
    own_secrets = [secret for secret in secrets if secret.resource == resource]
    directories = _shares(cluster) + _exports(cluster) if own_secrets else []
    for secret, shared in dict.fromkeys((*product(secrets, own), *product(own_secrets, directories))):
        if path := _common_path(secret, shared):
            share = f"{shared.resource.id} {shared.written!r}"
            yield Violation(
                code="state-shared",
                # The first key outlasts a new mount point, and the second one a new server.
                keys=(f"{share} {secret.resource.id} {secret.written!r}", f"{share} {secret.path!r}"),
                summary=f"{shared.resource.name} shares {path}, where {secret.resource.name} keeps passwords or keys. "
                "A client with root's rights can read them.",
                remedy="Share a subdirectory, or keep StateFolder and Keytab outside the share.",
            )


def overlap_warnings(change: Change) -> Iterator[Verdict]:
    """Yield, in validation, the overlaps of an NFS export with an SMB share that has Windows ACLs."""
    resource = change.new
    for smb, nfs, path in _common_directories(resource) if change.is_validation else ():
        if smb.resource.number("WindowsAcls"):
            yield Verdict.warning(
                f"{_describe(smb, nfs, path)}: NFS clients are not bound by Windows ACLs.",
                f"Use separate directories, or turn off WindowsAcls of {smb.resource.name}.",
                code="shares-overlap",
            )


def _describe(smb: _Directory, nfs: _Directory, path: str) -> str:
    return f"{smb.resource.name} and {nfs.resource.name} share {path} by both SMB and NFS"


def _common_directories(resource: ResourceView) -> Iterator[tuple[_Directory, _Directory, str]]:
    """Yield each SMB share and NFS export of which one is this resource's, with the directory that both serve."""
    exports = _exports(resource.cluster)
    if not exports or resource.type == SERVER:
        return
    if resource.type == SHARE:
        shares = [_smb_share(resource)]
    else:
        shares = _shares(resource.cluster)
        exports = [export for export in exports if export.resource == resource]
    for smb, nfs in product(shares, exports):
        if path := _common_path(smb, nfs):
            yield smb, nfs, path


def _common_path(one: _Directory, other: _Directory) -> str:
    """Return the inner one of two directories if the other one contains it."""
    outer, inner = sorted((one.path, other.path), key=len)
    return inner if outer and f"{inner}/".startswith(f"{outer.rstrip('/')}/") else ""


# The hooks of all shares need the following lists, which are therefore cached.


@lru_cache(1)
def _secrets(cluster: ClusterView) -> list[_Directory]:
    """Return Samba's state directories and the keytabs, each path once."""
    servers = cluster.resources(SERVER) + [share for share in cluster.resources(SHARE) if not share.providers(SERVER)]
    users = cluster.resources(GANESHA) + cluster.resources(_NAME)
    paths = [(server, server.text("StateFolder"), server.state_folder) for server in servers]
    paths += [(user, user.text("Keytab"), user.path(user.text("Keytab"))) for user in users]
    secrets: dict[str, _Directory] = {}
    for resource, written, path in paths:
        if path:
            secrets.setdefault(path, _Directory(resource=resource, written=written, path=path))
    return [*secrets.values()]


@lru_cache(1)
def _shares(cluster: ClusterView) -> list[_Directory]:
    return [*map(_smb_share, cluster.resources(SHARE))]


@lru_cache(1)
def _exports(cluster: ClusterView) -> list[_Directory]:
    servers = cluster.resources(GANESHA) + cluster.resources(KERNEL)
    return [
        _Directory(
            resource=server,
            written=export.path,
            path=server.path(export.path),
            is_writable=export.is_writable,
            cache_remedy=_ganesha_remedy(server, export.name) if server.type == GANESHA else "",
        )
        for server in servers
        for export in exports_of(server.type, server.values)
    ]


def _smb_share(share: ResourceView) -> _Directory:
    settings = [line for source in (*share.providers(SERVER)[:1], share) for line in source.items("Settings")]
    needed = " and ".join(map(repr, lines_against_caching(settings)))
    return _Directory(
        resource=share,
        written=posixpath.normpath(share.text("Path")),
        path=share.path(share.text("Path")),
        is_writable=allows_writing(share.items("Security"), settings),
        cache_remedy=needed and f"add {needed} to Settings of {share.name}",
    )


def _ganesha_remedy(server: ResourceView, share: str) -> str:
    settings = dict(_assignments([*server.items("Settings"), *server.items("ShareSettings")]))
    expiry = settings.get(f"{share}:{_EXPIRY}", settings.get(f"export_defaults.{_EXPIRY}"))
    if (expiry, settings.get("mdcache.dir_chunk")) != ("0", "0"):
        return (
            f"add '/{share}:Attr_Expiration_Time=0' to ShareSettings and 'MDCACHE.Dir_Chunk=0' to Settings of "
            f"{server.name}"
        )
    return f"restart {server.name}, so that its Settings take effect" if server.awaits_restart("Settings") else ""


def _assignments(items: Sequence[str]) -> Iterator[tuple[str, str]]:
    for item in items:
        key, _, value = item.partition("=")
        share, colon, name = key.strip().rpartition(":")
        yield f"{share.strip('/')}{colon}{name.lower()}", value.strip(" ;")
