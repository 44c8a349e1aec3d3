"""The console's card of a database: durability, backups, and the state and lag of each server."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc import api
from clussvc.plugin.commands.cards import Card, Cell, Tone, group_cards
from clussvc.plugin.commands.output import databases
from clussvc.plugin.commands.session import Session

_HEADINGS: Final = ("Node", "Role", "State", "Timeline", "Receive lag", "Replay lag", "Version")
_TONES: Final[Mapping[str, Tone]] = {
    "running": "good",
    "streaming": "good",
    "cloning": "info",
    "unknown": "idle",
    "offline": "idle",
    "failed": "bad",
}


@group_cards
def servers(session: Session, group: str) -> Iterator[Card]:
    """Yield the card, unless the group's database is incomplete."""
    database = session.call(api.group.health(group)).get("database")
    if not database:
        return
    full = databases.age(database, "last_full_backup_s")
    last = databases.last_backup(database).capitalize() or "Not set up"
    figures: list[tuple[str, object]] = [
        ("Durability", database["durability"].capitalize()),
        ("Last backup", Cell(last, full and f"Full backup {full}", "bad" if database["backup_failed"] else "")),
    ]
    if backlog := databases.backlog(database):
        figures.append(("Archive backlog", backlog.capitalize()))
    yield Card("PostgreSQL servers", figures, headings=_HEADINGS, rows=[*map(_row, database["nodes"])])


def _row(node: databases.Data) -> list[object]:
    lags = [
        "" if node["role"] == "primary" else databases.lag(node, kind) or "Unknown" for kind in ("receive", "replay")
    ]
    role = Cell(node["role"].capitalize(), ", ".join(node["notes"]).capitalize())
    state = Cell(databases.state(node).capitalize(), tone=_TONES.get(node["state"], "warn"))
    return [node["node"], role, state, node["timeline"], *lags, node["version"]]
