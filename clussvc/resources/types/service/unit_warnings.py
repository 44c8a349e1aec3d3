"""Validation of a managed unit's relations to the other units of this node."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc.resources.types.service import unit_family, unit_override
from clussvc.resources.types.service.systemctl import Systemctl, UnitStatus

_ROOTS: Final = ("/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib")
_WANTS: Final = re.compile(r"^[ \t]*(?:Wants|Requires|BindsTo|Upholds)[ \t]*=(.*)", re.MULTILINE)


def warnings_of(client: Systemctl, family: Sequence[UnitStatus]) -> Iterator[tuple[str, str]]:
    """Yield each warning with its remedy."""
    root, names = family[0].id, {unit.id for unit in family}
    cluster = unit_override.own_unit()
    late = unit_family.ordered_after(client, cluster)
    declared = set(_declared_wants())
    for unit in family:
        users = unit.used_by | {user for user, wanted in declared if wanted in unit.names}
        if outside := sorted(users - names - set(unit.wants)):
            yield (
                f"{unit.id} is wanted by {', '.join(outside)}, but may run only on the owner of its group.",
                "Disable the unit, and remove that dependency or make those units resources of the same group.",
            )
        if earlier := sorted(unit.after & late - names):
            through = "" if cluster in earlier else f" through {earlier[0]}"
            yield (
                f"{unit.id} is ordered after {cluster}{through}, so a shutdown stops it before its group moves.",
                "Remove that order, or drain the node before each reboot.",
            )
    for unit in client.show(unit_family.wanted_by_targets(family)):
        if unit.load != "loaded":
            yield (
                f"{root} would run without {unit.id} ({unit.load}).",
                "Install or unmask it, or remove the dependency.",
            )
    for unit in unit_family.helpers_of(client, family):
        starts_at_boot = unit.enabled or any(user.endswith("-fs.target") for user in unit.used_by)
        if unit.type != "oneshot" and (root.endswith(".target") or not starts_at_boot):
            yield (
                f"{root} wants {unit.id}, which the cluster does not monitor, and leaves running if others use it.",
                f"If it must run on one node only, disable it and give it PartOf={root}.",
            )


def _declared_wants() -> Iterator[tuple[str, str]]:
    """Yield pairs of a unit and one that it wants. Reads the files, because systemd knows only the loaded units."""
    for directory in {Path(root, "systemd/system").resolve() for root in _ROOTS}:  # unguarded: root's system directory
        for path in (*directory.glob("*.wants/*"), *directory.glob("*.requires/*")):
            yield path.parent.stem, path.name
        for path in (*directory.glob("*.*"), *directory.glob("*.d/*.conf")):
            user = path.resolve().name if path.parent == directory else path.parent.stem
            with contextlib.suppress(OSError):
                lines = _WANTS.findall(path.read_text(errors="replace").replace("\\\n", " "))
                yield from ((user, wanted) for line in lines for wanted in line.split())
