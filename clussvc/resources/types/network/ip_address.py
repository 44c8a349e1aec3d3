"""IP Address resource type: an IPv4 virtual IP address (VIP, floating IP) on the node that owns the group.

The logic shared with IPv6 is in :mod:`.address_base`.

An address in a subnet that the interface already has becomes a secondary address. The interface is set to promote
secondary addresses. Otherwise deleting the first of several cluster addresses would silently delete the others.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import ClassVar

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.types.base import Resource, text_property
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
from clussvc.state.resources.value_rules import check_ip_address, prefix_length
from clussvc.system.net import arp
from clussvc.system.net.interface_choice import InterfaceChoice
from clussvc.system.net.interface_lookup import find_interface
from clussvc.system.net.ipv4_claim import Ipv4Claim
from clussvc.system.net.rtnetlink import Link


class IPAddress(AddressType):
    """An IPv4 address. Private properties: Address, SubnetMask, Network, DuplicateCheck."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="IP Address",
        description="An IPv4 address that moves with its group.",
        private=(
            PropertyInfo(name="Address", kind="S", required=True, doc="The address, such as 192.0.2.10."),
            PropertyInfo(
                name="SubnetMask",
                kind="S",
                required=True,
                doc="255.255.255.0, or the prefix length 24. Use 32 for an address that routers deliver.",
            ),
            *SHARED_PROPERTIES,
        ),
        resource_class="Network",
        claims=CLAIMS,
        version=3,
        capabilities=CAPABILITIES,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._working_links: frozenset[int] = frozenset()
        """Indexes of the interfaces that were up at the last check."""

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the node has a working interface and a free probe port, and that a cloud provider is usable."""
        configured_prefix = prefix_length(str(values.get("SubnetMask") or ""))
        address = ipaddress.IPv4Address(str(values.get("Address") or "").strip())
        find_interface(address, str(values.get("Network") or "").strip(), configured_prefix or 32)
        return [*port_problems(values, 4), *provider_problems(values)]

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Check that the address and mask describe a host address."""
        return check_ip_address(values) or check_cloud_settings(values, prefix_length(str(values.get("SubnetMask"))))

    def configured_address(self) -> tuple[ipaddress.IPv4Address, int]:
        """Return the configured address and the prefix length of SubnetMask."""
        configured_prefix = prefix_length(text_property(self.resource, "SubnetMask"))
        assert configured_prefix is not None, "the properties have been checked"
        return ipaddress.IPv4Address(text_property(self.resource, "Address")), configured_prefix

    def find_duplicate(self, link: Link, own: Collection[bytes]) -> str:
        """Probe for the address with ARP."""
        return arp.find_duplicate(link.name, link.hardware, own, self.configured_address()[0], self._check.next_s())

    def make_announcer(self, link: Link) -> Announcer:
        """Create an ARP announcer, which also defends the address and keeps other interfaces from replying for it."""
        return Ipv4Claim(
            link,
            self.configured_address()[0],
            lost=lambda other: self.on_conflict(other, link),
            warn=self.resource.log_warning,
            heeds_others=self.checks_duplicates,
        )

    def prepare(self, choice: InterfaceChoice) -> None:
        """Enable ``promote_secondaries``, since other cluster addresses may be secondary to this one."""
        with contextlib.suppress(OSError):
            setting = Path(f"/proc/sys/net/ipv4/conf/{choice.link.name}/promote_secondaries")
            if setting.read_text().strip() == "0":
                setting.write_text("1")

    def on_links_checked(self, links: list[Link]) -> None:
        """Announce the address again if another interface came up, which may be on the same segment and answer ARP for
        it.
        """
        others = frozenset(link.index for link in links if link.works and link.uses_arp)
        new, self._working_links = others - self._working_links, others
        if new:
            self.network_healed()
