"""``cluster postgresql``: imports the modules that declare its commands."""

import importlib

for _name in (
    "replicas",
    "client",
    "backups",
    "restore",
    "adoption",
    "upgrade",
    "standby",
    "slots",
    "cards",
    "actions",
):
    importlib.import_module(f"clussvc.resources.types.postgresql.commands.{_name}")
