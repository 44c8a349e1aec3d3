"""Aliases (synonyms) of public names: newer names for resource types.

The original name stays the one that is stored, replicated and shown in JSON, because programs and stored
data rely on it. An alias is resolved where it is typed, before any update is proposed; ``apply`` never sees it. A real
type with the name of an alias takes precedence over the alias.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

ALIASES: Final[Mapping[str, str]] = {
    "PostgreSQL Primary": "PostgreSQL Leader",
    "PostgreSQL Replica": "PostgreSQL Copy",
}
"""The stored name for each alias. Aliases are public: an entry is never removed."""

TYPE_SUBSTITUTES: Final[Mapping[str, tuple[str, ...]]] = {
    "Distributed Transaction Coordinator": ("MSDTC",),
    "File Share": ("Distributed File System",),
    "Generic Service": (
        "IIS Server Instance",
        "IIS Virtual Root",
        "iSCSI Target Server",
        "Microsoft iSNS",
        "NNTP Server Instance",
        "SMTP Server Instance",
        "Time Service",
    ),
    "Message Queuing": ("MSMQ", "Microsoft Message Queue Server"),
    "Message Trigger": ("MSMQ Triggers", "MSMQTriggers"),
    "Mirrored Disk": ("Storage Replica",),
    "NFS Share": ("Network File System",),
    "Scheduled Task": ("Task Scheduler", "Volume Shadow Copy Service Task"),
    "Virtual Machine": ("Virtual Machine Configuration",),
}
"""The Windows types that each built-in type replaces. They are no aliases, because their properties differ."""


def resolve_alias(name: str, existing: Container[str] = ()) -> str:
    """Return the stored name for an alias, ignoring case. Any other name is returned unchanged.

    ``existing`` holds the case-folded names of the real types.
    """
    folded = name.casefold()
    if folded in existing:
        return name
    return next((stored for alias, stored in ALIASES.items() if alias.casefold() == folded), name)


def type_substitute(name: str) -> str:
    """Return the built-in type that replaces a type of Windows, or an empty string."""
    for substitute, windows_names in TYPE_SUBSTITUTES.items():
        if name.casefold() in map(str.casefold, windows_names):
            return substitute
    return ""


def aliases_of(stored_name: str) -> list[str]:
    """Return the aliases of a stored name."""
    return [alias for alias, stored in ALIASES.items() if stored == stored_name]


def display_name(type_name: str) -> str:
    """Return the name by which the documentation knows a resource type: its alias if it has one."""
    return next(iter(aliases_of(type_name)), type_name)
