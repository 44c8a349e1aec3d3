"""Reader of smb.conf: the parameters that are in effect for the server and for each share.

It follows what Samba does, which differs from smb.conf(5) in places:

- Repeated spaces in a value count as one, and a comment is always a whole line.
- A share gets the defaults that [global] has when the share's section first appears.
- ``copy`` sets every parameter that the section has not set itself, even to the original's default.
- A repeated section keeps its parameters, but loses the options of modules (``module:option``).
- An included file continues the current section, and its last section continues after the ``include`` line.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from cluster_cli.importers.expansion import Expansion
from cluster_cli.importers.file_servers.findings import Findings, Untranslatable
from cluster_cli.importers.file_servers.samba import parameters
from cluster_cli.importers.file_servers.sources import Place, Source, read_source

INCLUDES_MAX: Final = 1_000
INCLUDE_DEPTH_MAX: Final = 20
_SPACE: Final = " \t\r\f\v"
_REGISTRY: Final = "replace the line with the output of 'net conf list' on the old server"


@dataclass(frozen=True, slots=True, kw_only=True)
class Setting:
    """A parameter under its main name. A boolean value is ``yes`` or ``no``."""

    name: str
    value: str
    where: Place

    def __str__(self) -> str:
        return f"{self.name} = {self.value}".rstrip()


@dataclass(slots=True, kw_only=True)
class Section:
    """A share, or the server."""

    name: str
    where: Place
    settings: dict[str, Setting] = field(default_factory=dict)
    own: set[str] = field(default_factory=set)
    """The parameters that the section sets itself."""
    errors: list[Untranslatable] = field(default_factory=list)
    """Lines whose effect on access is unknown."""

    def value(self, name: str, default: str = "") -> str:
        """Return a parameter's value, without the enclosing quotes that Samba ignores."""
        value = self.settings[name].value if name in self.settings else default
        return value if '"' in value.strip('"') else value.strip('"')

    def is_on(self, name: str) -> bool:
        """Return whether a boolean parameter is set to yes."""
        return self.value(name) == "yes"

    def place(self, name: str) -> Place:
        """Return the line of a parameter, or else that of the section."""
        return self.settings[name].where if name in self.settings else self.where


@dataclass(slots=True, kw_only=True)
class Configuration:
    """A whole smb.conf. The server's section also has the defaults for shares; its errors concern every share."""

    server: Section
    shares: list[Section]


def read(source: Source, findings: Findings) -> Configuration:
    """Read an smb.conf with the files that it includes."""
    reader = _Reader(source, findings)
    reader.read(source, ())
    reader.end_section()
    return Configuration(server=reader.server, shares=[*reader.shares.values()])


def split_list(value: str) -> list[str]:
    """Split a list of users, hosts or modules at spaces, commas and semicolons outside quotes."""
    return [word for each in re.findall(r'(?:"[^"]*"?|[^\s,;"])+', value, re.ASCII) if (word := each.replace('"', ""))]


def _statements(source: Source) -> Iterator[tuple[Place, str]]:
    """Yield the lines that are not comments, joined with their continuations."""
    start, text = None, ""
    for where, line in source.lines():
        if start is None and line.lstrip(_SPACE)[:1] in ("", "#", ";"):
            continue
        start, text = start or where, re.sub(f"([{_SPACE}])[{_SPACE}]+", r"\1", text + line).strip(_SPACE)
        if text.endswith("\\"):
            text = text[:-1]
        else:
            yield start, text
            start, text = None, ""
    if start is not None:
        yield start, text


def _length(settings: dict[str, Setting]) -> int:
    return sum(len(name) + len(setting.value) for name, setting in settings.items())


