"""What the cluster.exe syntax derives from the declarations: the calls of commands, and the grammar of new subjects.

``cluster postgresql rebuild SQL NODE2 --force`` becomes ``cluster postgresql SQL NODE2 /rebuild /yes``. Names lose
their hyphens. An option that has the name of an action gets the prefix ``with``.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from clussvc.plugin.commands.declaration import IGNORED, Command, Parameter
from clussvc.plugin.commands.lists import split_list
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session, UsageError
from cluster_cli.cluster_exe.common_options import HELP, REASON, WAIT, WHAT_IF, YES
from cluster_cli.cluster_exe.spec import (
    ANY_ACTION,
    Invocation,
    ObjectSpec,
    OptionSpec,
    action,
    declared_command,
    modifier,
)
from cluster_cli.commands import OTHER_VERBS, find_subject
from cluster_cli.commands.catalogue import commands_of, run_command
from cluster_cli.commands.common import converted


def object_of(word: str) -> ObjectSpec:
    """Return the grammar of a subject. Its first command is the default action."""
    actions, modifiers = [], dict[str, OptionSpec]()
    helps: dict[str, dict[str, list[str]]] = {}
    for path, command in commands_of(word).items():
        arguments = (parameter.name for parameter in command.parameters if not parameter.flags)
        names = " ".join(name.upper() for name in arguments if name != IGNORED)
        spellings = "|".join(filter(None, (_plain(path[-1]), OTHER_VERBS.get(path[-1]))))
        help_ = command.help.partition("\n")[0] + (f" Names: {names}." if names else "")
        is_query = command.effect == "query"
        actions.append(action(f"/{spellings}", " ".join(path), help=help_, read_only=is_query))
        for name, parameter, meaning in _options(command):
            argument = f":{parameter.kind.name.upper()}" if parameter.kind else ""
            declared = modifiers.get(name) or modifier(f"/{name}{argument}", parameter.help)
            opposite = f"The opposite of /{_plain(parameter.flags[0].partition('/')[0])}."
            actions_by_help = helps.setdefault(name, {})
            actions_by_help.setdefault(parameter.help if meaning else opposite, []).append(actions[-1].name)
            modifiers[name] = declared.of(*declared.actions, actions[-1].name, help=_combined(actions_by_help))
    waiting = [WAIT.of(*ANY_ACTION)]
    if any(declared.name == WAIT.name for declared in actions):
        actions, waiting = [*map(_with_seconds, actions)], []
    options = (*actions, *modifiers.values(), *waiting, YES, REASON, WHAT_IF, HELP)
    subject = find_subject(word)
    assert subject is not None
    return ObjectSpec(word, (), "[NAME ...]", 100, actions[0].name, options, subject.help, _run)


def _combined(actions_by_help: dict[str, list[str]]) -> str:
    """Return the help of a modifier, which may mean something else to each of its actions."""
    if len(actions_by_help) == 1:
        return next(iter(actions_by_help))
    return " ".join(f"With /{', /'.join(actions)}: {help_}" for help_, actions in actions_by_help.items())


def _with_seconds(declared: OptionSpec) -> OptionSpec:
    """Let an action named ``wait`` take the argument of the modifier that it hides."""
    if declared.name != WAIT.name:
        return declared
    return declared.of(WAIT.name, argument=WAIT.argument, argument_help=WAIT.argument_help)


def _plain(spelling: str) -> str:
    return spelling.replace("-", "")


def _options(command: Command) -> Iterator[tuple[str, Parameter, bool]]:
    """Yield the name of each option, its parameter, and for a flag the value that it stands for."""
    actions = {_plain(path[-1]) for path in commands_of(command.path[0])}
    for parameter in command.parameters:
        if parameter.flags and parameter.name != IGNORED:
            for position, name in enumerate(map(_plain, parameter.flags[0].split("/"))):
                yield f"with{name}" if name in actions else name, parameter, position == 0


def _run(session: Session, line: Invocation) -> Screen:
    words = line.declared.command
    required = [one for one in declared_command(words).parameters if one.required and not one.flags]
    if missing := required[len(line.args) :]:
        raise UsageError(f"/{line.action.name} needs {missing[0].name.upper()} before it.")
    session.force = session.confirmed
    session.refuse_instead_of_asking()
    return _call(declared_command(words), session, line, [*line.args])


def call(session: Session, line: Invocation, words: str = "") -> Screen:
    """Run the command of a line's action, or the one with these words.

    Its arguments are the object's name, the value of the action, and then the modifiers that are named like the
    remaining ones. Its options are the modifiers with their names.
    """
    names = [*line.args, line.value] if line.value else [*line.args]
    return _call(declared_command(words or line.declared.command), session, line, names)


def _call(command: Command, session: Session, line: Invocation, names: list[str]) -> Screen:
    values: dict[str, Any] = {}
    for parameter in (parameter for parameter in command.parameters if not parameter.flags):
        if not names and parameter.required and line.spec.option(parameter.name):
            names = [line.required(parameter.name)]
        count = len(names) if parameter.many else 1
        if names:
            values[parameter.name] = _converted(parameter.name.upper(), parameter, names[:count])
        del names[:count]
    if names:
        raise UsageError(f"Unexpected argument {names[0]!r}; quote names that contain spaces.")
    for name, parameter, meaning in _options(command):
        if line.has(name) or parameter.required:
            text = line.required(name) if parameter.required else line.argument(name) or ""
            texts = [*split_list(text)] if parameter.many else [text]
            values[parameter.name] = _converted(f"/{name}", parameter, texts) if parameter.kind else meaning
    return run_command(command, session, values)


def _converted(name: str, parameter: Parameter, texts: list[str]) -> Any:
    assert parameter.kind is not None
    values = tuple(converted(name, parameter.kind, text) for text in texts)
    return values if parameter.many else values[0]
