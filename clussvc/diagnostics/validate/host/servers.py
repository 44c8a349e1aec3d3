"""The servers that resources run, and the systemd units and AppArmor profiles that distributions ship for them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class Server:
    """A server program that the cluster starts by itself."""

    users: tuple[str, ...]
    """The resource types, and the file names of the ready scripts, that run it."""
    units: tuple[str, ...]
    """The units with which distributions start it."""
    programs: tuple[str, ...]
    """The last parts of the names of its AppArmor profiles."""


SERVERS: Final = {
    "BIRD": Server(("BGP Speaker",), ("bird.service",), ("bird",)),
    "CUPS": Server(("Print Spooler",), ("cups.service",), ("cupsd",)),
    "HAProxy": Server(("haproxy.py",), ("haproxy.service",), ("haproxy",)),
    "Kea": Server(("DHCP Service",), ("kea-dhcp4-server.service", "kea-dhcp4.service"), ("kea-dhcp4", "kea-lfc")),
    "MariaDB": Server(("mariadb.py",), ("mariadb.service",), ("mariadbd", "mysqld")),
    "Mosquitto": Server(("mosquitto.py",), ("mosquitto.service",), ("mosquitto",)),
    "NFS": Server(("NFS Share", "Kernel NFS Share"), ("nfs-ganesha.service", "nfs-server.service"), ("ganesha.nfsd",)),
    "nginx": Server(("nginx.py",), ("nginx.service",), ("nginx",)),
    "PostgreSQL": Server(("PostgreSQL", "PostgreSQL Copy"), ("postgresql.service",), ("postgres",)),
    "RabbitMQ": Server(("Message Queuing",), ("rabbitmq-server.service",), ("rabbitmq-server",)),
    "Redis": Server(
        ("redis.py",),
        tuple(f"{name}{suffix}.service" for name in ("redis", "valkey") for suffix in ("-server", "", "@default")),
        ("redis-server",),
    ),
    "Samba": Server(("File Server", "File Share"), ("smbd.service", "smb.service"), ("smbd",)),
}
