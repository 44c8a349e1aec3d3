"""Runs the migrations with Alembic inside the caller's transaction, so an interrupted migration leaves no trace.

Each database migration (schema migration) raises the schema version by one revision.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

from alembic import command
from alembic.config import Config as AlembicConfig
from alembic.script import ScriptDirectory
from sqlalchemy import Connection

_HERE: Final = Path(__file__).parent


def knows(revision: str) -> bool:
    """Return whether this release can migrate from that revision."""
    return any(script.revision == revision for script in ScriptDirectory(_HERE).walk_revisions())


def newest() -> str | None:
    """Return the newest revision."""
    return ScriptDirectory(_HERE).get_current_head()


def upgrade(connection: Connection, revision: str = "head") -> None:
    """Migrate to that revision, by default the newest. The caller begins and commits the transaction."""
    config = AlembicConfig()
    # The percent sign is special in Alembic's settings.
    config.set_main_option("script_location", str(_HERE).replace("%", "%%"))
    config.set_main_option("path_separator", "os")
    config.attributes["connection"] = connection
    command.upgrade(config, revision)
