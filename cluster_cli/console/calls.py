"""A page's call of a declared command: its converted values, and the equivalent command line.

A page sends ``{"command": "group move", "values": {"group": "WEB", "from": "NODE1"}}``. The keys are the names of the
arguments, and those of the options without their dashes. A value is a text as it would be typed, a list of them, true
or false for a flag, or a file (see :mod:`.transfers`). A setting is ``{"name": NAME, "value": VALUE}``, whose value is
a text or a list of texts. It is not parsed, so it needs no quoting.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from clussvc.api.support.arguments import LIST_FORMAT, Assigned
from clussvc.model.properties.common import is_writable
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES, looks_secret, masked_text
from clussvc.model.user_input.programs import split_entry
from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.declaration import Parameter
from clussvc.plugin.commands.kinds import SETTING, LocalFile
from clussvc.plugin.commands.lists import joined, split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import UsageError
from cluster_cli.commands import common, properties
from cluster_cli.commands.catalogue import commands_of, run_command
from cluster_cli.console.confinement import only_in_a_terminal
from cluster_cli.console.session import PageSession, unknown_request
from cluster_cli.console.transfers import Transfers
from cluster_cli.inputs.local_files import for_remote_user

_NO_EQUIVALENT: Final = "# A command line cannot express the list {name}. Use a YAML file with 'cluster config apply'."
_OPTION: Final = re.compile(r"(?<![\w=-])(--[a-z][a-z-]*)(?: (?:([\w.-]+)=)?(?:FILE\b|\*{3}))?")
_COMMAND_LINE: Final = re.compile(r"(?<=: |.')cluster [a-z]")


def key_of(parameter: Parameter) -> str:
    """Return the name under which a page gives a parameter."""
    return parameter.flags[0].partition("/")[0].removeprefix("--") if parameter.flags else parameter.name


def with_labels(text: str, calls: Sequence[Call]) -> str:
    """Return a message with the labels of the form's fields in place of the options of its commands.

    A command line at the end of the message stays as it can be typed.
    """
    declared = {
        flag: parameter
        for call in calls
        for parameter in call.command.parameters
        for spellings in parameter.flags
        for flag in spellings.split("/")
    }

    def label(option: re.Match[str]) -> str:
        parameter = declared.get(option[1])
        if parameter is None:
            return option[0]
        if parameter is secret_values.SECRET_FILE:
            return f'the entry {option[2]} of "Secrets"' if option[2] else '"Secrets"'
        name = f'"{key_of(parameter).replace("-", " ").capitalize()}"'
        return name if option[1] == f"--{key_of(parameter)}" else f"{name}: no"

    line = _COMMAND_LINE.search(text)
    end = line.start() if line else len(text)
    return _OPTION.sub(label, text[:end]) + text[end:]


class Call:
    """A command with its values. The constructor raises CommandFailed."""

    def __init__(self, request: Mapping[str, Any], transfers: Transfers) -> None:
        path = tuple(str(request["command"]).split(" "))
        command = commands_of(path[0]).get(path)
        given = {key: value for key, value in dict(request["values"]).items() if value not in (None, [])}
        if command is None or given.keys() - map(key_of, command.parameters):
            raise unknown_request()
        self.command, self._transfers = command, transfers
        self._values: dict[str, Any] = {}
        self._typed: list[tuple[Parameter, str, Any]] = []
        """Each value as it would be typed, and as it was converted."""
        for parameter in command.parameters:
            if key_of(parameter) in given:
                self._take(parameter, given[key_of(parameter)])
            elif parameter.required:
                raise UsageError(f"The command needs a value for {key_of(parameter)}.")

    def _take(self, parameter: Parameter, given: Any) -> None:
        items = given if parameter.many and isinstance(given, list) else [given]
        converted = [self._converted(parameter, item) for item in items]
        self._typed += [(parameter, text, value) for text, value in converted]
        values = tuple(value for _, value in converted)
        self._values[parameter.name] = values if parameter.many else values[0]

    def _converted(self, parameter: Parameter, item: Any) -> tuple[str, Any]:
        if isinstance(parameter.kind, LocalFile):
            if not isinstance(item, dict):
                raise only_in_a_terminal()
            path = self._transfers.add(item)
            if parameter is secret_values.SECRET_FILE:
                return f"{item['name']}=FILE", f"{item['name']}={path}"
            return str(item["name"]), path
        if isinstance(item, dict) and parameter.kind is not None and parameter.kind.name == SETTING.name:
            setting = _setting(item)
            text = f"{setting.name}={setting.text}"
            return text, setting if parameter.kind is SETTING else text
        if parameter.kind is None and isinstance(item, bool):
            on, _, off = parameter.flags[0].partition("/")
            return on if item else off, item
        if parameter.kind is not None and type(item) in (str, int):
            return str(item), common.converted(key_of(parameter), parameter.kind, str(item))
        raise unknown_request()

    @property
    def assigned(self) -> list[str]:
        """The names of the properties that get a value."""
        return [value.name for _, _, value in self._typed if isinstance(value, Assigned)]

    def run(self, session: PageSession) -> Screen:
        """Call the command's function."""
        with for_remote_user():
            return run_command(self.command, session, self._values)

    def line(self, *, reason: str, force: bool, secret: Collection[str]) -> str:
        """Return the Linux-style command for a shell.

        The ``secret`` properties and all other secrets are read from a file where possible, and otherwise masked.
        """
        hidden = {name.casefold() for name in (*secret, *self._values.get("secret", ()))}
        arguments: list[str] = []
        options: list[str] = []
        secret_files: list[str] = []
        is_ambiguous = False
        for parameter, text, value in self._typed:
            if isinstance(value, Assigned) and _is_secret(value, hidden) and self._can_read_from_file(value):
                secret_files += _option(secret_values.SECRET_FILE.flags[0], f"{value.name}=FILE")
                continue
            word = _masked(text, value, hidden)
            if isinstance(value, Assigned) and value.format == LIST_FORMAT and split_list(value.text) != value.parts:
                return _NO_EQUIVALENT.format(name=value.name)
            if parameter.kind is None:
                options += [word] if word else []
            elif parameter.flags and not self._is_plain_setting(parameter, value):
                options += _option(parameter.flags[0], word)
            else:
                arguments.append(word)
                is_ambiguous |= word.startswith("-") or (word.startswith("/") and parameter.kind.name != "file")
        options += secret_files
        if self.command.effect != "query":
            options += _option("--reason", masked_text(reason)) if reason else []
            options += ["--force"] if force else []
        words = [*options, "--", *arguments] if is_ambiguous else [*arguments, *options]
        return shlex.join(["cluster", *self.command.path, *words])

    def _can_read_from_file(self, setting: Assigned) -> bool:
        """Return whether --secret-file can give a setting. It gives only private properties, and no empty value."""
        is_common = setting.name.casefold() == SECRET_PROPERTIES.casefold()  # Its name looks like that of a secret.
        return secret_values.SECRET_FILE in self.command.parameters and bool(setting.text) and not is_common

    def _is_plain_setting(self, parameter: Parameter, value: Any) -> bool:
        """Return whether a private property can do without --parameter, because no common one has its name."""
        return parameter is properties.PARAMETERS and not is_writable(self.command.path[0], value.name)


def _setting(given: Mapping[str, Any]) -> Assigned:
    match given:
        case {"name": str(name), "value": str(text)} if name:
            return Assigned(name=name, text=text, parts=(text,) if text else ())
        case {"name": str(name), "value": list(items)} if name and all(isinstance(item, str) for item in items):
            return Assigned(name=name, text=joined(items), parts=tuple(items), format=LIST_FORMAT)
    raise unknown_request()


def _is_secret(setting: Assigned, hidden: Collection[str]) -> bool:
    list_name, _ = split_entry(setting.name)
    return any(name.casefold() in hidden or looks_secret(name, setting.text) for name in (setting.name, list_name))


def _masked(text: str, value: object, hidden: Collection[str]) -> str:
    if not isinstance(value, Assigned):
        return masked_text(text)
    if _is_secret(value, hidden):
        return f"{value.name}={MASK}"
    if value.format == LIST_FORMAT:
        return f"{value.name}={joined(masked_text(item, is_value=True) for item in value.parts)}"
    return masked_text(text)


def _option(flag: str, word: str) -> list[str]:
    return [f"{flag}={word}"] if word.startswith("-") else [flag, word]
