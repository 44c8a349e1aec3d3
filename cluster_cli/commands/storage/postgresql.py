"""``cluster postgresql``: imports the modules of :mod:`cluster_cli.postgresql` that declare commands."""

import importlib

for _name in (
    "status",
    "durability",
    "slots",
    "reinit",
    "backups",
    "restore",
    "kept",
    "adoption",
    "standby",
    "upgrade",
):
    importlib.import_module(f"cluster_cli.postgresql.{_name}")
