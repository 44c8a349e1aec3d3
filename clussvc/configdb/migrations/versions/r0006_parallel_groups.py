"""Add parallel groups and their instances."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"
branch_labels = None
depends_on = None


def upgrade() -> None:
    """Default to failover groups, which all earlier groups were."""
    op.add_column("groups", sa.Column("group_type", sa.Text(), nullable=False, server_default="failover"))
    op.add_column("groups", sa.Column("max_instances", sa.BigInteger(), nullable=False, server_default="0"))
    op.add_column("groups", sa.Column("instance_of", sa.Text(), nullable=True))
    op.add_column("groups", sa.Column("instance", sa.BigInteger(), nullable=False, server_default="0"))
    op.add_column("resources", sa.Column("instance_of", sa.Text(), nullable=True))
    # The configuration has new fields, so its digest changes. The next save writes the new one.
    op.execute("UPDATE applied SET digest = ''")
