"""``cluster mariadb``: imports the modules that declare its commands."""

import importlib

for _name in ("replicas", "client", "backups", "adoption", "unsupported", "actions"):
    importlib.import_module(f"{__name__}.{_name}")
