"""Debian packages for machines that have no network. The host downloads them, without changing its own apt state."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from pathlib import Path

from tests.systemd.packages.network import Host

MIRROR = os.environ.get("CLUSSVC_MIRROR", "http://deb.debian.org/debian")


class Archive:
    """The packages of one Debian release. A machine that installs from it must see ``directory`` at the same path."""

    def __init__(self, directory: Path, release: str, architecture: str = "amd64") -> None:
        self.directory = directory = directory / f"apt-{release}-{architecture}"
        for name in ("lists/partial", "archives/partial"):
            (directory / name).mkdir(parents=True, exist_ok=True)
        (directory / "sources.list").write_text(f"deb {MIRROR} {release} main\n")
        settings = {
            "APT::Architecture": architecture,
            "APT::Architectures": architecture,
            "APT::Sandbox::User": "root",
            "Acquire::Languages": "none",
            "Dir::Cache": directory,
            "Dir::Etc::sourcelist": directory / "sources.list",
            "Dir::Etc::sourceparts": "-",
            "Dir::State::lists": directory / "lists",
            "Dpkg::Options::": "--force-confold",
        }
        self._apt = ["apt-get", "-qq", "--no-install-recommends", *(f"-o{n}={v}" for n, v in settings.items())]
        subprocess.run([*self._apt, "update"], check=True)

    def run_on(self, machine: Host, *arguments: str) -> str:
        """Run apt-get on a machine."""
        listing = machine.sh(shlex.join([*self._apt, "--print-uris", *arguments]))
        if names := re.findall(r"^'\S+' ([^_]+)_", listing, re.MULTILINE):
            download = [*self._apt, f"-oDir::State::status={os.devnull}", "download", *names]
            subprocess.run(download, cwd=self.directory / "archives", check=True)
        return machine.sh(f"DEBIAN_FRONTEND=noninteractive {shlex.join([*self._apt, '--no-download', *arguments])}")

    def unpack(self, *packages: str) -> Path:
        """Return a directory with the files of these packages and their dependencies."""
        empty = [f"-oDir::State::status={os.devnull}", f"-oDir::State::extended_states={self.directory}/states"]
        subprocess.run(
            [*self._apt, *empty, "-oDebug::NoLocking=1", "--download-only", "install", *packages], check=True
        )
        for file in self.directory.glob("archives/*.deb"):
            subprocess.run(["dpkg-deb", "--extract", file, self.directory / "root"], check=True)
        return self.directory / "root"
