"""BGP Route resource type: announces the addresses on which it depends, while its group serves.

It adds a file to the configuration of the node's BGP Speaker. BIRD announces an address only while an interface has it,
so the route also ends when the address is suspended or expires, without any action of this resource.

A missing speaker or session is a warning and no failure. The group's dependency on the speaker's group moves it if
another node can announce the address, and otherwise its service keeps running.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.resources.traits import ADDRESS_KIND, Capability
from clussvc.plugin.sdk.server import Values
from clussvc.plugin.types.base import Provider, Resource, ResourceType
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.types.network.bgp import control
from clussvc.resources.types.network.bgp.bird_conf import route_config, route_name
from clussvc.resources.types.network.bgp.control import IpAddress
from clussvc.state.resources.value_rules import prefix_length
from clussvc.system.files import replace_file

CHECK_S: Final = 1.0
CHECKS_BEFORE_WARNING: Final = 5
"""A session that starts again takes a second or two, which is not worth a warning."""
WITHDRAW_TIMEOUT_S: Final = 0.05
"""A termination must not wait for BIRD. The address is removed as well, which also withdraws the route."""
WARNING: Final = "not-announced"


class BgpRoute(ResourceType):
    """The host routes of a group's addresses."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="BGP Route",
        description="Announces the addresses on which it depends through the BGP Speaker, while its group serves.",
        required_dependencies=(ADDRESS_KIND,),
        capabilities=(Capability.ATTRACTS_CLIENTS,),
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._addresses: list[IpAddress] = []
        self._lock = threading.Lock()
        self._wake = threading.Event()
        self._serves = self._stopping = False
        self._thread = threading.Thread(target=self._follow_group, name="bgp-route", daemon=True)

    @classmethod
    def ready(cls, values: Values) -> Sequence[str]:
        """Check that this node has an established BGP session."""
        return [problem] if (problem := control.session_problem()) else []

    @classmethod
    def suspension_obstacle(cls, values: Values) -> str:
        """Return "": BIRD withdraws the route of a suspended address."""
        return ""

    def online(self) -> None:
        """Start to follow the group. Nothing is announced until it serves."""
        self.resource.provider(ADDRESS_KIND)
        addresses = [_host_address(each) for each in self.resource.providers(ADDRESS_KIND)]
        self.resource.remember({"addresses": [str(each) for each in addresses]})
        self._addresses = addresses
        self._thread.start()

    def set_group_serves(self, serves: bool) -> None:
        """Announce or withdraw the addresses in the background."""
        self._serves = serves
        self._wake.set()

    def terminate(self) -> None:
        """Withdraw the addresses."""
        with self._lock:
            self._stopping = True
        self._wake.set()
        _withdraw(self._addresses)
        self.resource.forget()

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Withdraw the addresses that a dead monitor announced."""
        _withdraw([ip_address(each) for each in record["addresses"]])

    def looks_alive(self) -> bool:
        """Return whether the resource still follows its group."""
        return self._thread.is_alive()

    def is_alive(self) -> bool:
        """Check as ``looks_alive`` does."""
        return self.looks_alive()

    def _follow_group(self) -> None:
        applied: bool | None = False
        versions, failed_checks = tuple(sorted({each.version for each in self._addresses})), 0
        while True:
            self._wake.wait(CHECK_S)
            self._wake.clear()
            if self._stopping:
                return
            serves = self._serves
            try:
                if serves != applied:
                    applied = None
                    self._write_files(serves)
                    control.request("configure")
                    applied = serves
                problem = control.session_problem(versions)
            except ClusterError as error:
                problem = error.message
            except OSError as error:
                self.resource.failed(f"cannot write to {control.ROUTES}: {error.strerror}")
                return
            failed_checks = failed_checks + 1 if problem and not self.resource.suspended else 0
            self._report(problem, failed_checks)

    def _write_files(self, serves: bool) -> None:
        with self._lock:
            control.make_directories()
            for address in self._addresses:
                if serves and not self._stopping:
                    replace_file(_file_of(address), route_config(address).encode(), mode=0o644)
                else:
                    _file_of(address).unlink(missing_ok=True)

    def _report(self, problem: str, failed_checks: int) -> None:
        if not problem:
            self.resource.clear_warning(WARNING)
        elif failed_checks >= CHECKS_BEFORE_WARNING:
            self.resource.raise_warning(WARNING, f"clients may not reach the group, because {problem}")


def _file_of(address: IpAddress) -> Path:
    return control.ROUTES / f"{route_name(address)}.conf"


def _host_address(provider: Provider) -> IpAddress:
    address = ip_address(str(provider.Address).strip())
    name = "SubnetMask" if address.version == 4 else "PrefixLength"
    text = str(getattr(provider, name))
    if (prefix_length(text) if address.version == 4 else int(text)) != address.max_prefixlen:
        raise ClusterError(
            "bad-property",
            f"{provider.name!r} has {name}={text}, but only a host prefix can be announced: set {name}="
            f"{address.max_prefixlen}",
        )
    return address


def _withdraw(addresses: Sequence[IpAddress]) -> None:
    for address in addresses:
        _file_of(address).unlink(missing_ok=True)
    with contextlib.suppress(ClusterError):
        control.request("configure", WITHDRAW_TIMEOUT_S)
