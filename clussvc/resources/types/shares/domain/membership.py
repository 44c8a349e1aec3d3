"""The record of a join, which is kept beside Samba's secrets in the StateFolder, and the configuration derived from it.

The record describes the account whose password is in ``secrets.tdb``, and the ID mapping of the files on the disk. It
therefore outranks the resource's properties, which may have been restored or applied from elsewhere.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.server import listed
from clussvc.resources.types.shares.values import samba_settings
from clussvc.resources.types.shares.values.domains import DomainSettings, IdMapping
from clussvc.system.files import write_atomically

RECORD: Final = "domain.json"
KRB5_CONF: Final = "krb5.conf"


@dataclass(frozen=True, slots=True, kw_only=True)
class Membership:
    """A server's computer account."""

    domain: str
    workgroup: str
    computer: str
    mapping: IdMapping
    joined: bool = True
    """False after the server has left. The record stays, because the files still have the IDs of its mapping."""

    @property
    def realm(self) -> str:
        """The Kerberos realm."""
        return self.domain.upper()

    @property
    def host_name(self) -> str:
        """The server's full DNS name."""
        return f"{self.computer.lower()}.{self.domain}"

    def save(self, state: Path) -> None:
        """Write the record durably. Raises ClusterError."""
        write_atomically(state / RECORD, json.dumps(asdict(self), indent=2).encode(), mode=0o600)

    def smb_lines(self, controllers: Sequence[str]) -> list[str]:
        """Return the global lines of smb.conf, other than the name."""
        mapping, own = self.mapping, f"idmap config {self.workgroup} :"
        return [
            "server role = member server",
            "security = ads",
            f"realm = {self.realm}",
            f"workgroup = {self.workgroup}",
            *([f"password server = {' '.join(controllers)}"] if controllers else []),
            "winbind reconnect delay = 5",
            f"idmap config * : backend = {'tdb' if mapping.other_ids else mapping.backend}",
            f"idmap config * : range = {mapping.other_ids or mapping.ids}",
            *([f"{own} backend = {mapping.backend}", f"{own} range = {mapping.ids}"] if mapping.other_ids else []),
        ]

    def write_krb5_conf(self, directory: Path, controllers: Sequence[str]) -> None:
        """Write the Kerberos configuration, unless it is current. Raises ClusterError."""
        lines = [
            "[libdefaults]",
            f"    default_realm = {self.realm}",
            "    dns_lookup_kdc = true",
            "    dns_lookup_realm = false",
            "    dns_canonicalize_hostname = false",
            "    rdns = false",
            "[realms]",
            f"    {self.realm} = {{",
            *(f"        kdc = {f'[{each}]' if ':' in each else each}" for each in controllers),
            "    }",
            "[domain_realm]",
            f"    .{self.domain} = {self.realm}",
        ]
        text = "\n".join(lines) + "\n"
        with contextlib.suppress(OSError):
            if (directory / KRB5_CONF).read_text() == text:
                return
        write_atomically(directory / KRB5_CONF, text.encode(), mode=0o644)


def load(state: Path) -> Membership | None:
    """Return the record, or None if the server has never joined. Raises ClusterError(``bad-state-folder``)."""
    try:
        stored = json.loads((state / RECORD).read_bytes())
        return Membership(**{**stored, "mapping": IdMapping(**stored["mapping"])})
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise ClusterError(
            "bad-state-folder",
            f"{state / RECORD} cannot be read ({error_text(error)}): restore it, or delete it and join again",
        ) from error


def conflicts(record: Membership, wanted: DomainSettings) -> Iterator[str]:
    """Yield the differences between the properties and an existing membership, each with its remedy."""
    for name, given, actual in (
        ("Domain", wanted.domain, record.domain),
        ("ComputerName", wanted.computer, record.computer),
    ):
        if given and given != actual:
            yield (
                f"{name} is {given!r}, but the server is joined as {record.host_name}: set it to {actual}, or run "
                "'cluster file-server leave' and join again"
            )
    if not wanted.mapping.keeps_ids_of(record.mapping):
        yield mapping_conflict(record.mapping, wanted.mapping)


def mapping_conflict(former: IdMapping, wanted: IdMapping) -> str:
    """Describe a change of the ID mapping."""
    return (
        f"{wanted} would give domain accounts other Unix IDs than those that own their files: keep {former}, or run "
        "'cluster file-server join' with --remap-ids and change the owners of the files yourself"
    )


def overriding_settings(values: Mapping[str, PropertyValue], workgroup: str) -> Iterator[str]:
    """Yield a problem for each item of Settings that would replace a line of a domain member."""
    given = samba_settings.by_key(listed(values, "Settings"))
    for name in ("workgroup", *(f"idmap config {workgroup} : {option}" for option in ("backend", "range"))):
        if samba_settings.key_of(name) in given:
            yield f"Settings: {name!r} follows from Domain, IdMapping and IdRange; remove it"
