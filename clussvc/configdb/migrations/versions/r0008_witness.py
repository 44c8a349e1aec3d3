"""Add the file share witness and dynamic votes."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0008"
down_revision = "0007"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Default to no witness."""
    for name in ("path", "token"):
        op.add_column("cluster", sa.Column(f"witness_{name}", sa.Text(), nullable=False, server_default=""))
    op.add_column("cluster", sa.Column("witness_opened", sa.BigInteger(), nullable=False, server_default="0"))
    op.add_column("cluster", sa.Column("dynamic_votes", sa.Boolean(), nullable=False, server_default="0"))
    # The configuration has new fields, so its digest changes. The next save writes the new one.
    op.execute("UPDATE applied SET digest = ''")
