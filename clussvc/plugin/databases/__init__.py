"""What a database server's package needs to give applications their databases, and administrators a client."""

from clussvc.plugin.databases.client import admin_login, run_client
from clussvc.plugin.databases.database_type import DatabaseType, database_properties
from clussvc.plugin.databases.logins import LOGIN_REFUSED, NOT_PRIMARY, Login, Provided, mark_of, not_ours

__all__ = [
    "LOGIN_REFUSED",
    "NOT_PRIMARY",
    "DatabaseType",
    "Login",
    "Provided",
    "admin_login",
    "database_properties",
    "mark_of",
    "not_ours",
    "run_client",
]
