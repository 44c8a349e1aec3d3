"""Differences between Linux distributions: the names of packages, users and units, and the paths of programs.

Callers use Debian's names, and this module translates them. An unknown distribution gets Debian's names. Programs are
searched for in the directories of all distributions, because third-party packages bring their own layout.
"""

from __future__ import annotations

import platform
import re
from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from pathlib import Path
from typing import Final

ROOT: Final = Path("/")


class Family(Enum):
    """A group of distributions that share their names. RHEL includes its rebuilds and CentOS Stream."""

    DEBIAN = "debian"
    UBUNTU = "ubuntu"
    RHEL = "rhel"
    FEDORA = "fedora"
    SUSE = "suse"
    UNKNOWN = "unknown"


_FAMILIES: Final[Mapping[str, Family]] = {
    **{each.value: each for each in Family},
    **dict.fromkeys(("centos", "rocky", "almalinux", "ol"), Family.RHEL),
    **dict.fromkeys(("sles", "opensuse"), Family.SUSE),
}
_COLUMNS: Final = (Family.RHEL, Family.FEDORA, Family.SUSE)
_PACKAGES: Final[Mapping[str, tuple[str, str, str]]] = {
    "bind9-dnsutils": ("bind-utils", "bind-utils", "bind-utils"),
    "cryptsetup-bin": ("cryptsetup", "cryptsetup", "cryptsetup"),
    "dmsetup": ("device-mapper", "device-mapper", "device-mapper"),
    "fence-agents": ("fence-agents-all", "fence-agents-all", "fence-agents-all"),
    "iproute2": ("iproute", "iproute", "iproute2"),
    "kea-dhcp4-server": ("kea", "kea", "kea"),
    "krb5-user": ("krb5-workstation", "krb5-workstation", "krb5-client"),
    # SUSE names the library's package after its soname, which differs by release. The utilities depend on it.
    "libiscsi7": ("libiscsi", "libiscsi", "libiscsi-utils"),
    "libnss-winbind": ("samba-winbind-modules", "samba-winbind-modules", "samba-winbind-libs"),
    "libpq5": ("libpq", "libpq", "libpq5"),
    "mariadb-backup": ("mariadb-backup", "mariadb-backup", "mariadb"),
    "mariadb-client": ("mariadb", "mariadb", "mariadb-client"),
    "mariadb-server": ("mariadb-server", "mariadb-server", "mariadb"),
    "nfs-kernel-server": ("nfs-utils", "nfs-utils", "nfs-kernel-server"),
    "postgresql": ("postgresql-server", "postgresql-server", "postgresql-server"),
    "postgresql-client": ("postgresql", "postgresql", "postgresql"),
    "qemu-system": ("qemu-kvm", "qemu-kvm", "qemu"),
    "redis-server": ("redis", "redis", "redis"),
    "samba": ("samba samba-common-tools", "samba samba-common-tools", "samba samba-client"),
    "samba-vfs-modules": ("samba", "samba", "samba"),
    "tzdata": ("tzdata", "tzdata", "timezone"),
    "valkey-server": ("valkey", "valkey", "valkey"),
    "winbind": ("samba-winbind samba-winbind-clients", "samba-winbind samba-winbind-clients", "samba-winbind"),
}
"""The packages that replace a Debian package in the families of ``_COLUMNS``. Other packages have one name."""
_AGENTS: Final = ("fence-agents", "resource-agents")
"""Ubuntu splits each of these packages in two, and RHEL and SLES ship them in an add-on."""
_SUSE_EMULATORS: Final[Mapping[str, str]] = {"x86_64": "qemu-x86", "aarch64": "qemu-arm"}
_VALKEY_SINCE: Final[Mapping[Family, tuple[int, ...]]] = {Family.RHEL: (10,), Family.FEDORA: (), Family.SUSE: (15, 7)}
"""The release from which Valkey is suggested in place of Redis."""
_RHEL_REPOSITORIES: Final[Mapping[str, str]] = {
    **dict.fromkeys(_AGENTS, "the High Availability repository"),
    "mosquitto": "EPEL",
    "nfs-ganesha-vfs": "the CentOS Storage SIG",
    "pgbackrest": "EPEL or the PostgreSQL project's repository",
    "rabbitmq-server": "RabbitMQ's repository",
    "restic": "EPEL",
}
_UNITS: Final[Mapping[str, tuple[str, str, str]]] = {
    "kea-dhcp4-server": ("kea-dhcp4", "kea-dhcp4", "kea-dhcp4"),
    "redis-server": ("redis", "redis", "redis@default"),
    "smbd": ("smb", "smb", "smb"),
    "valkey-server": ("valkey", "valkey", "valkey@default"),
}
_USERS: Final[Mapping[str, tuple[str, str, str]]] = {
    "_kea": ("kea", "kea", "keadhcp"),
    "www-data": ("apache", "apache", "wwwrun"),
}
_INSTALLERS: Final = ("dnf install", "dnf install", "zypper install")


