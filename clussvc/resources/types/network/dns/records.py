"""DNS records of a virtual server (a Network Name resource), computed from its properties.

A virtual server has a *name* with addresses, and optional *extras*, each written as one string:

  | extra | text | records, for ``fs1`` in ``corp.test`` |
  |---|---|---|
  | reverse lookup | ``192.0.2.9`` | PTR from the address to the name |
  | alias | ``files`` | CNAME from ``files.corp.test`` to the name |
  | service | ``_smb._tcp 445 note=new`` | SRV at ``_smb._tcp.corp.test``, and an entry in its list (RFC 6763) |

A TXT record at the name identifies the owner and lists the extras. It tells the next node what to remove, and keeps a
cluster from taking over a name that belongs to another owner. The record ends with a *revision* that changes in every
update, so an update that was prepared before another one no longer meets its prerequisite.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.server import listed

OWNER_PREFIX: Final = "clussvc="
REVISION_PREFIX: Final = "revision="
TEXT_MAX: Final = 255
"""Maximum bytes of one string in a TXT record."""
_LABEL: Final = re.compile(r"(?!\d+$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?")
_SERVICE: Final = re.compile(r"(_[A-Za-z0-9][A-Za-z0-9-]{0,14}\._(?:tcp|udp)) +(\d{1,5})((?: +[!#-\[\]-~]+)*)")
_KEY: Final = re.compile(
    r"(?:(hmac-(?:md5|sha1|sha224|sha256|sha384|sha512)):)?([A-Za-z0-9._-]+):"
    r"((?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==|[A-Za-z0-9+/][=A-Za-z0-9+/])))"
)
_SERVER: Final = re.compile(r"(?:\[([0-9A-Fa-f:]+)\]|([0-9.]+)):(\d{1,5})")


@dataclass(frozen=True, slots=True, kw_only=True)
class DnsRecord:
    """One DNS record. The owner name has no trailing dot."""

    owner: str
    kind: str
    text: str
    exclusive: bool = True
    """True if no other record of this type may exist at the owner name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VirtualServer:
    """The desired DNS state of a virtual server."""

    identity: str
    """A short value that is unique to this virtual server."""
    name: str
    suffix: str
    addresses: tuple[str, ...]
    extras: tuple[str, ...]
    revision: str = ""

    @property
    def full_name(self) -> str:
        """The fully qualified name."""
        return f"{self.name}.{self.suffix}".lower()

    @property
    def owner_text(self) -> str:
        """The text of the TXT record that identifies the owner."""
        revision = (REVISION_PREFIX + self.revision,) if self.revision else ()
        return " ".join(quoted(text) for text in (OWNER_PREFIX + self.identity, *self.extras, *revision))

    @property
    def aliases(self) -> list[str]:
        """The extras that are aliases."""
        return [extra for extra in self.extras if _LABEL.fullmatch(extra)]

    def own_records(self) -> list[DnsRecord]:
        """Return the records at the name itself."""
        found = [DnsRecord(owner=self.full_name, kind="TXT", text=self.owner_text)]
        for address in self.addresses:
            kind = "A" if ipaddress.ip_address(address).version == 4 else "AAAA"
            found.append(DnsRecord(owner=self.full_name, kind=kind, text=address, exclusive=False))
        return found

    def records_of(self, extra: str) -> list[DnsRecord]:
        """Return the records of one extra; none if the text is not a valid extra."""
        target = f"{self.full_name}."
        if (reverse := reverse_name(extra)) is not None:
            return [DnsRecord(owner=reverse, kind="PTR", text=target)]
        if _LABEL.fullmatch(extra):
            return [DnsRecord(owner=f"{extra}.{self.suffix}".lower(), kind="CNAME", text=target)]
        service = _SERVICE.fullmatch(extra)
        if service is None:
            return []
        everywhere = f"{service[1]}.{self.suffix}".lower()
        here = f"{self.name}.{everywhere}".lower()
        notes = " ".join(map(quoted, service[3].split())) or '""'
        return [
            DnsRecord(owner=everywhere, kind="SRV", text=f"0 0 {int(service[2])} {target}", exclusive=False),
            DnsRecord(owner=everywhere, kind="PTR", text=f"{here}.", exclusive=False),
            DnsRecord(owner=here, kind="SRV", text=f"0 0 {int(service[2])} {target}"),
            DnsRecord(owner=here, kind="TXT", text=notes),
        ]


