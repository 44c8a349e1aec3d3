"""What people type for a share, as text of ``smb.conf``: a text stays a text, or it is refused.

Samba replaces ``%u`` and the like in values, takes a backslash at the end of a line for a promise of more, and knows no
way to write either as it is. In remarks an invisible character follows them, which ends that; in names and paths, which
must be true to the letter, they are refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitoring import PropertyValue

SHARE_NAME_MAX: Final = 80
"""As on Windows."""
NO_LIMIT: Final = (0, 2**32 - 1)
"""The second one is the -1 of the original."""
CACHING: Final = {0x00: "manual", 0x10: "documents", 0x20: "programs", 0x30: "disable"}
EVERYONE: Final = "everyone"
RIGHTS: Final = {"F": "write", "C": "write", "R": "read"}
_RESERVED: Final = frozenset(("global", "homes", "printers", "print$", "ipc$", "pipe", "mailslot"))
_GLOBAL: Final = frozenset(("global", "globals"))
"""Samba takes a section of such a name, with blanks anywhere in it, for the settings of the whole server."""
_JOINER: Final = "\N{WORD JOINER}"


def problem_with_name(name: str) -> str:
    """Why no share can have that name; empty: one can."""
    if not 0 < len(name) <= SHARE_NAME_MAX:
        return f"a share has a name of 1 to {SHARE_NAME_MAX} characters"
    if name.casefold() in _RESERVED or name.casefold().replace(" ", "") in _GLOBAL:
        return "the server itself uses that name"
    found = re.search(r'[][%"/\\:|<>+=;,*?]', name)
    if found or not name.isprintable():
        return f"the name of a share cannot have {found[0]!r} in it" if found else "it has characters that nobody sees"
    return "a share's name has no blanks at its ends, and no two in a row" if name != " ".join(name.split()) else ""


def problem_with_path(path: str) -> str:
    """Why Samba cannot be told that path; empty: it can."""
    if re.search(r'[%"]', path) or not path.isprintable():
        return 'Samba cannot be told of a path with % or " or a line break in it'
    if "  " in path:
        return "Samba reads two blanks in a row as one, and would use another folder"
    return (
        "a path cannot begin or end with a blank, or end with a backslash" if path != path.strip().rstrip("\\") else ""
    )


def remark(text: str) -> str:
    """A text that people see as it was typed."""
    return re.sub(r"%(?=\S)|\\$| (?= )", lambda found: found[0] + _JOINER, text.strip())


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """An access list: who may read, who may write, and who may not come in at all; ``@staff`` is a group of users."""

    readers: tuple[str, ...]
    writers: tuple[str, ...]
    denied: tuple[str, ...]

    @property
    def users(self) -> tuple[str, ...]:
        """All users that it names."""
        return tuple(who for who in self._named() if not who.startswith("@"))

    @property
    def groups(self) -> tuple[str, ...]:
        """All groups of users that it names."""
        return tuple(who[1:] for who in self._named() if who.startswith("@"))

    def _named(self) -> Iterator[str]:
        return (who for who in (*self.readers, *self.writers, *self.denied) if who.casefold() != EVERYONE)

    def lines(self) -> Iterator[str]:
        """The same for Samba."""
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


def read_access(words: Sequence[str]) -> Access:
    """Understand ``WHO, grant or deny, F or C or R`` and so on, as the original writes it; nothing: all may do all.

    Raises ValueError, in words.
    """
    if not words:
        return Access(readers=(), writers=("Everyone",), denied=())
    if len(words) % 3:
        raise ValueError("each entry must have three parts, WHO,grant,RIGHT or WHO,deny,F")
    found: dict[str, list[str]] = {"read": [], "write": [], "deny": []}
    for who, verb, right in zip(words[::3], words[1::3], words[2::3], strict=True):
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
    return Access(readers=tuple(found["read"]), writers=tuple(found["write"]), denied=tuple(found["deny"]))


def _listed(names: Sequence[str]) -> str:
    # With a plus sign it is a group of the system, and never one of NIS, which would be asked for first.
    return ", ".join(f'"{who.replace("@", "+", 1) if who.startswith("@") else who}"' for who in names)


def access_of(values: Mapping[str, PropertyValue]) -> Access:
    """The property Security. Raises ValueError."""
    words = values.get("Security")
    return read_access([str(word).strip() for word in words] if isinstance(words, tuple) else [])


def global_section(name: str, addresses: Sequence[str], port: int, state: str, folder: str) -> str:
    """A server of its own beside others: what follows its group is in ``state``, the rest in ``folder``."""
    lines = (
        # The same on every node, since the accounts belong to it; the protocol knows no longer one.
        f"netbios name = {re.sub('[^A-Za-z0-9-]', '', name.partition('.')[0])[:15].upper() or 'FILES'}",
        "server role = standalone server",
        f"interfaces = {' '.join(addresses)}",
        "bind interfaces only = yes",
        f"smb ports = {port}",
        "disable netbios = yes",
        f"private dir = {state}/private",
        f"state directory = {state}/state",
        f"log file = {state}/log.smbd",
        "max log size = 1000",
        f"lock directory = {folder}/lock",
        f"cache directory = {folder}/cache",
        f"ncalrpc dir = {folder}/ncalrpc",
        f"pid directory = {folder}",
        "disable spoolss = yes",
        "load printers = no",
        "printing = bsd",
        "printcap name = /dev/null",
    )
    return "\n    ".join(("[global]", *lines)) + "\n"


def section(name: str, path: str, values: Mapping[str, PropertyValue]) -> str:
    """One share, with the properties of a File Share."""
    users = values.get("MaxUsers", 0)
    lines = [
        f"path = {path}",
        f"comment = {remark(str(values.get('Remark') or ''))}",
        *access_of(values).lines(),
        f"csc policy = {CACHING[int(str(values.get('CSCCache') or 0))]}",
        f"msdfs root = {'yes' if values.get('IsDfsRoot') else 'no'}",
        *([] if users in NO_LIMIT else [f"max connections = {users}"]),
        *(["browseable = no"] if name.endswith("$") else []),
    ]
    return "\n    ".join((f"[{name}]", *lines)) + "\n"


def problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    """What is wrong with the properties of a File Share, in sentences."""
    name, path = str(values.get("ShareName") or ""), str(values.get("Path") or "")
    if why := problem_with_name(name):
        yield f"ShareName is {name!r}: {why}"
    if why := problem_with_path(path):
        yield f"Path is {path!r}: {why}"
    if not str(values.get("Remark") or "").isprintable():
        yield "Remark has a line break or other characters that nobody sees; give one line"
    if values.get("CSCCache") not in CACHING:
        yield "CSCCache is none of 0 (manual), 16 (documents), 32 (programs), 48 (no caching)"
    if values.get("ShareSubDirs") and values.get("IsDfsRoot"):
        yield "ShareSubDirs and IsDfsRoot exclude each other: a DFS root holds links, not shared folders"
    try:
        access_of(values)
    except ValueError as error:
        yield f"Security: {error}"
