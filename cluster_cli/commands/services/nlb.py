"""``cluster nlb``: load-balanced clusters (farms). The program ``nlb`` shares the code in :mod:`cluster_cli.nlb`."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc import api
from clussvc.nlb.config.port_rule import RuleScope, parse_scope
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.declaration import argument, change, flag, option, query, together
from clussvc.plugin.commands.kinds import GROUP, NODE, RESOURCE, Choice, Word
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import STATUS_UNHEALTHY, Session, UsageError
from cluster_cli.nlb import commands as farms
from cluster_cli.nlb import health, waiting
from cluster_cli.nlb.syntax import EVERY_RULE


class _Ports(Word):
    """A selection of port rules."""

    def convert(self, text: str) -> RuleScope:
        scope = parse_scope(text)
        if scope is None:
            raise ValueError(f"{text!r} selects no port rule; write PORT or VIP:PORT")
        return scope


_FARM: Final = argument("farm", RESOURCE)
_RULE: Final = argument("rule", Word("rule"))
_HOSTS: Final = together(
    _FARM,
    argument("node", NODE, required=False),
    option("--port", _Ports("[vip:]port"), "Only the rule that contains this port."),
)


@query("nlb status")
@argument("farm", RESOURCE, required=False)
@flag("--check", "Exit with code 3 unless the health is ok.")
def status(session: Session, farm: str | None, check: bool) -> Screen:
    """Show each host's state, connections, share and probes."""
    screen = health.show_health(session, farm)
    is_healthy = all(row["health"] == "ok" for row in screen.data)
    return replace(screen, status=STATUS_UNHEALTHY if check and not is_healthy else 0)


@change("nlb create")
@_FARM
@option("--address", Word("address/prefix"), "The virtual IP address (VIP) with its prefix length.", required=True)
@option("--hosts", Word("node,..."), "The nodes that share the clients.", required=True)
@option("--rule", Word("rule"), "A port rule, as for add-rule. Can be repeated.", "rules", many=True)
@option("--group", GROUP, "The new or existing parallel group; by default FARM.")
@option("--mode", Choice("unicast", "multicast", "igmp"), "The kind of shared MAC address; unicast by default.")
@option("--interface", Word("name"), "The network interface, if it is not the one in the VIP's subnet.")
def create(
    session: Session,
    farm: str,
    address: str,
    hosts: str,
    rules: Sequence[str],
    group: str | None,
    mode: str | None,
    interface: str | None,
) -> Screen:
    """Create a farm, which stays offline.

    To create it together with its program, use 'cluster group create GROUP --template farm'.
    """
    vip, _, prefix = address.partition("/")
    if not prefix:
        raise UsageError("--address needs a prefix length, as in 192.0.2.10/24.")
    parameters = {
        "ClusterIPAddress": vip,
        "ClusterNetworkMask": prefix,
        "OperationMode": mode or "unicast",
        "Interface": interface or "",
    }
    return farms.create_farm(session, farm, group or farm, hosts, rules, parameters)


@change("nlb delete")
@_FARM
@flag("--all", "Also delete the other resources of its group.", "whole_group")
def delete(session: Session, farm: str, whole_group: bool) -> Screen:
    """Stop and delete a farm, and its group if that becomes empty.

    If anything still runs, this needs --force.
    """
    plan = session.call(api.nlb.deletion(farm, whole_group))
    start = api.nlb.stop_and_delete(plan["name"], whole_group)
    return operations.perform(session, start, lambda _: waiting.deleted(plan))


@change("nlb start", needs=api.nlb.control)
@_HOSTS
def start(session: Session, farm: str, node: str | None, port: RuleScope | None) -> Screen:
    """Make a host, or all hosts, serve clients again."""
    return _control(session, farm, node, "enable" if port else "start", port)


@change("nlb stop", needs=api.nlb.control)
@_HOSTS
def stop(session: Session, farm: str, node: str | None, port: RuleScope | None) -> Screen:
    """Make a host, or all hosts, stop serving. Open connections are lost."""
    return _control(session, farm, node, "disable" if port else "stop", port)


