"""The tree of the Linux-style commands: finding a command by its words, and running it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

import click

from clussvc.model.reports import Report
from clussvc.plugin.commands.session import UsageError
from cluster_cli import streams
from cluster_cli.cluster_exe import execution
from cluster_cli.commands import SECTIONS, SUBJECTS, catalogue, find_subject, installed_subjects
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.output import render
from cluster_cli.verbs import aliases
from cluster_cli.verbs.aliases import is_reserved
from cluster_cli.verbs.errors import ExitCode, print_failure
from cluster_cli.verbs.parser import Parser
from cluster_cli.verbs.words import split_words

_HELP: Final = ("--help", "-h")

_INTRODUCTION: Final = """Administer a high-availability cluster.

\b
From three empty machines, with ssh access as root, to a service:
  cluster create DEMO --hosts node1,node2,node3
  cluster group create WEB --template application address=192.0.2.50/24 program=/srv/web/run user=web
  cluster group start WEB
  cluster status"""
_EPILOG: Final = """'cluster COMMAND --help' describes a command. The usual verbs of systemctl, kubectl, docker and pcs
work too, as in 'cluster restart WEB' or 'cluster get nodes'. 'cluster /?' shows the cluster.exe syntax."""


class _Root(click.Group):
    """The top level, which imports no command for its help."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [*SUBJECTS, *installed_subjects()]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return top_command(cmd_name)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        offered = {word: subject for word, subject in installed_subjects().items() if not is_reserved(word)}
        for title, subjects in {**SECTIONS, "Plug-ins": offered}.items():
            if not subjects:
                continue
            with formatter.section(title):
                formatter.write_dl([(f"{word:<15}", subject.help) for word, subject in subjects.items()])


class _Subject(click.Group):
    """The commands with one first word, which the help lists in the order of their declaration."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(self.commands)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_options(ctx, formatter)
        subject = find_subject(self.name or "")
        if verb := subject and subject.default_verb:
            records = (
                option.get_help_record(ctx) for option in self.commands[verb].params if isinstance(option, click.Option)
            )
            with formatter.section(f"Without a command, this is 'cluster {self.name} {verb}', with these options"):
                formatter.write_dl([*filter(None, records)])


ROOT: Final = _Root("cluster", help=_INTRODUCTION, epilog=_EPILOG)


def top_command(word: str) -> click.Command | None:
    """Return the command or the group of commands with that first word."""
    subject = aliases.subject_of(word)
    declared = commands_of(subject)
    if (subject,) in declared:
        return Parser(declared[subject,])
    known = find_subject(subject)
    return _Subject(subject, [*map(Parser, declared.values())], help=known.help) if known else None


class Line(NamedTuple):
    """A command line, split at the words that name its command."""

    leading: tuple[str, ...]
    """The options before the command's words."""
    path: tuple[str, ...]
    command: click.Command
    """A click group if the words do not name a complete command."""
    rest: tuple[str, ...]

    @property
    def is_complete(self) -> bool:
        """Whether the words name a command that can be run."""
        return not isinstance(self.command, click.Group)


def split(args: Sequence[str]) -> Line:
    """Find the command that the first words name."""
    leading, path, declared, rest = split_words(args)
    if declared is not None:
        return Line(leading, path, Parser(declared), rest)
    subject = top_command(path[0]) if path else None
    return Line(leading, path, subject or ROOT, rest)


def parameters(args: Sequence[str]) -> dict[str, Any]:
    """Return the values of a complete command's arguments and options. Raises ClickException."""
    line = split(args)
    words = [*line.leading, *_with_timeout_option(line.rest)]
    return line.command.make_context(None, words, help_option_names=[]).params


def all_commands() -> Iterator[tuple[tuple[str, ...], click.Command]]:
    """Yield the words and the declaration of every complete command, in the order of the help."""
    return ((declared.path, Parser(declared)) for declared in catalogue.all_commands())


def run(args: Sequence[str]) -> int:
    """Run a Linux-style command, and return its exit code."""
    line = split(args)
    name = " ".join(("cluster", *line.path))
    if line.is_complete:
        words = [*line.leading, *_with_timeout_option(line.rest)]
    else:
        words = ["--help"] if line.rest in ((), ("help",)) else [*line.rest]
    # click translates its help option, which loads the locale. So that option is added only if the line may use it.
    wants_help = not line.is_complete or any(word.startswith(("-h", "--h")) for word in words)
    settings: dict[str, Any] = {"help_option_names": list(_HELP) if wants_help else [], "max_content_width": 120}
    try:
        return int(line.command.main(words, name, standalone_mode=False, **settings))
    except click.ClickException as problem:
        from clussvc.model.security.secrets import masked_text

        message = masked_text(problem.format_message().replace("\n\t", " "))  # click lists choices on separate lines.
        if isinstance(problem, click.NoSuchOption) and problem.option_name in ("--yes", "-y"):
            message = f"No such option '{problem.option_name}'. This syntax never asks; a risky change needs --force."
        return _refuse(f"{message}{'' if message.endswith(('.', '?', ')')) else '.'} See '{name} --help'.", words)
    except UsageError as problem:
        return _refuse(f"{problem} See '{name} --help'.", words)
    except click.Abort:
        streams.print_error("Interrupted. A change that was already accepted continues.")
        return ExitCode.INTERRUPTED


def _refuse(message: str, words: Sequence[str]) -> ExitCode:
    """Print a usage error, also as data if the line, which could not be parsed, seems to ask for that."""
    report = Report(code="bad-syntax", status=execution.BAD_SYNTAX, message=message)
    if asked := re.search(r"(?:^|\0)(?:-o\0?|--output[=\0])(json|yaml)(?:\0|$)", "\0".join(words)):
        formatter = render.as_json if asked[1] == "json" else execution.as_yaml
        print(formatter(execution.outcome_data(report)))
    print_failure(message)
    return ExitCode.USAGE


def _with_timeout_option(words: Sequence[str]) -> list[str]:
    """Read ``--wait=60``, as pcs has it, as ``--timeout=60``. A plain ``--wait`` must not take the next word."""
    end = words.index("--") if "--" in words else len(words)
    return [
        f"--timeout={word[7:]}" if at < end and word.startswith("--wait=") else word for at, word in enumerate(words)
    ]
