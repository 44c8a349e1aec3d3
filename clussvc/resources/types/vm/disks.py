"""Disk images of a virtual machine: their formats, and whether a path still names the same image.

The format follows from the name and is never guessed from the content. A guest can write any header to a raw disk, and
a forged qcow2 header could name a file of the node as its backing file.
"""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import Final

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
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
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


def identity(path: Path) -> tuple[int, ...]:
    """Return a value that changes when the path comes to name another file or device; empty if it names none."""
    try:
        found = path.stat()
    except OSError:
        return ()
    return (found.st_rdev,) if stat.S_ISBLK(found.st_mode) else (found.st_dev, found.st_ino)
