"""Gathers the facts for host validation. Nothing is changed, no device is opened, and no packet is sent."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor

from clussvc.diagnostics.validate.host.facts import Confinement, HostFacts, Needs, Platform, Restarts, Unit
from clussvc.diagnostics.validate.host.system import DEFAULT_WATCHDOG, units_to_query
from clussvc.system.host.networking import read_firewall, read_interfaces
from clussvc.system.host.reading import HostReader
from clussvc.system.host.restarts import TIMERS, read_restarts

_SYSTEMD = "/run/systemd/system"


def inspect_host(host: HostReader, needs: Needs, *, generation_id: bool) -> HostFacts:
    """Return the facts. At most four programs run one after another, which bounds the time. Raises OSError."""
    with ThreadPoolExecutor(3, "host") as pool:
        firewall, interfaces = pool.submit(read_firewall, host), pool.submit(read_interfaces, host)
        platform = pool.submit(read_platform, host, needs.watchdog or DEFAULT_WATCHDOG, generation_id=generation_id)
        units = read_units(host, [*units_to_query(needs), *TIMERS])
        return HostFacts(
            units=units,
            restarts=Restarts() if units is None else read_restarts(host, units),
            confinement=read_confinement(host),
            firewall=firewall.result(),
            interfaces=interfaces.result(),
            platform=platform.result(),
            missing_programs=tuple(program for program in needs.packages if not shutil.which(program)),
            kernel_settings=read_kernel_settings(host, needs.kernel_settings),
            failures=tuple(sorted(host.failures)),
        )


def read_kernel_settings(host: HostReader, names: Iterable[str]) -> dict[str, int]:
    """Return those of the settings that exist and are numbers, by their names for sysctl."""
    texts = {name: host.text(f"/proc/sys/{name.replace('.', '/')}").strip() for name in names}
    return {name: int(text) for name, text in texts.items() if text.isdecimal()}


def read_units(host: HostReader, names: Sequence[str]) -> dict[str, Unit] | None:
    """Return those of the units that are installed, or None if systemd cannot be queried."""
    names, fields = list(dict.fromkeys(names)), "--property=Id,LoadState,ActiveState,UnitFileState,WantedBy"
    output = host.run("systemctl", "show", fields, "--", *names) if host.exists(_SYSTEMD) else None
    if output is None or len(blocks := output.strip().split("\n\n")) != len(names):
        return None
    found = {}
    for name, block in zip(names, blocks, strict=True):
        values = dict(line.partition("=")[::2] for line in block.splitlines())
        state = values.get("UnitFileState")
        if values.get("LoadState") != "not-found":
            found[name] = Unit(
                name=values.get("Id", name),
                # The unit of an init script is generated, and is wanted by a target if the script is enabled.
                enabled=state == "enabled" or (state == "generated" and ".target" in values.get("WantedBy", "")),
                masked=values.get("LoadState") == "masked",
                active=values.get("ActiveState") == "active",
            )
    return found


def read_confinement(host: HostReader) -> Confinement:
    """Return the state of SELinux and AppArmor."""
    profiles = host.text("/sys/kernel/security/apparmor/profiles").splitlines()
    return Confinement(
        selinux={"1": "enforcing", "0": "permissive"}.get(host.text("/sys/fs/selinux/enforce"), ""),
        apparmor=host.text("/sys/module/apparmor/parameters/enabled") == "Y",
        enforced=tuple(each.removesuffix(" (enforce)") for each in profiles if each.endswith(" (enforce)")),
        own_label=host.text("/proc/self/attr/apparmor/current") or host.text("/proc/self/attr/current"),
    )


def read_platform(host: HostReader, watchdog: str, *, generation_id: bool) -> Platform:
    """Return the hypervisor and the state of the watchdog. Opening the device would arm it, so it is only looked up."""
    hypervisor, container = (host.run("systemd-detect-virt", each, accepted=(0, 1)) for each in ("--vm", "--container"))
    output = None
    if host.exists(_SYSTEMD) and host.exists(watchdog):
        output = host.run("systemctl", "show", "--property=RuntimeWatchdogUSec,WatchdogDevice")
    manager = dict(line.partition("=")[::2] for line in (output or "").splitlines())
    feeds = manager.get("RuntimeWatchdogUSec", "0") not in ("0", "")
    return Platform(
        hypervisor=hypervisor.strip().removeprefix("none") if hypervisor else None,
        container=(container or "").strip().removeprefix("none"),
        generation_id=generation_id,
        watchdog=host.exists(watchdog),
        systemd_watchdog=(manager.get("WatchdogDevice") or DEFAULT_WATCHDOG) if feeds else "",
    )
