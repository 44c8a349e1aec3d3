"""The API object MariaDB. Takes over existing servers as replicated databases."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.requests import ApiObject, Change, OperationRow, Role

OBJECT: Final = ApiObject("MariaDB")


@OBJECT.operation(Role.ADMINISTRATOR, ".operations", secret=("creation",))
def adopt(group: str, node: str, data: str, creation: list[Change], config: str = "") -> OperationRow:
    """Turn the stopped server with the directory ``data`` on a node into a replicated group. ``creation`` holds the
    changes that create its groups, as the template mariadb-ha makes them. ``config`` is the server's option file, if
    it is not the default one.
    """


@OBJECT.operation(Role.ADMINISTRATOR, ".operations")
def roll_back_adoption(group: str) -> OperationRow:
    """Stop an adopted database, move its data back to where they came from, and delete its groups."""
