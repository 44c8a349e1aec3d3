"""The types in which the grammar of ``cluster`` is declared, and helpers for declaring options."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum, unique
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from clussvc.api.support.arguments import Assigned
from clussvc.plugin.commands.declaration import Command
from clussvc.plugin.commands.kinds import Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli import commands
from cluster_cli.commands.catalogue import commands_of


@unique
class Argument(Enum):
    """The kind of argument that an option takes."""

    NONE = "none"
    OPTIONAL = "optional"
    REQUIRED = "required"
    PROPERTIES = "properties"
    """``Name=Value[,Value...][:Format]``, attached or in the following words."""
    FILLED = "filled"
    """A required argument, followed by ``name=value`` words."""


class OptionSpec(NamedTuple):
    """The grammar of one option of one object."""

    name: str
    aliases: tuple[str, ...] = ()
    argument: Argument = Argument.NONE
    modifier: bool = False
    """The option modifies an action, and is not an action itself."""
    needs_name: bool = False
    """The object's name must be given."""
    argument_help: str = ""
    """The argument as the help shows it, such as ``:GROUP``."""
    help: str = ""
    windows_only: bool = False
    """The option has a meaning only on Windows; ``help`` names what replaces it."""
    read_only: bool = False
    """For an action: it changes nothing in the cluster."""
    may_be_empty: bool = False
    """``/option:`` with nothing after the colon is meaningful. Otherwise it is taken for an unset shell variable."""
    actions: tuple[str, ...] = ()
    """For a modifier: the actions that it belongs to.

    If its own name is among them, the modifier serves as the action of a command that has no other.
    """
    confirms: tuple[str, ...] = ()
    """For a modifier: further actions with which it is accepted if it is true of the named object."""
    repeats_name: bool = False
    """For a modifier: any action accepts it without a value, or with the name of the object."""
    only_lists: tuple[str, ...] = ()
    """For a modifier: the actions that it applies to only when they list values, not when they set values."""
    needs: Mapping[str, str] = MappingProxyType({})
    """For a modifier: maps an action to another option that must also be given with that action."""
    excludes: tuple[str, ...] = ()
    """Options with which it cannot be combined."""
    command: str = ""
    """For an action: the words of the declared command that it stands for."""
    run: Run | None = None
    """For an action whose values differ from those of its command: makes the call. See :func:`.derived.call`."""

    @property
    def description(self) -> str:
        """The help, which is that of its command by default."""
        return self.help or declared_command(self.command).help.partition("\n")[0]

    def of(self, *actions: str, **rules: Any) -> OptionSpec:
        """Return this modifier for the given actions, with further fields set."""
        return self._replace(actions=actions, **rules)


ANY_ACTION: Final = ("*",)

ANY_CHANGE: Final = ("*change",)
"""Values of ``OptionSpec.actions``: every action of the object, and every action that changes the cluster."""


