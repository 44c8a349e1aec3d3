"""The console's actions for a MariaDB database."""

from clussvc.plugin.commands import Action, console_actions

console_actions(
    "Backups",
    Action("Back up now", "mariadb backup"),
    Action("List backups", "mariadb backups", values={}),
    Action(
        "Set up backups",
        "mariadb setup-backups",
        ["repository", "secret-file", "unencrypted", "full", "incremental", "keep"],
        rare=True,
    ),
    Action(
        "Restore into a new group",
        "mariadb restore",
        ["time", "latest"],
        required=["into", "address", "port"],
        without=["undo", "label"],
        help="Restore a backup into a new group, and recover it to a point in time. This database is not changed.",
        rare=True,
    ),
    Action("List another repository", "mariadb backups", required=["repository"], rare=True),
    Action("List kept data", "mariadb kept", rare=True),
    Action(
        "Restore in place",
        "mariadb restore",
        ["time", "latest"],
        without=["into", "address", "port", "folder", "undo", "label"],
        help="Return this database to a point in time. Its present data are kept, so that you can undo the restore.",
        destructive=True,
    ),
    Action(
        "Undo a restore",
        "mariadb restore",
        ["label", "node"],
        values={"undo": True},
        help="Return to the data that a restore has kept.",
        rare=True,
        destructive=True,
    ),
    Action("Delete kept data", "mariadb discard", rare=True, destructive=True),
)
console_actions("Replication", Action("Show status", "mariadb status", without=["check"], rare=True))
console_actions(
    "Maintenance",
    Action(
        "Undo the adoption",
        "mariadb adopt",
        values={"rollback": True},
        help="Stop the group, and move the data back to where they were before the cluster adopted them.",
        rare=True,
        destructive=True,
    ),
)
