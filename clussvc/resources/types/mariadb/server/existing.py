"""What an adoption must know about a server that the cluster does not run yet: its kind, and its options."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from clussvc.plugin.paths import GuardedPath
from clussvc.resources.types.mariadb.server import settings

_SILENTLY_DROPPED: Final = ("basedir", "datadir", "socket", "pid_file", "user", "port", "server_id", "log_error")
_LOCATIONS: Final = ("innodb_data_home_dir", "innodb_log_group_home_dir", "innodb_undo_directory", "aria_log_dir_path")
_KEY_OPTIONS: Final = (settings.KEY_FILE, settings.KEY_PASSPHRASE)
_SECRET: Final = re.compile("(password|token|secret)$|filekey$")


def parse_options(lines: Iterable[str]) -> dict[str, str]:
    """Read the output of my_print_defaults. Plug-ins that are added in several files become one option."""
    options: dict[str, str] = {}
    for line in lines:
        if line.startswith("--"):
            ((name, value),) = settings.parse([line[2:] if "=" in line else f"{line[2:]}=ON"]).items()
            options[name] = f"{options[name]};{value}" if name == "plugin_load_add" and name in options else value
    return options


def import_options(options: Mapping[str, str]) -> tuple[list[str], list[str]]:
    """Return the options that can become Settings, and a warning for each one whose loss matters."""
    kept, warnings = [], []
    # Accounts may name hosts.
    for name, value in {"skip_name_resolve": "OFF", **options}.items():
        if name in _SILENTLY_DROPPED or name.startswith("wsrep"):
            continue
        if name == "bind_address":
            warnings.append(f"The server will listen at all addresses, and not only at {value}.")
        elif _is_secret(name, value):
            warnings.append(f"The option {name} is left out, because Settings are not secret.")
        elif reason := settings.refusal(name, value):
            warnings.append(f"The option {name} is left out, because {reason}.")
        else:
            kept.append(f"{name}={value}")
    return kept, warnings


def _is_secret(name: str, value: str) -> bool:
    return bool(_SECRET.search(name)) and not value.startswith("FILE:")


def _storage_problems(data: GuardedPath, options: Mapping[str, str]) -> Iterator[str]:
    """Yield the options that the data need, but that cannot become Settings."""
    for name, value in options.items():
        if reason := settings.copy_obstacle(name, value):
            yield f"the option {name} is not supported, because {reason}. Load a dump into a new database instead"
        elif name.endswith(settings.KEY_PASSPHRASE) and _is_secret(name, value):
            yield f"{name} is a passphrase, but Settings are not secret. Move it to a file, and write FILE:PATH"
        elif name.endswith(_KEY_OPTIONS) and (data / value.removeprefix("FILE:")).is_relative_to(data):
            yield f"{name} names a file in {data}. Move it elsewhere, and copy it to every node"


def problems(data: GuardedPath, options: Mapping[str, str], installed: str) -> Iterator[str]:
    """Yield why the server cannot be adopted. ``installed`` is the series of the programs, such as 10.11."""
    if (data / "mysql.ibd").exists() or not (data / "aria_log_control").exists():
        yield f"{data} is from MySQL or Percona Server, which are not supported. Migrate it to MariaDB with a dump"
        return
    if settings.is_on(options.get("wsrep_on", "")) or (data / "grastate.dat").exists():
        yield "the server is a Galera node, which is not supported. Use the OCF agent galera, or remove Galera first"
    if any(data.glob("master-*.info")):
        yield "the server has named sources, but multi-source replication is not supported. Run RESET SLAVE 'NAME' ALL"
    if (data / "master.info").exists():
        yield (
            "the server replicates from another one, but multi-primary set-ups are not supported. Adopt the primary, or"
            " run STOP SLAVE and RESET SLAVE ALL"
        )
    yield from _storage_problems(data, options)
    for name in _LOCATIONS:
        if (data / options.get(name, ".")).resolve() != data.resolve():
            yield f"{name} is outside {data}. Move those files into the data directory, and remove the option"
    if any(data.glob("*/*.isl")) or any(path.is_symlink() and path.is_dir() for path in data.iterdir()):
        yield f"some tables are outside {data}, through DATA DIRECTORY or a symbolic link. Move them into it"
    for record in data.glob("m*_upgrade_info"):
        series = ".".join(record.read_text(encoding="ascii", errors="replace").split(".")[:2])
        if installed and series != installed:
            yield f"the data are from MariaDB {series[:10]}. Start them with {installed}, and run mariadb-upgrade"
