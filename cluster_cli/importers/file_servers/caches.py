"""Settings that turn off the caches of a directory that is imported for both SMB and NFS."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import PurePosixPath

from clussvc.resources.types.shares.nfs import access
from clussvc.resources.types.shares.smb_conf import allows_writing
from clussvc.resources.types.shares.values.domains import FILE_SERVER
from clussvc.resources.types.shares.values.samba_settings import by_key, key_of, lines_against_caching, split
from cluster_cli.importers.file_servers.nfs import NFS_SHARE
from cluster_cli.importers.file_servers.plan import Plan
from cluster_cli.importers.file_servers.samba import FILE_SHARE
from cluster_cli.importers.plans import PlannedResource


def turn_off_caches(plan: Plan) -> None:
    """Change the planned resources so that neither server caches what the clients of the other can write."""
    for nfs in _indexes(plan, NFS_SHARE):
        for name, path, is_writable in [*_exports(plan.resources[nfs])]:
            for smb in _indexes(plan, FILE_SHARE):
                share = plan.resources[smb]
                shared = PurePosixPath(str(share.private["Path"]))
                if not (shared.is_relative_to(path) or path.is_relative_to(shared)):
                    continue
                if is_writable:
                    _turn_off_oplocks(plan, smb)
                if allows_writing(share.private.get("Security", ()), share.private.get("Settings", ())):
                    _add(plan, nfs, "Settings", "MDCACHE.Dir_Chunk=0")
                    _add(plan, nfs, "ShareSettings", f"{name}:Attr_Expiration_Time=0")


def _indexes(plan: Plan, type_: str) -> list[int]:
    return [index for index, resource in enumerate(plan.resources) if resource.type == type_]


def _exports(server: PlannedResource) -> Iterator[tuple[str, PurePosixPath, bool]]:
    """Yield the name and the path of each export, and whether a client can write to it."""
    paths = dict(item.split("=", 1) for item in server.private.get("FurtherShares", ()))
    for item in server.private["ShareAccess"]:
        name, _, clients = item.partition(" ")
        levels = {rule.rights.level for rule in access.from_exports(clients, ("sys",))}
        yield name, PurePosixPath(paths.get(name, str(server.private["Path"]))), access.Level.WRITE in levels


def _turn_off_oplocks(plan: Plan, index: int) -> None:
    share = plan.resources[index]
    servers = [server for server in (*plan.resources, *(plan.destination.existing or ())) if server.type == FILE_SERVER]
    inherited = [line for server in servers for line in server.private.get("Settings", ())]
    own = share.private.get("Settings", ())
    if needed := lines_against_caching([*inherited, *own]):
        kept = [line for line in own if key_of(split(line)[0]) not in by_key(needed)]
        plan.resources[index] = replace(share, private={**share.private, "Settings": [*kept, *needed]})


def _add(plan: Plan, index: int, name: str, item: str) -> None:
    resource = plan.resources[index]
    items = [*dict.fromkeys((*resource.private.get(name, ()), item))]
    plan.resources[index] = replace(resource, private={**resource.private, name: items})
