"""Dummy resource for benchmarks: a Generic Script that keeps a file while it is online.

It does the same work as Pacemaker's agent ``ocf:pacemaker:Dummy``, which creates, tests and removes a file.
``StateFolder`` must exist. Each machine uses a subdirectory with its host name.
"""

from __future__ import annotations

import os
import socket
from typing import Any


def online(resource: Any) -> None:
    """Create the file."""
    path = _path(resource)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w"):
        pass


def offline(resource: Any) -> None:
    """Remove the file."""
    terminate(resource)


def terminate(resource: Any) -> None:
    """Remove the file if it exists."""
    if os.path.exists(_path(resource)):
        os.unlink(_path(resource))


def looks_alive(resource: Any) -> bool:
    """Return whether the file exists."""
    return os.path.exists(_path(resource))


def is_alive(resource: Any) -> bool:
    """Return whether the file exists."""
    return os.path.exists(_path(resource))


def _path(resource: Any) -> str:
    return os.path.join(str(resource.StateFolder), socket.gethostname(), str(resource.name))
