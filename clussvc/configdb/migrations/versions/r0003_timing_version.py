"""Add ``timing_version``, the version of the voters from which nodes use the current timing."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0003"
down_revision = "0002"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Default to 0: timings could previously only get slower, so the current one applies to every node."""
    op.add_column("cluster", sa.Column("timing_version", sa.BigInteger(), nullable=False, server_default="0"))
    # The configuration has new fields, so its digest changes. The next save writes the new one.
    op.execute("UPDATE applied SET digest = ''")
