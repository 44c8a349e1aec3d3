"""Finds the declared commands, and runs them."""

from __future__ import annotations

import importlib
from collections.abc import Iterator, Mapping
from typing import Any

from clussvc.admin.packages.discovery import broken
from clussvc.plugin.commands.declaration import DECLARED, IGNORED, Command
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES
from cluster_cli.commands import SUBJECTS, find_subject


def run_command(command: Command, session: Session, values: Mapping[str, Any]) -> Screen:
    """Run a command with the converted values of the parameters that were given."""
    from clussvc.plugin.commands.current import current_session

    used = (parameter for parameter in command.parameters if parameter.name != IGNORED)
    arguments = {parameter.name: values.get(parameter.name, parameter.absent) for parameter in used}

    def run() -> Screen:
        with current_session(session):
            return command.function(session, **arguments)

    if command.path[0] in SUBJECTS:
        return run()
    from cluster_cli.package_commands import call_installed

    first = next((parameter for parameter in command.parameters if not parameter.flags), None)
    kind = first.kind.name if first and first.kind else ""
    given = arguments.get(first.name) if first else None
    names = given if first and first.many else [given]
    return call_installed(command.path[0], session, kind, names or (), run)


def commands_of(word: str) -> dict[tuple[str, ...], Command]:
    """Return the commands with that first word, in the order of their declaration.

    Raises ClusterError(``plugin-broken``) for an installed package that cannot be imported.
    """
    subject = find_subject(word)
    if subject is None:
        return {}
    if word in SUBJECTS:
        is_absolute = subject.module.startswith("clussvc.")
        importlib.import_module(subject.module if is_absolute else f"{__package__}.{subject.module}")
    else:
        _import_installed(word, subject.module)
    return {path: command for path, command in DECLARED.items() if path[0] == word}


def _import_installed(word: str, module: str) -> None:
    manifest = PACKAGES.manifest_of(word)
    assert manifest is not None
    if manifest.problem:
        raise broken(manifest, manifest.problem)
    try:
        importlib.import_module(module)
    except (Exception, SystemExit) as error:
        raise broken(manifest, f"cannot import {module}: {type(error).__name__}: {error}") from error
    if not any(path[0] == word for path in DECLARED):
        raise broken(manifest, f"declares no command that begins with {word!r}")


def all_commands() -> Iterator[Command]:
    """Yield every command of this release, in the order of the help."""
    for word in SUBJECTS:
        yield from commands_of(word).values()
