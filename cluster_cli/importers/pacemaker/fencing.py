"""Translation of Pacemaker's fence devices, fencing topology and fencing properties.

Devices are created disabled, because an enabled one could power off a machine that Pacemaker still uses. The commands
that enable them and require fencing are left to the administrator.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final
from xml.etree.ElementTree import Element

from clussvc import api
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.model.resources.ocf_agents import agent_type
from clussvc.model.security.secrets import is_secret_parameter, masked_value
from clussvc.model.user_input.pacemaker_durations import duration_ms
from cluster_cli.importers.pacemaker.cib import Cib, is_true, score_of, time_ms
from cluster_cli.importers.pacemaker.outside_values import without_outside_values
from cluster_cli.importers.pacemaker.plan import ImportPlan, Stonith

_REQUIRE: Final = "cluster config set FencingRequired=1"
_BREAK_TIES: Final = "cluster config set FencingTieBreaker=1"
_TIMEOUTS: Final = ("pcmk_off_timeout", "pcmk_reboot_timeout", "pcmk_on_timeout", "pcmk_status_timeout")
_TRANSLATED: Final = frozenset(
    {"action", "pcmk_off_action", "pcmk_reboot_action", *_TIMEOUTS}
    | {"pcmk_host_argument", "pcmk_host_check", "pcmk_host_list", "pcmk_host_map"}
)
_DELAYS: Final = frozenset({"pcmk_delay_base", "pcmk_delay_max", "delay"})
_IRRELEVANT: Final = re.compile(r"pcmk_(\w+_retries|(list|monitor)_(action|timeout)|action_limit)|stonith-timeout")
"""Failed devices are retried without a limit, and none is polled. Pacemaker ignores stonith-timeout on a device."""
_IRRELEVANT_META: Final = frozenset(
    {"is-managed", "maintenance", "priority", "resource-stickiness", "migration-threshold", "failure-timeout"}
    | {"requires", "multiple-active", "allow-migrate", "allow-unhealthy-nodes", "critical", "description"}
    | {"clone-max", "clone-min", "clone-node-max", "globally-unique", "interleave", "notify", "ordered"}
)
"""They decide where Pacemaker monitors a device. In clussvc any node can use any device."""
_IRRELEVANT_PROPERTIES: Final = (
    *("concurrent-fencing", "fence-reaction", "fencing-reaction", "startup-fencing"),
    *("stonith-max-attempts", "fencing-max-attempts"),
)
_UNVERIFIABLE: Final = frozenset({"fence_kdump", "fence_ovh", "fence_rcd_serial"})
_ONE_MACHINE: Final = re.compile(r"fence_(ipmilan|ipmilanplus|idrac|imm|ilo[2-5]?(_ssh)?|redfish|amt|amt_ws|rsa|rsb)")
_SELF_FENCE: Final = "run 'cluster self-fence enable' once SBD has released the watchdog"


def translate_fencing(cib: Cib, plan: ImportPlan) -> None:
    """Fill in the fence devices, commands and notes of the plan."""
    _translate_properties(cib, plan)
    topology = _topology(cib, plan)
    listed = [node for device in plan.stonith.values() for node in _hosts(device)]
    nodes = [*dict.fromkeys(cib.nodes or [*topology, *listed])]
    levels = {node: topology.get(node) or _implicit_levels(plan, node) for node in nodes}
    usable = set()
    for name, device in plan.stonith.items():
        targets = [node for node in nodes if any(name in level for level in levels[node])]
        if obstacle := _obstacle(cib, device, targets):
            plan.untranslated.append(f"fence device {name} ({device.agent}): {obstacle}")
        else:
            usable.add(name)
            _report_attributes(plan, device)
    for node in nodes:
        for number, names in enumerate(levels[node], 1):
            if not (bad := [name for name in names if name not in usable or not _covers(plan.stonith[name], node)]):
                _add_level(cib, plan, [plan.stonith[name] for name in names], node, number)
            elif node in topology:
                reason = f"{', '.join(bad)} cannot be used, and the rest alone would not fence the node"
                plan.untranslated.append(f"fencing level {number} of {node} ({', '.join(names)}): {reason}")
    _translate_policy(cib, plan, nodes)


def leave_devices_out(plan: ImportPlan, reason: str) -> None:
    """Replace the devices with commands that create them. All are left out, so that no level is created in part."""
    commands = []
    for device in planned_devices(plan):
        name, common = device["name"], device["common"]
        if _enable_command(name) in plan.fence_commands:
            del common["Enabled"]
        create = ["fence", "create", name, "--node", device["node"], "--agent", device["agent"]]
        commands.append(shlex.join(["cluster", *create, *_assignments(common), *_assignments(device["private"])]))
    plan.fence_commands[:] = [*commands, *(each for each in plan.fence_commands if each in (_REQUIRE, _BREAK_TIES))]
    plan.fence_changes.clear()
    plan.fence_notes.append("The import does not create the fence devices. Replace any SECRET in the commands below.")
    plan.untranslated.append(f"fence devices: {reason}")


def skip_existing_devices(plan: ImportPlan, existing: Sequence[str]) -> None:
    """Leave out the devices that an earlier import has created."""
    known = {*map(str.casefold, existing)}
    if names := [each["name"] for each in planned_devices(plan) if each["name"].casefold() in known]:
        plan.fence_changes[:] = [each for each in plan.fence_changes if each.argument("name") not in names]
        plan.fence_notes += [
            f"These devices already exist and keep their settings: {', '.join(names)}.",
            "To import one again, delete it first: cluster fence delete NAME",
        ]


def planned_devices(plan: ImportPlan) -> list[dict[str, Any]]:
    """Describe the devices that the plan creates, without their secrets."""
    return [
        {"name": name, "node": node, "agent": agent, "common": _masked(common), "private": _masked(private)}
        for name, node, agent, common, private in (change.args for change in plan.fence_changes)
    ]


def fencing_lines(plan: ImportPlan) -> Iterator[str]:
    """Yield the fencing section of the preview."""
    yield from ("", "Fencing:")
    for device in planned_devices(plan):
        values = " ".join([*_assignments(device["private"]), *_assignments(device["common"])])
        yield f"  Device {device['name']} for {device['node']}: {device['agent']} {values}"
    yield from (f"  {line}" for line in dict.fromkeys(plan.fence_notes))
    if plan.fence_commands:
        yield "  Run this once Pacemaker is stopped. Require fencing only if each device passes its test."
        yield from (f"    {command}" for command in plan.fence_commands)


def _masked(given: Sequence[Assigned]) -> dict[str, str]:
    values = ((each.name, each.text) for each in given)
    return {
        name: "SECRET" if is_secret_parameter(name, text) else str(masked_value(text, "SECRET"))
        for name, text in values
    }


def _assignments(values: Mapping[str, str]) -> list[str]:
    return [f"{name}={text}" for name, text in values.items()]


def _enable_command(name: str) -> str:
    return shlex.join(["cluster", "fence", "set", name, "Enabled=1"])


def _property(cib: Cib, name: str, default: str) -> str:
    """Return the cluster property ``stonith-NAME``, which newer releases call ``fencing-NAME``."""
    return cib.properties.get(f"fencing-{name}", cib.properties.get(f"stonith-{name}", default))


def _translate_properties(cib: Cib, plan: ImportPlan) -> None:
    for name in _IRRELEVANT_PROPERTIES:
        cib.properties.get(name)
    if (action := _property(cib, "action", "reboot")) not in ("reboot", "off", "poweroff"):
        plan.untranslated.append(f"stonith-action={action}: clussvc has only reboot and off; off is used")
    if duration_ms(timeout := _property(cib, "timeout", "60s")) is None:
        plan.untranslated.append(f"stonith-timeout={timeout}: it is not a duration")
    has_watchdog = is_true(cib.properties.get("have-watchdog"))
    if duration_ms(_property(cib, "watchdog-timeout", "0")) != 0 or has_watchdog:
        plan.untranslated.append(f"SBD's watchdog (have-watchdog, stonith-watchdog-timeout): {_SELF_FENCE}")
    if time_ms(cib.properties.get("priority-fencing-delay", "0")) and len(cib.nodes) != 2:
        plan.untranslated.append("priority-fencing-delay: quorum decides which side of a partition survives")


def _accept_unfenced_disks(plan: ImportPlan) -> None:
    """Carry over the choice to mount file systems without fencing. They would otherwise be refused."""
    disks = [resource for resource in plan.resources if agent_type(resource.private) == "Filesystem"]
    if disks and plan.level >= FENCE_WAIT_LEVEL:
        for disk in disks:
            disk.common["FencingRequired"] = "0"
        plan.fence_notes.append("Each Filesystem gets FencingRequired=0, so a machine that resumes can damage it.")


def _translate_policy(cib: Cib, plan: ImportPlan, nodes: Sequence[str]) -> None:
    if not is_true(_property(cib, "enabled", "true")):
        plan.fence_notes.append("stonith-enabled is false, which corresponds to clussvc's default, FencingRequired=0.")
        _accept_unfenced_disks(plan)
        plan.fence_commands.clear()
    else:
        plan.fence_notes += [
            "stonith-enabled is true (Pacemaker's default): nothing starts elsewhere until a lost node is fenced.",
            "For the same behavior, clussvc needs a fence device for every node and FencingRequired=1.",
        ]
        if unfenced := [node for node in nodes if not _can_be_fenced(plan, node)]:
            plan.fence_notes.append(f"There is no usable fence device for {', '.join(unfenced)}. Add one first.")
        elif nodes:
            plan.fence_commands.append(_REQUIRE)
    plan.fence_notes += [
        "Without FencingRequired=1, most groups start elsewhere after a timeout, and one that stops slowly can run on",
        "two nodes. After a failure or the loss of quorum, an OCF agent's stop gets at most 2.5 s, whatever its",
        "timeout is. clussvc then kills the service, but it cannot kill one that it adopted from Pacemaker.",
    ]
    if len(nodes) == 2:
        _translate_two_nodes(cib, plan)


def _translate_two_nodes(cib: Cib, plan: ImportPlan) -> None:
    """Offer the counterpart of Corosync's ``two_node``, which the CIB does not show."""
    if _REQUIRE not in plan.fence_commands:
        plan.fence_notes.append("Two nodes need a witness, a quorum disk or FencingTieBreaker=1 to fail over.")
        return
    delay_s = min((time_ms(cib.properties.get("priority-fencing-delay", "0")) + 999) // 1_000, 600)
    plan.fence_commands.append(_BREAK_TIES)
    plan.fence_notes += [
        "FencingTieBreaker=1 corresponds to Corosync's two_node: the node that runs the services fences first.",
        "A witness or a quorum disk is better. If you set one up, leave that command out.",
        *([f"For the head start of priority-fencing-delay, also set FencingTieDelay={delay_s}."] if delay_s else []),
    ]


def _can_be_fenced(plan: ImportPlan, node: str) -> bool:
    """Return whether the printed commands enable a whole level of the node."""
    orders = {each["name"]: each["common"]["Order"] for each in planned_devices(plan) if each["node"] == node}
    disabled = {order for name, order in orders.items() if _enable_command(name) not in plan.fence_commands}
    return bool({*orders.values()} - disabled)


def _topology(cib: Cib, plan: ImportPlan) -> dict[str, list[list[str]]]:
    """Return each node's fencing levels in order.

    Levels that name the node take precedence over those with a pattern, and those over levels with a node attribute.
    Entries with the same index form one level.
    """
    found: dict[str, dict[int, list[str]]] = {}
    for kind in ("target", "target-pattern", "target-attribute"):
        decided = {*found}
        for entry in cib.root.iterfind(f"fencing-topology/fencing-level[@{kind}]"):
            nodes, index = _targets(cib, entry, kind), score_of(entry.get("index", "")) or 0
            names = [name.strip() for name in entry.get("devices", "").split(",")]
            if not nodes:
                plan.untranslated.append(f"fencing-level {entry.get('id', '')}: its {kind} matches no known node")
            for node in (each for each in nodes if each not in decided):
                found.setdefault(node, {}).setdefault(index, []).extend(names)
    return {node: [[*dict.fromkeys(levels[index])] for index in sorted(levels)] for node, levels in found.items()}


def _targets(cib: Cib, entry: Element, kind: str) -> list[str]:
    text = entry.get(kind, "")
    if kind == "target":
        return [node for node in cib.nodes or [text] if node.casefold() == text.casefold()]
    if kind == "target-attribute":
        nodes = [(each, cib.values(each, "instance_attributes")) for each in cib.root.iterfind("nodes/node")]
        return [each.get("uname", "") for each, values in nodes if values.get(text) == entry.get("target-value", "")]
    try:
        return [node for node in cib.nodes if re.search(text, node)]
    except re.error:
        return []


def _implicit_levels(plan: ImportPlan, node: str) -> list[list[str]]:
    """Return one level for each device: without a topology, Pacemaker tries them until one succeeds."""
    devices = sorted(plan.stonith.values(), key=lambda each: -(score_of(each.parameters.get("priority", "0")) or 0))
    return [[each.name] for each in devices if _covers(each, node)]


def _hosts(device: Stonith) -> dict[str, str]:
    """Return the nodes that a device is restricted to, each with its plug if the host map has one."""
    entries = re.findall(r"([^:=;\s]+)[:=]((?:\\.|[^;\s])+)", device.parameters.get("pcmk_host_map", ""))
    listed = dict.fromkeys(re.findall(r"[^,;\s]+", device.parameters.get("pcmk_host_list", "")), "")
    return listed | {host: plug.replace("\\", "") for host, plug in entries}


def _covers(device: Stonith, node: str) -> bool:
    hosts = _hosts(device) if device.parameters.get("pcmk_host_check", "static-list") == "static-list" else {}
    return not hosts or node.casefold() in map(str.casefold, hosts)


def _obstacle(cib: Cib, device: Stonith, targets: Sequence[str]) -> str:
    """Return why the device cannot be created for these nodes, or ""."""
    given, agent = device.parameters, device.agent
    provides = (device.meta.get("provides"), given.get("provides"))
    if agent in ("fence_sbd", "external/sbd", "fence_watchdog"):
        return f"SBD stops together with Corosync; {_SELF_FENCE}"
    if not re.fullmatch(r"fence_\w+", agent) or agent == "fence_heuristics_ping":
        return "create a device with an agent of the package fence-agents that powers the node off"
    if "unfencing" in provides or agent in ("fence_scsi", "fence_mpath"):
        return "nodes would be unfenced beside Pacemaker; create it after the takeover, or use power fencing"
    if _action(cib, device) not in ("reboot", "off", "on"):
        return f"its action {_action(cib, device)} does not power the node off"
    if not targets:
        return "no fencing level or host list assigns it to a known node"
    if targets[1:] and (_ONE_MACHINE.fullmatch(agent) or given.keys() & {"plug", "port"}):
        plugs = [_parameters(device, node) for node in targets]
        if any(plugs.count(each) > 1 for each in plugs):
            return f"it would power off the same machine for {', '.join(targets)}; name its node in pcmk_host_list"
    return ""


def _report_attributes(plan: ImportPlan, device: Stonith) -> None:
    """Report the attributes that are neither translated nor irrelevant."""
    if device.parameters.keys() & _DELAYS:
        plan.fence_notes.append("Fence delays are left out: quorum or FencingTieDelay decides who fences first.")
    unknown = [
        name
        for name, text in device.parameters.items()
        if name.startswith("pcmk_")
        and name not in {*_TRANSLATED, *_DELAYS, f"pcmk_{text}_action"}
        and not _IRRELEVANT.fullmatch(name)
    ]
    unknown += [name for name in _TIMEOUTS if duration_ms(device.parameters.get(name, "0")) is None]
    unknown += [name for name in {**device.meta} if name not in {*_IRRELEVANT_META, "target-role", "provides"}]
    if unknown:
        plan.untranslated.append(f"fence device {device.name}: {', '.join(unknown)} cannot be translated")


def _action(cib: Cib, device: Stonith) -> str:
    action = "reboot" if _property(cib, "action", "reboot") == "reboot" else "off"
    return device.parameters.get(f"pcmk_{action}_action") or device.parameters.get("action") or action


def _parameters(device: Stonith, node: str) -> dict[str, str]:
    """Return the parameters with which the agent fences this node."""
    for_pacemaker = {*_DELAYS, "action", "priority", "provides", "stonith-timeout"}
    given = device.parameters
    own = {name: text for name, text in given.items() if not name.startswith("pcmk_") and name not in for_pacemaker}
    plug = next((plug for host, plug in _hosts(device).items() if plug and host.casefold() == node.casefold()), "")
    argument = given.get("pcmk_host_argument", "plug" if plug else "none")
    if argument != "none" and not own.keys() & ({"plug", "port"} if argument in ("plug", "port") else {argument}):
        own[argument] = plug or node
    return own


def _add_level(cib: Cib, plan: ImportPlan, level: list[Stonith], node: str, number: int) -> None:
    """Add one device for each device of a level, all with the same Order."""
    # Old configurations reboot a server with two power feeds through a level of four devices: off, off, on, on.
    switching_off = [device for device in level if _action(cib, device) != "on"]
    for device in switching_off:
        name = f"{device.name}-{node}-{number}"
        reboots = _action(cib, device) == "reboot" or len(switching_off) < len(level)
        common = {"Order": str(number * 100), "Action": "reboot" if reboots else "off"}
        own_ms = [time_ms(device.parameters.get(each, "")) for each in _TIMEOUTS]
        if timeout_ms := max(*own_ms, 0 if any(own_ms[:2]) else time_ms(_property(cib, "timeout", "60s"))):
            common["Timeout"] = str(timeout_ms)
        if device.agent in _UNVERIFIABLE:
            common["Verify"] = "0"
        parameters = _parameters(device, node)
        known = without_outside_values(plan, device.name, "fence", name, parameters)
        values = ([assigned(key, text) for key, text in each.items()] for each in (common | {"Enabled": "0"}, known))
        plan.fence_changes.append(api.fence.create(name, node, device.agent, *values))
        if device.meta.get("target-role", "").casefold() == "stopped":
            plan.fence_notes.append(f"{device.name} is disabled in Pacemaker, so no command below enables it.")
        elif known == parameters:
            plan.fence_commands.append(_enable_command(name))
