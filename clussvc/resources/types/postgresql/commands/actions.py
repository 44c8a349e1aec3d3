"""The console's actions for a PostgreSQL database."""

from clussvc.plugin.commands.actions import Action, console_actions
from clussvc.plugin.replica_admin.commands import engine

engine.declare_actions("postgresql")
console_actions(
    "Replication",
    Action("List slots", "postgresql slot-list", rare=True),
    Action("Create a slot", "postgresql slot-create", rare=True),
    Action("Synchronize logical slots", "postgresql slot-sync", rare=True),
    Action("Drop a slot", "postgresql slot-drop", rare=True, destructive=True),
    Action("Promote a standby cluster", "postgresql promote", rare=True, destructive=True),
)
console_actions(
    "Maintenance",
    Action("Apply a minor update", "postgresql update"),
    Action("Upgrade to a major version", "postgresql upgrade", without=["rollback", "node"], rare=True),
    Action(
        "Undo an upgrade",
        "postgresql upgrade",
        ["node"],
        values={"rollback": True},
        help="Return to the data and the version from before the last upgrade.",
        rare=True,
        destructive=True,
    ),
    Action(
        "Undo the adoption",
        "postgresql adopt",
        values={"rollback": True},
        help="Stop the group, and move the data back to where they were before the cluster adopted them.",
        rare=True,
        destructive=True,
    ),
)
