"""Resource types of functional level 0, whose configuration stores no type declarations.

Release 0.1.0 has these types compiled in, and its nodes apply updates with them. This table therefore never changes,
whatever the types declare today. It can be removed together with level 0.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from clussvc.compat.refusals import released_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import (
    DWORD_MAX,
    ExclusiveClaim,
    PropertyInfo,
    RegisteredType,
    TypeDeclaration,
    check_kinds,
    complete_private,
    missing_values,
)
from clussvc.nlb.config.parameters import CLUSTER_DEFAULTS
from clussvc.nlb.config.properties import TYPE_NAME as BALANCING
from clussvc.nlb.config.properties import read_properties
from clussvc.resource_manager.value_rules import check_absolute, check_ip_address, check_service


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
        description="A program that runs until it is stopped. Its exit is a failure, detected at once.",
        private=(*_required("CommandLine"), _text("CurrentDirectory", "/")),
    ),
    TypeDeclaration(
        name="Generic Script",
        description="A Python file of functions (open, online, offline, terminate, looks_alive, is_alive, close).",
        private=_required("ScriptFilepath"),
        extensible=True,
    ),
    TypeDeclaration(
        name="Generic Service",
        description="A system service: a systemd unit, or an init script where systemd does not run.",
        private=(*_required("ServiceName"), _text("StartupParameters"), _text("InitScriptFolder", "/etc/init.d")),
    ),
    TypeDeclaration(
        name="IP Address",
        description="An IPv4 address that moves with its group.",
        private=(*_required("Address", "SubnetMask"), _text("Network"), _number("DuplicateCheck", 1, 1)),
        resource_class="Network",
        claims=(ExclusiveClaim(kind="address", properties=("Address",)),),
    ),
    TypeDeclaration(
        name=BALANCING,
        description="Distributes the clients of virtual addresses among all nodes on which it is online.",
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
        claims=(
            ExclusiveClaim(kind="address", properties=("ClusterIPAddress", "VirtualIPAddresses"), everywhere=True),
        ),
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
    BALANCING: lambda values: tuple(released_text(problem).rstrip(".") for problem in read_properties(values)[1]),
}


def check_level0(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """Validate private properties by the rules of level 0. Returns one sentence per problem."""
    problems = (*check_kinds(info, values), *missing_values(info, values))
    return problems or _RULES[info.name](complete_private(info, values))
