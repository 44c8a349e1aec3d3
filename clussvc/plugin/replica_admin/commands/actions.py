"""The console's actions for any replicated service."""

from clussvc.plugin.commands.actions import Action, console_actions

console_actions(
    "Backups",
    Action("Test a restore", "replica test-restore"),
    Action("Set up restore tests", "replica setup-restore-tests", rare=True),
    Action("List kept data", "replica kept", rare=True),
    Action("Delete kept data", "replica discard", rare=True, destructive=True),
)
console_actions(
    "Replication",
    Action("Change durability", "replica durability"),
    Action("Configure a replica", "replica configure-node", rare=True),
    Action("Show status", "replica status", without=["check"], rare=True),
    Action("Show the CA certificate", "replica ca", rare=True),
    Action("Rebuild a replica", "replica rebuild", destructive=True),
)