@change("nlb drain", needs=api.nlb.control)
@_HOSTS
def drain(session: Session, farm: str, node: str | None, port: RuleScope | None) -> Screen:
    """Accept no new connections, and stop when the open ones have ended.

    In a script without --wait or --timeout, it returns while the host is still draining.
    """
    if port and session.bounded_limit_s(0) != 0:
        raise UsageError("The drain of a single rule cannot be awaited; leave out --wait and --timeout.")
    return _control(session, farm, node, "drain" if port else "drainstop", port)


def _control(session: Session, farm: str, node: str | None, command: str, port: RuleScope | None) -> Screen:
    cluster = session.call(api.nlb.clusters(farm))[0]
    answers = farms.control_hosts(session, cluster["name"], command, node or "", port or EVERY_RULE)
    if command == "drainstop" and session.waits:
        session.busy("Waiting for the open connections to end...")
        deadline_s = None if session.timeout_s is None else time.monotonic() + session.timeout_s
        answers = farms.drained(session, cluster["name"], answers, deadline_s)
    return farms.describe_control(command, [(cluster, answers)], program="cluster nlb")


@query("nlb rules")
@_FARM
def rules(session: Session, farm: str) -> Screen:
    """List the port rules."""
    return farms.rules_screen(session, farm)


@change("nlb add-rule")
@_FARM
@_RULE
def add_rule(session: Session, farm: str, rule: str) -> Screen:
    """Add a port rule.

    RULE is 'VIP PORTS PROTOCOL MODE [AFFINITY [LOAD]] [resource=NAME | probe=PROBE]', such as 'All 80 TCP Multiple
    Single'. PROBE is tcp[:PORT] or http:[PORT]/PATH, and may be followed by interval=MS (1000), limit=MS (the
    interval), fall=N (3) and rise=N (2).
    """
    return farms.edit_rules(session, farm, "add", rule)


@change("nlb set-rule")
@_FARM
@_RULE
def set_rule(session: Session, farm: str, rule: str) -> Screen:
    """Replace the port rule that has the same VIP, ports and protocol."""
    return farms.edit_rules(session, farm, "set", rule)


@change("nlb remove-rule")
@_FARM
@_RULE
def remove_rule(session: Session, farm: str, rule: str) -> Screen:
    """Remove a port rule, such as 'All 80-80 TCP'."""
    return farms.edit_rules(session, farm, "remove", rule)


@change("nlb set-weight")
@_FARM
@argument("node", NODE)
@argument("port", Word("[vip:]port"))
@argument("weight", Word("weight"))
def set_weight(session: Session, farm: str, node: str, port: str, weight: str) -> Screen:
    """Set a host's weight in the rule that contains a port.

    WEIGHT is 0 to 100, or equal. For a rule with the mode Single, it is the handling priority.
    """
    return farms.change_hosts(session, farm, api.nlb.set_weight(farm, node, port, weight))


@change("nlb add-host")
@_FARM
@argument("node", NODE)
def add_host(session: Session, farm: str, node: str) -> Screen:
    """Add a node as a host."""
    return farms.change_hosts(session, farm, api.nlb.add_host(farm, node, "", ""))


@change("nlb remove-host")
@_FARM
@argument("node", NODE)
def remove_host(session: Session, farm: str, node: str) -> Screen:
    """Remove a host."""
    return farms.change_hosts(session, farm, api.nlb.remove_host(farm, node))


@query("nlb explain")
@_FARM
@argument("protocol", Choice("tcp", "udp", "icmp", "gre", "ipsec"))
@argument("client", Word("address[:port]"))
@argument("server", Word("address[:port]"))
@option("--flags", Choice("syn", "fin", "rst"), "The packet's TCP flag.")
def explain(session: Session, farm: str, protocol: str, client: str, server: str, flags: str | None) -> Screen:
    """Show which host accepts a packet, and why.

    CLIENT and SERVER are ADDRESS[:PORT].
    """
    return farms.explain_packet(session, farm, protocol, client, server, flags or "")


@query("nlb diagnose")
@argument("farm", RESOURCE, required=False)
def diagnose(session: Session, farm: str | None) -> Screen:
    """Show problems and differences between the hosts, with remedies."""
    return replace(farms.diagnose_farms(session, farm), status=0)
