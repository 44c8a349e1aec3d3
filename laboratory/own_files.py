"""Private system directories for a lab machine, so that commands work there with their default paths.

Each directory is an overlay: the machine sees the files of the host, and its changes go to the lab's directory, where
they survive a crash. The host's files are never written.
"""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

PRIVATE: Final = ("etc", "var", "srv", "mnt", "home", "usr/local")
SHARED: Final = "/srv/shared"
"""The same directory on all machines: for disk images, witness directories and files to copy."""
_WRITABLE: Final = ("var/lib", "var/log", "usr/local/bin", "srv/shared")
"""Made in advance, because in a user namespace an overlay cannot copy up directories of the real root."""
_LINKS: Final = {
    "node.toml": "disk/files/etc/clussvc/node.toml",
    "data": "disk/files/var/lib/clussvc",
    "admin.sock": "run/admin.sock",
}
"""The host reaches the files of a node under the same names as in a lab without private directories."""

_SYSTEMCTL: Final = """#!/bin/sh
# The lab has no systemd. This stand-in controls the unit clussvc; other units go to the real program.
case " $* " in
*" clussvc "* | *" clussvc.service "* | " daemon-reload ") exec {lab} systemctl {node} -- "$@" ;;
esac
exec /usr/bin/systemctl "$@"
"""


def hidden_by_overlay(path: Path) -> str:
    """The private directory that contains this path, or an empty string."""
    return next((f"/{name}" for name in PRIVATE if path.is_relative_to(f"/{name}")), "")


def lab_command(lab_folder: Path) -> str:
    """The shell command that controls the lab in this directory."""
    return shlex.join([sys.executable, "-m", "laboratory.machines", "--dir", str(lab_folder)])


def prepare(folder: Path, name: str, hosts: Mapping[str, str]) -> None:
    """Create the initial files of a machine. ``hosts`` maps the names of all machines to their addresses."""
    files = folder / "disk" / "files"
    for each in (*PRIVATE, *_WRITABLE):
        (files / each).mkdir(parents=True, exist_ok=True)
    for link, target in _LINKS.items():
        (folder / link).symlink_to(target)
    lines = (f"{address} {host}\n" for host, address in {"localhost": "127.0.0.1", **hosts}.items())
    (files / "etc/hosts").write_text("".join(lines))
    (files / "etc/hostname").write_text(f"{name}\n")
    programs = files / "usr/local/bin"
    for program in ("clussvc", "cluster", "nlb"):
        (programs / program).symlink_to(Path(sys.executable).with_name(program))
    (programs / "systemctl").write_text(_SYSTEMCTL.format(lab=lab_command(folder.parent), node=name))
    (programs / "systemctl").chmod(0o755)


def boot_script(folder: Path) -> str:
    """Shell commands that mount the private directories; run them on the machine at each boot."""
    shutil.rmtree(folder / "run", ignore_errors=True)
    for directory in (folder / "run", folder.parent / "shared"):
        directory.mkdir(exist_ok=True)
    return " && ".join(map(shlex.join, _mounts(folder)))


def _mounts(folder: Path) -> Iterator[list[str]]:
    for name in PRIVATE:
        upper, work = (folder / "disk" / kind / name for kind in ("files", "work"))
        work.mkdir(parents=True, exist_ok=True)
        options = f"lowerdir=/{name},upperdir={upper},workdir={work}"
        if os.path.isdir(f"/{name}"):
            yield ["mount", "-n", "-t", "overlay", "overlay", "-o", options, f"/{name}"]
    yield ["mkdir", "-p", "/run/lock", "/run/clussvc"]
    yield ["install", "-d", "-m", "1777", "/run/postgresql"]
    yield ["mount", "-n", "--bind", str(folder / "run"), "/run/clussvc"]
    yield ["mount", "-n", "--bind", str(folder.parent / "shared"), SHARED]
