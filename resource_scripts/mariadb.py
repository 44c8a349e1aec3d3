"""MariaDB at the group's address. On its node, root connects with 'mariadb -S FOLDER/mariadb.sock'.

    Folder      the data directory
    ConfigFile  further settings; those in /etc/mysql belong to the machine, and are not read
                (unless this file sets them, the character set is utf8mb4 and tmpdir is Folder)
    Initialize  1: create a database in an empty directory at the next online; it then becomes 0

A relative path is resolved against the disk on which the resource depends.
"""

import contextlib
import glob
import os
import pwd
import re
import shutil
from collections.abc import Iterator
from typing import Any

from clussvc.plugin.types import package_hint

DEFAULTS = {"Folder": "mariadb", "Port": 3306, "ConfigFile": "", "User": "mysql", "Initialize": 0}
KNOWN_PROPERTIES = tuple(DEFAULTS)
SUSPENDABLE = True  # It consists only of its processes.
BUSY_ERRORS = {1037, 1040, 1041, 1135, 1203, 1226, 1317, 1969}
"""The server is out of connections, threads or memory, or has interrupted the query."""
CLIENT_ERRORS = range(2000, 3000)
LOST_CONNECTION = {2006, 2013}
LOGIN_PLUGIN_ERRORS = {2059, 2061}
UNSAFE = {
    "innodb_flush_log_at_trx_commit": ("0|2", "a crash can lose committed transactions", "1"),
    "innodb_flush_method": ("nosync|littlesync", "a crash of the node can lose committed transactions", "O_DIRECT"),
    "innodb_doublewrite": ("off|false", "a crash of the node can leave damaged pages", "ON"),
    "sync_binlog": ("(?!1$).+", "the binary log can lack committed transactions after a crash of the node", "1"),
    "default_storage_engine": ("myisam|memory|csv", "new tables are not crash-safe", "InnoDB"),
}
"""The settings that can void durability: a pattern of the unsafe values, their effect, and a safe value."""
accounts: list[str] = []
"""The accounts that the health check tries, beginning with the one that worked last."""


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
    if not shutil.which("mariadbd"):
        return f"there is no mariadbd on this node: install the package {package_hint('mariadb-server')}"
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
        if unsafe := _unsafe(_configured(trial, f"--defaults-file={path}", user)):
            trial.warn(*unsafe.values())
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
    options = resource.run(["mariadbd", own, "--print-defaults"], user=resource.User).output
    if not re.search(r"--(loose.)?(character.set|collation).server", options):
        settings.append("--character-set-server=utf8mb4")
    # A starting server deletes all temporary tables in its tmpdir, which can crash another server that shares it.
    if not re.search(r"--(loose.)?tmpdir", options) and ":" not in str(folder):  # A colon separates directories.
        settings.append(f"--tmpdir={folder}")
    if int(resource.Initialize):
        if not any(folder.iterdir()):
            made = resource.run(
                ["mariadb-install-db", *settings, "--skip-test-db"], user=resource.User, limit_ms=150_000
            )
            if made.status:
                raise RuntimeError(f"no database could be created in {folder}: {made.output}")
        resource.Initialize = 0
    if not (folder / "mysql").is_dir():
        raise RuntimeError(f"there is no database in {folder}: correct Folder, or create one with Initialize=1")
    settings += [f"--bind-address={resource.address_of_group()}", f"--port={resource.Port}"]
    # Without --log-basename, some files would be named after the node.
    settings += [f"--socket={folder}/mariadb.sock", "--log-basename=mariadb"]
    resource.start_process(["mariadbd", *settings], user=resource.User)
    _warn_of_settings(resource, _configured(resource, own, resource.User))  # The check may be unable to log in.

    def has_recovered() -> bool:
        try:
            return is_alive(resource)
        except RuntimeError:  # The server opens its socket only after the recovery, whose progress it prints.
            return bool(resource.report_health("loading", resource.last_output().strip().rpartition("\n")[2]))

    resource.wait_until(has_recovered)


def offline(resource: Any) -> None:
    """Shut down cleanly."""
    resource.stop_processes(resource.stop_left_ms())


def client_endpoint(resource: Any) -> tuple[str, int]:
    """Return where the clients connect, so that a server at its connection limit counts as busy."""
    return resource.address_of_group(), int(resource.Port)