class ObjectSpec(NamedTuple):
    """The grammar of one kind of object."""

    name: str
    aliases: tuple[str, ...] = ()
    args_usage: str = "[NAME]"
    """The positional arguments, as the help shows them."""
    args_max: int = 1
    default: str = "status"
    """The action that is used when none is given."""
    options: tuple[OptionSpec, ...] = ()
    help: str = ""
    run: Run | None = None
    """Calls the command of an action that has no call of its own."""

    def option(self, name: str) -> OptionSpec | None:
        """Return the option with that name or abbreviation, ignoring case."""
        wanted = name.casefold()
        return next((spec for spec in self.options if wanted == spec.name or wanted in spec.aliases), None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    """A parsed option."""

    name: str
    argument: str | None = None
    assignments: tuple[Assigned, ...] = ()
    names: tuple[str, ...] = ()
    """Bare property names, for ``/usedefault``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Invocation:
    """A parsed ``cluster`` command."""

    spec: ObjectSpec = field(compare=False, repr=False)
    cluster: str | None
    """The named cluster; None for the local one."""
    object: str
    args: tuple[str, ...]
    """The positional arguments after the object; usually only its name."""
    options: tuple[Option, ...]
    wants_help: bool = False
    redundant: tuple[str, ...] = ()
    """The options that only repeat a fact about the named object, which must be checked before the command runs."""

    @property
    def name(self) -> str | None:
        """The name of the object, if it was given."""
        return self.args[0] if self.args else None

    @property
    def subject(self) -> str:
        """The name, for an action that needs one."""
        return self.name or ""

    @property
    def value(self) -> str:
        """The argument of the action."""
        return self.action.argument or ""

    def find(self, name: str) -> Option | None:
        """Return the option with that full name, if it was given."""
        return next((option for option in self.options if option.name == name), None)

    def has(self, name: str) -> bool:
        """Return whether the option was given."""
        return self.find(name) is not None

    def argument(self, name: str) -> str | None:
        """Return the option's argument; None if the option or its argument is missing."""
        found = self.find(name)
        return found.argument if found else None

    def parsed(self, name: str, kind: Word) -> Any:
        """Return the option's converted argument; None if it is missing. Raises UsageError."""
        text = self.argument(name)
        return None if text is None else commands.common.converted(f"/{name}", kind, text)

    def required(self, name: str) -> str:
        """Return the argument of an option that the action needs. Raises UsageError."""
        text, declared = self.argument(name), self.spec.option(name)
        if not text:
            raise UsageError(f"/{self.action.name} needs /{name}{declared and declared.argument_help}.")
        return text

    @property
    def action(self) -> Option:
        """The command's single action. It is never a modifier."""
        modifiers = {declared.name for declared in self.spec.options if declared.modifier}
        doing = [option for option in self.options if option.name not in modifiers]
        creating = next((option for option in doing if option.name == "create"), None)
        return creating or (doing[0] if doing else Option(name=self.spec.default))

    @property
    def declared(self) -> OptionSpec:
        """The grammar of the action."""
        return self.spec.option(self.action.name) or OptionSpec(self.action.name)


Run = Callable[[Session, Invocation], Screen]


def declared_command(words: str) -> Command:
    """Return the command with these words."""
    path = tuple(words.split())
    return commands_of(path[0])[path]


_SYNTAX: Final = re.compile(r"(NAME )?/([^:\[ ]+)(.*)")


def action(syntax: str, command: str = "", **fields: Any) -> OptionSpec:
    """Declare an action, such as ``NAME /moveto|move[:NODE]``.

    ``NAME`` means that it needs the name of an object. Abbreviations follow the bars, and then comes the argument.
    """
    parts = _SYNTAX.fullmatch(syntax)
    assert parts is not None, syntax
    name, *aliases = parts[2].split("|")
    fields |= {"needs_name": bool(parts[1]), "argument_help": parts[3], "command": command}
    return OptionSpec(name, tuple(aliases), _argument_of(parts[3]), **fields)


def _argument_of(shown: str) -> Argument:
    if not shown:
        return Argument.NONE
    if shown.endswith(" [NAME=VALUE ...]"):
        return Argument.FILLED
    return {":": Argument.REQUIRED, "[": Argument.OPTIONAL, " ": Argument.PROPERTIES}[shown[0]]


def query(syntax: str, command: str = "", **fields: Any) -> OptionSpec:
    """Declare an action that changes nothing."""
    return action(syntax, command, read_only=True, **fields)


def modifier(syntax: str, help_: str) -> OptionSpec:
    """Declare a modifier. :meth:`OptionSpec.of` names its actions."""
    return action(syntax, modifier=True, help=help_)


def windows_only(syntax: str, help_: str, *, is_action: bool = False) -> OptionSpec:
    """Declare an option that is accepted and ignored."""
    return action(syntax, modifier=not is_action, help=help_, windows_only=True, may_be_empty=True)
