"""Chooses the state directory of a server by what the disks have, so that the start order does not decide."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import StateFolderSpec
from clussvc.plugin.sdk.paths import on_disk, root_only_problem
from clussvc.plugin.types.base import Resource, text_property
from clussvc.system.guarded import GuardedPath
from clussvc.system.storage.mounts import mount_problems

PROPERTY: Final = "StateFolder"
_ACCOUNT_KEY: Final = re.compile(rb"USER_[^\0]{1,256}\0")
"""The key of an account in Samba's passdb.tdb."""


def settle_state_folder(
    resource: Resource, default: str, accounts_in: Callable[[GuardedPath], int] | None = None
) -> None:
    """Make StateFolder name the directory that has the server's state. Raises ClusterError(``bad-state-folder``).

    Every share of a server gets the same result. Without ``accounts_in``, the resource's own directory wins if it
    exists.
    """
    folders = resource.state_folders
    written = text_property(resource, PROPERTY) or default
    can_resolve = written.startswith("/") or resource.providers("Physical Disk")
    own = str(on_disk(resource, written)) if can_resolve else ""
    if all(folder.path == own for folder in folders):
        return
    existing = _existing(folders)
    if accounts_in is None and any(folder.path == own for folder in existing):
        return
    safe = [folder.path for folder in existing if not root_only_problem(PROPERTY, GuardedPath(folder.path))]
    accounts = {path: accounts_in(GuardedPath(path)) for path in safe} if accounts_in else {}

    def rank(folder: StateFolderSpec) -> tuple[bool, bool, bool, int]:
        count = accounts.get(folder.path, 0)
        # An unsafe directory is not read. It may have accounts, so its refusal is better than an empty server.
        return count > 0, folder.path not in safe, folder.is_explicit, count

    chosen = max(existing, key=rank, default=folders[0]).path
    if not accounts.get(chosen) and not (existing and chosen == own):
        _require_mounted(folders, own)
    if chosen == own:
        return
    if written != default:
        raise ClusterError(
            "bad-state-folder",
            f"StateFolder is {own}, but the server at this address keeps its state in {chosen}: reset StateFolder to "
            f"use that, or stop the server and move {chosen} to {own}",
        )
    if accounts.get(own):
        resource.raise_warning(
            "unused-accounts", f"the accounts in {own} are not used, because the server uses {chosen}"
        )
    resource.log_information(f"the server at this address keeps its state in {chosen}, which becomes StateFolder")
    resource.properties[PROPERTY] = chosen


def samba_accounts(state: GuardedPath) -> int:
    """Return about how many local accounts a state directory has. A deleted one may still count."""
    try:
        database = (state / "private" / "passdb.tdb").read_bytes()
    except FileNotFoundError:
        return 0
    return len(set(_ACCOUNT_KEY.findall(database)))


def _existing(folders: Sequence[StateFolderSpec]) -> list[StateFolderSpec]:
    """Return the named directories that exist. Without any, return root's own on the group's other disks."""
    present = [folder for folder in folders if GuardedPath(folder.path).exists(follow_symlinks=False)]
    named = [folder for folder in present if folder.is_named]
    return named or [folder for folder in present if not root_only_problem(PROPERTY, GuardedPath(folder.path))]


def _require_mounted(folders: Sequence[StateFolderSpec], own: str) -> None:
    """Refuse to choose an empty directory while another share's cannot be examined."""
    for folder in folders:
        is_relevant = folder.is_named and folder.disk and folder.path != own
        if is_relevant and mount_problems([str(GuardedPath(folder.disk).resolve())]):
            raise ClusterError(
                "bad-state-folder",
                f"the server's state may be in {folder.path}, but {folder.disk} is not mounted: start that disk, or "
                "give all shares at this address the same StateFolder",
            )
