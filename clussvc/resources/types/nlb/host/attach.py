"""Attaches the packet filter to an interface below one that already has a filter, such as a VLAN interface.

The kernel refuses to attach an XDP program below an interface that has one, but allows the opposite order. So that
clusters can come online in any order, the upper host steps aside briefly: it detaches its filter, this host attaches,
and the upper host reattaches when the connection that carried the request closes. The upper host takes no traffic
meanwhile, because without the filter, frames for its cluster's MAC address are not accepted.

A filter on the tc hook needs none of this.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.resources.types.nlb.host.control_socket import connect_to_others
from clussvc.system.net.rtnetlink import Link
from clussvc.system.packet_filter.binding import XdpFilter

DETACH_MS_MAX = 1_000
"""Longest time for which a host stays detached, in case the requesting host stalls."""


def attach(packets: XdpFilter, link: Link, *, directory: Path, resource: ResourceId) -> None:
    """Attach the filter, asking the other hosts on this node to step aside if necessary. Raises ClusterError."""
    try:
        packets.attach(link.name)
        return
    except ClusterError as error:
        if error.code != "interface-covered":
            raise
    with contextlib.ExitStack() as stack:
        for host in connect_to_others(directory, resource):
            stack.callback(host.close)
            with contextlib.suppress(ClusterError):
                host.request({"ask": "step_aside", "below": link.index})
        packets.attach(link.name)
