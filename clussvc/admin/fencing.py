"""Fence device administration (STONITH): parameter validation and manual fencing."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from clussvc.admin.access import ClusterAccess
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.fencing import DeviceDisabled, FenceRequested, PoweredOffByHand, StillSendsHeartbeats
from clussvc.model.messages import Flag, Listed, Message, Suggestion
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.nodes import Node
from clussvc.model.records import Author
from clussvc.model.reports import Report, bad_property
from clussvc.model.service_log.lines import format_duration
from clussvc.model.win32 import Win32
from clussvc.quorum.membership.fencing import fenced_update, level_name
from clussvc.state.nodes.fence_levels import device_defect, disabled_devices, fence_levels
from clussvc.state.updates import RecordFencing, Update
from clussvc.system.syscalls import monotonic_ms

if TYPE_CHECKING:
    from clussvc.api.results.objects import FenceDeviceRow
    from clussvc.model.ports.fence_agents import AgentMetadata

MANUAL_TIMEOUT_MS: Final = 40_000
"""Timeout per device while a client waits for the answer. The client gives up after 60 s."""
VALIDATION_TIMEOUT_MS: Final = 25_000
"""Timeout for an agent to validate its parameters. With that for its metadata, it fits into the client's 60 s."""
USUAL_POWER_TIMEOUT_S: Final = 20
"""The default of the agents' parameter ``power_timeout``, which the default Timeout of a device matches."""
USUAL_PAUSES_S: Final = 5
"""The sum of the parameters ``delay`` and ``power_wait`` that the default Timeout has room for."""
LOGIN_MARGIN_S: Final = 30
"""The time that a slower agent gets beyond its ``power_timeout``, to start and to log in."""
TIMEOUT_MS_MAX: Final = 600_000
POLL_INTERVAL_S: Final = 0.05
RESERVED: Final = ("action",)
"""Parameters that the cluster supplies itself; ``apply`` refuses them with an explanation."""
NOT_FENCE_AGENTS: Final = ("fence_heuristics_ping",)
"""Programs of the fence-agents package that, by their own description, do not fence."""


def device_of(config: Config, device: FenceDevice) -> FenceDeviceRow:
    """Describe a fence device."""
    return {
        "name": device.name,
        "id": device.id,
        "node": config.node_name(device.node),
        "agent": device.agent,
        "action": device.action,
        "order": device.order,
        "timeout_ms": device.timeout_ms,
        "verify": device.verify,
        "description": device.description,
        "enabled": device.enabled,
        "usable": any(device in level for level in fence_levels(config, device.node)),
    }


def canonical_parameters(
    known: AgentMetadata, owner: str, agent: str, node: str, given: Mapping[str, PropertyValue | None]
) -> dict[str, PropertyValue | None] | Report:
    """Return the parameters in the agent's own spelling, or a refusal of the first unknown one."""
    spelled: dict[str, PropertyValue | None] = {}
    names = {_normalized(name): name for name in sorted(known.parameters)}
    for typed, value in given.items():
        name = typed if typed in known.parameters else names.get(_normalized(typed), typed)
        if name not in known.parameters and name not in RESERVED:
            return bad_property(owner, typed[:255], _unknown_reason(known, agent, node, typed, value))
        if isinstance(value, tuple) or any(mark in str(value) for mark in "\n\r\0"):
            # The agent would read the text after a line break as a second parameter.
            return bad_property(owner, typed[:255], "an agent parameter must be a single line")
        same = {known.former.get(other, other): other for other in spelled}
        if value is not None and (twice := same.get(known.former.get(name, name))) and spelled[twice] is not None:
            return bad_property(owner, typed[:255], f"it is a synonym of {twice} for {agent}; give only one of them")
        spelled[name] = value
    return spelled


def _normalized(name: str) -> str:
    """Normalize a name. Agents treat hyphens as underscores, and no two parameter names differ only in case."""
    return name.casefold().replace("-", "_")


def _unknown_reason(known: AgentMetadata, agent: str, node: str, name: str, value: PropertyValue | None) -> str:
    if not name.casefold().startswith("pcmk_"):
        listed = ", ".join(sorted(known.parameters - set(known.former) - set(RESERVED)))
        return f"{agent} has no such parameter; it has {listed}"
    parameter = known.machine_parameter
    if not parameter:
        return (
            f"it is a Pacemaker parameter; here each device fences one node, and {agent} needs no parameter to "
            f"find {node}"
        )
    plugs = dict(entry.split(":", 1) for entry in str(value).replace(" ", ";").split(";") if ":" in entry)
    machine = next((plug for host, plug in plugs.items() if host.casefold() == node.casefold()), "")
    machine = machine or f"the device's name for {node}"
    return f"it is a Pacemaker parameter; here each device fences one node, so use {parameter}={machine}"


