"""The lines of ``smb.conf`` for features and for ``Settings``.

The administrator's lines come last. Lines that would cancel a property were refused before (see :mod:`.properties`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.types.shares.smb_options.properties import Values, settings_of
from clussvc.resources.types.shares.values.samba_settings import MODULES, by_key, key_of, modules_in, split

SYNC_MODULE: Final = "syncops"
HANGS_ON_FLUSH: Final = "io_uring"
"""With this module, smbd waits for ever when it flushes within a request. It affects only performance."""
_MODULES: Final[Mapping[str, tuple[str, ...]]] = {
    "catia": ("MacClients",),
    "fruit": ("MacClients",),
    "streams_xattr": ("Streams", "MacClients"),
    "shadow_copy2": ("ShadowCopies",),
    "acl_xattr": ("WindowsAcls",),
    SYNC_MODULE: ("WriteThrough",),
}
"""The VFS modules in the order in which they must be stacked, with the properties that need each."""
_TUNING: Final[Mapping[str, tuple[str, ...]]] = {
    "WindowsAcls": ("map acl inherit = yes",),
    "MacClients": ("fruit:encoding = native",),
}
"""Lines that the Settings of the server or the share may replace."""
_DENY_OTHER_HOSTS: Final = "hosts deny = ALL EXCEPT 127.0.0.1 ::1"
"""What 'hosts allow' means on its own."""
_READ_AT_START: Final = (
    *map(key_of, ("vfs objects", "workgroup", "netbios aliases", "guest account", "unix charset", "dos charset")),
    *map(key_of, ("change notify", "kernel change notify", "max open files", "multicast dns register", "logging")),
    *map(key_of, ("preload modules", "socket options", "smbd profiling level", "enable core files", "use mmap")),
    *map(key_of, ("map acl inherit", "fruit:encoding", "shadow:snapdir")),  # The sections of shares depend on these.
    *("winbind", "idmap", "template", "rpc", "machinepasswordtimeout", "allowtrusteddomains"),
)
"""The beginnings of the keys of parameters that a running server does not apply."""


def own_lines(values: Values) -> Iterator[str]:
    """Yield the lines of Settings, except the modules, which are merged with those of the features."""
    return (f"{name} = {value}" for name, value in map(split, settings_of(values)) if key_of(name) != MODULES)


def with_server(share: Values, server: Values) -> dict[str, PropertyValue]:
    """Return the values of a share with the features that its server turns on for all shares."""
    return {**share, **({"MacClients": 1} if server.get("MacClients") else {})}


def needed_modules(values: Values) -> dict[str, str]:
    """Return the modules that a resource asks for, in stacking order, each with the property that needs it."""
    own = modules_in(by_key(settings_of(values)).get(MODULES, ""))
    needed = {module: name for module, names in _MODULES.items() for name in reversed(names) if values.get(name)}
    return needed | {module: "Settings" for module in own if module not in needed}


def writes_through(values: Values) -> bool:
    """Return whether the share writes through, which is the default."""
    return values.get("WriteThrough") != 0


def module_stack(share: Values, server: Values, is_installed: Callable[[str], bool]) -> list[str]:
    """Return the share's ``vfs objects``: those of features in their fixed order, then the server's, then its own.

    A new share has WriteThrough set. One that was stored without it goes on running where its module is missing.
    """
    optional = [SYNC_MODULE] if writes_through(share) and is_installed(SYNC_MODULE) else []
    wanted = dict.fromkeys((*needed_modules(server), *needed_modules(share), *optional))
    if writes_through(share):
        wanted.pop(HANGS_ON_FLUSH, None)
    return [*(each for each in _MODULES if each in wanted), *(each for each in wanted if each not in _MODULES)]


def share_lines(share: Values, server: Values, is_installed: Callable[[str], bool]) -> list[str]:
    """Return the lines of a share. Switches are written even when off, so that a reload resets them."""
    values, given = with_server(share, server), by_key((*settings_of(server), *settings_of(share)))
    tuning = (line for name, lines in _TUNING.items() if values.get(name) for line in lines)
    own = by_key(settings_of(share))
    return [
        f"guest ok = {'yes' if values.get('Guest') else 'no'}",
        *(["server smb encrypt = required"] if values.get("EncryptData") else []),
        "strict sync = yes",
        f"sync always = {'yes' if writes_through(values) else 'no'}",
        f"vfs objects = {' '.join(module_stack(share, server, is_installed))}",
        *(line for line in tuning if key_of(split(line)[0]) not in given),
        # An inherited 'hosts deny' would admit all hosts on neither list. The server still applies it to connections.
        *([_DENY_OTHER_HOSTS] if own.get("hostsallow") and "hostsdeny" not in own else []),
        *own_lines(share),
    ]


def server_text(server: Values, sections: Iterable[str] = ()) -> str:
    """Return the end of the global section. Samba has some switches only there, so they follow from the shares."""
    shares = "".join(sections)
    lines = (
        *(["map to guest = Bad User"] if "\n    guest ok = yes\n" in shares else []),
        # Otherwise a Mac replaces the ACL of a file with Unix permissions.
        *(["fruit:nfs_aces = no"] if re.search(r"\n    vfs objects = .*\bfruit\b.* acl_xattr\b", shares) else []),
        *own_lines(server),
        *(["server smb encrypt = required"] if server.get("EncryptData") else []),
    )
    return "".join(f"    {line}\n" for line in lines)


def needing_restart(old: Values, new: Values) -> list[str]:
    """Return the changed parameters of a server's Settings that it applies only when it starts."""
    before, after = by_key(settings_of(old)), by_key(settings_of(new))
    names = {key_of(name): name for name, _ in map(split, (*settings_of(old), *settings_of(new)))}
    return [name for key, name in names.items() if key.startswith(_READ_AT_START) and before.get(key) != after.get(key)]


def snapshot_directory(share: Values, server: Values) -> str:
    """Return the name of a directory that Settings name for snapshots; empty if they name none."""
    return by_key((*settings_of(server), *settings_of(share))).get("shadow:snapdir", "").rstrip("/").rpartition("/")[2]
