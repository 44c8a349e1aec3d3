"""MariaDB Database resource type: an application's database and account on a replicated server."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import ClassVar

from clussvc.plugin.databases import LOGIN_REFUSED, DatabaseType, Login, database_properties
from clussvc.plugin.types import Capability, ClusterError, PropertyValue, ResourceTypeInfo
from clussvc.resources.types.mariadb.server.session import driver_problems, login_refusal


class MariaDBDatabase(DatabaseType):
    """A database of a replicated MariaDB server."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="MariaDB Database",
        description="An application's database and account, which are created on a MariaDB primary and never dropped.",
        private=database_properties(
            variables={
                "MYSQL_HOST": "host",
                "MYSQL_TCP_PORT": "port",
                "MYSQL_DATABASE": "name",
                "MYSQL_USER": "user",
                "MYSQL_PWD": "password",
            },
            url_scheme="mysql",
        ),
        api_version=3,
        capabilities=(Capability.INFRASTRUCTURE, Capability.QUICK_RELEASE),
        stands_for=DatabaseType.kind,
    )
    processes_only = True
    reserved_names = "root|mysql|sys|public|information_schema|performance_schema"
    admission_remedy = "Check whether the account is locked, or is hidden by an anonymous one"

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
