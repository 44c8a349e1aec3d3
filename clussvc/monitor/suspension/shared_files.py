"""Files that frozen processes have open on a file system that other nodes use too, such as NFS.

A process that exits writes its cached data and releases its locks. A frozen one does neither: the kernel would write
the data later, over that of the next owner, and the locks would keep that owner from starting. The data is therefore
written before the suspension counts as complete, and a lock prevents it.

Only /proc is read to find the files, because any access to an unreachable server blocks. fsync(2) needs the server only
if there is something to write.
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.process.exiting import FLAGS_AND_MOUNT, is_buffered_writer
from clussvc.system.process.tree import command_name
from clussvc.system.storage.file_locks import duplicate_descriptor
from clussvc.system.storage.mounts import SHARED_FILE_SYSTEMS, mounts

_WRITE_LOCK: Final = re.compile(r"^lock:.* WRITE ", re.MULTILINE)
_SHARED_MAPPING: Final = re.compile(r"^\S+ .w.s \S+ ([0-9a-f]+):([0-9a-f]+) \d+ +(.*)$", re.MULTILINE)


def shared_mounts(process: int | str = "self") -> dict[int, str]:
    """Return the device of each shared file system that a process sees, by mount id. Raises OSError."""
    table = mounts(_read(f"/proc/{process}/mountinfo"))
    return {mount.number: mount.device for mount in table if mount.kind in SHARED_FILE_SYSTEMS}


def flush_shared_files(pids: Iterable[int]) -> None:
    """Write what these frozen processes have left in the cache. Raises ClusterError(``not-suspended``) or OSError."""
    by_namespace: dict[str, dict[int, str]] = {}
    for pid in pids:
        # A process that has exited meanwhile has closed its files.
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            namespace = os.readlink(f"/proc/{pid}/ns/mnt")
            if namespace not in by_namespace:
                by_namespace[namespace] = shared_mounts(pid)
            if shared := by_namespace[namespace]:
                _flush_process(pid, shared)


def _flush_process(pid: int, shared: Mapping[int, str]) -> None:
    flushed = set()
    for name in os.listdir(f"/proc/{pid}/fdinfo"):
        details = _read(f"/proc/{pid}/fdinfo/{name}")
        found = FLAGS_AND_MOUNT.search(details)
        if found is None or int(found[2]) not in shared:
            continue
        flags, path = int(found[1], 8), os.readlink(f"/proc/{pid}/fd/{name}")
        if _WRITE_LOCK.search(details):
            raise _obstacle(pid, "locked", path)
        if is_buffered_writer(flags):
            with duplicate_descriptor(pid, int(name)) as own:
                os.fsync(own)
            flushed.add(path)
    for major, minor, path in _SHARED_MAPPING.findall(_read(f"/proc/{pid}/maps")):
        if f"{int(major, 16)}:{int(minor, 16)}" in shared.values() and path not in flushed:
            raise _obstacle(pid, "mapped", path)


def _obstacle(pid: int, verb: str, path: str) -> ClusterError:
    process = f"process {pid} ({command_name(pid)})"
    return ClusterError("not-suspended", f"{process} has {verb} {path} for writing, which is on a shared file system")


def _read(path: str) -> str:
    return os.fsdecode(Path(path).read_bytes())
