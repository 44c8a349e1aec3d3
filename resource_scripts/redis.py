"""Redis or Valkey at the group's address. Every write is synced to disk before it is acknowledged.

    Folder      the data directory
    ConfigFile  further settings; clients on other machines need one with 'requirepass'
    Program     redis-server, or valkey-server with User=valkey
    Password    for the health check, with Account if it is not 'default'; needed only if ConfigFile does not have it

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
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from clussvc.plugin.types import package_hint

DEFAULTS = {"Folder": "redis", "Port": 6379, "ConfigFile": "", "Program": "redis-server", "User": "redis"}
KNOWN_PROPERTIES = (*DEFAULTS, "Account", "Password")
SUSPENDABLE = True  # It consists only of its processes.
FILES = {"dbfilename": "dump.rdb", "appendfilename": "appendonly.aof", "appenddirname": "appendonlydir"}
STAMP = ".snapshot-at-offline"
END = "clussvc-end-of-check"
INCLUDES_MAX = 200
DURABLE = {"appendonly": "yes", "appendfsync": "always", "no-appendfsync-on-rewrite": "no"}
LOCKED_OUT = ("-NOAUTH", "-NOPERM", "-WRONGPASS")
protected: list[Path] = []
accepted: list[tuple[str, str]] = []
"""The account and password that worked last. ConfigFile may have been changed for the next start."""


def check(values: Any) -> str:
    """Validate the properties."""
    port = str(values.get("Port", DEFAULTS["Port"]))
    if not (port.isdecimal() and 0 < int(port) < 65_536):
        return f"Port is {port!r}; it must be between 1 and 65535"
    return ""


def claims(values: Any) -> list[str]:
    """Name what no other resource may use."""
    chosen = {**DEFAULTS, **values}
    return [f"directory:{chosen['Folder']}", f"port:{chosen['Port']}"]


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
    is_local = path.startswith(("/etc/", "/usr/"))  # Other paths may be on the group's disk.
    if is_local and not os.path.exists(path):  # unguarded: nothing is opened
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
        if unsafe := _unsafe(_configured(path, user)):
            trial.warn(*unsafe.values())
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
    _warn_of_settings(resource, _configured(_own_file(resource), resource.User))  # The check may be locked out.
    resource.wait_until(lambda: is_alive(resource), every_ms=20)


def offline(resource: Any) -> None:
    """Stop cleanly, so that the server saves its data."""
    resource.stop_processes(resource.stop_left_ms())
    if not protected:
        return  # The start was interrupted, so the snapshot may not be the server's own.
    with contextlib.suppress(OSError, RuntimeError):  # Without the stamp, the next start only makes a backup link.
        folder = resource.path_on_disk(resource.Folder)
        (folder / STAMP).symlink_to(_identity(folder / _file_names(resource)["dbfilename"]))


def _protect_snapshot(resource: Any, folder: Path) -> None:
    """Convert or preserve a snapshot, which Redis would ignore and later overwrite while an AOF is enabled."""
    names = _file_names(resource)
    snapshot, aof = folder / names["dbfilename"], folder / names["appendfilename"]
    stamp = str((folder / STAMP).readlink()) if (folder / STAMP).is_symlink() else None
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
            _link_as_previous(snapshot)
    elif snapshot.exists() and stamp != _identity(snapshot):
        kept = snapshot.rename(f"{snapshot}.ignored-{snapshot.stat().st_ctime_ns}")
        resource.raise_warning(
            "snapshot",
            f"{snapshot} was changed while the resource was offline, but Redis loads only its append-only file. It is"
            f" kept as {kept.name}. To load it, take the resource offline, rename it back, and move"
            f" {names['appenddirname']} and {aof.name} away",
        )
    (folder / STAMP).unlink(missing_ok=True)
    protected.append(snapshot)


def _link_as_previous(snapshot: Any) -> None:
    previous = snapshot.with_name(f"{snapshot.name}.previous")
    previous.unlink(missing_ok=True)
    with snapshot.parent.pinned(os.W_OK) as pinned:
        # unguarded: the directory is pinned, and no link in it is followed
        os.link(f"{pinned}/{snapshot.name}", f"{pinned}/{previous.name}", follow_symlinks=False)


def _identity(snapshot: Path) -> str:
    return f"{snapshot.stat().st_size}-{snapshot.stat().st_mtime_ns}" if snapshot.exists() else "none"


def _own_file(resource: Any) -> Any:
    return resource.path_on_disk(resource.ConfigFile) if resource.ConfigFile else None


def _file_names(resource: Any) -> dict[str, str]:
    directives = _directives(_own_file(resource), resource.User)
    names = FILES | {name: words[-1] for name, words in directives if name in FILES}
    for directive, name in names.items():
        if "/" in name or name in ("", ".", ".."):  # Redis refuses these too, but root would use them first.
            raise RuntimeError(f"{directive} in ConfigFile is {name!r}; it must be a file name, without a directory")
    return names


def _directives(path: Any, user: str, seen: set[Path] | None = None) -> Iterator[tuple[str, list[str]]]:
    """Yield the name and the arguments of each directive of a configuration file, also through 'include'.

    The server's user may be able to edit the file, so only what that user can read is read.
    """
    seen = set() if seen is None else seen
    if path is None or path in seen or len(seen) >= INCLUDES_MAX:
        return
    seen.add(path)
    for line in path.read_for(user).decode(errors="replace").splitlines():
        try:
            name, first, *rest = shlex.split(line) if re.search(r"""\s["']""", line) else line.split()
        except ValueError:
            continue
        if name.lower() == "include":
            for included in sorted(glob.glob(first)):  # unguarded: the files are read with the user's rights
                yield from _directives(type(path)(included), user, seen)
        else:
            yield name.lower(), [first, *rest]


