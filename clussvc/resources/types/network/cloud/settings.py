"""The private properties with which an address names its cloud provider, and their validation."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import PropertyInfo

AWS_ROUTE: Final = "aws-route"
AWS_EIP: Final = "aws-eip"
ROUTE_TABLES_MAX: Final = 20
"""Each table takes a call of its own in a failover."""

CLOUD_PROPERTIES: Final = (
    PropertyInfo(
        name="Provider",
        kind="S",
        doc="The cloud API that moves the address: aws-route, or aws-eip for an Elastic IP (IPv4 only).",
    ),
    PropertyInfo(name="Region", kind="S", doc="With Provider: the region, such as eu-central-1."),
    PropertyInfo(name="RouteTables", kind="M", doc="With aws-route: the ids of the route tables to update."),
    PropertyInfo(name="ApiEndpoint", kind="S", doc="With Provider: the URL of the API, if it is not the region's."),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class CloudSettings:
    """The properties of one address. ``provider`` is empty if no API moves it."""

    provider: str
    address: str
    interface: str = ""
    region: str = ""
    route_tables: tuple[str, ...] = ()
    endpoint: str = ""


def cloud_settings(values: Mapping[str, PropertyValue]) -> CloudSettings:
    """Return the settings in the private properties of an address."""

    def text(name: str) -> str:
        return str(values.get(name) or "").strip()

    listed = values.get("RouteTables") or ()
    tables = (each.strip() for each in (listed if isinstance(listed, tuple | list) else str(listed).split(",")))
    return CloudSettings(
        provider=text("Provider").lower(),
        address=text("Address"),
        interface=text("Network"),
        region=text("Region"),
        route_tables=tuple(dict.fromkeys(filter(None, tables))),
        endpoint=text("ApiEndpoint"),
    )


def check_cloud_settings(values: Mapping[str, PropertyValue], prefix: int | None) -> tuple[str, ...]:
    """Return one sentence for each problem. The address and its prefix length must already be valid."""
    settings = cloud_settings(values)
    if not settings.provider:
        return ()
    address = ipaddress.ip_address(settings.address)
    offered = (AWS_ROUTE, AWS_EIP) if address.version == 4 else (AWS_ROUTE,)
    if settings.provider not in offered:
        return (f"Provider is {settings.provider!r}; give {' or '.join(offered)}, or use ProbePort in other clouds",)
    problems = []
    if prefix != address.max_prefixlen:
        name = "SubnetMask" if address.version == 4 else "PrefixLength"
        problems.append(f"Provider moves a single address; set {name}={address.max_prefixlen}")
    if not re.fullmatch(r"[a-z]{2,4}(-[a-z]+){1,3}-[0-9]{1,2}", settings.region):
        problems.append(f"Region is {settings.region!r}; give the region of the nodes, such as eu-central-1")
    if settings.endpoint and not _is_plain_url(settings.endpoint):
        problems.append("ApiEndpoint must be a URL such as https://HOST or https://HOST:PORT, without a user or query")
    return (*problems, *_check_route_tables(settings))


def _check_route_tables(settings: CloudSettings) -> list[str]:
    tables = settings.route_tables
    if settings.provider != AWS_ROUTE:
        return [f"RouteTables is not used by {settings.provider}; remove it"] if tables else []
    if not 1 <= len(tables) <= ROUTE_TABLES_MAX:
        return [f"RouteTables must list 1 to {ROUTE_TABLES_MAX} route tables: those of the subnets with clients"]
    return [
        f"RouteTables contains {each!r}; give ids such as rtb-0123456789abcdef0"
        for each in tables
        if not re.fullmatch(r"rtb-[0-9a-f]{8,17}", each)
    ]


def _is_plain_url(text: str) -> bool:
    try:
        url = urlsplit(text)
        valid = url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0
    except ValueError:
        return False
    return valid and not re.search(r"[\s@?#]", text)
