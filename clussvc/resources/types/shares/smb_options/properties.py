"""Declarations of the properties that select Samba's features, and the rules for combining them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.type_info import PropertyInfo
from clussvc.resources.types.shares.values import samba_settings
from clussvc.resources.types.shares.values.samba_settings import ACCESS_LISTS, key_of, split

Values = Mapping[str, PropertyValue]


def _switch(name: str, doc: str, **traits: Any) -> PropertyInfo:
    return PropertyInfo(name=name, kind="D", maximum=1, doc=doc, **traits)


SERVER_PROPERTIES: Final = (
    _switch(
        "EncryptData",
        "1: all sessions must be encrypted, which needs SMB 3 and excludes guests.",
        reloadable=True,
        level=2,
    ),
    _switch("MacClients", "1: all shares offer Apple's SMB extensions and alternate data streams.", level=2),
    PropertyInfo(
        name="Settings",
        kind="M",
        doc="Further lines of the global section of smb.conf, as NAME = VALUE.",
        reloadable=True,
        level=2,
        syntax="settings",
        item_start=f"{samba_settings.NAME_PATTERN}=",
    ),
)
WRITE_THROUGH: Final = _switch(
    "WriteThrough", "1 or unset: a write is on the disk before it is acknowledged. 0: a crash can lose it.", level=2
)
SHARE_PROPERTIES: Final = (
    WRITE_THROUGH,
    _switch("WindowsAcls", "1: files keep NTFS-style ACLs, with deny entries and inheritance.", level=2),
    _switch("Streams", "1: files can have alternate data streams, up to the size of an extended attribute.", level=2),
    _switch(
        "ShadowCopies", "1: clients see the snapshots in the file system's .snapshots as previous versions.", level=2
    ),
    _switch(
        "MacClients", "1: Apple's SMB extensions and streams. With several shares, set it on the File Server.", level=2
    ),
    _switch("Guest", "1: clients without an account get the rights that Security gives to Everyone.", level=2),
    _switch("EncryptData", "1: access to this share must be encrypted, which needs SMB 3.", level=2),
    PropertyInfo(
        name="Settings",
        kind="M",
        doc="Further lines of the share's section of smb.conf, as NAME = VALUE.",
        level=2,
        syntax="settings",
        item_start=f"{samba_settings.NAME_PATTERN}=",
    ),
)


def settings_of(values: Values) -> tuple[str, ...]:
    """Return the items of Settings. An empty item, which clearing the property can leave, is dropped."""
    return tuple(line for line in listed(values, "Settings") if line.strip())


def server_problems(values: Values) -> Iterator[str]:
    """Yield the problems with these properties of a File Server."""
    yield from samba_settings.problems(settings_of(values), "server")
    if values.get("Domain") and "workgroup" in samba_settings.by_key(settings_of(values)):
        yield "Settings: 'workgroup' follows from the property Domain; remove it"
    yield from cancelled(values)


def share_problems(values: Values) -> Iterator[str]:
    """Yield the problems with these properties of a File Share."""
    yield from samba_settings.problems(settings_of(values), "share")
    yield from cancelled(values)
    names = {key_of(name): name for name, _ in map(split, settings_of(values))}
    lists, security = [name for key, name in names.items() if key in ACCESS_LISTS], values.get("Security")
    if lists and security:
        yield f"Settings: {lists[0]!r} would replace a part of Security; give the access list in only one of them"
    elif names.keys() & ACCESS_LISTS - {"validusers", "invalidusers"} == {"writelist"}:
        yield "Settings: 'write list' has no effect, because every user can write; add 'read only = yes'"
    if values.get("Guest") and values.get("EncryptData"):
        yield "Guest and EncryptData exclude each other, because encryption needs a password; turn one of them off"
    granted = [who.strip().casefold() for who in listed(values, "Security")[::3]]
    if values.get("Guest") and granted and "everyone" not in granted:
        yield "Guest: guests get the rights of Everyone, and Security gives none; add Everyone,grant,R"


def cancelled(values: Values) -> Iterator[str]:
    """Yield the Settings that would turn off a feature which a property turns on."""
    return (f"Settings: {each}" for each in samba_settings.cancellations(settings_of(values), values))
