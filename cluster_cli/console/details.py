"""What packages add to the page of a group or a resource: cards, actions, and published metrics."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterable, Sequence
from typing import Any

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.packages import discovery
from clussvc.admin.packages.hosts import pool
from clussvc.admin.packages.hosts.inside import Parent
from clussvc.admin.packages.hosts.values import Defect
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.packages.scope import jobs_of
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands import cards
from clussvc.plugin.commands.cards import Card, Cell
from clussvc.plugin.commands.session import CommandFailed
from clussvc.plugin.replica_admin import requests as replica_requests
from clussvc.resources.manifests import PACKAGES
from cluster_cli.console.confinement import confined
from cluster_cli.console.forms.action_forms import forms_of
from cluster_cli.console.next_steps import suggested_in
from cluster_cli.console.session import PageSession

log = logging.getLogger(__name__)


def describe(session: PageSession, kind: str, name: str, types: Sequence[str]) -> dict[str, list[Any]]:
    """Return the ``cards`` and ``commands`` for an object with these resource types, and the packages' ``problems``."""
    details: dict[str, list[Any]] = {"cards": [], "commands": [], "problems": []}
    if kind == "resource":
        details["cards"] += map(_plain, _metrics_card(session, name))
    for manifest in PACKAGES.manifests(fresh=True):
        applies = any(map(manifest.has_type, types)) or (
            manifest.word == "replica" and _has_replicas(session, kind, name)
        )
        if not applies or not discovery.has_part(manifest, "commands"):
            continue
        try:
            # The general actions for replicas give way to those of the service's own package.
            offered = [] if manifest.types else list(details["commands"])
            details["commands"] += (form for form in _forms(manifest, kind, name) if not _repeats(form, offered))
            details["cards"] += _cards(session, manifest, kind, name)
        except (CommandRefused, CommandFailed) as refused:
            details["problems"].append(refused.report.message)
        except ClusterError as error:
            details["problems"].append(error.message)
        except Exception as error:
            log.exception("The cards of %s failed.", manifest.package)
            raised = error.name if isinstance(error, Defect) else type(error).__name__
            details["problems"].append(discovery.broken(manifest, f"raised {raised}").message)
    return details


def _repeats(form: dict[str, Any], offered: Sequence[dict[str, Any]]) -> bool:
    verb = form["command"].split()[-1]
    return any(other["label"] == form["label"] or other["command"].split()[-1] == verb for other in offered)


def _has_replicas(session: PageSession, kind: str, name: str) -> bool:
    try:
        return kind == "group" and bool(session.call(replica_requests.describe(name)))
    except CommandRefused, CommandFailed:
        return False


def _forms(manifest: Manifest, kind: str, name: str) -> Any:
    if manifest.is_built_in:
        return forms_of(manifest, kind, name)
    return pool.call(manifest, f"{manifest.package}.commands", _forms_in_host, manifest, kind, name)


def _forms_in_host(_parent: Parent, manifest: Manifest, kind: str, name: str) -> list[dict[str, Any]]:
    PACKAGES.installed(fresh=True)
    return forms_of(manifest, kind, name)


def _cards(session: PageSession, manifest: Manifest, kind: str, name: str) -> Any:
    if manifest.is_built_in:
        return _own_cards(session, manifest, kind, name)
    return pool.call(manifest, f"{manifest.package}.commands", _cards_in_host, session.identity, manifest, kind, name)


def _cards_in_host(
    _parent: Parent, identity: tuple[str, str, str], manifest: Manifest, kind: str, name: str
) -> list[dict[str, Any]]:
    with contextlib.closing(PageSession(*identity)) as session, jobs_of(manifest.word):
        return _own_cards(session, manifest, kind, name)


def _own_cards(session: PageSession, manifest: Manifest, kind: str, name: str) -> list[dict[str, Any]]:
    own = (source for page, source in cards.SOURCES if page == kind)
    own = (source for source in own if source.__module__.startswith(f"{manifest.package}."))
    with confined(str(session.socket_path), None):
        return [_plain(card) for source in own for card in source(session, name)]


def _metrics_card(session: PageSession, resource: str) -> Iterable[Card]:
    rows = []
    for sample in session.call(api.resource.metrics(resource)):
        labels = ", ".join(f"{label}={value}" for label, value in sample["labels"].items())
        rows.append((Cell(sample["name"], sample["help"]), sample["node"], labels, f"{sample['value']:.15g}"))
    return [Card("Metrics", headings=("Metric", "Node", "Labels", "Value"), rows=rows)] if rows else []


def _plain(card: Card) -> dict[str, Any]:
    return {
        "title": str(card.title),
        "figures": [[str(label), _cell(value)] for label, value in card.figures],
        "facts": [[str(label), _cell(value)] for label, value in card.facts],
        "headings": [*map(str, card.headings)],
        "rows": [[*map(_cell, row)] for row in card.rows],
        "hints": [[str(sentence), str(line), suggested_in(line)] for sentence, line in card.hints],
    }


def _cell(value: object) -> dict[str, str]:
    cell = value if isinstance(value, Cell) else Cell(value)
    tone = cell.tone if cell.tone in ("good", "warn", "bad", "info", "idle") else ""
    return {"text": "" if cell.text is None else str(cell.text), "detail": str(cell.detail), "tone": tone}
