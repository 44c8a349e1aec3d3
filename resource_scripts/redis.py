"""Redis or Valkey at the group's address. Every write is synced to disk before it is acknowledged.

    Folder      the data directory
    ConfigFile  further settings; clients on other machines need one with 'requirepass'
    Program     redis-server, or valkey-server with User=valkey

Redis reads only its append-only file (AOF). A snapshot (dump.rdb) in a directory without an AOF is converted to one. A
relative path is resolved against the disk on which the resource depends.
"""

import contextlib
import glob
import os
import re
import shlex
import shutil
import socket
from pathlib import Path
from typing import Any

try:
    from clussvc.resources.types.needs import package_hint
except ImportError:  # Releases before 0.3.0 know only Debian's package names.
    package_hint = str  # type: ignore[assignment]

DEFAULTS = {"Folder": "redis", "Port": 6379, "ConfigFile": "", "Program": "redis-server", "User": "redis"}
KNOWN_PROPERTIES = tuple(DEFAULTS)
SUSPENDABLE = True  # It consists only of its processes.
FILES = {"dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir"}
STAMP = ".snapshot-at-offline"
END = "clussvc-end-of-check"
INCLUDES_MAX = 8


def check(values: Any) -> str:
    """Validate the properties."""
    port = str(values.get("Port", DEFAULTS["Port"]))
    if not (port.isdecimal() and 0 < int(port) < 65_536):
        return f"Port is {port!r}; it must be between 1 and 65535"
    return ""


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    program = values.get("Program", DEFAULTS["Program"])
    if not shutil.which(program):
        package = package_hint(program)
        remedy = ", and set Program=valkey-server and User=valkey" if "valkey" in package and "redis" in program else ""
        return f"there is no {program} on this node: install the package " + (
            "of that name" if package == program else package + remedy
        )
    path = str(values.get("ConfigFile", DEFAULTS["ConfigFile"]))
    if path.startswith(("/etc/", "/usr/")) and not os.path.exists(path):  # Other paths may be on the group's disk.
        return f"there is no file {path} on this node: copy it here, or correct ConfigFile"
    return ""


def _config_file(values: Any, trial: Any) -> Any:
    """Return the file to check, if any. While the resource is offline, its disk may not be mounted."""
    name = str(values.get("ConfigFile", DEFAULTS["ConfigFile"]))
    path = trial.path_on_disk(name) if name else None
    return path if path is not None and (trial.online or path.exists()) else None


