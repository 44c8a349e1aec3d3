"""The Linux-style commands, with their aliases and exit codes."""

from __future__ import annotations

import itertools
from collections.abc import Sequence

import click

from cluster_cli.exit_codes import MEANINGS, ExitCode
from cluster_cli.verbs import aliases, parser, program
from cluster_cli.verbs.words import COMMON
from tests.docs.generate.markdown import code, from_help, section, table


def _option_row(option: click.Option) -> tuple[str, str]:
    longest, *shorter = sorted(option.opts, key=len, reverse=True)
    if option.is_flag:
        value = ""
    elif isinstance(option.type, click.Choice):
        value = f" {'/'.join(option.type.choices)}"
    else:
        value = f" {option.metavar or option.type.name.upper()}"
    return code(longest + value, *shorter, *option.secondary_opts), from_help(
        option.help
    ) + " Required." * option.required


def _argument_text(argument: click.Argument) -> str:
    if argument.metavar:
        return argument.metavar
    shown = "/".join(argument.type.choices) if isinstance(argument.type, click.Choice) else argument.name.upper()
    return shown if argument.required else f"[{shown}]"


def _command_rows(path: Sequence[str], command: click.Command) -> list[tuple[str, str, str]]:
    """Return the row of a command, and one row for each of its own options."""
    arguments = [_argument_text(one) for one in command.params if isinstance(one, click.Argument)]
    own = [one for one in command.params[: len(command.declared.parameters)] if isinstance(one, click.Option)]
    help_ = from_help(command.help) + " It has no `--dry-run`." * (command.declared.effect == "local")
    return [(code(" ".join((*path, *arguments))), "", help_), *(("", *_option_row(option)) for option in own)]


def _commands() -> str:
    sections = []
    for word, members in itertools.groupby(program.all_commands(), key=lambda member: member[0][0]):
        top = program.top_command(word)
        summary = from_help(top.help) if isinstance(top, click.Group) else ""
        rows = [row for path, command in members for row in _command_rows(path, command)]
        sections.append(section(word, summary, table(("Command", "Option", "Effect"), rows)))
    return "".join(sections)


def _common_options() -> str:
    rows = []
    for option in COMMON["change"]:
        typed, help_ = _option_row(parser._parameter(option))
        rows.append((typed, "all" if option in COMMON["query"] else "changes", help_))
    return table(("Option", "Commands", "Effect"), rows)


def _aliases() -> str:
    first_words = [(code(word), code(" ".join(aliases.expand([word, "NAME"])[:-1]))) for word in aliases.FIRST_WORDS]
    verbs = [(code(verb), code(*others.split())) for verb, others in aliases.VERBS.items()]
    subjects = [(code(word), code(one)) for word, one in aliases._SUBJECTS.items() if word not in (one, f"{one}s")]
    return "\n".join(
        [
            table(("First word", "Command"), first_words),
            table(("Verb", "Aliases"), verbs),
            table(("Alias", "Subject"), subjects),
        ]
    )


def _exit_codes() -> str:
    return table(("Exit code", "Meaning"), ((one.value, from_help(MEANINGS[one])) for one in ExitCode))


PARTS = {
    "commands": _commands,
    "common options": _common_options,
    "command aliases": _aliases,
    "exit codes": _exit_codes,
}
