"""The inputs of host validation: what the cluster needs from a machine, and what was found on it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from clussvc.state.hooks.results import HostServer

OWN_UNIT: Final = "clussvc.service"


@dataclass(frozen=True, slots=True, kw_only=True)
class Port:
    """A port at which a machine must accept traffic."""

    protocol: str
    number: int
    purpose: str
    address: str
    """The destination address."""
    sources: tuple[str, ...] = ()
    """The addresses of the senders; empty if they are not known."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Needs:
    """What the cluster needs from one machine."""

    ports: tuple[Port, ...] = ()
    floating: tuple[str, ...] = ()
    """Addresses in the subnets to whose interfaces the cluster adds floating addresses."""
    units: Mapping[str, str] = field(default_factory=dict)
    """The systemd units that the cluster starts, each with the name of its resource."""
    servers: Mapping[str, HostServer] = field(default_factory=dict)
    """The servers that the cluster runs without systemd, by the names of their resources. Their paths are absolute."""
    packages: Mapping[str, str] = field(default_factory=dict)
    kernel_settings: Mapping[str, int] = field(default_factory=dict)
    unknown: tuple[str, ...] = ()
    """Why the needs of some types are missing."""
    is_node: bool = True
    """False for a machine that is about to become a node."""
    watchdog: str = ""
    """The watchdog device in ``self_fence``, if there is one."""
    fenced: bool = False
    """Whether the node has a fence device or any self-fencing method."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Interface:
    """A network interface."""

    name: str
    index: int
    subnets: tuple[str, ...] = ()
    manager: str = ""
    """``systemd-networkd``, ``NetworkManager`` or empty."""
    network_file: str = ""
    """The name of the interface's ``.network`` file."""
    keep_configuration: str = ""
    """The effective ``KeepConfiguration`` of that file and its drop-ins."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Firewall:
    """The packet filter rules in the kernel."""

    nftables: tuple[Mapping[str, Any], ...] = ()
    """The objects of ``nft --json list ruleset``."""
    iptables: Mapping[int, str] = field(default_factory=dict)
    """The output of ``iptables-save`` by IP version."""
    readable: bool = True
    """False if none of these programs is installed, or if the service may not use them."""
    lacks_nft: bool = False
    """True if firewalld runs although ``nft`` is missing. iptables does not show its rules."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Confinement:
    """The state of the Linux security modules."""

    selinux: str = ""
    """``enforcing``, ``permissive`` or empty."""
    apparmor: bool = False
    enforced: tuple[str, ...] = ()
    """The names of the AppArmor profiles in enforce mode."""
    own_label: str = ""
    """The SELinux context or AppArmor profile of this process."""
    missing_rules: Mapping[str, str] = field(default_factory=dict)
    """The programs whose AppArmor profiles deny files of their resources, each with the remedy."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Restarts:
    """What package upgrades restart without being asked."""

    needrestart: str = ""
    """The restart mode: ``a`` (automatic), ``i`` (interactive), ``l`` (list), or empty if it is not installed."""
    exempt: tuple[str, ...] = ()
    """Regular expressions for the units that needrestart does not restart."""
    rebooters: tuple[str, ...] = ()
    """The updaters that reboot the machine: ``unattended-upgrades`` and ``dnf-automatic``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unit:
    """An installed systemd unit."""

    name: str
    """The unit's real name, also if it was queried by an alias."""
    enabled: bool = False
    masked: bool = False
    active: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Platform:
    """The machine below the operating system."""

    hypervisor: str | None = None
    """The name that ``systemd-detect-virt`` uses; empty for a physical machine, and None if it is unknown."""
    container: str = ""
    generation_id: bool = False
    watchdog: bool = False
    """Whether the device of ``Needs.watchdog``, or else the default device, exists."""
    systemd_watchdog: str = ""
    """The watchdog device that systemd is configured to feed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class HostFacts:
    """Everything that was found on one machine."""

    interfaces: tuple[Interface, ...] = ()
    firewall: Firewall = Firewall()
    confinement: Confinement = Confinement()
    restarts: Restarts = Restarts()
    platform: Platform = Platform()
    units: Mapping[str, Unit] | None = None
    """The installed units by the name that was queried; None if systemd does not run the machine or did not reply."""
    missing_programs: tuple[str, ...] = ()
    """Those of ``Needs.packages`` that are not installed."""
    kernel_settings: Mapping[str, int] = field(default_factory=dict)
    """The values of those in ``Needs.kernel_settings`` that the kernel has."""
    failures: tuple[str, ...] = ()
    """The programs that failed or timed out, with the reason. Their facts are missing."""

    def has_failed(self, *programs: str) -> bool:
        """Return whether one of these programs failed, so that the absence of its facts proves nothing."""
        return any(failure.split()[0].strip("'") in programs for failure in self.failures)
