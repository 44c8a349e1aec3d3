"""IP Address: an IPv4 address that is on one node's interface while its group is there.

What all addresses have in common is in :mod:`clussvc.resources.types.address_type`.

An address of a subnet that the interface has already becomes a secondary one. The interface is told to promote
secondary addresses, or deleting the first of several cluster addresses would silently delete the others.
"""

from __future__ import annotations

import contextlib
import ipaddress
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import ClassVar

from clussvc.linux import arp
from clussvc.linux.cards import Place
from clussvc.linux.claim import Claim
from clussvc.linux.kept_address import find_place
from clussvc.linux.rtnetlink import Link
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.address_type import CLAIMS, DUPLICATE_CHECK, NETWORK, AddressType, Announcer
from clussvc.resources.types.base import Resource, text_property
from clussvc.resources.value_rules import check_ip_address, prefix_length


class IPAddress(AddressType):
    """Private properties: Address, SubnetMask, Network, DuplicateCheck."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="IP Address",
        description="An IPv4 address that moves with its group.",
        private=(
            PropertyInfo(name="Address", kind="S", required=True, doc="The address, such as 192.0.2.10."),
            PropertyInfo(name="SubnetMask", kind="S", required=True, doc="255.255.255.0, or the prefix length 24."),
            NETWORK,
            DUPLICATE_CHECK,
        ),
        resource_class="Network",
        claims=CLAIMS,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._neighbours: frozenset[int] = frozenset()
        """The other cards that worked when it was looked last."""

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the node has a working interface for the address."""
        typed = prefix_length(str(values.get("SubnetMask") or ""))
        address = ipaddress.IPv4Address(str(values.get("Address") or "").strip())
        find_place(address, str(values.get("Network") or "").strip(), typed or 32)
        return ()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """Address and mask are those of a host."""
        return check_ip_address(values)

    def wanted(self) -> tuple[ipaddress.IPv4Address, int]:
        """The address, and the length of the mask that was typed."""
        typed = prefix_length(text_property(self.resource, "SubnetMask"))
        assert typed is not None, "the properties have been checked"
        return ipaddress.IPv4Address(text_property(self.resource, "Address")), typed

    def find_holder(self, link: Link, own: Collection[bytes]) -> str:
        """Who answers to ARP."""
        return arp.find_duplicate(link.name, link.hardware, own, self.wanted()[0])

    def claim_on(self, link: Link) -> Announcer:
        """It also defends the address, and keeps other cards from answering for it."""
        return Claim(
            link,
            self.wanted()[0],
            lost=lambda other: self.lost_to(other, link),
            tell=self.resource.log_warning,
            heeds_others=self.asks_others,
        )

    def prepare(self, place: Place) -> None:
        """Other addresses of the cluster may stand behind the first one in the subnet."""
        with contextlib.suppress(OSError):
            setting = Path(f"/proc/sys/net/ipv4/conf/{place.link.name}/promote_secondaries")
            if setting.read_text().strip() == "0":
                setting.write_text("1")

    def links_seen(self, links: list[Link]) -> None:
        """Another card that came up may be on the same segment, and answer for the address."""
        others = frozenset(link.index for link in links if link.works and link.speaks_arp)
        new, self._neighbours = others - self._neighbours, others
        if new:
            self.network_healed()
