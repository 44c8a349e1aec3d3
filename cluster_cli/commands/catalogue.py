"""Finds the declared commands, and runs them."""

from __future__ import annotations

import importlib
from collections.abc import Iterator

from clussvc.plugin.commands.declaration import _DECLARED, Command
from cluster_cli.commands import SUBJECTS, find_subject


def commands_of(word: str) -> dict[tuple[str, ...], Command]:
    """Return the commands with that first word, in the order of their declaration.

    Raises ClusterError(``plugin-broken``) for an installed package that cannot be imported.
    """
    subject = find_subject(word)
    if subject is None:
        return {}
    if word in SUBJECTS:
        is_absolute = subject.module.startswith("clussvc.")
        importlib.import_module(subject.module if is_absolute else f"cluster_cli.commands.{subject.module}")
    else:
        _import_installed(word, subject.module)
    return {path: command for path, command in _DECLARED.items() if path[0] == word}


def _import_installed(word: str, module: str) -> None:
    from clussvc.admin.packages.discovery import broken, manifest_of

    manifest = manifest_of(word)
    assert manifest is not None
    if manifest.problem:
        raise broken(manifest, manifest.problem)
    try:
        importlib.import_module(module)
    except (Exception, SystemExit) as error:
        raise broken(manifest, f"cannot import {module}: {type(error).__name__}: {error}") from error
    if not any(path[0] == word for path in _DECLARED):
        raise broken(manifest, f"declares no command that begins with {word!r}")


def all_commands() -> Iterator[Command]:
    """Yield every command of this release, in the order of the help."""
    for word in SUBJECTS:
        yield from commands_of(word).values()
