"""Runs a command of an installed package."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from clussvc import api
from clussvc.admin.packages.discovery import broken
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.packages.scope import jobs_of, require_own
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES

_HANDLED_ELSEWHERE = ("clussvc", "cluster_cli", "click")
"""The packages whose exceptions are refusals or control flow, which the front ends handle."""


def call_installed(word: str, session: Session, kind: str, names: Iterable[Any], run: Callable[[], Screen]) -> Screen:
    """Refuse an object without the package's types, and report a defect of the command as one of its package.

    ``kind`` and ``names`` describe the command's first argument.
    """
    manifest = PACKAGES.manifest_of(word)
    if manifest is None:
        return run()
    if kind in ("group", "resource"):
        for name in filter(None, names):
            _require_own(session, manifest, kind, name)
    try:
        with jobs_of(manifest.word):
            return run()
    except Exception as error:
        is_handled = any(base.__module__.partition(".")[0] in _HANDLED_ELSEWHERE for base in type(error).__mro__)
        if is_handled or isinstance(error, BrokenPipeError):
            raise
        raise broken(manifest, f"raised {type(error).__name__}: {error}") from error


def _require_own(session: Session, manifest: Manifest, kind: str, name: str) -> None:
    rows = session.call(api.resource.status(name if kind == "resource" else None))
    own = (row for row in rows if kind == "resource" or row["group"].casefold() == name.casefold())
    require_own(manifest, kind, name, [row["type"] for row in own])
