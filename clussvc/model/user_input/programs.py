"""Names of the properties that the types which run a user's program share, for code outside those types."""

from __future__ import annotations

from typing import Final

ENVIRONMENT: Final = "Environment"
SECRET_ENVIRONMENT: Final = "SecretEnvironment"  # noqa: S105
DATABASES: Final = "Databases"
"""The resources of the databases whose connections the program gets."""
DATABASES_LEVEL: Final = 5
RELOAD_SIGNAL: Final = "ReloadSignal"
RELOAD_REQUEST: Final = "ReloadRequest"
"""A counter. Each change makes the running instances reload."""
RELOADED_ON_REQUEST: Final = (RELOAD_SIGNAL, "ConfigFiles", "SecretConfigFiles")
READINESS_CHECK: Final = "ReadinessCheck"
LIVENESS_CHECK: Final = "LivenessCheck"
"""A type that declares this property runs a program which a restart may cure of a hang."""
SHARED_PORT: Final = "SharedPort"
"""The port of the checks is not the group's own."""

VARIABLE_LISTS: Final = ("environment", "secretenvironment")
FILE_LISTS: Final = ("configfiles", "secretconfigfiles")
"""The lists whose items have names, in lower case. ``LIST.NAME`` addresses one item, and a document has a mapping."""
SETTING_LISTS: Final = ("settings", "backupoptions", "backupsecrets", "sourceoptions", "sourcesecrets")
"""The lists of a server's parameters. ``LIST.NAME`` addresses one of them if the list has the syntax ``settings``."""
HEADER_LISTS: Final = ("notifywebhookheaders",)
"""The lists of HTTP headers, in which ``LIST.NAME`` addresses one header."""


def reload_warning(request: object) -> str:
    """Return the key of the warning that the reload with this number has failed."""
    return f"reload {request}"


def split_entry(name: str) -> tuple[str, str]:
    """Split ``Environment.PORT`` into the property and the item's name. The latter is empty for any other name."""
    list_name, _, key = name.partition(".")
    has_named_items = list_name.casefold() in (*VARIABLE_LISTS, *FILE_LISTS, *SETTING_LISTS, *HEADER_LISTS)
    return (list_name, key) if key and has_named_items else (name, "")
