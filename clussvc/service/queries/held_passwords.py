"""Domain administrators' passwords, which an operation has handed to this node for its jobs. They stay in memory."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any, Final

HELD_S: Final = 900.0
LOST: Final = {
    "error": "this node no longer has the password, which is never stored. Repeat the command",
    "code": "password-lost",
}
"""The state of a job that cannot start, because the password has expired or the service has restarted."""

_held: Final[dict[str, tuple[str, threading.Timer]]] = {}


def hold(key: str, password: str) -> None:
    """Keep a password for HELD_S. An empty one erases it."""
    former = _held.pop(key, None)
    if former is not None:
        former[1].cancel()
    if password:
        expiry = threading.Timer(HELD_S, hold, (key, ""))
        expiry.daemon = True
        _held[key] = password, expiry
        expiry.start()


def with_password(request: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return a job's request with the password in place of its ``password_key``, or None if that is lost."""
    arguments = {**request.get("arguments", {})}
    if "password_key" not in arguments:
        return request
    held = _held.get(arguments.pop("password_key"))
    return None if held is None else {**request, "arguments": arguments | {"password": held[0]}}
