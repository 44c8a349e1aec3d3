"""AppArmor rules that a confined server needs for the files that the cluster gives it.

A distribution's profile allows only the paths of the machine's own server. The kernel is queried for what the loaded
profile allows, so any rule that covers a path is accepted. The cluster never changes a profile or runs a server outside
it.
"""

from __future__ import annotations

import importlib.util
import os
import re
import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from clussvc.plugin.sdk.paths import RUNTIME_ROOT
from clussvc.system.files import read_or_empty
from clussvc.system.guarded import GuardedPath

SECURITY_FS: Final = Path("/sys/kernel/security/apparmor")
PROFILE_DIRECTORY: Final = GuardedPath("/etc/apparmor.d")
_FILE_CLASS: Final = b"\x02"
_QUERIED_BITS: Final = {"w": 0x2, "m": 0x10000}
"""The kernel's bits for writing a file and for mapping it as code."""
_READ: Final = 0x4


@dataclass(frozen=True, slots=True, kw_only=True)
class Rule:
    """A file rule of a profile."""

    pattern: str
    access: str = "rwk"
    example: Path | None = None
    """A file that the server must be able to access. A rule without one is only suggested together with others."""

    def __str__(self) -> str:
        return f'"{self.pattern}" {self.access},'


ANY_RUNTIME_DIRECTORY: Final = RUNTIME_ROOT / ("0" * 16)
"""Stands for the runtime directory in ``ready``, which does not know the resource."""
OUTPUT_RULE: Final = Rule(pattern="/var/lib/clussvc/run/*/log/*.log", access="a")
"""Without this rule the server runs, but its error messages are lost."""


def below(directory: Path, pattern: str, example: str, access: str = "rwk") -> Rule:
    """Return a rule for the files in a directory that match ``pattern``. AppArmor sees paths with links resolved."""
    resolved = _resolved(directory)
    return Rule(pattern=f"{_escaped(resolved)}/{pattern}", access=access, example=resolved / example)


def for_reading(file: Path) -> Rule:
    """Return a rule that allows reading one file."""
    resolved = _resolved(file)
    return Rule(pattern=_escaped(resolved), access="r", example=resolved)


def for_libraries(modules: Sequence[str]) -> list[Rule]:
    """Return the rules that allow loading those of the compiled modules that are installed."""
    specs = (importlib.util.find_spec(name) for name in modules)
    return [replace(for_reading(GuardedPath(spec.origin)), access="mr") for spec in specs if spec and spec.origin]


def _resolved(path: Path | str) -> Path:
    return Path(os.path.realpath(path))  # unguarded: the name only goes into a rule or a query


def _escaped(path: Path) -> str:
    return re.sub(r'[\\*?\[\]{}^"]', r"\\\g<0>", str(path).rstrip("/"))


def in_runtime_directory(directory: Path, pattern: str, example: str) -> Rule:
    """Return a rule for the files that match ``pattern`` in this runtime directory and in those of other resources."""
    return Rule(pattern=f"{directory.parent}/*/{pattern}", example=directory / example)


def for_config_checks() -> Rule:
    """Return a rule for the temporary directories in which ``check_config`` runs a server's checker."""
    return below(GuardedPath(tempfile.gettempdir()), "clussvc-check-*/**", "clussvc-check-0/file")


def denial(program: str, rules: Sequence[Rule]) -> str:
    """Return the problem and its remedy if an enforcing profile of the program lacks some of these rules, or ""."""
    text = remedy(program, rules)
    return f"AppArmor denies {os.path.basename(program)} access to its files: {text}" if text else ""


def remedy(program: str, rules: Sequence[Rule]) -> str:
    """Return how to add those rules that an enforcing profile of the program lacks, or "" if it lacks none.

    If the kernel cannot be queried, nothing is reported.
    """
    path = _resolved(shutil.which(program) or program)
    try:
        loaded = (SECURITY_FS / "profiles").read_text(encoding="utf-8", errors="replace").splitlines()
        profile = next((name for name in (str(path), path.name) if f"{name} (enforce)" in loaded), "")
        lacking = [
            each for each in rules if profile and each.example and not _allows(profile, each.example, each.access)
        ]
    except OSError:
        return ""
    if not lacking:
        return ""
    text = " ".join(str(each) for each in rules if each in lacking or each.example is None)
    file = _profile_file(path)
    return f"add the rules `{text}` {_where_to_add(file)}, and run `apparmor_parser -r {file}`"


def _allows(profile: str, path: Path, access: str) -> bool:
    """Query the kernel as aa_query_file_path(2) does. Raises OSError."""
    descriptor = os.open(SECURITY_FS / ".access", os.O_RDWR | os.O_CLOEXEC)  # unguarded: a file of the kernel
    try:
        os.write(descriptor, b"label\0" + os.fsencode(profile) + b"\0" + _FILE_CLASS + os.fsencode(path))
        reply = os.read(descriptor, 256).decode("ascii", errors="replace")
    finally:
        os.close(descriptor)
    masks = {name: int(value, 16) for name, value in re.findall(r"(\w+) (0x[0-9a-f]+)", reply)}
    if "allow" not in masks:
        raise OSError(f"unexpected reply from AppArmor: {reply!r}")
    wanted = _READ | sum(bit for letter, bit in _QUERIED_BITS.items() if letter in access)
    return masks["allow"] & ~masks.get("deny", 0) & wanted == wanted


def _profile_file(program: Path) -> Path:
    candidates = [PROFILE_DIRECTORY / name for name in (".".join(program.parts[1:]), program.name)]
    # Older packages of MariaDB leave a file that contains only comments.
    return next((each for each in candidates if re.search(r"(?m)^\s*[^#\s]", read_or_empty(each))), candidates[0])


def _where_to_add(file: Path) -> str:
    """Name the profile's file for local additions. Some profiles, such as Kea's in Debian 12, include none.

    Others include several, for generated rules or for the profiles of helper programs.
    """
    local = re.findall(r"(?m)^\s*#?include\b.*<(local/[^>]+)>", read_or_empty(file))
    local.sort(key=lambda each: each != f"local/{file.name}")
    return f"to {PROFILE_DIRECTORY / local[0]}" if local else f"before the last brace of {file}"