def check_config(values: Any, trial: Any) -> str:
    """Have Redis parse the configuration. It has no test mode, so an unknown last directive keeps it from starting."""
    if (path := _config_file(values, trial)) is None:
        return ""
    program, user = (str(values.get(name, DEFAULTS[name])) for name in ("Program", "User"))
    # Redis 8 reports unknown directives only after it has begun to start, so it must touch no file of the real server.
    isolated = ["--daemonize", "no", "--logfile", "", "--pidfile", "", "--port", "0", "--cluster-enabled", "no"]
    output = trial.run([program, path, *isolated, f"--{END}", "1"], user=user, folder="/").output
    if unknown := [each for each in re.findall(r"# +>>> '([^\s']+)", output) if each != END]:
        return f"Redis rejects ConfigFile: it does not know {', '.join(unknown)}"
    if END in output or (not trial.online and "No such file" in output):
        return ""
    # The line itself may hold a password.
    said = [line.split()[1] if line.startswith(">>> ") else line for line in output.splitlines()]
    return f"Redis rejects ConfigFile: {' '.join(said)}"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start the server, and wait until it has loaded its data."""
    folder = resource.folder_on_disk(resource.Folder, resource.User)
    _protect_snapshot(resource, folder)
    settings = [resource.path_on_disk(resource.ConfigFile)] if resource.ConfigFile else []
    settings += ["--bind", resource.address_of_group(), "--port", resource.Port, "--daemonize", "no", "--logfile", ""]
    settings += ["--dir", folder, "--pidfile", ""]
    settings += ["--appendonly", "yes", "--appendfsync", "always"]
    resource.start_process([resource.Program, *settings], user=resource.User)
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource: Any) -> None:
    """Stop cleanly, so that the server saves its data."""
    resource.stop_processes(resource.pending_timeout_ms * 3 // 4)
    with contextlib.suppress(OSError):  # Without the stamp, the next start only makes a backup link.
        folder = resource.path_on_disk(resource.Folder)
        (folder / STAMP).symlink_to(_identity(folder / _file_names(resource)["dbfilename"]))


def _protect_snapshot(resource: Any, folder: Path) -> None:
    """Convert or preserve a snapshot, which Redis would ignore and later overwrite while an AOF is enabled."""
    names = _file_names(resource)
    snapshot, aof = folder / names["dbfilename"], folder / names["appendfilename"]
    stamp = os.readlink(folder / STAMP) if (folder / STAMP).is_symlink() else None
    if not (aof.exists() or any((folder / names["appenddirname"]).glob("*"))):
        others = sorted(each.name for each in folder.glob("*.rdb") if not each.name.startswith("temp-"))
        if snapshot.exists():
            # A snapshot is a valid AOF that consists only of an RDB preamble.
            copy = 'cp --reflink=auto "$1" "$2.new" && sync "$2.new" && mv "$2.new" "$2" && sync .'
            argv = ["sh", "-c", copy, "sh", snapshot, aof]
            done = resource.run(argv, user=resource.User, folder=folder, limit_ms=resource.pending_timeout_ms)
            if done.status:
                raise RuntimeError(f"{snapshot} cannot be converted to an append-only file: {done.output}")
            resource.report_event(f"the snapshot {snapshot} was converted to an append-only file")
        elif others:
            raise RuntimeError(f"Redis would not load {folder / others[0]}: rename it to {snapshot.name}, or remove it")
    elif snapshot.exists() and stamp is None:
        with contextlib.suppress(OSError):  # After a crash it is unknown what wrote the snapshot.
            Path(f"{snapshot}.previous").unlink(missing_ok=True)
            os.link(snapshot, f"{snapshot}.previous")
    elif snapshot.exists() and stamp != _identity(snapshot):
        kept = snapshot.rename(f"{snapshot}.ignored-{snapshot.stat().st_ctime_ns}")
        resource.raise_warning(
            "snapshot",
            f"{snapshot} was changed while the resource was offline, but Redis loads only its append-only file. It is"
            f" kept as {kept.name}. To load it, take the resource offline, rename it back, and move"
            f" {names['appenddirname']} and {aof.name} away",
        )
    (folder / STAMP).unlink(missing_ok=True)


def _identity(snapshot: Path) -> str:
    return f"{snapshot.stat().st_size}-{snapshot.stat().st_mtime_ns}" if snapshot.exists() else "none"


def _file_names(resource: Any) -> dict[str, str]:
    return FILES | (_read_names(resource.path_on_disk(resource.ConfigFile)) if resource.ConfigFile else {})


def _read_names(path: Path, depth: int = 0) -> dict[str, str]:
    """Return the names of data files that a configuration file sets, also through 'include'."""
    found = {}
    for line in path.read_text(errors="replace").splitlines():
        directive = "".join(line.lower().split()[:1])
        if directive in FILES:
            found[directive] = shlex.split(line)[-1]
        elif directive == "include" and depth < INCLUDES_MAX:
            for included in sorted(glob.glob(shlex.split(line)[-1])):
                found |= _read_names(Path(included), depth + 1)
    return found


def is_alive(resource: Any) -> bool:
    """Check that the server replies to PING. A request for a password counts as a reply."""
    with socket.create_connection((resource.address_of_group(), int(resource.Port)), 10) as connection:
        connection.sendall(b"PING\r\n")
        answer = connection.recv(300).decode(errors="replace")
    if answer.startswith(("-MISCONF", "-ERR max number of clients")):  # A restart would not help.
        resource.raise_warning("refuses", f"it answers {answer.strip()!r}")
    elif answer.startswith("-DENIED"):  # This is Redis's protected mode.
        remedy = "set ConfigFile to a file with 'requirepass PASSWORD', and restart the resource"
        resource.raise_warning("refuses", f"Redis refuses all clients because it has no password; {remedy}")
    elif answer.startswith(("+PONG", "-NOAUTH", "-NOPERM")):
        resource.clear_warning("refuses")
    else:
        raise RuntimeError(f"it answers {answer.strip()!r}")
    return True


looks_alive = is_alive
