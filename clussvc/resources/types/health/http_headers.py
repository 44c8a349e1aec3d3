"""The request headers of HTTP checks."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from clussvc.plugin.types.type_info import PropertyInfo

CHECK_HEADERS: Final = PropertyInfo(
    name="CheckHeaders",
    kind="M",
    doc="The request headers of HTTP checks, each as 'Name: value', such as 'Host: www.example.com'.",
    syntax="text",
    item_start=r"[\w-]+:",
    level=4,
)
_HEADER: Final = re.compile(r"([\w!#$%&'*+.^`|~-]+):([\t -~]*)", re.ASCII)
_HOST: Final = re.compile(r"(?:\[(?P<address>[0-9A-Fa-f:]+)\]|(?P<name>[\w-]{1,63}(?:\.[\w-]{1,63})*)\.?)(?::\d+)?")
_FRAMING: Final = ("Connection", "Content-Length", "Transfer-Encoding")


def headers_of(values: Mapping[str, object]) -> dict[str, str]:
    """Return the headers by their capitalised names. Raises ValueError, which quotes no value."""
    items = values.get(CHECK_HEADERS.name)
    headers: dict[str, str] = {}
    for number, item in enumerate(items if isinstance(items, tuple | list) else (), 1):
        header = _HEADER.fullmatch(item.strip())
        if header is None:
            raise ValueError(f"{CHECK_HEADERS.name}: item {number} must be 'Name: value', in ASCII and on one line")
        name = header[1].title()
        if name in headers:
            raise ValueError(f"{CHECK_HEADERS.name}: {name} appears twice; give it once")
        if name in _FRAMING:
            raise ValueError(f"{CHECK_HEADERS.name}: the check decides on {name} itself; remove it")
        headers[name] = header[2].strip()
    if "Host" in headers and not server_name(headers["Host"]):
        raise ValueError(f"{CHECK_HEADERS.name}: Host must be a name such as www.example.com, with an optional port")
    return headers


def server_name(host_header: str) -> str:
    """Return the name for TLS in a Host header; empty if it has none."""
    host = _HOST.fullmatch(host_header)
    return host["address"] or host["name"] if host and len(host_header) < 256 else ""
