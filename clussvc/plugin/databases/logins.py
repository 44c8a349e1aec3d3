"""What the resource of a database and the job on the server's primary exchange."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import Final

from clussvc.model.errors import ClusterError

LOGIN_REFUSED: Final = "login-refused"
"""The error code for a server that runs, but does not know the role, its password or its database."""
NOT_PRIMARY: Final = "no-primary"
"""The error code of a job whose node is no longer the primary."""
NOT_OURS: Final = "database-exists"
REQUEST_VARIABLE: Final = "CLUSSVC_DATABASE_LOGIN"
"""Holds the request of the login process, which a command line would show to every user."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Login:
    """What a client needs to connect."""

    host: str
    port: int
    user: str
    password: str = field(repr=False)
    database: str = ""


class Provided(StrEnum):
    """The result of the job ``databases.provide``."""

    CREATED = "created"
    PASSWORD_SET = "password-set"  # noqa: S105


class LoginStatus(IntEnum):
    """The exit status of the login process."""

    READY = 0
    CREATED = 10
    PASSWORD_SET = 11
    WAITING = 12
    REFUSED = 13


def mark_of(group: str, role: str) -> str:
    """Return the comment by which the cluster recognises in a server what it has created for a group."""
    return f"Created by clussvc for the group {group.casefold()}, with the role {role}"


def not_ours(kind: str, name: str) -> ClusterError:
    """Return the error for a ``role`` or a ``database`` that the cluster has not created for this group."""
    return ClusterError(
        NOT_OURS,
        f"the {kind} {name} exists, but the cluster has not created it for this group, and leaves it unchanged. Choose "
        "another name, or give the Role and Password of a login that can already use the database",
    )
