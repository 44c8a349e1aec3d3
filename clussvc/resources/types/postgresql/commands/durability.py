"""``cluster postgresql durability`` and ``configure-node``."""

from __future__ import annotations

from typing import Any

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from clussvc.plugin.replica_admin.commands.durability import set_mode, set_node
from clussvc.resources.types.postgresql.commands.database import Database


def durability(session: Session, group: str, **options: Any) -> Screen:
    """Show or change what a commit waits for.

    A change takes effect without a restart. Options that are left out keep their values.
    """
    return set_mode(Database(session, group), **options)


def configure_node(session: Session, group: str, **options: Any) -> Screen:
    """Make a node's replica never synchronous, never promoted, or delayed."""
    return set_node(Database(session, group), **options)