def is_alive(resource: Any) -> bool:
    """Read the durability settings. An error that the server itself sends shows that it runs."""
    for account in dict.fromkeys([*accounts, "root", resource.User]):
        try:
            done = _query(resource, account)
        except Exception as error:
            if getattr(error, "code", "") == "command-stuck":
                raise TimeoutError("MariaDB does not answer a query") from error
            raise
        if not done.status:
            accounts[:] = [account]
            _warn_of_settings(resource, dict(re.findall(r"^(\w+)\t(.*)", done.output, re.MULTILINE)))
            return True
        answer = re.search(r"ERROR (\d+).*", done.output)
        if answer and int(answer[1]) in LOST_CONNECTION:
            raise TimeoutError(answer[0])
        if not answer or (int(answer[1]) in CLIENT_ERRORS and int(answer[1]) not in LOGIN_PLUGIN_ERRORS):
            raise RuntimeError(done.output)
        if int(answer[1]) in BUSY_ERRORS:
            return bool(
                resource.report_health("busy", f"{answer[0]}. Reduce the load, or raise the limit in ConfigFile")
            )
    remedy = f"CREATE OR REPLACE USER {resource.User}@localhost IDENTIFIED VIA unix_socket"
    refusal = f"{done.output}. The check needs an account without privileges: {remedy}"
    return bool(resource.report_health("locked-out", refusal))


def _query(resource: Any, account: str) -> Any:
    """Run the client as the user of that name, which is how the server recognises the account."""
    path = resource.path_on_disk(resource.Folder) / "mariadb.sock"
    query = f"show global variables where variable_name in {(*UNSAFE, 'log_bin')}"
    client = ["mariadb", "--no-defaults", "--connect-timeout=10", "--skip-ssl", "--local-infile=0", "-BN", "-e", query]
    if account != "root":
        return resource.run([*client, "-S", path, "-u", account], user=account, limit_ms=12_000)
    with _pinned_socket(path, resource.User) as pinned:
        return resource.run([*client, "-S", pinned, "-u", account], limit_ms=12_000)


@contextlib.contextmanager
def _pinned_socket(path: Any, user: str) -> Iterator[str]:
    """Provide a path to the server's socket that the user cannot redirect to another server."""
    try:
        descriptor = os.open(path, os.O_PATH)  # unguarded: this opens nothing, and the owner is checked
    except OSError as error:
        raise RuntimeError(f"the socket {path} cannot be used: {error.strerror}") from error
    try:
        if user not in ("", "root") and os.fstat(descriptor).st_uid != pwd.getpwnam(user).pw_uid:
            raise RuntimeError(f"{path} is not a socket of the user {user}")
        yield f"/proc/{os.getpid()}/fd/{descriptor}"
    finally:
        os.close(descriptor)


def _configured(runner: Any, defaults: str, user: str) -> dict[str, str]:
    """Return the options of the configuration file, named and written as the server shows them."""
    settings = {"sync_binlog": "0"}
    output = runner.run(["mariadbd", defaults, "--print-defaults"], user=user).output
    for negation, option, value in re.findall(r"--(?:loose[-_])?((?:skip|disable)[-_])?([\w-]+)=?(\S*)", output):
        name = option.replace("-", "_")
        settings[name] = "OFF" if negation or (name, value) == ("innodb_doublewrite", "0") else value or "ON"
    return settings


def _unsafe(settings: dict[str, str]) -> dict[str, str]:
    """Describe each setting that voids durability."""
    return {
        name: f"{name} is {settings[name]}, so {effect}. Set it to {safe}"
        for name, (pattern, effect, safe) in UNSAFE.items()
        if re.fullmatch(pattern, settings.get(name, "").lower())
        and (name != "sync_binlog" or settings.get("log_bin", "OFF") != "OFF")
    }


def _warn_of_settings(resource: Any, settings: dict[str, str]) -> None:
    unsafe = _unsafe(settings)
    for name in UNSAFE:
        if name in unsafe:
            resource.raise_warning(f"durability:{name}", unsafe[name])
        else:
            resource.clear_warning(f"durability:{name}")


looks_alive = is_alive
