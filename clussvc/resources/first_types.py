"""The resource types by which a cluster judges whose configuration holds none: one below functional level 1.

The first release had them in the program, and nodes of that release still do. So this table never changes, whatever
the types themselves declare by now, and goes away with the level.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from clussvc.model.monitoring import PropertyValue
from clussvc.model.resource_type import (
    DWORD_MAX,
    Claim,
    PropertyInfo,
    RegisteredType,
    TypeDeclaration,
    check_kinds,
    complete_private,
    missing_values,
)
from clussvc.nlb.instance import TYPE_NAME as BALANCING
from clussvc.nlb.instance import read_instance
from clussvc.nlb.parameters import CLUSTER_DEFAULTS
from clussvc.resources.value_rules import check_absolute, check_ip_address, check_service


def _must(*names: str) -> tuple[PropertyInfo, ...]:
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
        description="A program that runs until it is stopped; its end is a failure, noticed at once.",
        private=(*_must("CommandLine"), _text("CurrentDirectory", "/")),
    ),
    TypeDeclaration(
        name="Generic Script",
        description="A Python file of functions (open, online, offline, terminate, looks_alive, is_alive, close).",
        private=_must("ScriptFilepath"),
        extensible=True,
    ),
    TypeDeclaration(
        name="Generic Service",
        description="A service of the system: a systemd unit, or an init script where systemd does not run.",
        private=(*_must("ServiceName"), _text("StartupParameters"), _text("InitScriptFolder", "/etc/init.d")),
    ),
    TypeDeclaration(
        name="IP Address",
        description="An IPv4 address that moves with its group.",
        private=(*_must("Address", "SubnetMask"), _text("Network"), _number("DuplicateCheck", 1, 1)),
        resource_class="Network",
        claims=(Claim(kind="address", properties=("Address",)),),
    ),
    TypeDeclaration(
        name=BALANCING,
        description="Shares the clients of virtual addresses among all nodes on which it is online.",
        private=(
            *_must("ClusterIPAddress"),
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
        claims=(Claim(kind="address", properties=("ClusterIPAddress", "VirtualIPAddresses"), everywhere=True),),
    ),
)

FIRST_TYPES: Final[Mapping[str, RegisteredType]] = {
    info.name.casefold(): RegisteredType(declaration=info) for info in _TYPES
}
"""By their names in folded case."""

_RULES: Final[Mapping[str, Callable[[Mapping[str, PropertyValue]], tuple[str, ...]]]] = {
    "Generic Application": lambda values: check_absolute(values, "CurrentDirectory"),
    "Generic Script": lambda values: check_absolute(values, "ScriptFilepath"),
    "Generic Service": check_service,
    "IP Address": check_ip_address,
    BALANCING: lambda values: tuple(problem.rstrip(".") for problem in read_instance(values)[1]),
}


def check_first(info: TypeDeclaration, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
    """All that is wrong with these private properties, in sentences; empty when the resource may use them."""
    problems = (*check_kinds(info, values), *missing_values(info, values))
    return problems or _RULES[info.name](complete_private(info, values))
