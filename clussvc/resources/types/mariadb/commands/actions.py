"""The console's actions that only a MariaDB database has."""

from clussvc.plugin.commands import Action, console_actions

console_actions(
    "Maintenance",
    Action(
        "Undo the adoption",
        "mariadb adopt",
        values={"rollback": True},
        help="Stop the group, and move the data back to the server that had them before.",
        rare=True,
        destructive=True,
    ),
)