def reverse_name(text: str) -> str | None:
    """Return the reverse lookup name of an address, or None if the text is not an address."""
    try:
        return ipaddress.ip_address(text).reverse_pointer
    except ValueError:
        return None


def quoted(text: str) -> str:
    """Quote a string for a TXT record."""
    return f'"{text}"'


def parse_server(text: str) -> tuple[str, int] | None:
    """Parse a DNS server (``192.0.2.53``, ``192.0.2.53:5353``, ``[2001:db8::53]:5353``) into address and port, or
    return None.
    """
    found = _SERVER.fullmatch(text.strip())
    address, port = (found[1] or found[2], int(found[3])) if found else (text.strip(), 53)
    try:
        return (str(ipaddress.ip_address(address)), port) if 0 < port < 65536 else None
    except ValueError:
        return None


def parse_tsig_key(text: str) -> tuple[str, str, str] | None:
    """Parse a TSIG key in the format of nsupdate(1) into algorithm, name and secret, or return None."""
    found = _KEY.fullmatch(text.strip())
    return (found[1] or "hmac-sha256", found[2], found[3]) if found else None


def check_names(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Validate the private properties of a Network Name. Returns one sentence per problem."""
    name, suffix = str(values.get("Name", "")), str(values.get("DnsSuffix", ""))
    servers, aliases, services = (listed(values, each) for each in ("DnsServers", "Aliases", "Services"))
    problems = [
        f"{what} {label!r} is not a host name: use up to 63 letters, digits and hyphens, and not only digits"
        for what, label in (("Name", name), *(("the alias", each) for each in aliases))
        if not _LABEL.fullmatch(label)
    ]
    if suffix and not all(map(_LABEL.fullmatch, suffix.split("."))):
        problems.append(f"DnsSuffix is {suffix!r}, which is not a domain such as example.com")
    if name.casefold() in map(str.casefold, aliases):
        problems.append(f"{name!r} is the name itself and cannot also be an alias")
    for text in services:
        service = _SERVICE.fullmatch(text)
        if service is None or int(service[2]) > 65535 or len(text) > TEXT_MAX:
            problems.append(
                f"Services has {text!r}; write '_NAME._tcp PORT', optionally followed by attributes such as "
                "'path=/shop'"
            )
    problems += [
        f"DnsServers has {text!r}; give an address, or ADDRESS:PORT" for text in servers if parse_server(text) is None
    ]
    if values.get("TsigKey") and parse_tsig_key(str(values["TsigKey"])) is None:
        problems.append("TsigKey is not written as NAME:SECRET or hmac-sha512:NAME:SECRET, with the secret in base64")
    if secure := values.get("SecureUpdates") == 1:
        problems += _secure_update_problems(values)
    if (servers or secure) and not suffix:
        problems.append("DnsSuffix is missing; set it to the domain in which the DNS servers should register the name")
    if values.get("RequireDNS") and not (servers or secure):
        problems.append("RequireDNS is 1, but DnsServers is empty")
    return tuple(problems)


def _secure_update_problems(values: Mapping[str, PropertyValue]) -> list[str]:
    problems = []
    if not values.get("Keytab"):
        problems.append("SecureUpdates is 1, but Keytab is empty; set it to the file with the computer account's keys")
    if values.get("TsigKey"):
        problems.append("SecureUpdates is 1, so Kerberos signs the updates; remove TsigKey")
    return problems
