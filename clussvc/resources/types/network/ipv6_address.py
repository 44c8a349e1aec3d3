"""IPv6 Address resource type: an IPv6 virtual IP address (VIP, floating IP) on the node that owns the group.

The logic shared with IPv4 is in :mod:`.address_base`.

The address is added without the kernel's duplicate address detection (DAD); see :mod:`clussvc.system.net.ndp`. The node
does not use it as the source of its own connections as long as it has another.
"""

from __future__ import annotations

import ipaddress
import socket
from collections.abc import Collection, Mapping, Sequence
from typing import ClassVar

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import text_property
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.network.address_base import (
    CAPABILITIES,
    CLAIMS,
    SHARED_PROPERTIES,
    AddressType,
    Announcer,
)
from clussvc.resources.types.network.cloud.providers import provider_problems
from clussvc.resources.types.network.cloud.settings import check_cloud_settings
from clussvc.resources.types.network.probe_port import port_problems
from clussvc.state.resources.value_rules import check_ipv6_address
from clussvc.system.net import ndp
from clussvc.system.net.interface_choice import InterfaceChoice
from clussvc.system.net.interface_lookup import find_interface
from clussvc.system.net.rtnetlink import NO_DUPLICATE_CHECK, NO_ROUTE, Link


class IPv6Address(AddressType):
    """An IPv6 address. Private properties: Address, PrefixLength, Network, DuplicateCheck."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="IPv6 Address",
        description="An IPv6 address that moves with its group.",
        private=(
            PropertyInfo(name="Address", kind="S", required=True, doc="The address, such as 2001:db8::10."),
            PropertyInfo(
                name="PrefixLength",
                kind="D",
                default=64,
                minimum=1,
                maximum=128,
                doc="Used if the interface has no other address in the subnet. 128 if routers deliver the address.",
            ),
            *SHARED_PROPERTIES,
        ),
        resource_class="Network",
        claims=CLAIMS,
        version=3,
        capabilities=CAPABILITIES,
    )

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the node has a working interface and a free probe port, and that a cloud provider is usable."""
        address = ipaddress.IPv6Address(str(values.get("Address") or "").strip())
        find_interface(address, str(values.get("Network") or "").strip(), int(str(values.get("PrefixLength") or 64)))
        return [*port_problems(values, 6), *provider_problems(values)]

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Check that the address is a host address."""
        return check_ipv6_address(values) or check_cloud_settings(values, int(str(values.get("PrefixLength") or 64)))

    def configured_address(self) -> tuple[ipaddress.IPv6Address, int]:
        """Return the configured address and prefix length."""
        configured_prefix = int(text_property(self.resource, "PrefixLength"))
        return ipaddress.IPv6Address(text_property(self.resource, "Address")), configured_prefix

    def find_duplicate(self, link: Link, own: Collection[bytes]) -> str:
        """Probe for the address with neighbour discovery."""
        return ndp.find_duplicate(link, own, self.configured_address()[0], self._check.next_s())

    def make_announcer(self, link: Link) -> Announcer:
        """Create a neighbour discovery announcer, which also repeats the duplicate check."""
        return ndp.Ipv6Claim(
            link,
            self.configured_address()[0],
            lost=lambda other: self.on_conflict(other, link),
            heeds_others=self.checks_duplicates,
        )

    def prepare(self, choice: InterfaceChoice) -> None:
        """Choose flags that leave the routes of a known subnet unchanged."""
        self.address_flags = NO_DUPLICATE_CHECK | (NO_ROUTE if choice.in_subnet or choice.prefix == 128 else 0)

    def wait_until_usable(self) -> None:
        """Wait until a socket can be bound to the address, which is impossible while it is tentative."""
        self.resource.wait_until(self._can_be_bound, every_ms=2)

    def _can_be_bound(self) -> bool:
        address = self.configured_address()[0]
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as trial:
            trial.bind((str(address), 0, 0, self.interface_index if address.is_link_local else 0))
        return True
