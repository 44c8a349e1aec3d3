"""SMB share name conflicts: decides which directory gets a share name that several directories request.

A configured ShareName has priority, followed by the subdirectory that was shared first. The order is recorded in the
server's state directory, so the result depends neither on the node nor on the order in which the shares come online.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from clussvc.model.errors import ClusterError
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath

RECORD: Final = "share-names.json"
_relative: Final = functools.lru_cache(4_096)(os.path.relpath)


class NameRequest(NamedTuple):
    """A resource's request to share a directory under a name."""

    resource: str
    path: str
    """Relative to the state directory, so that it survives a change of the mount point."""
    name: str
    configured: bool

    @property
    def key(self) -> tuple[str, str, bool]:
        """The identity of the request. It omits the name, which can change, as when HideSubDirShares appends
        a ``$``.
        """
        return self.resource, self.path, self.configured


def choose(state: Path, online: Mapping[str, Sequence[tuple[str, str]]], before: Mapping[str, str]) -> dict[str, str]:
    """Update the record, and return the directory that holds each name that a subdirectory wants, in folded case.

    ``online`` has the names and directories of each online resource, its configured share first. ``before`` is the
    previous result; it keeps running shares in place if the record could not be written to a full disk.
    """
    base = str(state)
    contested = {name.casefold() for shares in online.values() for name, _ in shares[1:]}
    current = {
        each.key: each
        for resource, shares in online.items()
        for index, (name, path) in enumerate(shares)
        for each in [NameRequest(resource, _relative(path, base), name, not index)]
    }

    def directory(request: NameRequest) -> str:
        return os.path.normpath(f"{base}/{request.path}")

    recorded = _read(state / RECORD)
    with_subfolders = {resource for resource, shares in online.items() if shares[1:]}
    order = {each.key: each for each in recorded if each.key in current or _is_kept(each, online, with_subfolders)}
    order |= {key: each for key, each in current.items() if before.get(each.name.casefold()) == directory(each)}
    order |= current
    if (requests := list(order.values())) != recorded:
        with contextlib.suppress(ClusterError):  # The disk may be full.
            write_atomically(state / RECORD, json.dumps(requests).encode(), mode=0o600)
    holders: dict[str, str] = {}
    rivals = [each for each in requests if each.name.casefold() in contested]
    for each in sorted(rivals, key=lambda each: (not each.configured, each.configured and each.key not in current)):
        # A resource that is not online keeps its names for as long as their directories exist.
        if each.key in current or (each.resource not in online and _is_directory(directory(each))):
            holders.setdefault(each.name.casefold(), directory(each))
    return holders


def configured(state: Path) -> dict[str, tuple[str, str]]:
    """Return the recorded ShareName and directory of each resource."""
    requests = (each for each in _read(state / RECORD) if each.configured)
    return {each.resource: (each.name, os.path.normpath(f"{state}/{each.path}")) for each in requests}


def _is_directory(path: str) -> bool:
    with contextlib.suppress(OSError):
        return GuardedPath(path).is_dir()
    return False


def _is_kept(request: NameRequest, online: Collection[str], with_subfolders: Collection[str]) -> bool:
    """Return whether a recorded request that is no longer made keeps its priority.

    A configured name does while its resource is offline. A subdirectory does while its resource shares no subdirectory.
    """
    return request.resource not in (online if request.configured else with_subfolders)


def _read(record: Path) -> list[NameRequest]:
    try:
        return [NameRequest(str(a), str(b), str(c), bool(d)) for a, b, c, d in json.loads(record.read_bytes())]
    except FileNotFoundError, ValueError, TypeError:
        return []
