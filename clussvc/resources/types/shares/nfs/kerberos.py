"""Kerberos for an NFS Share: its keytab, and the mapping of principals to users.

A server accepts tickets with its keys alone, so nothing here contacts the KDC.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath

KEYTAB_MAGIC: Final = b"\x05\x02"
KEYTAB_BYTES_MAX: Final = 1 << 20
WITHOUT_KDC: Final = "[libdefaults]\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\n[realms]*\n"
"""Hides the KDCs; the asterisk overrides later files. At its start, Ganesha would wait for a ticket that only NFS 4.0
delegations need, and neither end the grace period nor handle signals meanwhile.
"""


def service_realms(keytab: Path) -> tuple[str, ...]:
    """Return the realms in which the keytab has a key of ``nfs/``. Raises ValueError with a message for the user."""
    try:
        data = b""
        if keytab.is_file() or not keytab.exists():
            with os.fdopen(GuardedPath(keytab).open_descriptor(os.O_RDONLY, private=True), "rb") as stream:
                data = stream.read(KEYTAB_BYTES_MAX)
        if not data.startswith(KEYTAB_MAGIC):
            raise ValueError(f"{keytab} is not a keytab; create it with kadmin's ktadd, or correct Keytab")
        realms = sorted({realm for realm, service in _principals(data) if service == "nfs" and realm.isprintable()})
    except OSError as error:
        raise ValueError(f"{keytab} cannot be read ({error.strerror}); create it, or correct Keytab") from error
    except struct.error as error:
        raise ValueError(f"the keytab {keytab} is damaged; create it again") from error
    if not realms:
        raise ValueError(f"{keytab} has no key of nfs/NAME; add one for the name that clients mount")
    return tuple(realms)


def prepare(run_directory: Path, beside_keytab: Path | None) -> dict[str, str]:
    """Write the server's Kerberos configuration, and return its environment variables. Raises ClusterError."""
    own = run_directory / "krb5.conf"
    write_atomically(own, WITHOUT_KDC.encode(), mode=0o600)
    shared = beside_keytab or os.environ.get("KRB5_CONFIG", "/etc/krb5.conf")
    return {"KRB5RCACHEDIR": str(run_directory), "KRB5_CONFIG": f"{own}:{shared}"}


def idmap_configuration(domain: str, realms: Sequence[str], *, joined: bool) -> str:
    """Return an idmapd.conf. The node's own would take the domain and the realm from the node's name."""
    lines = ["[General]", f"Domain = {domain or (realms[0].lower() if realms else 'localdomain')}"]
    # A domain user must not become the node's user of that name. Ganesha asks winbindd about other realms' users.
    local = () if joined else realms
    lines.append(f"Local-Realms = {','.join(local) or 'NONE.INVALID'}")
    return "\n".join([*lines, "[Translation]", "Method = nsswitch", ""])


def _principals(data: bytes) -> Iterator[tuple[str, str]]:
    """Yield the realm and the first part of the name of each key."""
    offset = len(KEYTAB_MAGIC)
    while offset < len(data):
        (size,) = struct.unpack_from(">i", data, offset)
        if size > 0:  # A negative size marks a deleted entry.
            (realm_length,) = struct.unpack_from(">H", data, offset + 6)
            realm, name_length = struct.unpack_from(f">{realm_length}sH", data, offset + 8)
            (name,) = struct.unpack_from(f"{name_length}s", data, offset + 10 + realm_length)
            yield realm.decode(errors="replace"), name.decode(errors="replace")
        offset += 4 + abs(size)
