"""Completion of the Linux-style commands, from their click declarations."""

from __future__ import annotations

import click

from clussvc.plugin.commands.kinds import PROPERTY, SETTING
from cluster_cli.completion.names import Names, assignments
from cluster_cli.verbs import program

_KINDS = {"config": "cluster", "notification": "cluster"}
"""The kind of object whose properties a command sets, where that is not the command's first word."""


def commands(line: program.Line, prefix: str) -> list[str]:
    """Return the words that can continue an incomplete command."""
    if line.rest or not isinstance(line.command, click.Group):
        return []
    return ["--help"] if prefix.startswith("-") else line.command.list_commands(click.Context(line.command))


def arguments(line: program.Line, prefix: str, names: Names) -> list[str]:
    """Return the options, option values or arguments that can follow in a complete command."""
    options = {name: each for each in line.command.params if isinstance(each, click.Option) for name in each.opts}
    given: dict[str, str] = {}
    positional: list[str] = []
    waiting, literal = "", False
    for word in line.rest:
        if waiting:
            given[waiting], waiting = word, ""
        elif literal or not word.startswith("-"):
            positional.append(word)
        elif "=" in word:
            given.update([word.partition("=")[::2]])
        else:
            literal, waiting = word == "--", word if word in options and not options[word].is_flag else ""
    if waiting:
        return _values(options[waiting], names)
    if prefix.startswith("-") and not literal:
        name, equals, _ = prefix.partition("=")
        if equals:
            return [f"{name}={each}" for each in _values(options[name], names)] if name in options else []
        return [*(each for each in options if each.startswith("--")), "--help"]
    declared = [each for each in line.command.params if isinstance(each, click.Argument)]
    current = next((each for at, each in enumerate(declared) if at == len(positional) or each.nargs == -1), None)
    if current is None:
        return []
    if current.type.name not in (SETTING.name, PROPERTY.name):
        return _values(current, names)
    found = _properties(line, positional[0] if positional else None, given, names)
    return assignments(found, prefix) if current.type.name == SETTING.name else found


def _values(parameter: click.Parameter, names: Names) -> list[str]:
    if isinstance(parameter.type, click.Choice):
        return [str(each) for each in parameter.type.choices]
    return names.of(parameter.type.name)


def _properties(line: program.Line, name: str | None, given: dict[str, str], names: Names) -> list[str]:
    subject = str(getattr(program.top_command(line.path[0]), "name", ""))
    kind, creating = _KINDS.get(subject, subject), line.path[1] == "create"
    private = names.private_properties(kind, None if creating else name, given.get("--type"))
    if subject == "notification":
        return [short for each in private if each.startswith("Notify") for short in (each.removeprefix("Notify"), each)]
    values = names.template_values(given["--template"]) if "--template" in given else []
    return [*values, *private, *names.common_properties(kind, writable=line.path[1] != "get")]
