"""Scheduled events (CREATE EVENT), which must run on the primary only, and continue on the next one.

A replica stores every event as SLAVESIDE_DISABLED, whether or not it is enabled on the primary. The primary therefore
tells its replicas which ones are. Their scheduler is off.
"""

from __future__ import annotations

from collections.abc import Collection

from clussvc.resources.types.mariadb.server.session import Session, quoted_name


def enabled_events(session: Session) -> tuple[str, ...]:
    """Return the quoted names of the enabled events."""
    return tuple(name for name, (is_enabled, _) in _events(session).items() if is_enabled)


def enable_exactly(session: Session, enabled: Collection[str]) -> None:
    """Enable these events and disable the others, without logging that."""
    for name, (is_enabled, definer) in _events(session).items():
        if is_enabled != (name in enabled):
            session.query(f"ALTER DEFINER = {definer} EVENT {name} {'DISABLE' if is_enabled else 'ENABLE'}")


def _events(session: Session) -> dict[str, tuple[bool, str]]:
    events = {}
    for row in session.query("SELECT event_schema, event_name, status, definer FROM information_schema.events"):
        user, _, host = row["definer"].rpartition("@")
        definer = f"{quoted_name(user)}@{quoted_name(host)}" if host else quoted_name(user)
        name = f"{quoted_name(row['event_schema'])}.{quoted_name(row['event_name'])}"
        events[name] = row["status"] == "ENABLED", definer
    return events
