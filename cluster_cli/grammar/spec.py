"""The types in which the grammar of ``cluster`` is declared, and helpers for declaring options."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, unique
from types import MappingProxyType
from typing import Any, Final, NamedTuple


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
    harmless: bool = False
    """For a modifier: using it with the wrong action is only a warning, because ignoring it cannot widen the action."""
    harmless_with: tuple[str, ...] = ()
    """Like ``harmless``, but for these actions only."""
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

    def option(self, name: str) -> OptionSpec | None:
        """Return the option with that name or abbreviation, ignoring case."""
        wanted = name.casefold()
        return next((spec for spec in self.options if wanted == spec.name or wanted in spec.aliases), None)


def modifier(name: str, argument_help: str, help_: str) -> OptionSpec:
    """Declare a modifier. ``argument_help`` also determines whether it takes an argument."""
    argument = (
        Argument.OPTIONAL if argument_help.startswith("[") else Argument.REQUIRED if argument_help else Argument.NONE
    )
    return OptionSpec(name=name, argument=argument, modifier=True, argument_help=argument_help, help=help_)


def action(name: str, argument_help: str, help_: str, *aliases: str, needs_name: bool = False) -> OptionSpec:
    """Declare an action. ``argument_help`` also determines whether it takes an argument."""
    return modifier(name, argument_help, help_)._replace(modifier=False, aliases=aliases, needs_name=needs_name)


def windows_only(names: str, argument_help: str, help_: str, *, is_action: bool = False) -> OptionSpec:
    """Declare an option that is accepted and ignored. ``names`` has its name and abbreviations, separated by spaces."""
    name, *aliases = names.split()
    return modifier(name, argument_help, help_)._replace(
        modifier=not is_action, aliases=tuple(aliases), windows_only=True, may_be_empty=True
    )
