"""Read-only access to a machine's files and status programs, with limits on time and size."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path
from typing import Final

TIMEOUT_S: Final = 5.0
FILE_BYTES_MAX: Final = 1 << 20
_SYSTEM_PATH: Final = "/usr/sbin:/usr/bin:/sbin:/bin"


class HostReader:
    """Reads files below ``root`` and runs programs. It collects the programs' failures instead of raising them."""

    def __init__(self, root: Path = Path("/"), *, path: str = _SYSTEM_PATH, timeout_s: float = TIMEOUT_S) -> None:
        self._root, self._path, self._timeout_s = root, path, timeout_s
        self.failures: list[str] = []

    def exists(self, name: str) -> bool:
        """Return whether a file exists, without opening it."""
        return os.path.exists(self._root / name.lstrip("/"))  # Path.exists would raise PermissionError.

    def text(self, name: str) -> str:
        """Return the text of a regular file, or an empty string. Devices and pipes are never opened."""
        file = self._root / name.lstrip("/")
        try:
            if not file.is_file():
                return ""
            with file.open("rb") as opened:
                return opened.read(FILE_BYTES_MAX).decode(errors="replace").strip("\0\n ")
        except OSError:
            return ""

    def drop_ins(self, *directories: str) -> list[str]:
        """Return the texts of the ``*.conf`` files, sorted by name. Of files with one name, the first one counts."""
        files: dict[str, str] = {}
        for directory in directories:
            try:
                names = [each.name for each in (self._root / directory.lstrip("/")).iterdir()]
            except OSError:
                continue
            files = {name: f"{directory}/{name}" for name in names if name.endswith(".conf")} | files
        return [self.text(files[name]) for name in sorted(files)]

    def run(self, program: str, *args: str, accepted: tuple[int, ...] = (0,)) -> str | None:
        """Return a program's output, or None if it is not installed or has failed."""
        if (found := shutil.which(program, path=self._path)) is None:
            return None
        try:
            done = subprocess.run(
                [found, *args],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=self._timeout_s,
                env={"PATH": _SYSTEM_PATH, "LC_ALL": "C"},
                check=False,
            )
        except subprocess.TimeoutExpired:
            problem = f"did not finish within {self._timeout_s:g} s"
        except OSError as error:
            problem = f"cannot be run ({error.strerror})"
        else:
            if done.returncode in accepted:
                return done.stdout
            problem = f"ended with exit status {done.returncode}"
        self.failures.append(f"'{' '.join((program, *args[:3]))}' {problem}")
        return None


def ini_value(texts: list[str], section: str, key: str) -> str:
    """Return the last value of a key in these INI files, in lower case."""
    value = ""
    for text in texts:
        current = ""
        for line in map(str.strip, text.splitlines()):
            name, equals, rest = line.partition("=")
            if line.startswith("["):
                current = line.strip("[]")
            elif equals and (current, name.strip()) == (section, key):
                value = rest.strip().lower()
    return value
