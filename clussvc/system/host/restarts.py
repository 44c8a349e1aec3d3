"""Facts about the programs that restart services or reboot the machine after package upgrades."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.diagnostics.validate.host.facts import Restarts, Unit
from clussvc.system.host.reading import HostReader, ini_value

_APT_TIMER: Final = "apt-daily-upgrade.timer"
_DNF_INSTALL_TIMER: Final = "dnf-automatic-install.timer"
_DNF_TIMERS: Final = ("dnf-automatic.timer", "dnf5-automatic.timer")
TIMERS: Final = (_APT_TIMER, _DNF_INSTALL_TIMER, *_DNF_TIMERS)

_MODE: Final = re.compile(r"""\$nrconf\{['"]?restart['"]?\}\s*=\s*(?:['"]|q\()(\w)""")
_OVERRIDE: Final = re.compile(r"\bqr?[(/](.+?)[)/]\s*(?:=>|\}\s*=)\s*([01])")
_BLACKLIST: Final = re.compile(r"blacklist_rc\b[^;]*")


def read_restarts(host: HostReader, units: Mapping[str, Unit]) -> Restarts:
    """Return the settings of needrestart and the automatic updaters. ``units`` must cover ``TIMERS``."""
    timers = {name for name in TIMERS if name in units and (units[name].enabled or units[name].active)}
    reboots = {
        "unattended-upgrades": _APT_TIMER in timers and _apt_reboots(host),
        "dnf-automatic": _dnf_reboots(host, timers),
    }
    mode, exempt = _needrestart(host) if host.exists("/usr/sbin/needrestart") else ("", ())
    return Restarts(needrestart=mode, exempt=exempt, rebooters=tuple(name for name, does in reboots.items() if does))


def _needrestart(host: HostReader) -> tuple[str, tuple[str, ...]]:
    """Return the restart mode and the exemptions. The files are Perl; they are searched, and never executed."""
    files = [host.text("/etc/needrestart/needrestart.conf"), *host.drop_ins("/etc/needrestart/conf.d")]
    code = re.sub(r"(?m)(^|\s)#.*", "", "\n".join(files))
    # Ubuntu's hook selects a mode in which the default is to restart without asking.
    default = (
        "a" if re.search(r"(?m)^[^#/]*Post-Invoke.* -m u\b", host.text("/etc/apt/apt.conf.d/99needrestart")) else "i"
    )
    exempt = [pattern for pattern, restarts in dict(_OVERRIDE.findall(code)).items() if restarts == "0"]
    exempt += re.findall(r"\bqr?[(/](.+?)[)/]\s*(?:[,\])]|$)", "\n".join(_BLACKLIST.findall(code)), re.MULTILINE)
    return [default, *_MODE.findall(code)][-1], tuple(exempt)


def _apt_reboots(host: HostReader) -> bool:
    if not host.exists("/usr/bin/unattended-upgrade"):
        return False
    options = ("REBOOT", "Unattended-Upgrade::Automatic-Reboot/b", "DAYS", "APT::Periodic::Unattended-Upgrade")
    output = host.run("apt-config", "shell", *options, "PERIODIC", "APT::Periodic::Enable") or ""
    values = dict(re.findall(r"(\w+)='(.*)'", output))
    return values.get("REBOOT") == "true" and "0" not in (values.get("DAYS", "0"), values.get("PERIODIC"))


def _dnf_reboots(host: HostReader, timers: set[str]) -> bool:
    settings = [host.text("/etc/dnf/automatic.conf")]
    applies = ini_value(settings, "commands", "apply_updates") in ("yes", "true", "on", "1")
    installs = _DNF_INSTALL_TIMER in timers or (applies and not timers.isdisjoint(_DNF_TIMERS))
    return installs and ini_value(settings, "commands", "reboot") in ("when-changed", "when-needed")
