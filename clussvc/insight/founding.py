"""Whether machines that are no nodes yet can be a cluster, and with what; by :mod:`clussvc.setup.survey`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from clussvc.insight.findings import FAIL, PASS, WARNING, Answers, Finding, of_machine, of_reservations
from clussvc.insight.ways import Networks, Way
from clussvc.model.settings import LAN, PROFILES, Timing


def common_networks(facts: Answers, wanted: Sequence[str] = ()) -> Networks:
    """The subnets in which each has an address of its own, which leaves out the bridges of containers.

    Unless some are ``wanted``, those of IPv6 only if there are no others: they mostly lie on the same cables."""
    found = {}
    for subnet in wanted or next(iter(facts.values()))["homes"]:
        homes = {name: said["homes"][subnet] for name, said in facts.items() if subnet in said["homes"]}
        if len(set(homes.values())) == len(facts):
            found[subnet] = homes
    chosen = [each for each in found if wanted or ":" not in each] or list(found)
    return {each: found[each] for each in (chosen if wanted or len(facts) > 1 else chosen[:1])}


def timing_for(facts: Answers, ways: Sequence[Way]) -> Timing:
    """The usual profile unless a disk or a way is too slow for it."""
    slow_disk = any(said["sync_ms"] > LAN.raft_election_ms / 3 for said in facts.values())
    return PROFILES["wan"] if slow_disk or any(each.get("ms", 0) > LAN.lease_ms / 10 for each in ways) else LAN


def of_candidates(facts: Answers, networks: Networks, listening: Answers, timing: Timing) -> Iterator[Finding]:
    """All but the ways between them."""
    for name, said in facts.items():
        yield from of_machine(name, said, timing)
        if not said["watchdog"]:
            yield Finding(
                WARNING, "fencing", f"{name} has no watchdog.", "Give it one, or create a fence device later."
            )
        for address in (address for address, port in listening[name]["ports"].items() if not port):
            yield Finding(
                FAIL, "networks", f"The port is taken on {address}.", "Free it, or choose another with /port."
            )
    if len({said["version"] for said in facts.values()}) > 1:
        yield Finding(FAIL, "system", "The machines have different releases.", "Install the same on all.")
    if not networks:
        yield Finding(
            FAIL, "networks", "They have no subnet in common.", "Use /create and /join on each, with /ipaddr."
        )
    yield from of_reservations(facts)
    for disk in sorted({disk for said in facts.values() for disk in said["disks"]}):
        if blind := [name for name, said in facts.items() if disk not in said["disks"]]:
            yield Finding(WARNING, "storage", f"{disk} is not seen by {', '.join(blind)}.", "Present it to all.")
        else:
            yield Finding(PASS, "storage", f"All see the empty disk {disk}.")
