"""The console's actions for a MariaDB database."""

from clussvc.plugin.commands import console_actions
from clussvc.plugin.replica_admin.commands import engine

engine.declare_actions("mariadb")
console_actions("Maintenance", engine.undo_adoption("mariadb"))
