"""PostgreSQL Database resource type: an application's database and role on a replicated server."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.traits import Capability
from clussvc.plugin.databases import LOGIN_REFUSED, DatabaseType, Login, database_properties
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.types.postgresql.server.connection import driver_problems, login_refusal


class PostgreSQLDatabase(DatabaseType):
    """A database of a replicated PostgreSQL server."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="PostgreSQL Database",
        description="An application's database and role, which are created on a PostgreSQL primary and never dropped.",
        private=database_properties(
            variables={
                "PGHOST": "host",
                "PGPORT": "port",
                "PGDATABASE": "name",
                "PGUSER": "user",
                "PGPASSWORD": "password",
            },
            url_scheme="postgresql",
        ),
        capabilities=(Capability.INFRASTRUCTURE, Capability.QUICK_RELEASE),
        stands_for=DatabaseType.kind,
    )
    processes_only = True
    reserved_names = "postgres|template[01]|public|none|pg_.*"
    admission_remedy = "Put a rule such as 'host NAME ROLE samenet scram-sha-256' first in Access of its replica"

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that this node has the client library."""
        return driver_problems()

    @classmethod
    def log_in(cls, login: Login) -> None:
        """Connect as the application would."""
        refusal = login_refusal(login.host, login.port, login.user, login.password, login.database)
        if refusal:
            raise ClusterError(LOGIN_REFUSED, refusal)
