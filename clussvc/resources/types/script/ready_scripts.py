"""The host needs of the ready-made scripts in ``resource_scripts``, which cannot import this package."""

from __future__ import annotations

from typing import Final

from clussvc.plugin.sdk.paths import RUNTIME_ROOT
from clussvc.state.hooks.results import FilePattern, HostNeeds, HostServer, OpenPort
from clussvc.state.hooks.views import ResourceView

_REDIS_UNITS: Final = tuple(
    f"{name}{end}.service" for name in ("redis", "valkey") for end in ("-server", "", "@default")
)


def script_needs(script: ResourceView) -> HostNeeds:
    """Return the needs of a script, which is recognised by its file name."""
    server = _server_of(script)
    return HostNeeds(server=server, ports=(OpenPort(script.number("Port")),)) if server else HostNeeds()


def _server_of(script: ResourceView) -> HostServer | None:
    # A script stores the default of Folder only when it is first opened.
    match script.text("ScriptFilepath").rpartition("/")[2]:
        case "haproxy.py":
            return HostServer(name="HAProxy", units=("haproxy.service",), programs=("haproxy",))
        case "nginx.py":
            return HostServer(name="nginx", units=("nginx.service",), programs=("nginx",))
        case "redis.py":
            return HostServer(name="Redis", units=_REDIS_UNITS, programs=("redis-server",))
        case "mariadb.py":
            return HostServer(
                name="MariaDB",
                units=("mariadb.service",),
                programs=("mariadbd", "mysqld"),
                directories=(script.text("Folder") or "mariadb",),
                files=script.items("ConfigFile"),
            )
        case "mosquitto.py":
            return HostServer(
                name="Mosquitto",
                units=("mosquitto.service",),
                programs=("mosquitto",),
                directories=(script.text("Folder") or "mosquitto",),
                patterns=(FilePattern(str(RUNTIME_ROOT), "*/mosquitto.*", "0/mosquitto.conf"),),
            )
    return None
