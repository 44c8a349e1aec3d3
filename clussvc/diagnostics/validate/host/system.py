"""Findings about a machine's security modules, automatic restarts, boot services, hypervisor and watchdog."""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Iterator
from typing import Final

from clussvc.diagnostics.validate.host.facts import OWN_UNIT, HostFacts, Needs
from clussvc.model.problems import Problem, Subject

WATCHDOG_DAEMONS: Final = ("watchdog.service", "wd_keepalive.service", "sbd.service", "watchdog-mux.service")
DEFAULT_WATCHDOG: Final = "/dev/watchdog"
_NO_REBOOT: Final = {
    "unattended-upgrades": 'Set Unattended-Upgrade::Automatic-Reboot "false" in /etc/apt/apt.conf.d',
    "dnf-automatic": "Set reboot = never in /etc/dnf/automatic.conf",
}


def units_to_query(needs: Needs) -> list[str]:
    """Return the units whose state the findings depend on."""
    packaged = (unit for server in needs.servers.values() for unit in server.units)
    return list(dict.fromkeys((OWN_UNIT, *WATCHDOG_DAEMONS, *packaged, *_with_sockets(needs))))


def _with_sockets(needs: Needs) -> dict[str, str]:
    """Return the cluster's units and the socket units that would start them, each with the name of its resource."""
    sockets = {re.sub(r"\.service$", ".socket", unit): resource for unit, resource in needs.units.items()}
    return {**sockets, **needs.units}


def confinement_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report on SELinux and AppArmor."""
    found, security = facts.confinement, Subject("security", "node", "")
    if found.selinux == "enforcing" and "unconfined" not in found.own_label:
        text = f"SELinux confines clussvc as {found.own_label}, and no policy for clussvc is included."
        remedy = "Run it as unconfined_service_t. To see what was denied, run: ausearch -m avc -ts boot"
        if ":initrc_t" in found.own_label:
            # The reference policy, which Debian uses, has no unconfined_service_t.
            setting = "SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0"
            remedy = f"Set {setting} in its unit, drain the node, and run: systemctl restart clussvc"
        yield security.warning("confinement", text, remedy)
    elif found.selinux == "enforcing":
        remedy = "If a resource is denied access, run: ausearch -m avc -ts recent"
        yield security.passed("confinement", "SELinux is enforcing, and clussvc runs unconfined.", remedy)
    elif found.selinux:
        yield security.passed("confinement", "SELinux is permissive.")
    elif not found.apparmor:
        yield security.passed("confinement", "Neither AppArmor nor SELinux is active.")
    elif found.own_label.endswith("(enforce)"):
        text = f"AppArmor confines clussvc, and with it all resources, by the profile {found.own_label}."
        yield security.warning(
            "confinement", text, "Run it unconfined. To see what was denied, run: journalctl -k -g DENIED"
        )
    elif found.missing_rules:
        for program, remedy in found.missing_rules.items():
            text = f"AppArmor denies {program} access to the files of its resources."
            yield security.warning("confinement", text, f"To allow it, {remedy}")
    else:
        programs = {each.rpartition("/")[2] for each in found.enforced}
        if confined := {server.name: None for server in needs.servers.values() if programs & set(server.programs)}:
            text = f"AppArmor enforces profiles for {', '.join(confined)}."
            yield security.passed("confinement", text, "If a server is denied access, run: journalctl -k -g DENIED")
        else:
            yield security.passed("confinement", "AppArmor is active, and does not confine clussvc.")


def restart_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report package upgrades that restart the cluster's services or reboot the machine."""
    found, restarts = facts.restarts, Subject("restarts", "node", "")
    if facts.units is None:
        return
    managed = (facts.units[each].name for each in needs.units if each in facts.units and each.endswith(".service"))
    exposed = [each for each in (OWN_UNIT, *managed) if not _is_exempt(each, found.exempt)]
    restarted = exposed if found.needrestart in ("a", "i") else []
    if restarted:
        verb = "restarts" if found.needrestart == "a" else "offers to restart"
        text = f"needrestart {verb} {', '.join(restarted)} after library upgrades, which interrupts clustered services."
        lines = shlex.join(f"$nrconf{{override_rc}}{{q(^{re.escape(each)}$)}} = 0;" for each in restarted)
        yield restarts.warning(
            "automatic-restart", text, f"Run: printf '%s\\n' {lines} >>/etc/needrestart/conf.d/clussvc-local.conf"
        )
    for name in found.rebooters:
        text = f"{name} reboots the machine after upgrades, so several nodes may be down at the same time."
        yield restarts.warning("automatic-reboot", text, f"{_NO_REBOOT[name]}, and reboot one drained node at a time.")
    if not restarted and not found.rebooters and not facts.has_failed("apt-config"):
        yield restarts.passed("automatic-restart", "No automatic restart or reboot after package upgrades was found.")


def _is_exempt(unit: str, patterns: tuple[str, ...]) -> bool:
    for pattern in patterns:
        with contextlib.suppress(re.error):
            if re.search(pattern, unit):
                return True
    return False


