"""How a command is declared.

A command is a typed function that takes a session, sends requests of :mod:`clussvc.api`, and returns a screen::

    @change("group move")
    @argument("group", GROUP)
    @option("--from", NODE, "Move the instance on this node.", "source")
    def move(session: Session, group: str, source: str | None = None) -> Screen:
        '''Move a group.'''

The front ends derive the rest from the declaration: its entry in the Linux style, its help, its completion, its form in
the web console and, unless it has a grammar of its own, its cluster.exe form.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple

from clussvc.plugin.commands.kinds import Word
from clussvc.plugin.commands.output.screen import Screen

if TYPE_CHECKING:
    from clussvc.api.requests import Declaration

IGNORED: Final = "_"
"""The name of a parameter that is accepted, but not passed to the function."""


class Parameter:
    """An argument or an option of a command. As a decorator, it adds itself to the function's parameters."""

    def __init__(
        self, name: str, flags: tuple[str, ...], kind: Word | None, help_: str, required: bool, many: bool
    ) -> None:
        self.name = name
        """The name of the function's parameter."""
        self.flags = flags
        """The spellings of an option; none for a positional argument. ``--a/--no-a`` is true, false or None."""
        self.kind = kind
        """None for an option without a value."""
        self.help, self.required, self.many = help_, required, many

    def __call__[Function: Callable[..., Screen]](self, function: Function) -> Function:
        _PARAMETERS.setdefault(function, []).insert(0, self)
        return function

    @property
    def absent(self) -> Any:
        """The value if the parameter is not given."""
        if self.kind is None:
            return None if "/" in self.flags[0] else False
        return () if self.many else None


class Command(NamedTuple):
    """A declared command."""

    path: tuple[str, ...]
    effect: Literal["query", "change", "local"]
    """A ``local`` change acts on this machine or issues credentials, so it cannot be previewed."""
    function: Callable[..., Screen]
    parameters: tuple[Parameter, ...]
    needs: Declaration | None = None
    """The request whose role the command needs. The web console offers the command only to that role."""

    @property
    def help(self) -> str:
        """The description; its first line is the summary."""
        return self.function.__doc__ or ""


_PARAMETERS: Final[dict[Callable[..., Screen], list[Parameter]]] = {}
DECLARED: Final[dict[tuple[str, ...], Command]] = {}
"""The commands of the modules that have been imported, by their words."""


def query[Function: Callable[..., Screen]](
    words: str, *, needs: Declaration | None = None
) -> Callable[[Function], Function]:
    """Declare a command that changes nothing. Name the request that it ``needs`` if not every role may send that."""
    return _declare(words, "query", needs)


def change[Function: Callable[..., Screen]](
    words: str, *, local: bool = False, needs: Declaration | None = None
) -> Callable[[Function], Function]:
    """Declare a command that changes something. Name the request that it ``needs`` if operators may send that."""
    return _declare(words, "local" if local else "change", needs)


def _declare[Function: Callable[..., Screen]](
    words: str, effect: Literal["query", "change", "local"], needs: Declaration | None
) -> Callable[[Function], Function]:
    def register(function: Function) -> Function:
        path = tuple(words.split())
        DECLARED[path] = Command(path, effect, function, tuple(_PARAMETERS.get(function, ())), needs)
        return function

    return register


def argument(name: str, kind: Word, *, required: bool = True, many: bool = False) -> Parameter:
    """Declare a positional argument."""
    return Parameter(name, (), kind, "", required, many)


def flag(spelling: str, help_: str, *names: str) -> Parameter:
    """Declare an option without a value."""
    return option(spelling, None, help_, *names)


def option(
    spelling: str, kind: Word | None, help_: str, *names: str, required: bool = False, many: bool = False
) -> Parameter:
    """Declare an option. ``names`` may have a short spelling, and the parameter's name if that differs."""
    default = spelling.partition("/")[0].removeprefix("--").replace("-", "_")
    name = next((word for word in names if not word.startswith("-")), default)
    return Parameter(name, (spelling, *(word for word in names if word != name)), kind, help_, required, many)


def together[Function: Callable[..., Screen]](*parameters: Parameter) -> Callable[[Function], Function]:
    """Declare several parameters that commands share."""

    def declare(function: Function) -> Function:
        for parameter in reversed(parameters):
            parameter(function)
        return function

    return declare
