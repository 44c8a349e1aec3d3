"""What packages add to the page of a group or a resource: cards, the forms of their commands, and published metrics."""

from __future__ import annotations

import functools
import logging
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from typing import Any

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.packages import discovery, guard
from clussvc.replication import requests as replica_requests
from clussvc.resources.types.manifests import Manifest
from cluster_cli.commands import cards
from cluster_cli.commands.cards import Card, Cell
from cluster_cli.commands.declaration import IGNORED, Command, Parameter, commands_of
from cluster_cli.commands.kinds import LocalFile
from cluster_cli.console.calls import key_of
from cluster_cli.console.confinement import confined
from cluster_cli.console.fields import Control, Field
from cluster_cli.console.session import PageSession
from cluster_cli.session import CommandFailed

log = logging.getLogger(__name__)


def describe(session: PageSession, kind: str, name: str, types: Sequence[str]) -> dict[str, list[Any]]:
    """Return the ``cards`` and ``commands`` for an object with these resource types, and the packages' ``problems``."""
    details: dict[str, list[Any]] = {"cards": [], "commands": [], "problems": []}
    if kind == "resource":
        details["cards"] += map(_plain, _metrics_card(session, name))
    for manifest in discovery.manifests(fresh=True):
        applies = any(map(manifest.has_type, types)) or (
            manifest.word == "replica" and _has_replicas(session, kind, name)
        )
        if not applies or not discovery.has_part(manifest, "commands"):
            continue
        try:
            guard.load(manifest, f"{manifest.package}.commands")
            offered = {form["command"].split()[-1] for form in details["commands"] if not manifest.types}
            commands = (command for command in commands_of(manifest.word).values() if command.path[-1] not in offered)
            details["commands"] += filter(None, (_form(command, kind, name) for command in commands))
            details["cards"] += guard.call(manifest, functools.partial(_cards, session, manifest, kind, name))
        except (CommandRefused, CommandFailed) as refused:
            details["problems"].append(refused.report.message)
        except ClusterError as error:
            details["problems"].append(error.message)
            session.close()  # A call that was given up may have left a request on the connection.
        except Exception as error:
            log.exception("The cards of %s failed.", manifest.package)
            details["problems"].append(discovery.broken(manifest, f"raised {type(error).__name__}").message)
    return details


def _has_replicas(session: PageSession, kind: str, name: str) -> bool:
    try:
        return kind == "group" and bool(session.call(replica_requests.describe(name)))
    except (CommandRefused, CommandFailed):
        return False


def _cards(session: PageSession, manifest: Manifest, kind: str, name: str) -> list[dict[str, Any]]:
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
        "hints": [[str(sentence), str(line)] for sentence, line in card.hints],
    }


def _cell(value: object) -> dict[str, str]:
    cell = value if isinstance(value, Cell) else Cell(value)
    tone = cell.tone if cell.tone in ("good", "warn", "bad", "info", "idle") else ""
    return {"text": "" if cell.text is None else str(cell.text), "detail": str(cell.detail), "tone": tone}


def _form(command: Command, kind: str, name: str) -> dict[str, Any] | None:
    """Describe a command whose first argument is this kind of object, unless it needs a file."""
    subject = next((parameter for parameter in command.parameters if not parameter.flags), None)
    if subject is None or subject.kind is None or subject.kind.name != kind:
        return None
    files = [parameter for parameter in command.parameters if isinstance(parameter.kind, LocalFile)]
    if any(parameter.required for parameter in files):
        return None
    others = [one for one in command.parameters if one is not subject and one not in files and one.name != IGNORED]
    return {
        "command": " ".join(command.path),
        "help": command.help.partition("\n")[0],
        "changes": command.effect != "query",
        "values": {key_of(subject): name},
        "fields": [asdict(_field(parameter)) for parameter in others],
    }


def _field(parameter: Parameter) -> Field:
    control: Control = "flag" if parameter.kind is None else "list" if parameter.many else "text"
    choices: tuple[tuple[object, str], ...] = ()
    if parameter.kind is not None:
        choices = tuple((choice, choice) for choice in parameter.kind.choices)
    elif parameter.absent is None:
        control, choices = "choice", (("", "unchanged"), ("1", "yes"), ("0", "no"))
    return Field(
        name=key_of(parameter), control=control, help=parameter.help, required=parameter.required, choices=choices
    )
