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

from cluster_cli.lab import cgroups

PRIVATE: Final = ("etc", "var", "srv", "mnt", "home", "usr/local")
SHARED: Final = "/srv/shared"
"""The same directory on all machines: for disk images, witness directories and files to copy."""
_IMAGE_STORE: Final = "/var/lib/containers"
"""podman's store. It is a plain directory that starts empty, because podman cannot put its overlays on an overlay."""
_WRITABLE: Final = ("var/lib", "var/log", "usr/local/bin", "srv/shared")
"""Directories that are created in advance: in a user namespace, an overlay cannot copy up those that the host's root
owns.
"""
_LINKS: Final = {
    "node.toml": "disk/files/etc/clussvc/node.toml",
    "data": "disk/files/var/lib/clussvc",
    "admin.sock": "run/admin.sock",
}
"""Symbolic links that give a node's files the same paths on the host as in a lab without private directories."""

_SYSTEMCTL: Final = """#!/bin/sh
# The lab has no systemd. This stand-in controls the unit clussvc; other units go to the real program.
case " $* " in
*" clussvc "* | *" clussvc.service "* | " daemon-reload ") exec {lab} systemctl {node} -- "$@" ;;
esac
exec /usr/bin/systemctl "$@"
"""


def hidden_by_overlay(path: Path) -> str:
    """Return the private directory that contains this path, or an empty string."""
    return next((f"/{name}" for name in PRIVATE if path.is_relative_to(f"/{name}")), "")


def lab_command(lab_directory: Path) -> str:
    """Return the shell command that controls the lab in this directory."""
    return shlex.join([sys.executable, "-m", "cluster_cli.lab.main", "--dir", str(lab_directory)])


def files_of(directory: Path) -> Path:
    """Return where the machine with this directory keeps its changes to the private directories."""
    return directory / "disk" / "files"


def prepare(directory: Path, name: str, hosts: Mapping[str, str]) -> None:
    """Create the initial files of a machine. ``hosts`` maps the names of all machines to their addresses."""
    files = files_of(directory)
    for each in (*PRIVATE, *_WRITABLE):
        (files / each).mkdir(parents=True, exist_ok=True)
    for link, target in _LINKS.items():
        (directory / link).symlink_to(target)
    lines = (f"{address} {host}\n" for host, address in {"localhost": "127.0.0.1", **hosts}.items())
    (files / "etc/hosts").write_text("".join(lines))
    (files / "etc/hostname").write_text(f"{name}\n")
    programs = files / "usr/local/bin"
    for program in ("clussvc", "cluster", "nlb"):
        (programs / program).symlink_to(Path(sys.executable).with_name(program))
    (programs / "wlbs").symlink_to("nlb")
    (programs / "systemctl").write_text(_SYSTEMCTL.format(lab=lab_command(directory.parent), node=name))
    (programs / "systemctl").chmod(0o755)


def boot_script(directory: Path) -> str:
    """Return the shell commands that mount the private directories. Run them on the machine at each boot."""
    shutil.rmtree(directory / "run", ignore_errors=True)
    for path in (directory / "run", directory / "disk" / "containers", directory.parent / "shared"):
        path.mkdir(parents=True, exist_ok=True)
    return " && ".join(map(shlex.join, _mounts(directory)))


def overlay_command(directory: Path, name: str) -> list[str]:
    """Return the command that makes one directory, such as ``etc``, private to the machine that runs it."""
    work = directory / "disk" / "work" / name
    work.mkdir(parents=True, exist_ok=True)
    options = f"lowerdir=/{name},upperdir={files_of(directory) / name},workdir={work}"
    return ["mount", "-n", "-t", "overlay", "overlay", "-o", options, f"/{name}"]


def _mounts(directory: Path) -> Iterator[list[str]]:
    for name in PRIVATE:
        if os.path.isdir(f"/{name}"):
            yield overlay_command(directory, name)
    yield ["mkdir", "-p", "/run/lock", "/run/clussvc", _IMAGE_STORE]
    yield ["install", "-d", "-m", "1777", "/run/postgresql"]
    yield ["mount", "-n", "--bind", str(directory / "run"), "/run/clussvc"]
    yield ["mount", "-n", "--bind", str(directory.parent / "shared"), SHARED]
    yield ["mount", "-n", "--bind", str(directory / "disk" / "containers"), _IMAGE_STORE]
    yield from cgroups.mount_commands()