def complete_parameters(
    known: AgentMetadata, node: str, given: Mapping[str, PropertyValue | None]
) -> dict[str, PropertyValue | None]:
    """Add the node's name if the agent needs a parameter that selects the machine and none was given."""
    parameter = known.machine_parameter
    names = {known.former.get(name, name) for name, value in given.items() if value is not None}
    return {**given, parameter: node} if parameter and parameter not in names else dict(given)


def check_parameters(
    access: ClusterAccess, known: AgentMetadata, device: FenceDevice, given: Mapping[str, PropertyValue | None]
) -> Report | None:
    """Validate the parameters without contacting the device; the agent does most of the checking.

    Raises ClusterError if the agent cannot be run.
    """
    owner = f"fence device {device.name!r}"
    parameters = {name: value for name, value in given.items() if value is not None}
    missing = known.required - {known.former.get(name, name) for name in parameters} - {*RESERVED, "nodename"}
    if missing:
        return bad_property(
            owner,
            ", ".join(sorted(missing)),
            Message("{agent} requires it; set it with {option}", agent=device.agent, option=Flag("private")),
        )
    if "validate-all" not in known.actions:
        return None
    try:
        access.use_fence_device(replace(device, private=parameters), "validate-all", VALIDATION_TIMEOUT_MS)
    except ClusterError as error:
        if error.code != "fence-parameters":
            raise
        return Report.of(
            "bad-property",
            Win32.INVALID_PARAMETER,
            "{agent} cannot use these parameters of {owner}: {message}.{unchanged}",
            agent=device.agent,
            owner=owner,
            message=error.message,
        )
    return None


def check_verification(known: AgentMetadata, device: FenceDevice) -> Report | None:
    """Refuse a program that does not fence, or with Verify=1 an agent that cannot confirm that the machine is off."""
    owner = f"fence device {device.name!r}"
    if device.agent.rpartition("/")[2] in NOT_FENCE_AGENTS:
        return bad_property(
            owner, "Agent", f"{device.agent} does not fence; Pacemaker uses it only as a check before another agent"
        )
    if not device.verify or not known.actions or {"off", "status"} <= known.actions:
        return None
    limitation = (
        "can only reset, not power off" if "off" not in known.actions else "cannot report whether a machine is off"
    )
    return bad_property(owner, "Verify", f"{device.agent} {limitation}; set Verify=0 to trust its exit code")


def slow_timeout_ms(known: AgentMetadata, given: Mapping[str, PropertyValue | None]) -> int | None:
    """Return a Timeout for an agent whose metadata or parameters let it take longer than usual, as for clouds."""
    defaults = {each.name: each.default for each in known.help}

    def seconds(name: str) -> int:
        text = str(given.get(name) or defaults.get(name, ""))
        return int(text) if text.isascii() and text.isdecimal() and len(text) < 10 else 0

    limit_s = max(known.timeout_s, *map(seconds, ("power_timeout", "shell_timeout", "login_timeout", "timeout")))
    pauses_s = seconds("delay") + seconds("power_wait")
    if limit_s <= USUAL_POWER_TIMEOUT_S and pauses_s <= USUAL_PAUSES_S:
        return None
    return min((limit_s + pauses_s + LOGIN_MARGIN_S) * 1_000, TIMEOUT_MS_MAX)


def agent_notes(config: Config, known: AgentMetadata, device: FenceDevice) -> list[str]:
    """Return a note if the device cannot work, or does not cut the power."""
    if defect := device_defect(config, device):
        return [f"Fence device {device.name} cannot be used: {defect}."]
    if not known.needs_unfencing:
        return []
    return [
        f"Fence device {device.name} does not cut the power, so it stays off after a fence, whatever its Action. "
        f"{config.node_name(device.node)} switches it on whenever it joins, and must be able to reach it."
    ]


