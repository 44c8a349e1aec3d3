"""``cluster replica``: imports the modules that declare its commands."""

import importlib

for _name in ("status", "durability", "data", "restore_tests", "actions"):
    importlib.import_module(f"{__name__}.{_name}")
