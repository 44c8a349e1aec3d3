"""Has Ganesha check a configuration, and finds the causes of failures in its log.

Ganesha has no option for a check, and only logs most mistakes. It is therefore started in an empty network namespace,
with exports that touch no file system. It reads its whole configuration, and exits because its address is missing.
"""

from __future__ import annotations

import platform
import re
import shutil
import sys
from dataclasses import replace
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.config_check import CANNOT_CHECK, Trial
from clussvc.resources.types.shares.nfs.export_ids import Export
from clussvc.resources.types.shares.nfs.ganesha_conf import Instance, render
from clussvc.resources.types.shares.nfs.properties import ServerProperties
from clussvc.system import without_ipv6

PROGRAM: Final = "ganesha.nfsd"
WITHOUT_BUS: Final = {"DBUS_SYSTEM_BUS_ADDRESS": "unix:path=/dev/null"}
"""Disables D-Bus, because all servers of the node would share one name on the system bus."""
WITHOUT_IPV6: Final = (sys.executable, "-I", "-S", without_ipv6.__file__)
ABSENT_ADDRESS: Final = "192.0.2.1"
IN_EMPTY_NETWORK: Final = (
    *("unshare", "--net", "sh", "-ec"),
    # Ganesha cannot parse an IPv4 address on a machine that has none.
    *('ip link set lo up; ip address add 192.0.2.2/32 dev lo; exec "$@"', "sh"),
)
_OPTIONAL: Final = ("Allow_Set_Io_Flusher_Fail", "Monitoring_Port")
"""The cluster's own parameters that only some builds know."""
_SUMMARIES: Final = re.compile(
    r"errors (found|in) block|Errors processing|errors while processing|is NULL", re.IGNORECASE
)


def check_settings(trial: Trial, properties: ServerProperties) -> list[str]:
    """Return Ganesha's objections to Settings and ShareSettings. Raises ClusterError(``cannot-check``)."""
    if not shutil.which(PROGRAM) or platform.machine() not in without_ipv6.SOCKET_CALLS:
        raise ClusterError(CANNOT_CHECK, f"{PROGRAM} cannot be started on this node for a check")
    folder = trial.folder
    instance = Instance(address=ABSENT_ADDRESS, identity="check", state=folder, run_directory=folder, backend="PSEUDO")
    exports = [Export(id=number, name=name, path=folder / name) for number, name in enumerate(properties.paths, 1)]
    checked = replace(properties, idmap_domain="", version4=True)
    configuration = render(instance, checked, exports, dict.fromkeys(properties.paths, ()))
    argv = [PROGRAM, "-F", "-L", str(folder / "log"), "-f", str(trial.write("ganesha.conf", configuration))]
    done = trial.run([*IN_EMPTY_NETWORK, *WITHOUT_IPV6, *argv, "-p", str(folder / "pid")], environment=WITHOUT_BUS)
    log = (folder / "log").read_text(errors="replace") if (folder / "log").exists() else ""
    lines, problems = configuration.splitlines(), []
    for number, text in re.findall(r"Config File \(.*?:(\d+)\): (.*)", log):
        line = lines[min(int(number), len(lines)) - 1].strip().rstrip(";")
        if not _SUMMARIES.search(text) and not any(name in text for name in _OPTIONAL):
            problems.append(f"Ganesha rejects '{line}': {text.strip()}; see ganesha-config(8)")
    if not problems and not re.search(r"Cannot bind|Error binding", log):
        if ":FATAL :" not in log or not re.search(r":(CONFIG|INIT|NFS STARTUP) :CRIT :", log):
            raise ClusterError(CANNOT_CHECK, f"{PROGRAM} did not start for a check: {done.output or last_error(log)}")
        return [f"Ganesha rejects the settings: {last_error(log)}"]
    return list(dict.fromkeys(problems))


def last_error(log: str) -> str:
    """Return the lines of Ganesha's log that explain a failure, without the backtrace or harmless D-Bus messages."""
    fatal = re.findall(r":(?:FATAL|DISP :MAJ) :(.*)", log)[-1:]
    causes = [each for each in re.findall(r":(?:FSAL|EXPORT|CONFIG) :CRIT :(.*)", log) if not _SUMMARIES.search(each)]
    return "; ".join([*causes[-3:], *fatal]) or "its log gives no reason"
