"""The console's actions for any replicated service."""

from clussvc.plugin.commands.actions import Action, console_actions


def declare_replica_actions(word: str) -> None:
    """Declare the actions for the verbs of ``cluster replica``, under this first word."""
    console_actions(
        "Backups",
        Action("Test a restore", f"{word} test-restore"),
        Action("Set up restore tests", f"{word} setup-restore-tests", rare=True),
        Action("List kept data", f"{word} kept", rare=True),
        Action("Delete kept data", f"{word} discard", rare=True, destructive=True),
    )
    console_actions(
        "Replication",
        Action("Change durability", f"{word} durability"),
        Action("Configure a replica", f"{word} configure-node", rare=True),
        Action("Show status", f"{word} status", without=["check"], rare=True),
        Action("Show the CA certificate", f"{word} ca", rare=True),
        Action("Rebuild a replica", f"{word} rebuild", destructive=True),
    )


declare_replica_actions("replica")
