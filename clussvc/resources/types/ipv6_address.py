"""IPv6 Address: an IPv6 address that is on one node's interface while its group is there.

What all addresses have in common is in :mod:`clussvc.resources.types.address_type`.

The kernel asks the network whether somebody has the address, which takes it a second or two. The address is used
meanwhile, since nobody has answered our own question; should the kernel hear somebody, it takes the address away, and
the resource has failed. The machine's own connections do not begin at the address as long as it has another.
"""

from __future__ import annotations

import contextlib
import ipaddress
import socket
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import ClassVar

from clussvc.linux import ndp
from clussvc.linux.cards import Place
from clussvc.linux.kept_address import find_place
from clussvc.linux.rtnetlink import NO_DUPLICATE_CHECK, NO_ROUTE, OPTIMISTIC, Link
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.address_type import CLAIMS, DUPLICATE_CHECK, NETWORK, AddressType, Announcer
from clussvc.resources.types.base import text_property
from clussvc.resources.value_rules import check_ipv6_address


class IPv6Address(AddressType):
    """Private properties: Address, PrefixLength, Network, DuplicateCheck."""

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
                maximum=127,
                doc="Counts where the interface has no other address in the subnet.",
            ),
            NETWORK,
            DUPLICATE_CHECK,
        ),
        resource_class="Network",
        claims=CLAIMS,
    )

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the node has a working interface for the address."""
        address = ipaddress.IPv6Address(str(values.get("Address") or "").strip())
        find_place(address, str(values.get("Network") or "").strip(), int(str(values.get("PrefixLength") or 64)))
        return ()

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> tuple[str, ...]:
        """The address is that of a host."""
        return check_ipv6_address(values)

    def wanted(self) -> tuple[ipaddress.IPv6Address, int]:
        """The address, and the length of the prefix that was typed."""
        typed = int(text_property(self.resource, "PrefixLength"))
        return ipaddress.IPv6Address(text_property(self.resource, "Address")), typed

    def find_holder(self, link: Link, own: Collection[bytes]) -> str:
        """Who answers to neighbour discovery."""
        return ndp.find_duplicate(link, own, self.wanted()[0])

    def claim_on(self, link: Link) -> Announcer:
        """It also asks again whether somebody else has the address."""
        return ndp.Claim(
            link, self.wanted()[0], lost=lambda other: self.lost_to(other, link), heeds_others=self.asks_others
        )

    def prepare(self, place: Place) -> None:
        """Nothing changes in how the machine reaches a subnet that it knows."""
        self.how = (OPTIMISTIC if self.asks_others else NO_DUPLICATE_CHECK) | (NO_ROUTE if place.in_subnet else 0)
        # Without this permission the address can be used when the kernel has asked. It counts for new addresses only.
        with contextlib.suppress(OSError):
            setting = Path(f"/proc/sys/net/ipv6/conf/{place.link.name}/optimistic_dad")
            if setting.read_text().strip() == "0":
                setting.write_text("1")

    def settle(self) -> None:
        """No program can be bound to an address of which the kernel is not sure."""
        self.resource.wait_until(self._can_be_bound, every_ms=20)

    def _can_be_bound(self) -> bool:
        address = self.wanted()[0]
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as trial:
            trial.bind((str(address), 0, 0, self.card if address.is_link_local else 0))
        return True
