"""Translation of VRRP instances and sync groups to groups of addresses."""

from __future__ import annotations

import ipaddress
import math
from collections.abc import Iterator, Sequence
from typing import Final

from cluster_cli.importers.keepalived.plan import Election, Plan, PlannedGroup, Tracked
from cluster_cli.importers.keepalived.scripts import notifications
from cluster_cli.importers.keepalived.syntax import Statement, refusal
from cluster_cli.importers.keepalived.trackers import Trackers
from cluster_cli.importers.plans import PlannedResource

OWNER_PRIORITY: Final = 255


def translate_instances(root: Statement, plan: Plan) -> None:
    """Add one group for each sync group, and for each instance outside them."""
    trackers = Trackers(root, plan)
    taken: set[str] = set()
    for head, members in _units(root, plan):
        group = PlannedGroup(name=plan.new_name(head.value()), where=head.where, election=_election(members, plan))
        tracked = [] if head in members else list(trackers.of(head, weights=True))
        weights = head in members or bool(head.all("sync_group_tracking_weight", "global_tracking"))
        for member in members:
            addresses = list(_addresses(member, plan, taken))
            group.resources += addresses
            tracked += trackers.of(member, weights=weights and member.number("priority", 0) != OWNER_PRIORITY)
            # An address already fails with the link of its own interface.
            interface = member.text("interface")
            covered = any(each.private.get("Network") == interface for each in addresses)
            if interface and not covered and not member.all("dont_track_primary"):
                tracked.append(trackers.link(interface, member.where))
        _depend_on(tracked, group)
        after = tuple(each.name for each in group.resources)
        only_weighted = bool(tracked) and all(each.weight for each in tracked)
        for block in dict.fromkeys((*members, head)):
            group.resources += notifications(block, root, plan, after=after, only_weighted=only_weighted)
        if group.resources:
            plan.groups.append(group)
        else:
            plan.report(head.where, f"{head.value()} has no address and no notify script to import")
    trackers.dismiss_unused()


def _units(root: Statement, plan: Plan) -> Iterator[tuple[Statement, list[Statement]]]:
    """Yield each sync group or single instance with the instances that move together."""
    free: dict[str, Statement] = {}
    for each in root.all("vrrp_instance"):
        if free.setdefault(each.value(), each) is not each:
            problem = f"vrrp_instance {each.value()} is defined twice; give the file of each node separately"
            raise refusal(each.where, problem)
    for head in root.all("vrrp_sync_group"):
        members = []
        for entry in head.entries("group"):
            for name in (entry.keyword, *entry.words()):
                if name in free:
                    members.append(free.pop(name))
                else:
                    plan.report(entry.where, f"vrrp_instance {name} does not exist, or is already in a sync group")
        if members:
            yield head, members
        else:
            head.dismiss()
            plan.report(head.where, f"vrrp_sync_group {head.value()} has no instances in a group block")
    yield from ((each, [each]) for each in free.values())


def _election(members: Sequence[Statement], plan: Plan) -> Election:
    found = []
    for member in members:
        priority, state = int(member.number("priority", 100)), member.text("state")
        if state not in ("", "MASTER", "BACKUP"):
            plan.report(member.where, f"the state {state!r} is neither MASTER nor BACKUP, and counts as BACKUP")
        is_master, mode = state == "MASTER" or priority == OWNER_PRIORITY, member.last("preempt", "nopreempt")
        preempts = mode is None or mode.keyword == "preempt"
        delay_s = math.ceil(member.number("preempt_delay", 0))
        if is_master and (delay_s or not preempts):
            plan.note(f"{member.where}: nopreempt and preempt_delay apply here, although the state is MASTER.")
        found.append(Election(priority=priority, is_master=is_master, preempts=preempts, delay_s=delay_s))
        if (is_master, preempts, delay_s) != (found[0].is_master, found[0].preempts, found[0].delay_s):
            plan.report(member.where, f"the sync group takes its state and preemption from {members[0].value()}")
    return found[0]


def _addresses(instance: Statement, plan: Plan, taken: set[str]) -> Iterator[PlannedResource]:
    for entry in instance.entries("virtual_ipaddress", "virtual_ipaddress_excluded"):
        words = entry.words()
        try:
            address = ipaddress.ip_interface(entry.keyword)
        except ValueError:
            plan.report(entry.where, f"{entry.keyword!r} is not an IP address such as 192.0.2.50/24")
            continue
        if str(address.ip) in taken:
            plan.report(entry.where, f"{address.ip} is listed twice, and is imported only at its first place")
            continue
        taken.add(str(address.ip))
        interface = instance.text("interface")
        if "dev" in words[:-1]:
            at = words.index("dev")
            interface, words = words[at + 1], words[:at] + words[at + 2 :]
        if options := " ".join(words).replace("scope global", "").strip():
            plan.report(entry.where, f"{address.ip} is imported without '{options}'")
        prefix = _prefix_length(address, entry.where, plan)
        kind, length = ("IP Address", "SubnetMask") if address.version == 4 else ("IPv6 Address", "PrefixLength")
        private = {"Address": str(address.ip), length: str(prefix)} | ({"Network": interface} if interface else {})
        yield PlannedResource(name=plan.new_name(f"{instance.value()}-ip"), type=kind, private=private)


def _prefix_length(address: ipaddress.IPv4Interface | ipaddress.IPv6Interface, where: str, plan: Plan) -> int:
    """Return the prefix length with which the address comes online, as far as the nodes' subnets are known."""
    given, longest = address.network.prefixlen, address.max_prefixlen - 1
    if given > longest:
        return given  # A host prefix needs no subnet. keepalived also uses one for an address without a length.
    known = [each.prefixlen for each in plan.subnets if address.ip in each and each.prefixlen <= longest]
    prefix = max(known, default=given)
    if prefix != given:
        plan.note(f"{where}: {address} gets the prefix length {prefix}, like the nodes' subnet.")
    return prefix


def _depend_on(tracked: Sequence[Tracked], group: PlannedGroup) -> None:
    """Make unweighted checks firm dependencies, and weighted ones soft."""
    firm = {each.group: each for each in tracked if not each.weight}
    by_weight = sorted(tracked, key=lambda each: -abs(each.weight))
    soft = {each.group: each for each in by_weight if each.group not in firm}
    for name, providers in (("FirmLocalDependencies", firm), ("SoftLocalDependencies", soft)):
        if providers:
            group.common[name] = list(providers)
    group.weighted = [*soft.values()]
