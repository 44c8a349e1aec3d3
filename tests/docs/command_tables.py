"""Generator of the tables in ``docs/reference/commands.md``. Run ``python -m tests.docs.command_tables``."""

from __future__ import annotations

import inspect
import itertools
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

import click

from cluster_cli.verbs import parser, program
from cluster_cli.verbs.errors import ExitCode

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/commands.md"
GENERATED = re.compile(r"(?<=<!-- generated: )([a-z ]+) -->\n.*?(?=<!-- end -->)", re.DOTALL)


MEANINGS = {
    ExitCode.SUCCESS: "Success, also if nothing needed to be changed",
    ExitCode.FAILED: "The cluster refused the change, or the operation failed",
    ExitCode.USAGE: "The command line or a value is invalid; nothing was changed",
    ExitCode.UNHEALTHY: "With `--check`: the health is not ok. With `--check-online`: the group is not online",
    ExitCode.NOT_FOUND: "There is no object with that name",
    ExitCode.DENIED: "Access was denied",
    ExitCode.UNAVAILABLE: "The cluster service does not respond, or its node has no quorum",
    ExitCode.NEEDS_FORCE: "The change is risky and was not made; `--force` makes it",
    ExitCode.UNFINISHED: "The wait ended while the operation continues, or its outcome is unknown",
    ExitCode.INTERRUPTED: "The command was interrupted",
}


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = (f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in row)} |\n" for row in (header, *rows))
    return "".join([next(lines), "|---" * len(header) + "|\n", *lines])


def as_markdown(help_: str) -> str:
    """Return a help text as one line, with its options and quoted commands as code."""
    text = " ".join(inspect.cleandoc(help_).split())
    return re.sub(r"(?<!\w)'([^']+)'|(?<![\w-])(--[a-z-]+)", lambda found: f"`{found[1] or found[2]}`", text)


def option_row(option: click.Option) -> tuple[str, str]:
    names = ", ".join(f"`{name}`" for name in sorted(option.opts, key=len, reverse=True)[1:])
    if option.is_flag:
        value = ""
    elif isinstance(option.type, click.Choice):
        value = f" {'/'.join(option.type.choices)}"
    else:
        value = f" {option.metavar or option.type.name.upper()}"
    typed = f"`{max(option.opts, key=len)}{value}`" + (f" ({names})" if names else "")
    return typed, as_markdown(option.help or "") + " Required." * option.required


def argument_text(argument: click.Argument) -> str:
    if argument.metavar:
        return argument.metavar
    shown = "/".join(argument.type.choices) if isinstance(argument.type, click.Choice) else argument.name.upper()
    return shown if argument.required else f"[{shown}]"


def command_rows(path: Sequence[str], command: click.Command) -> list[tuple[str, str, str]]:
    """Return the row of a command, and one row for each of its own options."""
    arguments = [argument_text(each) for each in command.params if isinstance(each, click.Argument)]
    own = [each for each in command.params[: len(command.declared.parameters)] if isinstance(each, click.Option)]
    help_ = as_markdown(command.help) + " It has no `--dry-run`." * (command.declared.effect == "local")
    return [(f"`{' '.join((*path, *arguments))}`", "", help_), *(("", *option_row(each)) for each in own)]


def commands() -> str:
    parts = []
    for word, members in itertools.groupby(program.all_commands(), key=lambda each: each[0][0]):
        top = program.top_command(word)
        summary = f"{as_markdown(top.help)}\n\n" if isinstance(top, click.Group) else ""
        rows = [row for path, command in members for row in command_rows(path, command)]
        parts.append(f"### {word}\n\n{summary}{table(('Command', 'Option', 'Effect'), rows)}")
    return "\n".join(parts)


def common_options() -> str:
    rows = [(*option_row(parser._parameter(each)), each in parser.COMMON["query"]) for each in parser.COMMON["change"]]
    shown = [(typed, "all" if everywhere else "changes", help_) for typed, help_, everywhere in rows]
    return table(("Option", "Commands", "Effect"), shown)


def exit_codes() -> str:
    return table(("Exit code", "Meaning"), ((str(code.value), MEANINGS[code]) for code in ExitCode))


def page() -> str:
    """Return the page with all generated parts renewed."""
    parts = {"commands": commands, "common options": common_options, "exit codes": exit_codes}
    text, count = GENERATED.subn(lambda found: f"{found[1]} -->\n\n{parts[found[1]]()}\n", PAGE.read_text())
    assert len(parts) == count, "a marker is missing from the page"
    return text


if __name__ == "__main__":
    PAGE.write_text(page())
