"""The console's actions for a PostgreSQL database."""

from clussvc.plugin.commands.actions import Action, console_actions

console_actions(
    "Backups",
    Action("Back up now", "postgresql backup"),
    Action("List backups", "postgresql backups", values={}),
    Action(
        "Set up backups",
        "postgresql setup-backups",
        ["repository", "secret-file", "unencrypted", "full", "incremental", "keep"],
        rare=True,
    ),
    Action(
        "Restore into a new group",
        "postgresql restore",
        ["time", "latest"],
        required=["into", "address", "port"],
        without=["undo", "label"],
        help="Restore a backup into a new group, and recover it to a point in time. This database is not changed.",
        rare=True,
    ),
    Action("List another repository", "postgresql backups", required=["repository"], rare=True),
    Action("List kept data", "postgresql kept", rare=True),
    Action(
        "Restore in place",
        "postgresql restore",
        ["time", "latest"],
        without=["into", "address", "port", "folder", "undo", "label"],
        help="Return this database to a point in time. Its present data are kept, so that you can undo the restore.",
        destructive=True,
    ),
    Action(
        "Undo a restore",
        "postgresql restore",
        ["label", "node"],
        values={"undo": True},
        help="Return to the data that a restore has kept.",
        rare=True,
        destructive=True,
    ),
    Action("Delete kept data", "postgresql discard", rare=True, destructive=True),
)
console_actions(
    "Replication",
    Action("Change durability", "postgresql durability"),
    Action("Configure a replica", "postgresql configure-node", rare=True),
    Action("Show status", "postgresql status", without=["check"], rare=True),
    Action("List slots", "postgresql slot-list", rare=True),
    Action("Create a slot", "postgresql slot-create", rare=True),
    Action("Synchronize logical slots", "postgresql slot-sync", rare=True),
    Action("Rebuild a replica", "postgresql reinit", destructive=True),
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
