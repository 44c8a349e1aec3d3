"""Gathers a server's configuration files for its data directory, so that a base backup carries them to other nodes."""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Callable, Collection
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.postgresql.config.hba import with_absolute_paths
from clussvc.resources.types.postgresql.server.conf_files import (
    AUTO_CONF,
    STOP_TARGETS,
    name_in,
    parse_line,
    quoted,
    read_settings,
)
from clussvc.system.guarded import GuardedPath

DEBIAN_ROOT: Final = GuardedPath("/etc/postgresql")
RULE_FILES: Final = {"hba_file": "pg_hba.conf", "ident_file": "pg_ident.conf"}
TLS_FILES: Final = ("ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "ssl_dh_params_file")
DISABLED: Final = (
    *("data_directory", "external_pid_file", "stats_temp_directory", *RULE_FILES, *STOP_TARGETS),
    *("primary_conninfo", "primary_slot_name", "synchronous_standby_names", "recovery_target_timeline"),
    "synchronized_standby_slots",
)
"""Settings that tie the data to their former location or their former role."""


def find_config(data: GuardedPath, user: str) -> GuardedPath:
    """Return the main configuration file of a data directory."""
    for path in sorted(DEBIAN_ROOT.glob("*/*/postgresql.conf")):
        with contextlib.suppress(PermissionError):  # It may belong to another database, with another user.
            if GuardedPath(read_settings(path, user=user).get("data_directory", "/")).resolve() == data:
                return path
    return data / "postgresql.conf"


def without_settings(text: str, names: Collection[str]) -> str:
    """Return a configuration file in which these settings are commented out."""
    lines = text.splitlines(keepends=True)
    return "".join(f"# Disabled by clussvc: {line}" if name_in(line) in names else line for line in lines)


def read_file(path: GuardedPath, user: str) -> str:
    """Return a file that the user may read, in any encoding. ``os.fsencode`` gives the same bytes again."""
    return os.fsdecode(path.read_for(user))


class ImportedConfig:
    """The configuration of a server, rewritten to refer only to files in its data directory. Nothing is written."""

    def __init__(self, data: GuardedPath, config: GuardedPath, user: str) -> None:
        """Take only files that the server's ``user`` may read. Raises ClusterError."""
        self._data, self._home, self._user = data, config.parent, user
        self._sources: dict[str, GuardedPath] = {}
        self.files: dict[str, str] = {}
        """The contents by path relative to the data directory."""
        self.directories: list[str] = []
        self.problems: list[str] = []
        found = read_settings(config, data / AUTO_CONF, user=user)
        self._add(config, "postgresql.conf", self._settings_file)
        self._add(data / AUTO_CONF, AUTO_CONF, self._settings_file, optional=True)
        for setting, name in RULE_FILES.items():
            source = self._home / (found.get(setting) or name)
            self._add(source, name, self._rules_file, optional=setting == "ident_file")
        self.settings = {name: self._value(name, value) for name, value in found.items() if name not in DISABLED}

    def _name(self, path: GuardedPath) -> str:
        path = path.resolve() if path.is_dir() else path.parent.resolve() / path.name
        for root in (self._data, self._home.resolve()):
            if path.is_relative_to(root):
                return str(path.relative_to(root))
        return f"included{path}"

    def _add(
        self, path: GuardedPath, name: str, rewrite: Callable[[GuardedPath, str], str], *, optional: bool = False
    ) -> None:
        if name in self._sources:
            if self._sources[name] != path.resolve():
                raise ClusterError("bad-argument", f"{path} and {self._sources[name]} have the same name. Rename one")
        elif path.is_dir():
            self._sources[name] = path.resolve()
            self.directories.append(name)
            for each in sorted(path.glob("[!.]*.conf")):
                self._add(each, f"{name}/{each.name}", rewrite)
        elif self._may_read(path):
            self._sources[name] = path.resolve()
            self.files[name] = rewrite(path, name)
        elif not optional:
            self.problems.append(f"the configuration file {path} is missing or the server cannot read it. Restore it")

    def _may_read(self, path: GuardedPath) -> bool:
        with contextlib.suppress(OSError), path.open_chosen(self._user):
            return True
        return False

    def _include(
        self, path: GuardedPath, parent: str, rewrite: Callable[[GuardedPath, str], str], *, optional: bool
    ) -> str:
        """Add an included file or directory, and return the path by which the file ``parent`` refers to it."""
        self._add(path, self._name(path), rewrite, optional=optional)
        return os.path.relpath(f"/{self._name(path)}", os.path.dirname(f"/{parent}"))

    def _settings_file(self, path: GuardedPath, own_name: str) -> str:
        lines = []
        for line in without_settings(read_file(path, self._user), DISABLED).splitlines(keepends=True):
            name, value = parse_line(line)
            if name in ("include", "include_if_exists", "include_dir"):
                new = self._include(path.parent / value, own_name, self._settings_file, optional="exists" in name)
            else:
                new = self._value(name, value)
            lines.append(line if new == value else f"{name} = {quoted(new)}\n")
        return "".join(lines)

    def _value(self, name: str, value: str) -> str:
        """Return the value of a setting after the move. Certificates of the machine stay where they are."""
        if name not in (*TLS_FILES, "ssl_crl_dir", "log_directory") or not value:
            return value
        path = GuardedPath(os.path.normpath(self._data / value))
        if name in TLS_FILES and self._home != self._data and path.parent == self._home:
            self._add(path, path.name, lambda source, _: read_file(source, self._user), optional=True)
            return path.name
        real = path.parent.resolve() / path.name
        return str(real.relative_to(self._data) if real.is_relative_to(self._data) else path)

    def _rules_file(self, path: GuardedPath, own_name: str) -> str:
        text, included = with_absolute_paths(read_file(path, self._user), path.parent)
        for each in included:
            optional = bool(re.search(rf'include_if_exists\s+"{re.escape(str(each))}"', text))
            text = text.replace(f'"{each}"', f'"{self._include(each, own_name, self._rules_file, optional=optional)}"')
        return text
