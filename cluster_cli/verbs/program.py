"""The tree of the Linux-style commands: finding a command by its words, and running it."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

import click

from clussvc.model.reports import Report
from clussvc.plugin.commands.session import UsageError
from cluster_cli import streams
from cluster_cli.cluster_exe import execution
from cluster_cli.commands import SUBJECTS, catalogue, find_subject, installed_subjects
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.output import render
from cluster_cli.verbs import aliases
from cluster_cli.verbs.errors import ExitCode, print_failure
from cluster_cli.verbs.parser import Parser
from cluster_cli.verbs.words import Words, split_words

_HELP: Final = ("--help", "-h")


class _Root(click.Group):
    """The top level. Its help is in :mod:`.help_page`."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [*SUBJECTS, "logs", *installed_subjects()]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return top_command(cmd_name)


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


ROOT: Final = _Root("cluster")


def top_command(word: str) -> click.Command | None:
    """Return the command or the group of commands with that first word."""
    subject = aliases.subject_of(word)
    declared = commands_of(subject)
    if (subject,) in declared:
        return Parser(declared[subject,])
    known = find_subject(subject)
    if known is None:
        return None
    return _Subject(subject, [*map(Parser, declared.values())], help=known.help, epilog=known.details)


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
    if line.is_complete:
        return _run(line, args)
    if line.rest[:1] == ("help",):
        return run([*line.path, *line.rest[1:], "--help"])
    wants_help = not set(_HELP).isdisjoint(line.rest)
    has_word = bool(line.rest) and not line.rest[0].startswith("-")
    if not line.path and not has_word and (wants_help or line.rest in ((), ("--all",))):
        from cluster_cli.verbs import help_page

        print(help_page.all_subjects() if "--all" in line.rest else help_page.first_screen())
        return ExitCode.SUCCESS
    if line.path and (wants_help or not has_word or _is_name(line)):
        if verb := "" if wants_help else _omitted_query(line):
            return run([*line.leading, *line.path, verb, *line.rest])
        if wants_help or not line.rest:
            return _run(line._replace(leading=(), rest=("--help",)), args)
    if not has_word:
        return _run(line._replace(leading=()), args)
    from clussvc.model.security.secrets import masked_text
    from cluster_cli.verbs import mistakes

    return _refuse(masked_text(mistakes.of_unknown_command(Words(line.leading, line.path, None, line.rest))), args)


def _is_name(line: Line) -> bool:
    """Return whether the word after a subject is probably the name of one of its objects."""
    from cluster_cli.verbs import guesses, vocabulary

    subject = aliases.subject_of(line.path[0])
    return subject not in vocabulary.WITHOUT_VERB and not guesses.resembles_verb(subject, line.rest[0])


def _omitted_query(line: Line) -> str:
    """Return the subject's ``show`` or ``list`` if it accepts the rest of the line, or an empty string."""
    subject = aliases.subject_of(line.path[0])
    for verb in ("show", "list"):
        if (subject, verb) in commands_of(subject):
            with contextlib.suppress(click.ClickException):
                parameters((subject, verb, *line.rest))
                return verb
    return ""


def _run(line: Line, args: Sequence[str]) -> int:
    name = " ".join(("cluster", *line.path))
    words = [*line.leading, *_with_timeout_option(line.rest)]
    # click translates its help option, which loads the locale. So that option is added only if the line may use it.
    wants_help = any(word.startswith(("-h", "--h")) for word in words)
    settings: dict[str, Any] = {"help_option_names": list(_HELP) if wants_help else [], "max_content_width": 120}
    try:
        return int(line.command.main(words, name, standalone_mode=False, **settings))
    except click.ClickException as problem:
        return _refuse(f"{_usage_error(problem, line.command, args)} See '{name} --help'.", args)
    except UsageError as problem:
        return _refuse(f"{problem} See '{name} --help'.", args)
    except click.Abort:
        streams.print_error("Interrupted. A change that was already accepted continues.")
        return ExitCode.INTERRUPTED


def _usage_error(problem: click.ClickException, command: click.Command, args: Sequence[str]) -> str:
    from clussvc.model.security.secrets import masked_text
    from cluster_cli.verbs import mistakes

    if isinstance(problem, click.NoSuchOption):
        advice = mistakes.for_unknown_option(problem.option_name, _options_of(command))
        if advice:
            return f"No such option '{problem.option_name}'. {advice}"
    message = problem.format_message().replace("\n\t", " ")  # click lists choices on separate lines.
    message += "" if message.endswith((".", "?", "?)")) else "."
    advice = mistakes.for_extra_arguments(args) if type(problem) is click.UsageError else ""
    return masked_text(f"{message} {advice}".rstrip())


def _options_of(command: click.Command) -> set[str]:
    """Return the options of a command. A subject has those of the queries whose verb can be omitted."""
    commands = [command]
    if isinstance(command, click.Group):
        commands = [query for verb, query in command.commands.items() if verb in ("show", "list")]
    return {name for query in commands for parameter in query.params for name in parameter.opts}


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
