"""MariaDB at the group's address. On its node, root connects with 'mariadb -S FOLDER/mariadb.sock'.

    Folder      the data directory
    ConfigFile  further settings; those in /etc/mysql belong to the machine, and are not read
                (the character set is utf8mb4 unless this file sets one)
    Initialize  1: create a database in an empty directory at the next online; it then becomes 0

A relative path is resolved against the disk on which the resource depends.
"""

import glob
import os
import re
import shutil
from typing import Any

try:
    from clussvc.resources.types.needs import package_hint
except ImportError:  # Releases before 0.3.0 know only Debian's package names.
    package_hint = str  # type: ignore[assignment]

DEFAULTS = {"Folder": "mariadb", "Port": 3306, "ConfigFile": "", "User": "mysql", "Initialize": 0}
KNOWN_PROPERTIES = tuple(DEFAULTS)
SUSPENDABLE = True  # It consists only of its processes.


def check(values: Any) -> str:
    """Validate the properties."""
    port = str(values.get("Port", DEFAULTS["Port"]))
    if not (port.isdecimal() and 0 < int(port) < 65_536):
        return f"Port is {port!r}; it must be between 1 and 65535"
    return ""


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    if not shutil.which("mariadbd"):
        return f"there is no mariadbd on this node: install the package {package_hint('mariadb-server')}"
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
    """Have the server parse its options, which it does for '--help --verbose'."""
    if (path := _config_file(values, trial)) is None:
        return ""
    user = str(values.get("User", DEFAULTS["User"]))
    trial.give_to(user)
    argv = ["mariadbd", f"--defaults-file={path}", f"--datadir={trial.folder}", "--help", "--verbose"]
    done = trial.run(["sh", "-c", '"$@" >/dev/null', "sh", *argv], user=user)
    # Which plugins are installed is stored in the database, which this check must not open.
    plugins = [os.path.basename(each)[:-3].removeprefix("ha_") for each in glob.glob("/usr/lib*/m*/plugin/*.so")]
    unknown = re.search(r"unknown (?:variable|option) '-*([\w-]+)", done.output)
    if done.status in (0, 127) or (unknown and unknown[1].replace("-", "_").startswith(tuple(plugins))):
        return ""
    errors = [line for line in done.output.splitlines() if "[Warning]" not in line and "[Note]" not in line]
    return f"MariaDB rejects ConfigFile: {' '.join(errors)}"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start MariaDB, and wait until it has recovered."""
    folder = resource.folder_on_disk(resource.Folder, resource.User)
    own = f"--defaults-file={resource.path_on_disk(resource.ConfigFile)}" if resource.ConfigFile else "--no-defaults"
    settings = [own, f"--datadir={folder}", "--skip-name-resolve"]
    # The command line overrides ConfigFile, so the default is given only if that has no character set.
    if not re.search(
        r"--(loose.)?(character.set|collation).server", resource.run(["mariadbd", own, "--print-defaults"]).output
    ):
        settings.append("--character-set-server=utf8mb4")
    if int(resource.Initialize):
        if not any(folder.iterdir()):
            made = resource.run(
                ["mariadb-install-db", *settings, "--skip-test-db"], user=resource.User, limit_ms=150_000
            )
            if made.status:
                raise RuntimeError(f"no database could be created in {folder}: {made.output[:500]}")
        resource.Initialize = 0
    if not (folder / "mysql").is_dir():
        raise RuntimeError(f"there is no database in {folder}: correct Folder, or create one with Initialize=1")
    settings += [f"--bind-address={resource.address_of_group()}", f"--port={resource.Port}"]
    # Without --log-basename, some files would be named after the node.
    settings += [f"--socket={folder}/mariadb.sock", "--log-basename=mariadb"]
    resource.start_process(["mariadbd", *settings], user=resource.User)
    resource.wait_until(lambda: is_alive(resource))


def offline(resource: Any) -> None:
    """Shut down cleanly."""
    resource.stop_processes(resource.pending_timeout_ms * 3 // 4)


def is_alive(resource: Any) -> bool:
    """Check that the server answers. Refusing root counts as an answer."""
    where = resource.path_on_disk(resource.Folder) / "mariadb.sock"
    return not resource.run(["mariadb-admin", "--no-defaults", "--connect-timeout=10", "-S", where, "ping"]).status


looks_alive = is_alive
