"""The forms of a package's actions, derived from the declarations of its commands."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any, Final

from clussvc.admin.packages import discovery
from clussvc.admin.packages.manifest import Manifest
from clussvc.plugin.commands.actions import DECLARED, Action
from clussvc.plugin.commands.declaration import IGNORED, Command, Parameter
from clussvc.plugin.commands.kinds import Amount, LocalFile, Number
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.console.calls import key_of
from cluster_cli.console.fields import Control, Field
from cluster_cli.console.labels import label_of

_DEFAULT_SECTION: Final = "Commands"


def forms_of(manifest: Manifest, kind: str, name: str) -> list[dict[str, Any]]:
    """Describe the actions for an object. A package that declares none gets one for each command.

    Raises ClusterError if an action names an unknown command or option.
    """
    commands = {" ".join(path): command for path, command in commands_of(manifest.word).items()}
    actions = [entry for (words, _), entry in DECLARED.items() if words.partition(" ")[0] == manifest.word]
    if not actions:
        actions = [(_DEFAULT_SECTION, Action(words, words)) for words in commands]
    forms = []
    for section, action in actions:
        command = commands.get(action.command)
        if command is None:
            raise discovery.broken(manifest, f"has an action for the unknown command {action.command!r}")
        named = {*(action.fields or ()), *action.required, *action.without, *(action.values or ())}
        unknown = named.difference(map(key_of, command.parameters))
        if unknown:
            raise discovery.broken(manifest, f"names the unknown option {min(unknown)!r} in {action.label!r}")
        subject = _subject(command, kind)
        if subject is not None:
            forms.append({"section": str(section), **_form(action, command, subject, name)})
    return forms


def _subject(command: Command, kind: str) -> Parameter | None:
    """Return the command's first argument if that is this kind of object, unless the command needs a file."""
    subject = next((parameter for parameter in command.parameters if not parameter.flags), None)
    if subject is None or subject.kind is None or subject.kind.name != kind:
        return None
    needs_file = any(parameter.required and isinstance(parameter.kind, LocalFile) for parameter in command.parameters)
    return None if needs_file else subject


def _form(action: Action, command: Command, subject: Parameter, name: str) -> dict[str, Any]:
    asked = [parameter for parameter in command.parameters if parameter is not subject and _is_asked(action, parameter)]
    return {
        "label": str(action.label),
        "command": action.command,
        "help": str(action.help) or command.help.partition("\n")[0],
        "changes": command.effect != "query",
        "rare": bool(action.rare),
        "destructive": bool(action.destructive),
        "values": {**(action.values or {}), key_of(subject): name},
        "fields": [_field(action, parameter) for parameter in asked],
    }


def _is_asked(action: Action, parameter: Parameter) -> bool:
    key = key_of(parameter)
    if parameter.name == IGNORED or isinstance(parameter.kind, LocalFile) or key in action.without:
        return False
    if action.values is None:
        return True
    return key not in action.values and (parameter.required or key in (*action.required, *(action.fields or ())))


def _field(action: Action, parameter: Parameter) -> dict[str, Any]:
    key = key_of(parameter)
    control: Control = "flag" if parameter.kind is None else "list" if parameter.many else "text"
    choices: tuple[tuple[object, str], ...] = ()
    required = parameter.required or key in action.required
    if parameter.kind is not None:
        choices = tuple((choice, choice) for choice in parameter.kind.choices)
        if control == "text" and choices:
            control, choices = "choice", (("", "choose one" if required else "default"), *choices)
        elif control == "text" and isinstance(parameter.kind, Number):
            control = "number"
    elif parameter.absent is None:
        control = "choice"
        choices = (("", "unchanged"), ("1", "yes"), ("0", "no"))
    field = Field(
        name=key,
        label=label_of(key),
        control=control,
        help=parameter.help,
        unit=parameter.kind.unit if isinstance(parameter.kind, Amount) else "",
        required=required,
        prominent=action.fields is None or key in action.fields,
        choices=choices,
    )
    return {**asdict(field), "kind": parameter.kind.name if parameter.kind else ""}