@dataclass(frozen=True, slots=True, kw_only=True)
class Distribution:
    """The distribution that is installed below ``root``."""

    family: Family
    name: str = "Linux"
    """The name for people, such as "Debian GNU/Linux 12 (bookworm)"."""
    version: str = ""
    root: Path = ROOT

    def package(self, name: str) -> str:
        """Translate the name of a Debian package. If it takes several packages, they are separated by spaces."""
        if self.family is Family.UBUNTU and name in _AGENTS:
            return f"{name}-base {name}-extra"
        if self.family is Family.SUSE and name == "fence-agents" and self.release < (16,):
            return name
        if self.family is Family.SUSE and name == "qemu-system" and platform.machine() in _SUSE_EMULATORS:
            return f"qemu {_SUSE_EMULATORS[platform.machine()]}"
        return self._translate(_PACKAGES, name)

    def package_hint(self, name: str) -> str:
        """Translate a Debian package for a message, and name its repository if that is not enabled by default."""
        text, repository = " and ".join(self.package(name).split()), ""
        if self.family is Family.RHEL and name.startswith("mariadb-") and self.release < (10,):
            repository = "the module stream mariadb:10.11"
        elif self.family is Family.RHEL:
            repository = "EPEL" if text == "kea" and self.release < (10,) else _RHEL_REPOSITORIES.get(name, "")
        elif name in _AGENTS and self.name.startswith("SUSE Linux Enterprise"):
            repository = "the High Availability extension"
        return f"{text} (from {repository})" if repository else text

    def install_command(self, *names: str) -> str:
        """Return the command that installs these Debian packages or their equivalents."""
        installer = _INSTALLERS[_COLUMNS.index(self.family)] if self.family in _COLUMNS else "apt-get install"
        return " ".join((installer, *map(self.package, names)))

    def unit(self, name: str) -> str:
        """Translate the name of a systemd service of Debian, without its suffix."""
        return self._translate(_UNITS, name)

    def user(self, name: str) -> str:
        """Translate the name of a system user of Debian."""
        return self._translate(_USERS, name)

    @property
    def release(self) -> tuple[int, ...]:
        """The numbers of the version."""
        return tuple(int(part) for part in re.findall(r"\d+", self.version))

    def _translate(self, table: Mapping[str, tuple[str, str, str]], name: str) -> str:
        if name == "redis-server" and self.family in _VALKEY_SINCE and self.release >= _VALKEY_SINCE[self.family]:
            name = "valkey-server"
        return table[name][_COLUMNS.index(self.family)] if name in table and self.family in _COLUMNS else name


def detect(root: Path | None = None) -> Distribution:
    """Identify the distribution from its os-release file. The result is not cached, since upgrades change it."""
    root = root or ROOT
    fields = _os_release(root)
    # ID_LIKE lists the closest relative first.
    names = f"{fields.get('ID', '')} {fields.get('ID_LIKE', '')}".split()
    return Distribution(
        family=next((_FAMILIES[each] for each in names if each in _FAMILIES), Family.UNKNOWN),
        name=fields.get("PRETTY_NAME", "Linux"),
        version=fields.get("VERSION_ID", ""),
        root=root,
    )


def package_hint(name: str, *, rhel: str = "", suse: str = "") -> str:
    """Return what to install on this machine in place of the Debian package ``name``, for use in a message.

    ``rhel``, which includes Fedora, and ``suse`` are its names there, for a package that this module does not know.
    """
    host = detect()
    return {Family.RHEL: rhel, Family.FEDORA: rhel, Family.SUSE: suse}.get(host.family) or host.package_hint(name)


def _os_release(root: Path) -> dict[str, str]:
    for path in (root / "etc/os-release", root / "usr/lib/os-release"):
        try:
            text = path.read_text("utf-8", errors="replace")
        except OSError:
            continue
        return {name: value.strip().strip("\"'") for name, value in re.findall(r"^(\w+)=(.*)$", text, re.MULTILINE)}
    return {}
