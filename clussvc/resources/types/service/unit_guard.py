"""Start guard: a persistent drop-in that lets a managed unit start only on the node where the cluster runs it.

Its condition is that the resource's unit has the cluster's override (:mod:`.unit_override`). That exists only on the
owner, and never at boot.

systemd skips a unit whose condition is false, and reports success. An assertion or a mask would instead fail the
installation of a package that starts its unit.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final

from clussvc.resources.types.service import unit_override
from clussvc.system.files import write_atomically

DIRECTORY: Final = Path("/etc/systemd/system")  # unguarded: root's system directory
STEM: Final = "zz-guard-clussvc"
_HOLDER: Final = "# ServiceName: "


def exists(name: str) -> bool:
    """Return whether a unit is guarded."""
    return any((DIRECTORY / f"{name}.d").glob(f"{STEM}-*.conf"))


def is_resource(name: str) -> bool:
    """Return whether a unit is guarded as the unit of a resource, and not only as a member of a family."""
    return bool(holder(name))


def holder(name: str) -> str:
    """Return the name or alias by which a resource holds this unit; empty if none does."""
    with contextlib.suppress(OSError):
        for path in (DIRECTORY / f"{name}.d").glob(f"{STEM}-*.conf"):
            return path.read_text(errors="replace").partition(_HOLDER)[2].strip()
    return ""


def replace_all(node: Path, resources_by_unit: Mapping[str, Collection[str]], holders: Mapping[str, str]) -> bool:
    """Make these the only guards of the node with this data directory. Return whether any changed. Raises OSError."""
    file_name = f"{STEM}-{hashlib.sha256(bytes(node)).hexdigest()[:8]}.conf"
    wanted = {
        DIRECTORY / f"{name}.d" / file_name: _text(roots, holders.get(name, ""))
        for name, roots in resources_by_unit.items()
    }
    present = {path: path.read_text(errors="replace") for path in DIRECTORY.glob(f"*.d/{file_name}")}
    for path in present.keys() - wanted.keys():
        path.unlink()
        with contextlib.suppress(OSError):
            path.parent.rmdir()
    for path, text in wanted.items() - present.items():
        path.parent.mkdir(mode=0o755, exist_ok=True)
        write_atomically(path, text.encode(), mode=0o644)
    return wanted != present


def _text(roots: Collection[str], held_as: str) -> str:
    permit = unit_override.drop_in_directory(min(roots)) / f"{unit_override.STEM}-manual"
    return (
        "# Written by the cluster service: this unit starts only where the cluster runs it; see clussvc(8).\n"
        f"# To start it here on purpose: install -D /dev/null '{permit}'\n"
        f"[Unit]\n{_condition(roots)}\n"
    ) + (f"{_HOLDER}{held_as}\n" if held_as else "")


def _condition(roots: Collection[str]) -> str:
    names = ",".join(sorted(roots)).replace("\\", "?")
    directory = unit_override.drop_in_directory(names if len(roots) == 1 else f"{{{names}}}")
    return f"ConditionPathExistsGlob={directory}/{unit_override.STEM}-*"
