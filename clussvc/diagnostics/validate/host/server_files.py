"""The files that resources give to servers which some distributions confine with AppArmor.

Kea and CUPS are not listed, because their types check their own profiles.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from clussvc.diagnostics.validate.host.facts import ServerFile

_DIRECTORIES: Final = {
    "MariaDB": {"Folder": "mariadb"},
    "Mosquitto": {"Folder": "mosquitto"},
    "Samba": {"StateFolder": ".samba", "Path": ""},
}
"""The properties that name a server's directories, with their defaults. Scripts store theirs only when first opened."""
_CONFIG_FILES: Final = {"MariaDB": {"ConfigFile": ""}}
CHECKED_SERVERS: Final = frozenset(_DIRECTORIES)


def server_files(server: str, values: Mapping[str, object], mount_point: str) -> Iterator[ServerFile]:
    """Yield the files of one resource. ``mount_point`` is that of its disk, or empty if it has none."""
    folded = {name.casefold(): value for name, value in values.items()}
    for table in (_DIRECTORIES, _CONFIG_FILES):
        for name, default in table.get(server, {}).items():
            path = str(folded.get(name.casefold()) or default)
            if path and mount_point and not path.startswith("/"):
                path = f"{mount_point.rstrip('/')}/{path}"
            if path.startswith("/"):
                yield ServerFile(server=server, path=path, is_directory=table is _DIRECTORIES)
