"""Slow disks for lab machines: a library that delays every fsync and fdatasync by a time that it reads from a file.

The library is listed in the machine's private /etc/ld.so.preload, because servers start with a clean environment.
Programs that bypass the C library, such as those written in Go, are not delayed.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from cluster_cli.lab import private_dirs

DELAY_MS_MAX: Final = 60_000
COMPILER: Final = "cc"
_LIBRARY: Final = "etc/lab-slow-disks.so"
_DELAY: Final = "etc/lab-sync-delay-ms"


def install(directories: Sequence[Path]) -> None:
    """Build the library for the machines with these directories, before they boot. Raises CalledProcessError."""
    first, *others = roots = [private_dirs.files_of(directory) for directory in directories]
    for root in roots:
        (root / "etc").mkdir(parents=True, exist_ok=True)
        (root / "etc/ld.so.preload").write_text(f"/{_LIBRARY}\n")
        (root / _DELAY).write_text("0")
    source = Path(__file__).with_suffix(".c")
    words = [COMPILER, "-shared", "-fPIC", f'-DDELAY_FILE="/{_DELAY}"', "-o", str(first / _LIBRARY), str(source)]
    subprocess.run(words, check=True)
    for root in others:
        shutil.copy(first / _LIBRARY, root / _LIBRARY)


def get_delay_ms(directory: Path) -> int:
    """Return the delay of the machine with this directory."""
    return int((private_dirs.files_of(directory) / _DELAY).read_text())


def set_delay(directory: Path, delay_ms: int) -> None:
    """Set the delay of the machine with this directory. It applies from the next sync on."""
    # Overwrite in place: the machine's overlay would not notice a new file, and a reader must never find it empty.
    with (private_dirs.files_of(directory) / _DELAY).open("r+") as file:
        file.write(f"{delay_ms:<10}\n")
