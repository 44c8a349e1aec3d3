"""The ``mirror disk`` node query: whether a disk of this node can become part of a mirror. It changes nothing."""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.plugin.types.needs import missing
from clussvc.resources.types.mirror.backing_disk import file_system_uuid, problem_with
from clussvc.system.net.rtnetlink import own_addresses
from clussvc.system.storage import drbd
from clussvc.system.storage.file_systems import size_of


def answer(node_addresses: Sequence[str], question: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the ``problems``, the ``size_bytes`` of the ``disk``, whether it ``has_data`` of the mirror, and this
    node's ``address`` in ``network``.
    """
    disk, network = str(question["disk"]), str(question["network"])
    has_data = False
    try:
        of_disk = problem_with(disk, str(question["mirror_id"]), int(question["needed_bytes"]))
        has_data = not of_disk and bool(file_system_uuid(disk))
        problems = [drbd.missing_software(), of_disk]
    except ClusterError as error:
        problems = [of_disk := error.message]
    address = address_in(network, node_addresses)
    if not address:
        problems.append(f"it has no address in {network}: configure one, or choose another network")
    problems += missing(programs=question["programs"], ports=question["ports"])
    return {
        "problems": [*filter(None, problems)],
        "size_bytes": 0 if of_disk else size_of(disk),
        "address": address,
        "has_data": has_data,
    }


def address_in(network: str, node_addresses: Sequence[str]) -> str:
    """Return an address of the node in the network. Its own ones are preferred, because others may be floating.

    Without a network, it is the first address of the node.
    """
    if not network:
        return node_addresses[0]
    wanted = ipaddress.ip_network(network, strict=False)
    found = [each for each in own_addresses() if each.address in wanted and not each.temporary]
    found.sort(key=lambda each: (str(each.address) not in node_addresses, each.secondary))
    return str(found[0].address) if found else ""
