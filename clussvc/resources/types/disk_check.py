"""What is looked at before a disk is mounted: whether it is the one that it was, and whole by the original's rules.

The checker's own words are kept in a log, which messages name.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final
from urllib.parse import quote

from clussvc.linux.file_systems import FileSystem, Verdict, judge, work_done
from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Finished, Resource, text_property

LONG_MS: Final = 24 * 3600_000
"""To check all of a large disk takes hours, and to mount it after a crash some minutes."""
NOTED_MS: Final = 10_000
"""How long the cluster may take to store a property."""
LOOK_LIMIT_MS: Final = 20_000
"""How long a checker may look at a disk that could not be mounted, for the log."""
RULES: Final = {0: "quick", 1: "thorough", 2: "thorough", 4: "", 5: "look"}
"""What DiskRunChkDsk means, as the name of a command in :class:`clussvc.linux.file_systems.Kind`."""
DAMAGE: Final = ("needs cleaning", "bad superblock", "nput/output error")
"""How mount(8) speaks of damage."""


def check_identity(resource: Resource, disk: str, found: FileSystem, *, alone: bool) -> None:
    """It is the file system that it was; the first one that is seen is noted.

    Unless the disk is this node's ``alone`` by its own means, the cluster must have taken that note: it refuses one
    that another resource has, under whatever name of the disk. Raises ClusterError(``other-disk``).
    """
    wanted, known = text_property(resource, "FileSystem"), text_property(resource, "Signature")
    if wanted and wanted != found.kind:
        raise ClusterError("other-disk", f"{disk} holds {found.kind}, and not {wanted} as its property FileSystem says")
    if known and found.uuid and known != found.uuid:
        raise ClusterError(
            "other-disk",
            f"{disk} holds another file system than before ({found.uuid}, and not {known}). If it was replaced,"
            f' take it for the old one: cluster res "{resource.name}" /priv Signature={found.uuid}',
        )
    if found.uuid and not known:
        resource.properties["Signature"] = found.uuid
        if not alone:
            try:
                resource.wait_until(lambda: resource.properties.is_stored("Signature"), limit_ms=NOTED_MS, every_ms=10)
            except ClusterError as error:
                raise ClusterError(
                    "other-disk",
                    f"the cluster does not take {disk} for a disk of this resource. If another one has it, the log of"
                    " the service on this node names that one: choose another disk",
                ) from error


def check_before_mount(
    resource: Resource, disk: str, device: str, found: FileSystem, mount_briefly: Callable[[], None]
) -> None:
    """Check it as the properties say. Raises ClusterError(``disk-damaged``) when it is not to be mounted.

    ``mount_briefly`` mounts and unmounts the file system.
    """
    rule = 4 if resource.properties.get("SkipChkdsk") else resource.properties.get("DiskRunChkDsk") or 0
    name = RULES[int(str(rule))]
    words = getattr(found.tools, name) if name else ()
    if not words or "ro" in text_property(resource, "MountOptions").split(","):
        return
    if words == found.tools.look and found.tools.replay:
        run_long(resource, (*found.tools.replay, device), device)
    elif found.tools.replays_by_mount:
        mount_briefly()
    done = run_long(resource, (*words, device), device)
    verdict = judge(found, done.status)
    if verdict is Verdict.CLEAN:
        return
    log = _keep_log(resource, words[0], done.status, done.output)
    if verdict is Verdict.REPAIRED:
        resource.log_warning(f"{words[0]} has repaired the file system of {disk}; what it did is in {log}")
        return
    trouble = (
        f"{words[0]} has found damage on {disk} that it does not repair by itself"
        if verdict is Verdict.DAMAGED
        else f"{words[0]} could not check {disk} (status {done.status})"
    )
    if resource.properties.get("ConditionalMount") != 0:
        raise ClusterError("disk-damaged", f"{trouble}; its own log is {log}. {_way_out(found)}")
    resource.log_error(f"{trouble}; its own log is {log}. It is mounted all the same, since ConditionalMount is 0")


def look_after_failure(resource: Resource, device: str, found: FileSystem, said: str) -> str:
    """What more there is to say of a file system that could not be mounted; ``said``: the words of mount(8)."""
    words = found.tools.look
    if words and any(sign in said for sign in DAMAGE):
        with contextlib.suppress(ClusterError):
            done = resource.run((*words, device), limit_ms=LOOK_LIMIT_MS, environment={"LC_ALL": "C"})
            log = _keep_log(resource, words[0], done.status, done.output)
            return f". What {words[0]} says of it is in {log}. {_way_out(found)}"
    return ""


def run_long(resource: Resource, words: Sequence[str], device: str) -> Finished:
    """Run a command to its end while the resource is pending, however long it takes, as long as the disk works."""
    done = threading.Event()

    def say_so() -> None:
        count, before = 0, work_done(device)
        while not done.wait(resource.pending_timeout_ms / 4000):
            now = work_done(device)
            if now != before:
                resource.report_progress(count := count + 1)
            before = now

    threading.Thread(target=say_so, name="progress", daemon=True).start()
    try:
        return resource.run(words, limit_ms=LONG_MS, environment={"LC_ALL": "C"})
    finally:
        done.set()


def _keep_log(resource: Resource, program: str, status: int, output: str) -> Path:
    """Beside the outputs of the resource's programs, which are kept from growing."""
    path = resource.run_folder / "log" / f"{quote(resource.id, safe='')}.chkdsk.log"
    path.parent.mkdir(mode=0o700, exist_ok=True)
    with path.open("a", encoding="utf-8") as log:
        log.write(f"--- {time.strftime('%Y-%m-%d %H:%M:%S')} {program} ended with status {status}\n{output}\n")
    return path


def _way_out(found: FileSystem) -> str:
    return (
        f"Save what you can, and repair it by hand ({found.tools.repair}) while the group is offline;"
        " ConditionalMount=0 mounts it as it is"
    )
