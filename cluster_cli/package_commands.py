"""Runs a command of an installed package."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from clussvc import api
from clussvc.operations.jobs import jobs_of
from clussvc.packages.discovery import broken, manifest_of
from clussvc.packages.scope import require_own
from clussvc.resources.types.manifests import Manifest
from cluster_cli.output.render import Screen
from cluster_cli.session import Session

if TYPE_CHECKING:
    from cluster_cli.commands.declaration import Command

_HANDLED_ELSEWHERE = ("clussvc", "cluster_cli", "click")
"""The packages whose exceptions are refusals or control flow, which the front ends handle."""


def call_installed(command: Command, session: Session, arguments: Mapping[str, Any]) -> Screen:
    """Refuse an object without the package's types, and report a defect of the command as one of its package."""
    manifest = manifest_of(command.path[0])
    if manifest is None:
        return command.function(session, **arguments)
    subject = next((parameter for parameter in command.parameters if not parameter.flags), None)
    if subject and subject.kind and subject.kind.name in ("group", "resource") and arguments.get(subject.name):
        given = arguments[subject.name]
        for name in given if subject.many else [given]:
            _require_own(session, manifest, subject.kind.name, name)
    try:
        with jobs_of(manifest.word):
            return command.function(session, **arguments)
    except Exception as error:
        is_handled = any(base.__module__.partition(".")[0] in _HANDLED_ELSEWHERE for base in type(error).__mro__)
        if is_handled or isinstance(error, BrokenPipeError):
            raise
        raise broken(manifest, f"raised {type(error).__name__}: {error}") from error


def _require_own(session: Session, manifest: Manifest, kind: str, name: str) -> None:
    rows = session.call(api.resource.status(name if kind == "resource" else None))
    own = (row for row in rows if kind == "resource" or row["group"].casefold() == name.casefold())
    require_own(manifest, kind, name, [row["type"] for row in own])
