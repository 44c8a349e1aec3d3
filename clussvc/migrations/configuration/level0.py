"""The resource types and checks of functional level 0, whose configuration stores no type declarations.

Release 0.1.0 had these types compiled in. They have no claims, because it let two IP Address resources have one
address. Only the virtual addresses of Network Load Balancing had to be unique.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from ipaddress import ip_address
from typing import Final

from clussvc.model.config import Config
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report, bad_property, claimed_twice
from clussvc.model.resources.resource_type import (
    DWORD_MAX,
    PropertyInfo,
    RegisteredType,
    TypeDeclaration,
    complete_private,
    missing_values,
)
from clussvc.nlb.config.parameters import CLUSTER_DEFAULTS
from clussvc.nlb.config.properties import TYPE_NAME as BALANCING
from clussvc.nlb.config.properties import claimed_addresses, read_properties
from clussvc.nlb.mac import Address
from clussvc.state.resources.value_rules import check_absolute, check_ip_address, check_service


def _required(*names: str) -> tuple[PropertyInfo, ...]:
    return tuple(PropertyInfo(name=name, kind="S", required=True) for name in names)


def _text(name: str, default: str = "") -> PropertyInfo:
    return PropertyInfo(name=name, kind="S", default=default)


def _number(name: str, default: int, maximum: int = DWORD_MAX, minimum: int = 0) -> PropertyInfo:
    return PropertyInfo(name=name, kind="D", default=default, minimum=minimum, maximum=maximum)


def _list(name: str) -> PropertyInfo:
    return PropertyInfo(name=name, kind="M", default=())


def _parameter(name: str, maximum: int = DWORD_MAX, minimum: int = 0) -> PropertyInfo:
    default = CLUSTER_DEFAULTS[name]
    if isinstance(default, int):
        return _number(name, default, maximum, minimum)
    return PropertyInfo(name=name, kind="M" if isinstance(default, tuple) else "S", default=default)


_TYPES: Final = (
    TypeDeclaration(
        name="Generic Application",
        description="",
        private=(*_required("CommandLine"), _text("CurrentDirectory", "/")),
    ),
    TypeDeclaration(
        name="Generic Script",
        description="",
        private=_required("ScriptFilepath"),
        extensible=True,
    ),
    TypeDeclaration(
        name="Generic Service",
        description="",
        private=(*_required("ServiceName"), _text("StartupParameters"), _text("InitScriptFolder", "/etc/init.d")),
    ),
    TypeDeclaration(
        name="IP Address",
        description="",
        private=(*_required("Address", "SubnetMask"), _text("Network"), _number("DuplicateCheck", 1, 1)),
        resource_class="Network",
    ),
    TypeDeclaration(
        name=BALANCING,
        description="",
        private=(
            *_required("ClusterIPAddress"),
            _parameter("ClusterNetworkMask"),
            _parameter("VirtualIPAddresses"),
            _parameter("ClusterName"),
            _parameter("OperationMode"),
            _parameter("ClusterNetworkAddress"),
            _parameter("MaskSourceMAC", 1),
            _parameter("IGMPVersion", 3, 1),
            _parameter("BucketCount", 960),
            _parameter("PortRules"),
            PropertyInfo(name="HostParameters", kind="M", required=True),
            _parameter("AliveMsgPeriod", 10_000, 10),
            _parameter("AliveMsgTolerance", 100, 5),
            _parameter("FilterICMP", 1),
            _parameter("TCPConnectionTimeout", 86_400, 1),
            _parameter("IPSecConnectionTimeout", 604_800, 1),
            _parameter("TeamID"),
            _parameter("Master", 1),
            _parameter("ReverseHash", 1),
            _text("Interface"),
            _list("HostInterfaces"),
            _text("FilterMode", "auto"),
            _number("DrainSeconds", 0, 86_400),
            _list("HostStates"),
        ),
        resource_class="Network",
        is_alive_interval_ms=30_000,
    ),
)

LEVEL0_TYPES: Final[Mapping[str, RegisteredType]] = {
    info.name.casefold(): RegisteredType(declaration=info) for info in _TYPES
}
"""The types by case-folded name."""

_RULES: Final[Mapping[str, Callable[[Mapping[str, PropertyValue]], tuple[str, ...]]]] = {
    "Generic Application": lambda values: check_absolute(values, "CurrentDirectory"),
    "Generic Script": lambda values: check_absolute(values, "ScriptFilepath"),
    "Generic Service": check_service,
    "IP Address": lambda values: check_ip_address(values, prefix_max=31),
    BALANCING: lambda values: tuple(read_properties(values)[1]),
}


def check_values(config: Config, resource: Resource) -> Report | None:
    """Return the refusal for private properties that were just set. Incomplete ones are checked only for addresses."""
    info = LEVEL0_TYPES[resource.type.casefold()].declaration
    is_complete = not missing_values(info, resource.private)
    problems = _RULES[info.name](complete_private(info, resource.private)) if is_complete else ()
    if problems:
        return bad_property(f"resource {resource.name!r}", ", ".join(resource.private)[:255], "; ".join(problems))
    for addresses, owner in _rivals(config, resource):
        if both := _addresses(resource) & addresses - {None}:
            return claimed_twice(resource.name, "address", min(map(str, both)), owner, shared=True)
    return None


def _rivals(config: Config, resource: Resource) -> Iterator[tuple[set[Address | None], str]]:
    """Yield the addresses that the resource may not have, each set with its owner."""
    for other in config.resources.values():
        if BALANCING in (resource.type, other.type) and other.id != resource.id and other.instance_of is None:
            yield _addresses(other), f"resource {other.name!r}"
    for node in config.nodes.values() if resource.type == BALANCING else ():
        yield set(map(_parse_address, node.addresses)), f"node {node.name}"


def _addresses(resource: Resource) -> set[Address | None]:
    if resource.type == "IP Address":
        return {_parse_address(str(resource.private.get("Address", "")).strip())}
    return set(claimed_addresses(resource.private)) if resource.type == BALANCING else set()


def _parse_address(text: str) -> Address | None:
    try:
        return ip_address(text.partition("%")[0])
    except ValueError:
        return None
