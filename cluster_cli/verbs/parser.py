"""Builds the click command of a declaration, with the options that all commands have."""

from __future__ import annotations

from typing import Any

import click

from clussvc.model.reports import Report
from clussvc.plugin.commands import kinds
from clussvc.plugin.commands.declaration import IGNORED, Command, Parameter
from cluster_cli.commands import details
from cluster_cli.commands.catalogue import run_command
from cluster_cli.verbs.session import LinuxSession
from cluster_cli.verbs.words import COMMON


class Parser(click.Command):
    """The click command of a declaration."""

    def __init__(self, declared: Command) -> None:
        parameters = [*map(_parameter, (*declared.parameters, *COMMON[declared.effect]))]
        epilog = details.OF_COMMANDS.get(" ".join(declared.path))
        super().__init__(declared.path[-1], params=parameters, help=declared.help, epilog=epilog)
        self.declared = declared
        self.ignore_unknown_options = any(one.name == IGNORED and not one.flags for one in declared.parameters)
        self.short_help = declared.help.partition("\n")[0]  # click would cut it to one line.

    def invoke(self, ctx: click.Context) -> int:
        common = {parameter.name: ctx.params[parameter.name] for parameter in COMMON[self.declared.effect]}
        session = LinuxSession({**common, "output": common["output"] or "text"})
        return session.finish(
            lambda: run_command(self.declared, session, ctx.params), lambda report: self._reworded(ctx, report)
        )

    def _reworded(self, ctx: click.Context, report: Report) -> str:
        from cluster_cli.verbs import mistakes

        values = (ctx.params[parameter.name] for parameter in self.declared.parameters if not parameter.flags)
        names = [value for value in values if isinstance(value, str)]
        options = [
            option.opts[0]
            for option in self.params
            if isinstance(option, click.Option)
            and ctx.get_parameter_source(option.name or "") is click.core.ParameterSource.COMMANDLINE
        ]
        return mistakes.of_namesake(self.declared, names, options, report)


class _Type(click.types.StringParamType):
    def __init__(self, kind: kinds.Word) -> None:
        self.name, self.kind = kind.name, kind

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            return self.kind.convert(value)
        except ValueError as error:
            self.fail(f"{error}.", param, ctx)


def _parameter(declared: Parameter) -> click.Parameter:
    if declared.kind is None:
        return click.Option([*declared.flags, declared.name], is_flag=True, default=declared.absent, help=declared.help)
    type_ = click.Choice(declared.kind.choices) if declared.kind.choices else _Type(declared.kind)
    if declared.flags:
        names = [*declared.flags, declared.name]
        return click.Option(names, type=type_, help=declared.help, required=declared.required, multiple=declared.many)
    is_pair = declared.kind.name == "name=value"
    name = "" if declared.name == IGNORED else declared.name.upper()
    shown = (declared.kind.name if declared.kind.choices else "NAME=VALUE" if is_pair else name) + "..." * declared.many
    metavar, count = shown if declared.required else f"[{shown}]", -1 if declared.many else 1
    return click.Argument([declared.name], type=type_, required=declared.required, nargs=count, metavar=metavar)
