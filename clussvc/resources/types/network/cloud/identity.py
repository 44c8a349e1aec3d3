"""The local facts by which a provider finds this node in a cloud's inventory."""

from __future__ import annotations

from clussvc.resources.types.network.cloud.provider import Fault, ProviderError
from clussvc.system.net import rtnetlink


def own_interfaces(name: str) -> dict[str, frozenset[str]]:
    """Return the IPv4 addresses of each Ethernet interface by its MAC address; only those of ``name`` if it is one."""
    try:
        links, addresses = [each for each in rtnetlink.links() if each.uses_arp], rtnetlink.addresses(4)
    except OSError as error:
        raise ProviderError(Fault.UNAVAILABLE, f"the node's interfaces cannot be listed: {error.strerror}") from error
    found: dict[str, frozenset[str]] = {}
    for link in [each for each in links if each.name == name] or links:
        if own := frozenset(str(each.address) for each in addresses if each.index == link.index):
            mac = link.hardware.hex(":")
            found[mac] = found.get(mac, frozenset()) | own
    if not found:
        text = "this node has no Ethernet interface with an IPv4 address that identifies it: check the property Network"
        raise ProviderError(Fault.MISCONFIGURED, text)
    return found
