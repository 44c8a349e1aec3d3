"""SELinux labels of container volumes. A confined container can write only to files of the type container_file_t."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

ENFORCE: Final = Path("/sys/fs/selinux/enforce")
LABEL_ATTRIBUTE: Final = "security.selinux"
_USABLE_TYPES: Final = ("container_file_t", "svirt_sandbox_file_t")
_OWN_CONFINEMENT: Final = re.compile(r"--privileged(?!=false)|--security-opt[= ]+['\"]?label[=:](disable|type)")


def is_enabled() -> bool:
    """Return whether SELinux is enforcing or permissive."""
    return ENFORCE.exists()


def asks_for_label(flags: str) -> bool:
    """Return whether the flags of a volume have podman relabel it."""
    return bool({"z", "Z"} & set(flags.split(",")))


def label_problem(source: Path, flags: str, options: str) -> str:
    """Return why SELinux would keep the container from writing to an existing volume, or an empty string.

    Read-only volumes are not judged, because the policy lets containers read many other types.
    """
    if asks_for_label(flags) or "ro" in flags.split(",") or _OWN_CONFINEMENT.search(options):
        return ""
    try:
        if ENFORCE.read_text(encoding="ascii").strip() != "1":
            return ""
        # unguarded: the label only appears in a warning
        label = os.getxattr(source, LABEL_ATTRIBUTE).rstrip(b"\0").decode(errors="replace")
    except OSError:
        return ""
    if any(f":{each}:" in label for each in _USABLE_TYPES):
        return ""
    return (
        f"{source} has the SELinux label {label}, so the container cannot write to it. If no other service uses it, add"
        " the flag z to its entry in Volumes (DIRECTORY:/TARGET:z), and podman relabels it"
    )
