"""``cluster postgresql``: imports the modules that declare its commands."""

import importlib

for _name in (
    "status",
    "client",
    "durability",
    "slots",
    "reinit",
    "backups",
    "restore",
    "kept",
    "adoption",
    "standby",
    "upgrade",
    "cards",
    "actions",
):
    importlib.import_module(f"clussvc.resources.types.postgresql.commands.{_name}")
