"""MariaDB Primary resource type: promotes the MariaDB Replica on its node, and creates the first database."""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from dataclasses import replace
from typing import ClassVar

from clussvc.plugin.replication import Leadership, Promotion
from clussvc.plugin.types import Change, ClusterError, PropertyInfo, ResourceTypeInfo, Verdict, command
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mariadb.server.process import create_database
from clussvc.resources.types.mariadb.values import PRIMARY_TYPE, REPLICA_TYPE


class MariaDBPrimary(Leadership):
    """The primary role of a replicated MariaDB database. The clients' address depends on it."""

    info: ClassVar[ResourceTypeInfo] = replace(
        Leadership.info,
        name=PRIMARY_TYPE,
        description="Promotes the MariaDB Replica on its node to primary. A failover loses no acknowledged commit.",
        private=(
            *Leadership.info.private,
            PropertyInfo(
                name="Initialize",
                kind="D",
                default=0,
                maximum=1,
                doc="1: create a database if there has been no primary yet and this node has no data; it then "
                "becomes 0.",
                state="one-shot",
            ),
        ),
        version=2,
        api_version=1,
        capabilities=(),
    )
    processes_only = True

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse a primary that runs on several nodes, or that promotes something else."""
        yield from super().check_change(change)
        replica = change.new.cluster.resource(change.new.text("Of"))
        if change.new.parallel:
            yield Verdict.refusal("Of", "multi-primary set-ups are not supported; put it in an ordinary group")
        elif replica is not None and replica.type != REPLICA_TYPE:
            yield Verdict.refusal("Of", f"{replica.name} is not a {REPLICA_TYPE}; name one")

    def prepare_promotion(self, promotion: Promotion) -> None:
        """Create the first database, and note for a returning primary whether its commits may be missing here."""
        layout = Layout.of(self.resource.provider(REPLICA_TYPE).properties)
        layout.prepare()
        if promotion.forced or promotion.first:
            layout.forced_mark.touch()
            layout.set_era(secrets.token_hex(8))
        else:
            layout.forced_mark.unlink(missing_ok=True)
        if promotion.first and not layout.has_data:
            if not self.resource.properties["Initialize"]:
                raise ClusterError(
                    "no-data",
                    f"there has been no primary yet, and {layout.data} has no data: move the group to the node that has"
                    f" them, or create a new database: {command('resource', 'set', self.resource.name)} Initialize=1",
                )
            create_database(self.resource, layout)
        if self.resource.properties["Initialize"]:
            self.resource.properties["Initialize"] = 0