def boot_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report whether the cluster service starts at boot, and whether anything that it manages does."""
    if (units := facts.units) is None:
        return
    boot = Subject("boot", "node", "")
    found, own = [], units.get(OWN_UNIT)
    if own is None:
        remedy = "Install the clussvc package, or copy packaging/clussvc.service to /etc/systemd/system."
        found.append((f"{OWN_UNIT} is not installed, so the node does not start at boot.", remedy))
    elif own.masked:
        found.append((f"{OWN_UNIT} is masked.", "Run: systemctl unmask clussvc && systemctl enable clussvc"))
    elif needs.is_node and not own.enabled:
        text = f"{OWN_UNIT} is not enabled, so the node does not rejoin after a reboot."
        found.append((text, "Run: systemctl enable clussvc"))
    enabled = {name: unit.name for name, unit in units.items() if unit.enabled}
    managed = {enabled[name]: resource for name, resource in _with_sockets(needs).items() if name in enabled}
    for unit, resource in managed.items():
        text = f"{unit} starts at boot, outside the control of the resource {resource}."
        found.append((text, f"Run: systemctl disable {shlex.quote(unit)}"))
    for units_of_server, resource in {server.units: name for name, server in needs.servers.items()}.items():
        for unit in sorted({enabled[each] for each in units_of_server if each in enabled} - managed.keys()):
            text = f"{unit} starts at boot, and may take the port of the resource {resource}."
            found.append((text, f"Unless the machine needs a server of its own, run: systemctl disable --now {unit}"))
    yield from (boot.warning("boot-units", text, remedy) for text, remedy in found)
    if needs.is_node and not found:
        yield boot.passed("boot-units", "clussvc starts at boot, and the services that it manages do not.")


def requirement_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report the programs and kernel settings that resource types need, and the types whose needs are unknown."""
    machine = Subject("system", "node", "")
    for program in facts.missing_programs:
        remedy = f"Install the package {needs.packages[program]}."
        yield machine.warning("host-requirement", f"The program {program} is not installed", remedy)
    for name, value in facts.kernel_settings.items():
        if value < (needed := needs.kernel_settings[name]):
            remedy = f"Add '{name} = {needed}' to a file in /etc/sysctl.d, and run: sysctl --system"
            yield machine.warning("host-requirement", f"{name} is {value}, but a resource needs {needed}", remedy)
    for reason in needs.unknown:
        remedy = "Install a version of its package that works."
        yield machine.warning("type-hook-failed", "The host checks are incomplete", remedy, cause=reason)


def hypervisor_findings(facts: HostFacts, _needs: Needs) -> Iterator[Problem]:
    """Report whether the node would notice that its machine was reverted to a snapshot."""
    found, hypervisor = facts.platform, Subject("hypervisor", "node", "")
    risk = "so a revert to a snapshot may go undetected and lose configuration changes"
    if found.generation_id:
        yield hypervisor.passed("generation-id", "The virtual machine has a VM generation ID.")
    elif found.container:
        yield hypervisor.passed("generation-id", f"The machine is a container ({found.container}).")
    elif found.hypervisor in ("kvm", "qemu"):
        remedy = (
            "Add one (libvirt: <genid/>; Proxmox: vmgenid) and load the module qemu_fw_cfg at boot. Without one, "
            "revert all nodes or none."
        )
        yield hypervisor.warning(
            "generation-id", f"The virtual machine ({found.hypervisor}) has no VM generation ID, {risk}.", remedy
        )
    elif found.hypervisor:
        text = f"clussvc cannot read a VM generation ID on this hypervisor ({found.hypervisor}), {risk}."
        yield hypervisor.warning(
            "generation-id", text, "Revert all nodes or none. Evict a node and add it again instead of reverting it."
        )
    elif found.hypervisor is not None:
        yield hypervisor.passed("generation-id", "No hypervisor was detected.")


def watchdog_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report whether a watchdog is available for self-fencing. That is a warning only if the node depends on one."""
    fencing = Subject("fencing", "node", "")
    device, units = needs.watchdog or DEFAULT_WATCHDOG, facts.units or {}
    daemons = [each for each in WATCHDOG_DAEMONS if each in units and units[each].active]
    if not facts.platform.watchdog:
        text = f"There is no watchdog at {device}."
        remedy = "Add a hardware or virtual watchdog, or run 'modprobe softdog'. A fence device also works."
    elif _first_name(facts.platform.systemd_watchdog) == _first_name(device):
        text = f"systemd holds the watchdog {device}, so the cluster cannot use it."
        remedy = "Set RuntimeWatchdogSec=0 in /etc/systemd/system.conf or its drop-in, and run: systemctl daemon-reexec"
    elif daemons and _first_name(device) == DEFAULT_WATCHDOG:
        text = f"{daemons[0]} is running and probably holds the watchdog {device}."
        remedy = (
            f"Unless other software depends on it, run: systemctl disable {daemons[0]}, and reboot the drained node."
        )
    else:
        hint = "" if needs.watchdog or needs.fenced else "To use it, run: cluster self-fence enable"
        yield fencing.passed("watchdog", f"The watchdog {device} is present.", hint)
        return
    if needs.fenced and not needs.watchdog:
        yield fencing.passed("watchdog", f"{text} The node is fenced by other means.")
    else:
        yield fencing.warning("watchdog", text, remedy)


def _first_name(device: str) -> str:
    """Return the same name for both device files of the first watchdog."""
    return DEFAULT_WATCHDOG if device == f"{DEFAULT_WATCHDOG}0" else device
