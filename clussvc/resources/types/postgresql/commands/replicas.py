"""The verbs of ``cluster replica``, most of them with functions that know PostgreSQL."""

from clussvc.plugin.replica_admin.commands import engine
from clussvc.resources.types.postgresql.commands import durability, kept, rebuild, status
from clussvc.resources.types.postgresql.commands.database import Database

engine.declare_replica_commands(
    "postgresql",
    Database,
    {
        "status": status.status,
        "durability": durability.durability,
        "configure-node": durability.configure_node,
        "rebuild": rebuild.rebuild,
        "kept": kept.kept,
        "discard": kept.discard,
    },
)
