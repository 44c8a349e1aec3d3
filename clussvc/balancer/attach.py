"""Brings the packet filter onto an adapter on which another one lies, such as that of a VLAN, that has a filter
already.

The kernel attaches no program to an interface while one that lies upon it has a program; the other way round it does.
So that the order does not matter in which clusters come online, the host above steps aside for a moment: it takes its
filter off, this one attaches, and the other one attaches again when the connection over which it was asked has ended.
Meanwhile it takes nothing, since frames for its cluster's link address are nobody's without the filter.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from clussvc.linux.rtnetlink import Link
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb.filter.binding import XdpFilter
from clussvc.resources.types.balancer_socket import others

ASIDE_MS = 1_000
"""For so long a host stays aside at most, should the one that asked stand still."""


def attach(packets: XdpFilter, link: Link, *, native: bool, folder: Path, resource: ResourceId) -> None:
    """Attach, with the other hosts of this node out of the way if need be. Raises ClusterError."""
    try:
        packets.attach(link.name, native=native)
        return
    except ClusterError as error:
        if error.code != "interface-covered":
            raise
    with contextlib.ExitStack() as asked:
        for host in others(folder, resource):
            asked.callback(host.close)
            with contextlib.suppress(ClusterError):
                host.ask({"ask": "step_aside", "below": link.index})
        packets.attach(link.name, native=native)
