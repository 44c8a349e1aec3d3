"""Samba configuration (``smb.conf``): renders share properties literally, or refuses them.

Samba substitutes ``%u`` and similar variables in values, treats a trailing backslash as a line continuation, and cannot
escape either. In remarks, an invisible character is inserted after them to prevent that. In names and paths, which must
be exact, they are refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.server import listed
from clussvc.resources.types.shares.values.samba_settings import by_key, is_read_only

SHARE_NAME_MAX: Final = 80
"""The same limit as on Windows."""
NO_LIMIT: Final = (0, 2**32 - 1)
"""The values of MaxUsers that mean unlimited. The second is the -1 of MSCS."""
CACHING: Final = {0x00: "manual", 0x10: "documents", 0x20: "programs", 0x30: "disable"}
EVERYONE: Final = "everyone"
RIGHTS: Final = {"F": "write", "C": "write", "R": "read"}
_RESERVED: Final = frozenset(("global", "homes", "printers", "print$", "ipc$", "pipe", "mailslot"))
_GLOBAL: Final = frozenset(("global", "globals"))
"""Samba reads a section with such a name, even with spaces in it, as the global settings."""
_JOINER: Final = "\N{WORD JOINER}"


def problem_with_name(name: str) -> str:
    """Return why no share can have that name; empty if one can."""
    if not 0 < len(name) <= SHARE_NAME_MAX:
        return f"a share has a name of 1 to {SHARE_NAME_MAX} characters"
    if name.casefold() in _RESERVED or name.casefold().replace(" ", "") in _GLOBAL:
        return "the server itself uses that name"
    found = re.search(r'[][%"/\\:|<>+=;,*?]', name)
    if found or not name.isprintable():
        return f"the name of a share cannot have {found[0]!r} in it" if found else "the name has unprintable characters"
    return (
        "the name of a share cannot have leading, trailing or repeated spaces" if name != " ".join(name.split()) else ""
    )


def problem_with_path(path: str) -> str:
    """Return why that path cannot be written into smb.conf; empty if it can."""
    if re.search(r'[%"]', path) or not path.isprintable():
        return 'Samba cannot use a path that contains %, " or a line break'
    if "  " in path:
        return "Samba reads two spaces in a row as one, and would use another directory"
    return (
        "a path cannot begin or end with a space, or end with a backslash" if path != path.strip().rstrip("\\") else ""
    )


def remark(text: str) -> str:
    """Escape a remark so that clients display it as it was typed."""
    return re.sub(r"%(?=\S)|\\$| (?= )", lambda found: found[0] + _JOINER, text.strip())


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessList:
    """An access list (ACL) of readers, writers and denied accounts. A name such as ``@staff`` is a user group."""

    readers: tuple[str, ...]
    writers: tuple[str, ...]
    denied: tuple[str, ...]

    @property
    def users(self) -> tuple[str, ...]:
        """All users in the list."""
        return tuple(who for who in self._named() if not who.startswith("@"))

    @property
    def groups(self) -> tuple[str, ...]:
        """All user groups in the list."""
        return tuple(who[1:] for who in self._named() if who.startswith("@"))

    def _named(self) -> Iterator[str]:
        return (who for who in (*self.readers, *self.writers, *self.denied) if who.casefold() != EVERYONE)

    def lines(self) -> Iterator[str]:
        """Yield the list as lines of smb.conf."""
        everyone_reads, everyone_writes = (
            any(who.casefold() == EVERYONE for who in those) for those in (self.readers, self.writers)
        )
        yield f"read only = {'no' if everyone_writes else 'yes'}"
        if self.writers and not everyone_writes:
            yield f"write list = {_listed(self.writers)}"
        if not (everyone_reads or everyone_writes):
            yield f"valid users = {_listed((*self.readers, *self.writers))}"
        if self.denied:
            yield f"invalid users = {_listed(self.denied)}"


def read_access(fields: Sequence[str]) -> AccessList:
    """Parse ``WHO, grant or deny, F or C or R`` triples in the notation of MSCS. An empty list allows everything.

    Raises ValueError with a message for the user.
    """
    if not fields:
        return AccessList(readers=(), writers=("Everyone",), denied=())
    if len(fields) % 3:
        raise ValueError("each entry must have three parts, WHO,grant,RIGHT or WHO,deny,F")
    found: dict[str, list[str]] = {"read": [], "write": [], "deny": []}
    for who, verb, right in zip(fields[::3], fields[1::3], fields[2::3], strict=True):
        if not re.fullmatch(r"@?[^\s@+&%\",][^%\",]*", who) or not who.isprintable() or who != " ".join(who.split()):
            raise ValueError(f"{who!r} cannot be a user, or a group such as @staff")
        if right.upper() not in RIGHTS:
            raise ValueError(f"{right!r} is not an access right; use F or C to read and write, or R to read")
        if verb.casefold() == "deny":
            if right.upper() != "F" or who.casefold() == EVERYONE:
                raise ValueError("deny needs a user or a group and the right F, as in bob,deny,F")
            found["deny"].append(who)
        elif verb.casefold() == "grant":
            found[RIGHTS[right.upper()]].append(who)
        else:
            raise ValueError(f"{verb!r} is neither grant nor deny")
    if not (found["read"] or found["write"]):
        raise ValueError("the list grants access to nobody; add an entry such as Everyone,grant,R")
    return AccessList(readers=tuple(found["read"]), writers=tuple(found["write"]), denied=tuple(found["deny"]))


def _listed(names: Sequence[str]) -> str:
    # With a plus sign Samba uses only the system's groups, and does not query NIS first.
    return ", ".join(f'"{who.replace("@", "+", 1) if who.startswith("@") else who}"' for who in names)


def access_of(values: Mapping[str, PropertyValue]) -> AccessList:
    """Parse the property Security. Raises ValueError."""
    return read_access([field.strip() for field in listed(values, "Security")])


def allows_writing(security: Sequence[str], lines: Sequence[str]) -> bool:
    """Return whether anybody can write to a share that has these fields of Security and these settings."""
    if security:
        entries = zip(security[1::3], security[2::3], strict=False)
        return any(verb.lower() == "grant" and right.upper() != "R" for verb, right in entries)
    settings = by_key(lines)
    return "writelist" in settings or not is_read_only(settings)


def global_section(
    name: str,
    addresses: Sequence[str],
    port: int,
    state: str,
    directory: str,
    role: Sequence[str] = (),
    *,
    locks: str = "",
) -> str:
    """Return the global section of an isolated server. Data that move with the group are in ``state``.

    ``role`` has the lines of a domain member. Locks and caches are in ``locks``, by default in ``directory``.
    """
    lines = (
        # The name is the same on every node, because Samba's accounts belong to it. NetBIOS allows 15 characters.
        f"netbios name = {re.sub('[^A-Za-z0-9-]', '', name.partition('.')[0])[:15].upper() or 'FILES'}",
        *(role or ["server role = standalone server"]),
        f"interfaces = {' '.join(addresses)}",
        "bind interfaces only = yes",
        f"smb ports = {port}",
        "disable netbios = yes",
        f"private dir = {state}/private",
        f"state directory = {state}/state",
        f"log file = {state}/log.smbd",
        "max log size = 1000",
        f"lock directory = {locks or directory}/lock",
        f"cache directory = {locks or directory}/cache",
        f"ncalrpc dir = {locks or directory}/ncalrpc",
        f"pid directory = {directory}",
        "disable spoolss = yes",
        "load printers = no",
        "printing = bsd",
        "printcap name = /dev/null",
    )
    return "\n    ".join(("[global]", *lines)) + "\n"


def section(name: str, path: str, values: Mapping[str, PropertyValue], further: Sequence[str] = ()) -> str:
    """Return the section of one share, from the properties of a File Share and ``further`` lines."""
    users = values.get("MaxUsers", 0)
    lines = [
        f"path = {path}",
        f"comment = {remark(str(values.get('Remark') or ''))}",
        *access_of(values).lines(),
        f"csc policy = {CACHING[int(str(values.get('CSCCache') or 0))]}",
        f"msdfs root = {'yes' if values.get('IsDfsRoot') else 'no'}",
        *([] if users in NO_LIMIT else [f"max connections = {users}"]),
        *(["browseable = no"] if name.endswith("$") else []),
        *further,
    ]
    return "\n    ".join((f"[{name}]", *lines)) + "\n"


def problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """Yield the problems with the properties of a File Share."""
    name, path = str(values.get("ShareName") or ""), str(values.get("Path") or "")
    if reason := problem_with_name(name):
        yield f"ShareName is {name!r}: {reason}"
    if reason := problem_with_path(path):
        yield f"Path is {path!r}: {reason}"
    if not str(values.get("Remark") or "").isprintable():
        yield "Remark has a line break or other unprintable characters; give one line"
    if values.get("CSCCache") not in CACHING:
        yield "CSCCache must be manual (0), documents (16), programs (32) or none (48)"
    if values.get("ShareSubDirs") and values.get("IsDfsRoot"):
        yield "ShareSubDirs and IsDfsRoot exclude each other: a DFS root holds links, not shared directories"
    try:
        access_of(values)
    except ValueError as error:
        yield f"Security: {error}"
