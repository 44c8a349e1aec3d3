"""The commands for replication slots that follow the primary."""

from __future__ import annotations

import time
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.plugin.commands import preview
from clussvc.plugin.commands.declaration import argument, change, query
from clussvc.plugin.commands.kinds import (
    GROUP,
    TEXT,
    Choice,
)
from clussvc.plugin.commands.output import layout
from clussvc.plugin.commands.output.screen import Screen, printable
from clussvc.plugin.commands.session import CommandFailed, Session
from clussvc.plugin.replica_admin.commands.durability import wait_limit_s
from clussvc.plugin.replica_admin.commands.replicas import POLL_INTERVAL_S
from clussvc.plugin.replica_admin.operations.replica_set import failure
from clussvc.resources.types.postgresql.commands.database import Database

CREATE_TIMEOUT_S: Final = 15.0


@query("postgresql slot-list", needs=api.resource.start_job)
@argument("group", GROUP)
def slot_list(session: Session, group: str) -> Screen:
    """List the primary's replication slots, and the nodes on which they would survive a failover."""
    database = Database(session, group)
    originals, values = _inspect_primary(database)["slots"], database.properties()
    ready = {}
    for node in (each["name"] for each in database.nodes if each["role"] == "replica" and originals):
        try:
            ready[node] = database.job(node, "slots.inspect", originals=originals)["ready"]
        except (CommandFailed, CommandRefused) as error:
            session.note(f"The slots on {node} are unknown: {error.report.message}")
    slots, rows = [], []
    for slot in originals:
        name, kind = slot["name"], "logical" if slot["logical"] else "physical"
        state = "invalid" if slot["lost"] else "active" if slot["active"] else "inactive"
        permanent = not slot["logical"] and name in (values.get("PhysicalSlots") or ())
        follows = permanent or bool(slot["failover"] and values.get("LogicalSlots"))
        nodes = [node for node, names in ready.items() if follows and name in names and not slot["lost"]]
        slots.append({"name": name, "type": kind, "state": state, "follows": follows, "ready_on": nodes})
        rows.append((name, kind, state, "yes" if follows else "no", ", ".join(nodes) or "-"))
    table = layout.table(("SLOT", "TYPE", "STATE", "FAILOVER", "READY ON"), rows, session.paint)
    return Screen(text="\n".join(table) if rows else "There are no slots besides those of the replicas.", data=slots)


@change("postgresql slot-create")
@argument("group", GROUP)
@argument("name", TEXT)
def slot_create(session: Session, group: str, name: str) -> Screen:
    """Create a permanent physical slot on all nodes, or make an existing one permanent."""
    database = Database(session, group)
    values = database.properties()
    runs = database.primary_node and not values.get("Standby")
    if runs and _primary_slot(database, name).get("logical"):
        raise failure(f"{name} is a logical slot. Choose another name, or use slot-sync for it.", "bad-argument")
    database.set({"PhysicalSlots": sorted({*(values.get("PhysicalSlots") or ()), name})})
    if session.whatif:
        return preview.what_if(session)
    limit_s = wait_limit_s(session, CREATE_TIMEOUT_S)
    deadline_s = time.monotonic() + limit_s
    while runs and limit_s and not _primary_slot(database, name):
        if time.monotonic() > deadline_s:
            remedy = f'For the reason, run: cluster resource show "{database.replica}"'
            raise failure(f"The slot {name} is configured, but the primary has not created it. {remedy}")
        time.sleep(POLL_INTERVAL_S)
    return Screen(text=printable(f"The slot {name} is permanent."), data={"name": name})


@change("postgresql slot-drop")
@argument("group", GROUP)
@argument("name", TEXT)
def slot_drop(session: Session, group: str, name: str) -> Screen:
    """Drop a permanent physical slot on all nodes."""
    database = Database(session, group)
    names = database.properties().get("PhysicalSlots") or ()
    if name not in names:
        remedy = "Drop other slots on the primary, with pg_drop_replication_slot()."
        raise failure(f"{database.group} has no permanent physical slot {name!r}. {remedy}", "bad-argument")
    database.set({"PhysicalSlots": [each for each in names if each != name] or None})
    text = f"The slot {name} is dropped as soon as it is not in use."
    return preview.what_if(session) if session.whatif else Screen(text=printable(text), data={"name": name})


@change("postgresql slot-sync")
@argument("group", GROUP)
@argument("state", Choice("on", "off"))
def slot_sync(session: Session, group: str, state: str) -> Screen:
    """Make logical slots with the option failover follow the primary. This needs PostgreSQL 17."""
    database = Database(session, group)
    values = database.properties()
    if state == "off":
        database.set({"LogicalSlots": 0})
        text = "Logical slots no longer follow the primary."
    else:
        server = _inspect_primary(database)
        if not server["supports_failover_slots"]:
            raise failure(
                f"{database.group} runs PostgreSQL {server['version']}, and logical slots can follow the primary only"
                " from version 17. Upgrade it with 'cluster postgresql upgrade'.",
                "not-supported",
            )
        kept = [each for each in values.get("Settings") or () if each.partition("=")[0].strip().lower() != "wal_level"]
        database.set({"LogicalSlots": 1, "Settings": [*kept, "wal_level=logical"]})
        pending = "" if server["wal_level"] == "logical" else ", once it runs with wal_level=logical"
        text = f"Logical slots with the option failover follow the primary{pending}."
    return preview.what_if(session) if session.whatif else Screen(text=text, data={"logical_slots": state == "on"})


def _inspect_primary(database: Database) -> Any:
    if not database.primary_node:
        raise failure(f"{database.group} has no running primary. Start the group first.")
    return database.job(database.primary_node, "slots.inspect", originals=[])


def _primary_slot(database: Database, name: str) -> dict[str, Any]:
    return next((each for each in _inspect_primary(database)["slots"] if each["name"] == name), {})