class _Reader:
    def __init__(self, main: Source, findings: Findings) -> None:
        self.server = Section(name="global", where=Place(file=main.name, line=1))
        self.shares: dict[str, Section] = {}
        self._main, self._findings, self._current, self._included = main, findings, self.server, 0
        self._expansion = Expansion("included files, defaults and copies of shares")

    def read(self, source: Source, parents: tuple[Path, ...]) -> None:
        for where, text in _statements(source):
            name, equals, value = (part.strip(_SPACE) for part in text.partition("="))
            if text.startswith("["):
                self._begin_section(where, text)
            elif not equals or not name:
                self._findings.report(where, "this is not 'name = value', and has no effect; correct or remove it")
            elif parameters.key(name) == "include":
                self._include(where, value, parents)
            else:
                self._set(where, name, value)

    def end_section(self) -> None:
        """Samba disables a share that has no path when its section ends, even if a later section adds one."""
        share = self._current
        has_path = share.value("path") or share.value("msdfs proxy") or parameters.key(share.name) == "homes"
        if share is not self.server and not has_path:
            share.settings["available"] = Setting(name="available", value="no", where=share.where)

    def _begin_section(self, where: Place, text: str) -> None:
        self.end_section()
        name, bracket, _ = text[1:].partition("]")
        if not bracket or not name:
            self._fail(self.server, where, "this is not a section name in brackets; correct the line")
        if parameters.key(name) in ("global", "globals"):
            self._current = self.server
            return
        defaults = {each: one for each, one in self.server.settings.items() if parameters.is_for_shares(each)}
        self._expansion.add(_length(defaults))
        share = self.shares.setdefault(name.lower(), Section(name=name, where=where, settings=defaults))
        for option in [each for each in share.settings if ":" in each]:
            lost = share.settings.pop(option)
            self._findings.note(lost.where, f"{option} has no effect, because [{name}] begins again at {where}")
        self._current = share

    def _set(self, where: Place, written: str, value: str) -> None:
        section, found = self._current, parameters.find(written)
        if found is None:
            self._unknown(where, written)
            return
        name, is_inverse = found
        if section is not self.server and ":" not in name and not parameters.is_for_shares(name):
            self._findings.note(where, f"{name} has no effect outside [global]")
            return
        if name == "copy":
            self._copy(where, value)
            return
        if name in parameters.BOOLEANS:
            if (truth := parameters.boolean(value)) is None:
                self._fail(section, where, f"{written} is {value!r}, which Samba refuses; write yes or no alone")
                return
            value = "yes" if truth != is_inverse else "no"
        if name in section.own and section.settings.get(name) and section.settings[name].value != value:
            self._findings.note(section.place(name), f"{name} is set again at {where}, which counts")
        section.settings[name] = Setting(name=name, value=value, where=where)
        section.own.add(name)
        if name == "config file" or (name, value.lower()) == ("config backend", "registry"):
            remedy = "import that file instead" if name == "config file" else _REGISTRY
            self._fail(self.server, where, f"{name} replaces this configuration with another; {remedy}")

    def _unknown(self, where: Place, written: str) -> None:
        if parameters.key(written) in parameters.REMOVED:
            self._findings.note(where, f"{written} was removed from Samba, and has no effect")
            return
        problem = f"{written!r} is not a parameter of Samba{parameters.suggestion(written)}; correct or remove the line"
        if self._current is self.server and not parameters.resembles_restriction(written):
            self._findings.report(where, problem)
        else:  # It may be a mistyped restriction, or one that a vendor's Samba enforces.
            self._fail(self._current, where, problem)

    def _copy(self, where: Place, name: str) -> None:
        share, original = self._current, self.shares.get(name.lower())
        if original is None or original is share or share is self.server:
            self._fail(share, where, "copy must be in a share, and name another, earlier share; correct the line")
        else:
            kept = {each: one for each, one in share.settings.items() if each in share.own or ":" in each}
            options = {each: one for each, one in original.settings.items() if ":" in each}
            self._expansion.add(_length(original.settings) + len(original.errors))
            share.settings = original.settings | kept | options
            share.errors = list(dict.fromkeys(share.errors + original.errors))

    def _include(self, where: Place, name: str, parents: tuple[Path, ...]) -> None:
        if name.lower() == "registry":
            self._fail(self.server, where, f"the settings in Samba's registry may restrict any share; {_REGISTRY}")
            return
        if "%" in name:
            remedy = "replace the line with the settings that should apply to all clients"
            self._fail(self.server, where, f"include = {name} depends on the connection; {remedy}")
            return
        if not name:
            return
        path = self._main.locate(name, "/etc/samba")
        self._included += 1
        if path in parents or len(parents) >= INCLUDE_DEPTH_MAX or self._included > INCLUDES_MAX:
            limits = f"{INCLUDES_MAX} files or {INCLUDE_DEPTH_MAX} levels"
            self._fail(self.server, where, f"{path} includes itself, or there are more than {limits}; remove the line")
            return
        try:
            included = read_source(path)
        except (OSError, ValueError) as error:
            problem = f"the included file {path} cannot be read ({getattr(error, 'strerror', error)})"
            self._fail(self.server, where, f"{problem}; copy it there, or remove the line")
            return
        self._expansion.add(len(included.text))
        self._findings.note(where, f"the included file was read from {path}")
        self.read(included, (*parents, path))

    def _fail(self, section: Section, where: Place, problem: str) -> None:
        section.errors.append(Untranslatable(where, problem))
