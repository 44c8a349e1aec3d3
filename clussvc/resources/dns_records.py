"""What stands in the DNS for a virtual server: plain values in, records out.

A virtual server has a *name* with its addresses. Beside it stand *extras*, each written as one text:

| extra | text | records, for ``fs1`` in ``corp.test`` |
|---|---|---|
| the name of an address | ``192.0.2.9`` | PTR from the address to the name |
| an alias | ``files`` | CNAME from ``files.corp.test`` to the name |
| a service | ``_smb._tcp 445 note=new`` | SRV at ``_smb._tcp.corp.test``, and a place in its list (RFC 6763) |

A TXT record at the name, the *mark*, says whose it is and lists its extras. So whichever node comes next knows what to
take away, and nobody takes a name that is somebody else's. The mark ends with a *revision* that is new in every
update, so that an update which was prepared before another one no longer meets its prerequisite.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.monitoring import PropertyValue

MARK: Final = "clussvc="
REVISION: Final = "revision="
TEXT_MAX: Final = 255
"""Bytes of one text in a TXT record."""
_LABEL: Final = re.compile(r"(?!\d+$)[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?")
_SERVICE: Final = re.compile(r"(_[A-Za-z0-9][A-Za-z0-9-]{0,14}\._(?:tcp|udp)) +(\d{1,5})((?: +[!#-\[\]-~]+)*)")
_KEY: Final = re.compile(
    r"(?:(hmac-(?:md5|sha1|sha224|sha256|sha384|sha512)):)?([A-Za-z0-9._-]+):"
    r"((?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}(?:==|[A-Za-z0-9+/][=A-Za-z0-9+/])))"
)
_SERVER: Final = re.compile(r"(?:\[([0-9A-Fa-f:]+)\]|([0-9.]+)):(\d{1,5})")


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """One record, with names that end without a dot."""

    owner: str
    kind: str
    text: str
    alone: bool = True
    """No other record of that kind stands there."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VirtualServer:
    """What the DNS is to say."""

    identity: str
    """Something short that no other virtual server has."""
    name: str
    suffix: str
    addresses: tuple[str, ...]
    extras: tuple[str, ...]
    revision: str = ""

    @property
    def full_name(self) -> str:
        """The name with its domain."""
        return f"{self.name}.{self.suffix}".lower()

    @property
    def mark(self) -> str:
        """The text of the TXT record at the name."""
        revision = (REVISION + self.revision,) if self.revision else ()
        return " ".join(quoted(text) for text in (MARK + self.identity, *self.extras, *revision))

    @property
    def aliases(self) -> list[str]:
        """The extras that are aliases."""
        return [extra for extra in self.extras if _LABEL.fullmatch(extra)]

    def own_records(self) -> list[Record]:
        """Those at the name itself."""
        found = [Record(owner=self.full_name, kind="TXT", text=self.mark)]
        for address in self.addresses:
            kind = "A" if ipaddress.ip_address(address).version == 4 else "AAAA"
            found.append(Record(owner=self.full_name, kind=kind, text=address, alone=False))
        return found

    def records_of(self, extra: str) -> list[Record]:
        """Those of one extra; none for a text that is no extra."""
        target = f"{self.full_name}."
        if (reverse := reverse_name(extra)) is not None:
            return [Record(owner=reverse, kind="PTR", text=target)]
        if _LABEL.fullmatch(extra):
            return [Record(owner=f"{extra}.{self.suffix}".lower(), kind="CNAME", text=target)]
        service = _SERVICE.fullmatch(extra)
        if service is None:
            return []
        everywhere = f"{service[1]}.{self.suffix}".lower()
        here = f"{self.name}.{everywhere}".lower()
        notes = " ".join(map(quoted, service[3].split())) or '""'
        return [
            Record(owner=everywhere, kind="SRV", text=f"0 0 {int(service[2])} {target}", alone=False),
            Record(owner=everywhere, kind="PTR", text=f"{here}.", alone=False),
            Record(owner=here, kind="SRV", text=f"0 0 {int(service[2])} {target}"),
            Record(owner=here, kind="TXT", text=notes),
        ]


def reverse_name(text: str) -> str | None:
    """The name at which an address is looked up; None for other texts."""
    try:
        return ipaddress.ip_address(text).reverse_pointer
    except ValueError:
        return None


def quoted(text: str) -> str:
    """A text as it stands in a TXT record."""
    return f'"{text}"'


def read_server(text: str) -> tuple[str, int] | None:
    """Address and port of a DNS server: ``192.0.2.53``, ``192.0.2.53:5353``, ``[2001:db8::53]:5353``; None: neither."""
    found = _SERVER.fullmatch(text.strip())
    address, port = (found[1] or found[2], int(found[3])) if found else (text.strip(), 53)
    try:
        return (str(ipaddress.ip_address(address)), port) if 0 < port < 65536 else None
    except ValueError:
        return None


def read_key(text: str) -> tuple[str, str, str] | None:
    """Algorithm, name and secret of a key that is written as nsupdate(1) takes it; None: it is not."""
    found = _KEY.fullmatch(text.strip())
    return (found[1] or "hmac-sha256", found[2], found[3]) if found else None


def check_names(values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """What is wrong with the private properties of a Network Name, in sentences."""
    name, suffix = str(values.get("Name", "")), str(values.get("DnsSuffix", ""))
    servers, aliases, services = (_texts(values, each) for each in ("DnsServers", "Aliases", "Services"))
    problems = [
        f"{what} {label!r} is no host name: up to 63 letters, digits and hyphens, and not digits alone"
        for what, label in (("Name", name), *(("the alias", each) for each in aliases))
        if not _LABEL.fullmatch(label)
    ]
    if suffix and not all(map(_LABEL.fullmatch, suffix.split("."))):
        problems.append(f"DnsSuffix is {suffix!r}, which is no domain such as example.com")
    if name.casefold() in map(str.casefold, aliases):
        problems.append(f"{name!r} is the name itself and no alias")
    for text in services:
        service = _SERVICE.fullmatch(text)
        if service is None or int(service[2]) > 65535 or len(text) > TEXT_MAX:
            problems.append(f"Services has {text!r}; write '_NAME._tcp PORT', with notes such as 'path=/shop' behind")
    problems += [
        f"DnsServers has {text!r}; give an address, or ADDRESS:PORT" for text in servers if read_server(text) is None
    ]
    if values.get("TsigKey") and read_key(str(values["TsigKey"])) is None:
        problems.append("TsigKey is not written as NAME:SECRET or hmac-sha512:NAME:SECRET, with the secret in base64")
    if servers and not suffix:
        problems.append("DnsSuffix is missing: say in which domain the DNS servers are to have the name")
    if values.get("RequireDNS") and not servers:
        problems.append("RequireDNS is 1, and DnsServers names none")
    return tuple(problems)


def _texts(values: Mapping[str, PropertyValue], name: str) -> tuple[str, ...]:
    found = values.get(name, ())
    return found if isinstance(found, tuple) else (str(found),)