def _configured(path: Path | None, user: str) -> dict[str, str]:
    """Return the durability settings of a configuration file that the command line does not override."""
    return {name: words[0].lower() for name, words in _directives(path, user) if name == "no-appendfsync-on-rewrite"}


def _unsafe(settings: dict[str, str]) -> dict[str, str]:
    """Describe each setting that voids durability."""
    return {
        name: f"{name} is {value}, so a crash can lose acknowledged writes. Set it to {DURABLE[name]}"
        for name, value in settings.items()
        if value != DURABLE[name]
    }


def _warn_of_settings(resource: Any, settings: dict[str, str]) -> None:
    unsafe = _unsafe(settings)
    for name in settings:
        if name in unsafe:
            resource.raise_warning(f"durability:{name}", unsafe[name])
        else:
            resource.clear_warning(f"durability:{name}")


def _logins(resource: Any) -> Iterator[tuple[str, str]]:
    """Yield the accounts and passwords that the health check may try."""
    if password := resource.properties.get("Password"):
        yield str(resource.properties.get("Account") or "default"), str(password)
    yield from accepted
    with contextlib.suppress(OSError):
        directives = list(_directives(_own_file(resource), resource.User))
        for path in [words[0] for name, words in directives if name == "aclfile"]:
            directives += _directives(resource.path_on_disk(resource.Folder) / path, resource.User)
        for name, words in reversed(directives):
            if name == "requirepass":
                yield "default", words[0]
            elif name == "user":
                yield from ((words[0], rule[1:]) for rule in words if rule.startswith(">"))


def reload(resource: Any, changed: Any) -> bool:
    """Accept a new login for the health check. Other changes need a restart."""
    return {name.lower() for name in changed} <= {"account", "password"}


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Log in, check the reply to PING, and read the durability settings."""
    with socket.create_connection(client_endpoint(resource), 10) as connection, connection.makefile("rwb") as stream:
        answer = _ping(resource, stream)
        if answer.startswith("-LOADING"):
            progress = re.findall(r"loading_loaded_perc:(\S+)", _ask(stream, "INFO", "persistence"))
            return bool(resource.report_health("loading", answer + "".join(f" ({percent}%)" for percent in progress)))
        if answer.startswith(("+PONG", "-MISCONF")):
            _warn_of_settings(resource, _effective(stream))
    if answer.startswith("-BUSY"):
        remedy = "Wait for the script, or end it"
        return bool(resource.report_health("busy", f"{answer} {remedy}", limit_ms=resource.pending_timeout_ms))
    if answer.startswith("-ERR max number of clients"):
        return bool(resource.report_health("busy", f"{answer}. Close connections, or raise maxclients"))
    if answer.startswith(LOCKED_OUT):
        remedy = "Set the properties Account and Password to a login that may run PING, INFO and CONFIG GET"
        return bool(resource.report_health("locked-out", f"{answer.rstrip('.')}. {remedy}"))
    resource.report_serving("refuses", f"it answers {answer!r}" if answer.startswith("-") else "")
    if answer.startswith("-DENIED"):  # This is Redis's protected mode.
        remedy = "set ConfigFile to a file with 'requirepass PASSWORD', and restart the resource"
        resource.raise_warning("refuses", f"Redis refuses all clients because it has no password; {remedy}")
    elif answer.startswith("-"):  # A restart would not help with an error such as MISCONF.
        resource.raise_warning("refuses", f"it answers {answer!r}")
    elif answer == "+PONG":
        resource.clear_warning("refuses")
    else:
        raise RuntimeError(f"it answers {answer!r}")
    return True


def _ping(resource: Any, stream: Any) -> str:
    answer = _ask(stream, "PING")
    for login in _logins(resource) if answer.startswith(LOCKED_OUT) else ():
        answer = _ask(stream, "AUTH", *login)
        if answer == "+OK" and not (answer := _ask(stream, "PING")).startswith(LOCKED_OUT):
            accepted[:] = [login]
            break
        if answer.startswith("-ERR unknown command"):  # The rest of this reply quotes the password.
            return "-NOAUTH The command AUTH is disabled"
    return answer


def _effective(stream: Any) -> dict[str, str]:
    """Return the durability settings in effect. If CONFIG is forbidden, INFO still shows one of them."""
    words = _ask(stream, "CONFIG", "GET", "*append*").split("\n")
    settings = {name: value for name, value in zip(words[::2], words[1::2], strict=False) if name in DURABLE}
    if not settings and (enabled := re.search(r"aof_enabled:(\d)", _ask(stream, "INFO", "persistence"))):
        settings["appendonly"] = "yes" if enabled[1] == "1" else "no"
    return settings


def _ask(stream: Any, *words: str) -> str:
    stream.write((f"*{len(words)}\r\n" + "".join(f"${len(word.encode())}\r\n{word}\r\n" for word in words)).encode())
    stream.flush()
    return _reply(stream)


def _reply(stream: Any) -> str:
    """Read one reply. A status or an error keeps its sign, and the items of an array become lines."""
    line: str = stream.readline(4_096).decode(errors="replace").strip()
    if not line:
        raise ConnectionResetError("Redis closed the connection without a reply")
    if line.startswith("*"):
        return "\n".join([_reply(stream) for _ in range(int(line[1:]))])
    if line.startswith("$") and line != "$-1":
        return str(stream.read(int(line[1:]) + 2)[:-2].decode(errors="replace"))
    return line


looks_alive = is_alive
