"""Disk images of a virtual machine: their formats, and whether a path still names the same image.

The format follows from the name and is never guessed from the content. A guest can write any header to a raw disk, and
a forged qcow2 header could name a file of the node as its backing file.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.guarded.walk import walking

SIGNATURES: Final = {
    "qcow2": (0, b"QFI\xfb"),
    "qed": (0, b"QED\0"),
    "vmdk": (0, b"KDMV"),
    "vhdx": (0, b"vhdxfile"),
    "vpc": (0, b"conectix"),
    "vdi": (64, b"\x7f\x10\xda\xbe"),
}
"""Offset and bytes that identify each image format, by QEMU's name for it."""
HEADER_BYTES: Final = 512


def format_of(disk: str) -> str:
    """Return the format in which QEMU opens the disk."""
    return "qcow2" if disk.endswith(".qcow2") else "raw"


def format_problem(path: Path) -> str:
    """Return why the image would be misread as a raw disk; empty if it would not, or cannot be read on this node."""
    if path.name.endswith((".qcow2", ".raw")):
        return ""
    try:
        with GuardedPath(path).pinned() as pinned:
            descriptor = os.open(pinned, os.O_RDONLY | os.O_NONBLOCK)  # unguarded: pinned, and it may be a device
        try:
            header = os.read(descriptor, HEADER_BYTES)
        finally:
            os.close(descriptor)
    except OSError:
        return ""
    found = next((name for name, (offset, magic) in SIGNATURES.items() if header.startswith(magic, offset)), "")
    if not found:
        return ""
    remedy = (
        "rename it to *.qcow2, or name a symbolic link *.qcow2 to it"
        if found == "qcow2"
        else f"convert it with 'qemu-img convert -f {found} -O qcow2'"
    )
    return (
        f"Disks: {path} is a {found} image, but its name makes it a raw disk: {remedy}."
        " If it really is raw, give it a name that ends in .raw"
    )


def access_problem(path: GuardedPath) -> str:
    """Return why root's QEMU must not open this path; empty if it may, or if it is missing."""
    if reason := path.redirection():
        return f"Disks: {reason}"
    with contextlib.suppress(OSError):
        if stat.S_ISFIFO(path.stat().st_mode):
            return f"Disks: {path} is a FIFO. Replace it by the image"
    return ""


def verify_image(pid: int, target: GuardedPath, image: Mapping[str, Any]) -> None:
    """Raise OSError unless QEMU has opened the ``target``, and with it only files that the image's owner could use.

    ``image`` is QEMU's description of it (ImageInfo).
    """
    owner = _owner_of_opened(pid, target)
    backing = image.get("full-backing-filename", "")
    details = image.get("format-specific", {}).get("data", {})
    references = [(backing, os.R_OK), (details.get("data-file", ""), os.R_OK | os.W_OK)]
    references += [(extent["filename"], os.R_OK) for extent in details.get("extents", ())]
    for name, access in references:
        if not name or owner in (0, os.geteuid()):
            continue
        if not name.startswith("/"):
            raise UnsafePathError(f"{target} belongs to another user, and refers to {name}. Give the image to root")
        with walking(name, follow=True, chosen_by=owner) as walk:
            walk.require_access(access)
            _owner_of_opened(pid, GuardedPath(walk.entry.path))
    if backing.startswith("/") and "backing-image" in image:
        with walking(backing, follow=True) as walk:
            walk.require_access(os.R_OK)
        verify_image(pid, GuardedPath(walk.entry.path), image["backing-image"])


def _owner_of_opened(pid: int, target: GuardedPath) -> int:
    """Return the owner of a file that QEMU has open. Raises UnsafePathError if it has opened another one instead."""
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            if link.readlink() == target:
                return link.stat().st_uid
    raise UnsafePathError(f"{target} was replaced while QEMU started. Check who can change its directory")


def identity(path: Path) -> tuple[int, ...]:
    """Return a value that changes when the path comes to name another file or device; empty if it names none."""
    try:
        found = GuardedPath(path).stat()
    except OSError:
        return ()
    return (found.st_rdev,) if stat.S_ISBLK(found.st_mode) else (found.st_dev, found.st_ino)