def level_notes(config: Config, device: FenceDevice) -> list[str]:
    """Return a note if the device has the same Order as others, so that all of them must succeed.

    This is easy to overlook, because all devices have the same default Order.
    """
    others = [each for each in config.fence_devices_of(device.node) if each.order == device.order]
    if not (names := [each.name for each in others if each.name != device.name]):
        return []
    return [
        f"Fence device {device.name} has the same Order ({device.order}) as {', '.join(names)}, so all of them must"
        f" succeed to fence {config.node_name(device.node)}, as with redundant power feeds. If it is a fallback,"
        " give it a higher Order."
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Fenced:
    """A node that was powered off, and the update that declares it down."""

    node: str
    level: str
    update: Update

    def unconfirmed(self, code: str) -> Report:
        """Return the report for a node that was powered off, but whose update failed.

        The report must not claim that nothing was changed, nor invite a retry.
        """
        return Report.of(
            "fenced-unconfirmed",
            Win32.NODE_DOWN if code == "no-quorum" else Win32.TIMEOUT,
            "Fence device {level} powered off node {node}, but the cluster could not confirm that afterwards ({code})."
            " Check 'cluster node'; if quorum depended on {node}, start it again.",
            level=self.level,
            node=self.node,
            code=code,
        )


def fence_manually(access: ClusterAccess, config: Config, node: Node, author: Author) -> Report | Fenced:
    """Power off a node with the first fencing level that succeeds, or report why all failed."""
    reason = FenceRequested(who=author.who)
    failures: list[str] = []
    for level in fence_levels(config, node.id):
        name = level_name(level)
        # Only a commit proves quorum: a node that was just cut off still holds its lease for a moment.
        intent = RecordFencing(node=node.id, device=name, step="requested", because=reason)
        refusal = access.execute(intent, author=author)
        if refusal is not None and not failures:
            return _not_started(node, refusal)
        if refusal is not None:
            failures.append(f"{name}: not tried, because this node could not confirm its quorum")
            break
        ordered_ms = monotonic_ms()
        try:
            access.fence_level(
                [replace(each, timeout_ms=min(each.timeout_ms, MANUAL_TIMEOUT_MS)) for each in level], reason
            )
        except ClusterError as error:
            failures.append(f"{name}: {error.message}")
            continue
        duration_ms = monotonic_ms() - ordered_ms
        if node.up and not _stops_or_restarts(access, config, node):
            failures.append(StillSendsHeartbeats(device=name, node=node.name))
            continue
        because = PoweredOffByHand(device=name)
        down = fenced_update(node, because, duration_ms)
        return Fenced(node=node.name, level=name, update=down)
    failures += [DeviceDisabled(device=device.name) for device in disabled_devices(config, node.id)]
    message = Message(
        "Node {node} could not be fenced: {failures}. Power it off yourself and confirm that with '{command}'.",
        node=node.name,
        failures=Listed(failures, "; "),
        command=Suggestion("node confirm-down", node.name),
    )
    return Report(code="fencing-failed", status=Win32.INVALID_FUNCTION, message=message)


def _not_started(node: Node, refusal: Report) -> Report:
    """Return the refusal for a failed quorum check. No device was used, even if the check's log entry commits later."""
    if refusal.code != "outcome-unknown":
        return refusal
    message = f"Node {node.name} was not fenced, because this node could not confirm its quorum."
    return Report.of("no-quorum", Win32.NODE_DOWN, "{message} Use a node of the majority.{unchanged}", message=message)


def _stops_or_restarts(access: ClusterAccess, config: Config, node: Node) -> bool:
    """Wait, and return whether the node's heartbeats have stopped for a whole lease, or it has started again.

    A virtual machine can reboot in less than a long lease.
    """
    end_s = time.monotonic() + 4 * config.timing.lease_ms / 1000
    while time.monotonic() < end_s:
        peer = access.view().peers.get(node.id)
        if peer is None or peer.silent_ms is None or peer.silent_ms >= config.timing.lease_ms:
            return True
        if access.config().nodes.get(node.id, node).boot != node.boot:
            return True
        time.sleep(POLL_INTERVAL_S)
    return False


def node_notes(config: Config, node: Node, wall_ms: int) -> list[str]:
    """Return notes about the node's quarantine and fencing, as sentences without the full stop."""
    notes: list[str] = []
    if node.quarantined_until_ms > wall_ms:
        left_s = (node.quarantined_until_ms - wall_ms) // 1_000 + 1
        notes.append(
            f"Node {node.name} is in quarantine for another {format_duration(1_000 * left_s)}, "
            f"because it was lost {len(node.losses)} times "
            f"within {format_duration(1_000 * config.quarantine_period_s)}; "
            f"end it with 'cluster node clear-quarantine {node.name}'"
        )
    if node.fence_failure:
        notes.append(
            f"Node {node.name} could not be fenced: {node.fence_failure}; if it is powered off, confirm that with "
            f"'cluster node confirm-down {node.name} --force'"
        )
    elif node.fence_pending:
        notes.append(f"Node {node.name} will be fenced unless it returns")
    elif (disabled := disabled_devices(config, node.id)) and not fence_levels(config, node.id):
        names = ", ".join(each.name for each in disabled)
        notes.append(f"Node {node.name} cannot be fenced, because of its disabled fence devices: {names}")
    return notes
