"""Pacemaker's fence devices, fencing topology and stonith-enabled, translated into commands.

The import does not run the commands: a device works as soon as it exists, and could switch off a machine that
Pacemaker still uses.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping
from typing import Final
from xml.etree.ElementTree import Element

from clussvc.model.security.secrets import is_secret_parameter, masked_value
from cluster_cli.pacemaker.cib import Cib, is_true, score_of, time_ms
from cluster_cli.pacemaker.plan import ImportPlan, Stonith

_NOT_FOR_AGENTS: Final = frozenset({"action", "priority", "provides", "stonith-timeout"})
_UNVERIFIABLE: Final = frozenset({"fence_kdump", "fence_ovh", "fence_rcd_serial"})


def translate_fencing(cib: Cib, plan: ImportPlan) -> None:
    """Fill in the fencing commands and notes of the plan."""
    topology = _topology(cib, plan)
    listed = [node for device in plan.stonith.values() for node in _hosts(device.parameters)]
    for node in dict.fromkeys(cib.nodes or [*topology, *listed]):
        # Without a topology, Pacemaker tries a node's devices until one succeeds, so each is its own level.
        levels = topology.get(node) or [[name] for name, each in plan.stonith.items() if _covers(each, node)]
        for number, names in enumerate(levels, 1):
            if bad := [name for name in names if not _is_usable(plan.stonith.get(name))]:
                reason = f"{', '.join(bad)} cannot be used here, and the rest alone would not fence the node"
                plan.untranslated.append(f"fencing level {number} of {node} ({', '.join(names)}): {reason}")
            else:
                plan.fence_commands += _commands(cib, [plan.stonith[name] for name in names], node, number)
    if plan.stonith and not (cib.nodes or topology or listed):
        plan.fence_notes.append("The file names no nodes, so its fence devices cannot be translated.")
    if not is_true(cib.properties.get("stonith-enabled"), default=True):
        plan.fence_notes.append("stonith-enabled is false, which corresponds to FencingRequired=0, the default here.")
        return
    plan.fence_commands.append("cluster /prop FencingRequired=1")
    plan.fence_notes += [
        "stonith-enabled is true (Pacemaker's default): nothing starts elsewhere until a lost node has been fenced.",
        "Here that takes FencingRequired=1 and a fence device for every node. Otherwise groups start elsewhere after a",
        "timeout, and a service that is slow to stop can run on two nodes.",
    ]
    if len(cib.nodes) == 2:
        plan.fence_notes.append(
            "Fencing does not replace quorum: two nodes need a witness or a quorum disk to fail over."
        )


def _topology(cib: Cib, plan: ImportPlan) -> dict[str, list[list[str]]]:
    """Return each node's fencing levels in order.

    Levels that name the node take precedence over those with a pattern, and those over levels with a node attribute.
    """
    found: dict[str, list[list[str]]] = {}
    entries = sorted(cib.root.iterfind("fencing-topology/*"), key=lambda each: score_of(each.get("index", "")) or 0)
    for kind in ("target", "target-pattern", "target-attribute"):
        decided = {*found}
        for entry in (each for each in entries if kind in each.attrib):
            nodes = _targets(cib, entry, kind)
            if not nodes:
                plan.untranslated.append(f"fencing-level {entry.get('id', '')}: its {kind} matches no known node")
            for node in (each for each in nodes if each not in decided):
                found.setdefault(node, []).append([name.strip() for name in entry.get("devices", "").split(",")])
    return found


def _targets(cib: Cib, entry: Element, kind: str) -> list[str]:
    text = entry.get(kind, "")
    if kind == "target":
        return [text] if text in cib.nodes or not cib.nodes else []
    if kind == "target-attribute":
        nodes = [(each, cib.values(each, "instance_attributes")) for each in cib.root.iterfind("nodes/node")]
        return [each.get("uname", "") for each, values in nodes if values.get(text) == entry.get("target-value", "")]
    try:
        return [node for node in cib.nodes if re.search(text, node)]
    except re.error:
        return []


def _hosts(parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the nodes that a device is restricted to, each with its plug if the host map has one."""
    entries = (re.split(r"[:=]", each, maxsplit=1) for each in re.split(r"[;\s]+", parameters.get("pcmk_host_map", "")))
    listed = dict.fromkeys(filter(None, re.split(r"[,;\s]+", parameters.get("pcmk_host_list", ""))), "")
    return listed | {each[0]: each[1] for each in entries if len(each) == 2}


def _covers(device: Stonith, node: str) -> bool:
    hosts = _hosts(device.parameters)
    return not hosts or node.casefold() in map(str.casefold, hosts)


def _is_usable(device: Stonith | None) -> bool:
    return device is not None and device.agent.startswith("fence_") and device.agent != "fence_heuristics_ping"


def _action(cib: Cib, device: Stonith) -> str:
    action = "reboot" if cib.properties.get("stonith-action", "reboot") == "reboot" else "off"
    return device.parameters.get(f"pcmk_{action}_action") or device.parameters.get("action") or action


def _commands(cib: Cib, level: list[Stonith], node: str, number: int) -> Iterator[str]:
    """Yield one command for each device of a level, all with the same Order."""
    # Old configurations reboot a server with two power feeds through a level of four devices: off, off, on, on.
    switching_off = [device for device in level if _action(cib, device) != "on"]
    for device in switching_off:
        given = device.parameters
        reboots = _action(cib, device) == "reboot" or len(switching_off) < len(level)
        common = [f"Order={number * 100}", f"Action={'reboot' if reboots else 'off'}"]
        if timeout_ms := time_ms(given.get("pcmk_off_timeout") or given.get("pcmk_reboot_timeout") or ""):
            common.append(f"Timeout={timeout_ms}")
        if device.agent in _UNVERIFIABLE:
            common.append("Verify=0")
        own = {
            name: text for name, text in given.items() if not name.startswith("pcmk_") and name not in _NOT_FOR_AGENTS
        }
        plug = next((plug for host, plug in _hosts(given).items() if host.casefold() == node.casefold()), "")
        argument = given.get("pcmk_host_argument", "plug")
        if plug and argument != "none" and not own.keys() & {"plug", "port", argument}:
            own[argument] = plug
        private = [
            f"{name}={'SECRET' if is_secret_parameter(name, text) else masked_value(text, 'SECRET')}"
            for name, text in own.items()
        ]
        create = ["fence", f"{device.name}-{node}-{number}", "/create", f"/node:{node}", f"/agent:{device.agent}"]
        yield shlex.join(["cluster", *create, "/prop", *common, *(["/priv", *private] if private else [])])
