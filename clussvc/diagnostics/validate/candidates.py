"""Validation of machines before they become nodes, and the choice of networks and timing profile for them.

The facts come from :mod:`clussvc.setup.survey`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from clussvc.diagnostics.snapshot import Answers
from clussvc.diagnostics.validate.host.report import host_findings
from clussvc.diagnostics.validate.machines import machine_findings, reservation_findings
from clussvc.diagnostics.validate.network_paths import NetworkPath, Networks
from clussvc.model.problems import Problem, Subject
from clussvc.model.settings import AUTO, LAN, WAN, Timing, find_profile

SUBNET_SEPARATOR = " + "
"""It joins the subnets of a routed network in the network's name."""


def common_networks(facts: Answers, wanted: Sequence[str] = ()) -> Networks:
    """Return the subnets in which every machine has a distinct address, which excludes container bridges.

    Unless subnets are ``wanted``, IPv6 is used only if there is no IPv4, because both usually share the same cables.
    Machines without a common subnet form one routed network. If only one network is wanted, they may extend it.
    """
    found = {}
    for network in wanted or next(iter(facts.values()))["homes"]:
        addresses = {
            name: machine["homes"][subnet]
            for name, machine in facts.items()
            for subnet in network.split(SUBNET_SEPARATOR)
            if subnet in machine["homes"]
        }
        if len(set(addresses.values())) == len(facts):
            found[network] = addresses
    if not found and len(wanted) <= 1:
        return _routed_network(facts, wanted[0].split(SUBNET_SEPARATOR) if wanted else [])
    chosen = [each for each in found if wanted or ":" not in each] or list(found)
    return {each: found[each] for each in (chosen if wanted or len(facts) > 1 else chosen[:1])}


def _routed_network(facts: Answers, known: Sequence[str]) -> Networks:
    """Return one network with each machine's address in a ``known`` subnet, or else the one of its default route."""
    for ipv6 in {":" in each for each in known} or (False, True):
        chosen = {}
        for name, machine in facts.items():
            own = [subnet for subnet in machine["homes"] if (":" in subnet) == ipv6]
            if own:
                chosen[name] = next((each for each in own if each in known), own[0])
        addresses = {name: facts[name]["homes"][subnet] for name, subnet in chosen.items()}
        if len(set(addresses.values())) == len(facts):
            return {SUBNET_SEPARATOR.join(dict.fromkeys([*known, *chosen.values()])): addresses}
    return {}


def peers_of(name: str, networks: Networks) -> dict[str, list[str]]:
    """Return, for each address of a machine, the addresses of the other machines on that network."""
    return {each[name]: [address for other, address in each.items() if other != name] for each in networks.values()}


def timing_for(facts: Answers, paths: Sequence[NetworkPath]) -> Timing:
    """Return the profile auto, or wan if a disk or a network path is too slow for the times that auto starts with."""
    slow_disk = any(machine["sync_ms"] > LAN.raft_election_ms / 3 for machine in facts.values())
    slow_path = any(each.get("ms", 0) > LAN.lease_ms / 10 for each in paths)
    return WAN if slow_disk or slow_path else find_profile(AUTO)


def candidate_findings(facts: Answers, networks: Networks, listening: Answers, timing: Timing) -> Iterator[Problem]:
    """Report on everything except the network paths between the machines."""
    for name, machine in facts.items():
        yield from machine_findings(name, machine, timing)
        if not machine["watchdog"] and "host_findings" not in machine:  # The host checks include the watchdog.
            remedy = "Add a watchdog, or create a fence device later."
            yield Subject("fencing", "node", name).warning("watchdog", f"{name} has no watchdog", remedy)
        for address in (address for address, port in listening[name]["ports"].items() if not port):
            text = f"The port is already in use on {address}"
            yield Subject("networks", "node", name).failure("port-in-use", text, "Free it, or choose another port.")
    names = ", ".join(facts)
    if len({machine["version"] for machine in facts.values()}) > 1:
        text, remedy = "The machines have different releases", "Install the same release on all of them."
        yield Subject("system", "node", names).failure("releases-differ", text, remedy)
    if not networks:
        text = "No network was found on which each machine has an address of its own"
        remedy = "Run 'cluster create' or 'cluster join' on each, and give it its address."
        yield Subject("networks", "node", names).failure("no-common-network", text, remedy)
    yield from reservation_findings(facts)
    yield from host_findings(facts, up=facts)
    for path in sorted({path for machine in facts.values() for path in machine["disks"]}):
        disk = Subject("storage", "disk", path)
        if missing := ", ".join(name for name, machine in facts.items() if path not in machine["disks"]):
            yield disk.warning("disk-visibility", f"{path} is not visible on {missing}", "Attach it to all machines.")
        else:
            yield disk.passed("disk-visibility", f"The empty disk {path} is visible on all machines")
