"""Writes the server's keytab from the keys that Samba keeps with the machine password.

Samba 4.17 does not update a keytab when winbindd changes the password, and later versions do it with other commands and
only while a domain controller answers. ``net primarytrust dumpinfo`` prints the keys in all of them, without a network.
"""

from __future__ import annotations

import contextlib
import fcntl
import re
import struct
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.shares.domain import tools as samba
from clussvc.resources.types.shares.domain.membership import Membership
from clussvc.resources.types.shares.values.domains import KEYTAB
from clussvc.system.files import locked_directory, write_atomically

SERVICES: Final = ("host", "cifs", "nfs")
KEY_LENGTHS: Final = {18: 32, 17: 16, 23: 16}
"""AES-256, AES-128 and RC4, by their numbers in Kerberos."""
VERSION_OFFSET: Final = "key-version-offset"
"""The file with the difference between the domain's key version and Samba's count of password changes."""
_GENERATIONS: Final = ("password", "old_password", "older_password")

Keys = tuple[tuple[int, bytes], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Secrets:
    """What Samba has stored about the machine password."""

    changes: int
    changed_at: str
    unfinished: bool
    """A change was interrupted, so the domain may have either password."""
    keys: tuple[Keys, ...] = field(repr=False)
    """Those of the current password, and then of the previous ones."""


def parse_secrets(dump: str) -> Secrets | None:
    """Parse the output of ``net primarytrust dumpinfo -f``. Return None if it has no keys."""
    count = re.search(r"(?m)^( +)password_changes +: 0x([0-9a-f]+)", dump)
    if count is None:
        return None
    parts = re.split(rf"(?m)^{count[1]}(\w+) +: ", dump)
    members = dict(zip(parts[1::2], parts[2::2], strict=True))
    keys = tuple(found for name in _GENERATIONS if (found := _keys_in(members.get(name, ""))))
    if not keys:
        return None
    return Secrets(
        changes=int(count[2], 16),
        changed_at=members.get("password_last_change", "").strip(),
        unfinished=members.get("next_change", "").startswith("*"),
        keys=keys,
    )


def _keys_in(text: str) -> Keys:
    found = []
    for part in re.split(r"keytype +: 0x", text)[1:]:
        kind = int(part[:8], 16)
        rows = re.findall(r"\[[0-9A-F]{4}\] ((?:[0-9A-F]{2} +){16})", part)
        if len(key := bytes.fromhex("".join(rows))) == KEY_LENGTHS.get(kind):
            found.append((kind, key))
    return tuple(found)


def encode(member: Membership, secrets: Secrets, version: int) -> bytes:
    """Return a keytab in the format of MIT Kerberos, in which the current keys have this version."""
    hosts = (member.host_name, member.computer.lower(), member.computer)
    principals = [(f"{member.computer}$",), *((service, host) for service in SERVICES for host in hosts)]
    entries = []
    for number, keys in zip(range(version, 0, -1), secrets.keys, strict=False):
        for principal in principals:
            name = struct.pack(">H", len(principal)) + b"".join(
                _counted(each.encode()) for each in (member.realm, *principal)
            )
            for kind, key in keys:
                entry = (
                    name + struct.pack(">IIBH", 1, 0, number % 256, kind) + _counted(key) + struct.pack(">I", number)
                )
                entries.append(struct.pack(">I", len(entry)) + entry)
    return b"\x05\x02" + b"".join(entries)


def _counted(data: bytes) -> bytes:
    return struct.pack(">H", len(data)) + data


def read_secrets(tools: samba.Tools) -> Secrets:
    """Return the stored keys. Raises ClusterError(``not-joined``)."""
    secrets = parse_secrets(tools.net("primarytrust", "dumpinfo", "-f").output)
    if secrets is None:
        raise ClusterError(
            "not-joined",
            "the machine password cannot be read from private/secrets.tdb in the StateFolder: restore that file, or "
            "run 'cluster file-server join' with --reuse-account",
        )
    return secrets


def refresh(tools: samba.Tools, state: Path, member: Membership, *, controller: str = "") -> Secrets:
    """Bring the keytab up to date. With a ``controller``, also ask it for the key version. Raises ClusterError."""
    with locked_directory(state / "private", fcntl.LOCK_EX):
        secrets, offset = read_secrets(tools), _stored_offset(state)
        if controller:
            query = (f"(sAMAccountName={member.computer}$)", "msDS-KeyVersionNumber")
            done = tools.net("ads", "search", *query, "--machine-pass", "--server", controller)
            version, before, secrets = samba.field(done.output, query[1]), secrets, read_secrets(tools)
            # A controller that has not replicated the last change reports too low a version.
            if version.isdecimal() and before == secrets and int(version) - secrets.changes > offset:
                offset = int(version) - secrets.changes
                write_atomically(state / VERSION_OFFSET, str(offset).encode(), mode=0o600)
        content = encode(member, secrets, max(1, secrets.changes + offset))
        with contextlib.suppress(OSError):
            if (state / KEYTAB).read_bytes() == content:
                return secrets
        write_atomically(state / KEYTAB, content, mode=0o600)
    return secrets


def _stored_offset(state: Path) -> int:
    with contextlib.suppress(OSError, ValueError):
        return int((state / VERSION_OFFSET).read_text())
    return 0
