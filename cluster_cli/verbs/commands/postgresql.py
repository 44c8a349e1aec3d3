"""``cluster postgresql ...``: collects the commands of :mod:`cluster_cli.postgresql`."""

from __future__ import annotations

from typing import Final

from cluster_cli.postgresql import adoption, backups, durability, reinit, restore, slots, standby, status, upgrade
from cluster_cli.verbs.parameters import Subject

postgresql: Final = Subject("postgresql", "Back up, restore and upgrade replicated PostgreSQL.")

for _module in (status, durability, slots, reinit, backups, restore, adoption, standby, upgrade):
    postgresql.commands.update(_module.commands.commands)
