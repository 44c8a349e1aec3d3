"""The forms of a package's actions, derived from the declarations of its commands."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from typing import Any, Final

from clussvc.admin.packages import discovery
from clussvc.admin.packages.manifest import Manifest
from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.actions import DECLARED, Action
from clussvc.plugin.commands.declaration import IGNORED, Command, Parameter
from clussvc.plugin.commands.kinds import Amount, LocalFile, Number
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.console.calls import key_of
from cluster_cli.console.forms.fields import Control, Field
from cluster_cli.console.forms.labels import label_of
from cluster_cli.console.roles import role_of

_DEFAULT_SECTION: Final = "Commands"
_PASSWORD_FILE: Final = "password-file"  # noqa: S105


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
            form = _form(action, command, {key_of(subject): name}, manifest.package)
            forms.append({"section": str(section), **form})
    return forms


def form_for(command: Command, label: str, given: Mapping[str, Any]) -> dict[str, Any]:
    """Describe the form that runs a command with these values.

    If a package has an action for the command, the form is that one's, with the given options filled in. Any other form
    has fields only for the required values that are missing.
    """
    words = " ".join(command.path)
    declared = (action for _, action in DECLARED.values() if action.command == words)
    action = next((action for action in declared if action.values is None and not action.required), None)
    if action is None:
        return _form(Action(label, words, values={}), command, given)
    options = {key_of(parameter) for parameter in command.parameters if parameter.flags}
    form = _form(action, command, {key: value for key, value in given.items() if key not in options})
    for field in form["fields"]:
        if field["name"] in given:
            field.update(initial=given[field["name"]], prominent=True)
    return form


def _subject(command: Command, kind: str) -> Parameter | None:
    """Return the command's first argument if that is this kind of object, unless the command needs a file."""
    subject = next((parameter for parameter in command.parameters if not parameter.flags), None)
    if subject is None or subject.kind is None or subject.kind.name != kind:
        return None
    needs_file = any(parameter.required and isinstance(parameter.kind, LocalFile) for parameter in command.parameters)
    return None if needs_file else subject


def _form(action: Action, command: Command, given: Mapping[str, Any], package: str = "") -> dict[str, Any]:
    missing = (parameter for parameter in command.parameters if key_of(parameter) not in given)
    asked = [parameter for parameter in missing if _is_asked(action, parameter)]
    return {
        "label": str(action.label),
        "command": action.command,
        "help": str(action.help) or command.help.partition("\n")[0],
        "changes": command.effect != "query",
        "role": role_of(command, package).word,
        "rare": bool(action.rare),
        "destructive": bool(action.destructive),
        "values": {**(action.values or {}), **given},
        "fields": [(_secret_field if _is_secret(parameter) else _field)(action, parameter) for parameter in asked],
    }


def _is_secret(parameter: Parameter) -> bool:
    """Return whether a parameter is a file only to keep a secret out of the command line."""
    is_password = isinstance(parameter.kind, LocalFile) and key_of(parameter) == _PASSWORD_FILE
    return is_password or parameter is secret_values.SECRET_FILE


def _secret_field(action: Action, parameter: Parameter) -> dict[str, Any]:
    """Describe the field for the secret itself. The page sends it as the text of the file."""
    key = key_of(parameter)
    if key == _PASSWORD_FILE:
        field = Field(name=key, label="Password", control="secret", prominent=True)
    else:
        prominent = key in (action.fields or ())
        field = Field(name=key, label="Secrets", control="entries", help="They are never shown.", prominent=prominent)
    return {**asdict(field), "kind": "secret"}


def _is_asked(action: Action, parameter: Parameter) -> bool:
    key = key_of(parameter)
    is_file = isinstance(parameter.kind, LocalFile) and not _is_secret(parameter)
    if parameter.name == IGNORED or is_file or key in action.without:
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
