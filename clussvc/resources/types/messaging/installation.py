"""Where distributions install RabbitMQ."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from clussvc.system.host.distribution import Distribution

_RABBITMQ_DIRECTORIES: Final = ("usr/lib/rabbitmq/bin", "usr/lib64/rabbitmq/bin", "usr/lib64/rabbitmq/lib/*/sbin")
"""The last pattern is SUSE's layout, whose path contains the version."""


def rabbitmq_directory(host: Distribution) -> Path:
    """Return the directory of RabbitMQ's programs. The wrappers in /usr/sbin are only for the machine's broker."""
    servers = (server for each in _RABBITMQ_DIRECTORIES for server in host.root.glob(f"{each}/rabbitmq-server"))
    return next((server.parent for server in servers), host.root / _RABBITMQ_DIRECTORIES[0])
