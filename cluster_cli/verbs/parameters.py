"""The click classes of the commands, their common options, and the types of their arguments."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, ClassVar, Final, TypeVar

import click

from clussvc.api.arguments import Assigned
from clussvc.model.user_input import units
from cluster_cli.grammar.syntax import split_list
from cluster_cli.verbs.call import Call

if TYPE_CHECKING:
    from cluster_cli.render import Screen

_Function = TypeVar("_Function", bound=Callable[..., Any])

WAIT_S_MAX: Final = 86_400


class Word(click.types.StringParamType):
    """A text that must not be empty, since that is usually an unset shell variable.

    ``name`` is shown in the help, and tells :mod:`cluster_cli.completion` what to offer.
    """

    def __init__(self, name: str) -> None:
        self.name = name

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not value.strip():
            self.fail("it is empty.", param, ctx)
        return value


class Amount(Word):
    """A duration or a size, which is converted to a whole number of ``unit``."""

    def __init__(self, name: str, unit: str, minimum: int = 1, maximum: int = units.DWORD_MAX) -> None:
        super().__init__(name)
        self._unit, self._minimum, self._maximum = unit, minimum, maximum

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            number = units.parse(value, self._unit)
        except ValueError as error:
            self.fail(f"{error}.", param, ctx)
        if not self._minimum <= number <= self._maximum:
            limits = " to ".join(units.rounded(each, self._unit) for each in (self._minimum, self._maximum))
            self.fail(f"{value!r} is outside {limits}.", param, ctx)
        return number


class Setting(Word):
    """``NAME=VALUE``. The value is literal, without the quotes and formats of cluster.exe except ``:security``."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        name, equals, text = value.partition("=")
        if not name.strip() or not equals:
            # The word may be a part of a secret that the shell has split, so it is not quoted.
            self.fail("each must have the form NAME=VALUE; quote values that contain spaces.", param, ctx)
        if edit := re.fullmatch(r"(.*,\s*(?:grant|deny|set|revoke)\b.*):security", text, re.IGNORECASE):
            return Assigned(name=name.strip(), text=edit[1], parts=split_list(edit[1]), format="security")
        return Assigned(name=name.strip(), text=text, parts=split_list(text))


GROUP: Final = Word("group")
RESOURCE: Final = Word("resource")
NODE: Final = Word("node")
NETWORK: Final = Word("network")
DEVICE: Final = Word("device")
TYPE: Final = Word("type")
TEMPLATE: Final = Word("template")
FILE: Final = Word("file")
TEXT: Final = Word("text")
PROPERTY: Final = Word("property")
TIME: Final = Word("time")
SETTING: Final = Setting("name=value")
SECONDS: Final = Amount("duration", "s")


def argument(name: str, type_: Word, *, required: bool = True, many: bool = False) -> Callable[[_Function], _Function]:
    """Declare a positional argument."""
    shown = ("NAME=VALUE" if type_ is SETTING else name.upper()) + "..." * many
    metavar = shown if required else f"[{shown}]"
    return click.argument(name, type=type_, required=required, nargs=-1 if many else 1, metavar=metavar)


def flag(name: str, help_: str, *more_names: str) -> Callable[[_Function], _Function]:
    """Declare an option without a value."""
    return click.option(name, *more_names, is_flag=True, help=help_)


def option(name: str, type_: Word, help_: str, *more_names: str, **rules: Any) -> Callable[[_Function], _Function]:
    """Declare an option with a value."""
    return click.option(name, *more_names, type=type_, help=help_, **rules)


def explain_options(function: _Function) -> _Function:
    """Declare the options that all ``explain`` commands have."""
    for declare in (
        flag("--refusals", "Show the changes that were refused within 24 hours, and why."),
        flag("--changes", "Show who changed its properties."),
        option("--at", TIME, "Explain its state at that time."),
        flag("--last", "Explain its last outage."),
    ):
        function = declare(function)
    return function


_OF_QUERIES: Final = (
    click.Option(
        ["--output", "-o"], type=click.Choice(["text", "json", "yaml"]), default="text", help="The output format."
    ),
    click.Option(["--cluster"], type=Word("name"), help="A remote cluster: its name, or HOST:PORT of a node."),
    click.Option(["--socket"], type=FILE, help="The socket of the local cluster service."),
)
_DRY_RUN: Final = click.Option(["--dry-run"], is_flag=True, help="Show what would change, stop or move; do nothing.")
_OF_CHANGES: Final = (
    click.Option(["--force"], is_flag=True, help="Make the change even if it is risky."),
    click.Option(["--reason"], metavar="TEXT", help="Record this reason in the event history."),
    click.Option(["--wait"], is_flag=True, help="Wait until the operation has finished, however long it takes."),
    click.Option(["--timeout"], type=Amount("duration", "s", 0, WAIT_S_MAX), help="Wait at most this long."),
    click.Option(["--no-wait"], is_flag=True, help="Return as soon as the change is accepted."),
)


class Query(click.Command):
    """A command that does not change the cluster. Its function takes a :class:`Call` and returns a screen."""

    common: ClassVar[tuple[click.Option, ...]] = _OF_QUERIES

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.params += self.common
        self.short_help = (self.help or "").partition("\n")[0]  # click would cut it to one line.

    def invoke(self, ctx: click.Context) -> int:
        own = dict(ctx.params)
        call = Call({each.name: own.pop(each.name) for each in self.common if each.name})

        def run() -> Screen:
            assert self.callback is not None
            screen: Screen = self.callback(call, **own)
            return screen

        return call.finish(run)


class Change(Query):
    """A command that changes the cluster."""

    common = (_DRY_RUN, *_OF_CHANGES, *_OF_QUERIES)


class LocalChange(Query):
    """A change that cannot be previewed, because it acts on this machine or issues credentials."""

    common = (*_OF_CHANGES, *_OF_QUERIES)


class Subject(click.Group):
    """The commands for one kind of object, which the help lists in the order of their definition."""

    def __init__(self, name: str, help_: str) -> None:
        super().__init__(name, help=help_)

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)

    def query(self, name: str) -> Callable[[Callable[..., Screen]], click.Command]:
        """Declare a command that changes nothing."""
        return self.command(name, cls=Query)

    def change(self, name: str, *, local: bool = False) -> Callable[[Callable[..., Screen]], click.Command]:
        """Declare a command that changes something."""
        return self.command(name, cls=LocalChange if local else Change)
