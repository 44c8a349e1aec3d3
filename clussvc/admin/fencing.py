"""Fence devices as administrators use them: made, tried, and set on a node by hand."""

from __future__ import annotations

import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from clussvc.admin.dto import Plain
from clussvc.global_update.update import Batch, NodeFenced, NoteFencing, Update
from clussvc.membership.fencing import fence_levels, level_name
from clussvc.model.config import Config, FenceDevice, Node
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.records import Author
from clussvc.model.reports import Report, bad_property
from clussvc.ports import AgentParameters, ClusterAccess

HAND_TIMEOUT_MS: Final = 40_000
"""How long one device may take while somebody waits for the answer; the connection would be given up after 60 s."""
VALIDATION_MS: Final = 10_000
"""How long an agent may look at its parameters."""
LOOK_S: Final = 0.05
RESERVED: Final = ("action",)
"""Parameters that the cluster gives; ``apply`` refuses them with the reason."""
NO_AGENTS: Final = ("fence_heuristics_ping",)
"""Programs of the collection that say themselves that they are no fence agents."""


def device_of(config: Config, device: FenceDevice) -> Plain:
    """A fence device."""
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
    }


def spell_parameters(
    known: AgentParameters, owner: str, agent: str, node: str, given: Mapping[str, PropertyValue | None]
) -> dict[str, PropertyValue | None] | Report:
    """The parameters as the agent writes them, or the first that it does not have."""
    spelled: dict[str, PropertyValue | None] = {}
    names = {_plain(name): name for name in sorted(known.parameters)}
    for typed, value in given.items():
        name = typed if typed in known.parameters else names.get(_plain(typed), typed)
        if name not in known.parameters and name not in RESERVED:
            return bad_property(owner, typed[:255], _why_unknown(known, agent, node, typed, value))
        if isinstance(value, tuple) or any(mark in str(value) for mark in "\n\r\0"):
            # The agent would read a second parameter.
            return bad_property(owner, typed[:255], "a parameter of an agent is one line")
        same = {known.former.get(other, other): other for other in spelled}
        if value is not None and (twice := same.get(known.former.get(name, name))) and spelled[twice] is not None:
            return bad_property(owner, typed[:255], f"{agent} takes it for the same as {twice}; give one of them")
        spelled[name] = value
    return spelled


def _plain(name: str) -> str:
    """Agents take a hyphen for an underscore, and no two of their names differ in case alone."""
    return name.casefold().replace("-", "_")


def _why_unknown(known: AgentParameters, agent: str, node: str, name: str, value: PropertyValue | None) -> str:
    if not name.casefold().startswith("pcmk_"):
        listed = ", ".join(sorted(known.parameters - set(known.former) - set(RESERVED)))
        return f"{agent} has no such parameter; it has {listed}"
    parameter = known.machine_parameter
    if not parameter:
        return f"it is for Pacemaker; here a device belongs to one node, and {agent} needs nothing to find {node}"
    plugs = dict(entry.split(":", 1) for entry in str(value).replace(" ", ";").split(";") if ":" in entry)
    machine = next((plug for host, plug in plugs.items() if host.casefold() == node.casefold()), "")
    machine = machine or f"what {node} is called there"
    return f"it is for Pacemaker; here a device belongs to one node: give {parameter}={machine}"


def complete_parameters(
    known: AgentParameters, node: str, given: Mapping[str, PropertyValue | None]
) -> dict[str, PropertyValue | None]:
    """With the name of the node where the agent must know which of several machines is meant and nobody has said it."""
    parameter = known.machine_parameter
    names = {known.former.get(name, name) for name, value in given.items() if value is not None}
    return {**given, parameter: node} if parameter and parameter not in names else dict(given)


def check_parameters(
    access: ClusterAccess, known: AgentParameters, device: FenceDevice, given: Mapping[str, PropertyValue | None]
) -> Report | None:
    """What speaks against switching a node off with these parameters, as far as it can be known without asking the
    device; most of it is said by the agent. Raises ClusterError when the agent cannot be run."""
    owner = f"fence device {device.name!r}"
    parameters = {name: value for name, value in given.items() if value is not None}
    missing = known.required - {known.former.get(name, name) for name in parameters} - {*RESERVED, "nodename"}
    if missing:
        return bad_property(owner, ", ".join(sorted(missing)), f"{device.agent} needs it; give it with /priv")
    if "validate-all" not in known.actions:
        return None
    try:
        access.use_fence_device(replace(device, private=parameters), "validate-all", VALIDATION_MS)
    except ClusterError as error:
        if error.code != "fence-parameters":
            raise
        return Report(
            code="bad-property",
            status=87,
            message=f"{device.agent} cannot use these parameters of {owner}: {error.message}. Nothing was changed.",
        )
    return None


def check_verification(known: AgentParameters, device: FenceDevice, verify: bool) -> Report | None:
    """Whether the agent can say afterwards that the machine is off, if that is wished."""
    owner = f"fence device {device.name!r}"
    if device.agent.rpartition("/")[2] in NO_AGENTS:
        return bad_property(
            owner, "Agent", f"{device.agent} switches nothing off; Pacemaker asks it before another agent"
        )
    if not verify or not known.actions or {"off", "status"} <= known.actions:
        return None
    lacks = "cannot switch off, only reset" if "off" not in known.actions else "cannot tell whether a machine is off"
    return bad_property(owner, "Verify", f"{device.agent} {lacks}; with /prop Verify=0 its word is believed")


def level_notes(config: Config, device: FenceDevice) -> list[str]:
    """A remark if the device shares its Order with others, since the default Order makes that easy to do unawares."""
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
    """A node that was switched off, and the update that declares it down."""

    node: str
    level: str
    update: Update

    def unconfirmed(self, code: str) -> Report:
        """The answer if the update fails. It must not claim that nothing was changed, nor invite a retry."""
        return Report(
            code="fenced-unconfirmed",
            status=5050 if code == "no-quorum" else 1460,
            message=f"Fence device {self.level} switched node {self.node} off, but the cluster could not confirm that"
            f" afterwards ({code}). Check 'cluster node'; if quorum depended on {self.node}, start it again.",
        )


def fence_by_hand(access: ClusterAccess, config: Config, node: Node, author: Author) -> Report | Fenced:
    """Switch a node off with the first level that succeeds; or why none did."""
    why = f"{author.who} asked for it"
    failures: list[str] = []
    for level in fence_levels(config, node.id):
        name = level_name(level)
        # Only a commit proves quorum: a node that was just cut off still holds its lease for a moment.
        intent = NoteFencing(node=node.id, device=name, step="requested", because=why)
        refusal = access.execute(intent if config.level >= 2 else Batch(updates=()), author=author)
        if refusal is not None and not failures:
            return _not_started(node, refusal)
        if refusal is not None:
            failures.append(f"{name}: not tried, because this node could not confirm its quorum")
            break
        try:
            access.fence_level([replace(each, timeout_ms=min(each.timeout_ms, HAND_TIMEOUT_MS)) for each in level], why)
        except ClusterError as error:
            failures.append(f"{name}: {error.message}")
            continue
        if node.up and not _falls_silent(access, config, node):
            failures.append(f"{name}: it said that {node.name} is off, but {node.name} is still heard")
            continue
        because = f"fence device {name} switched it off, as an administrator asked"
        down = NodeFenced(node=node.id, incarnation=node.incarnation, because=because)
        return Fenced(node=node.name, level=name, update=down if node.up else Batch(updates=()))
    message = (
        f"Node {node.name} could not be fenced: {'; '.join(failures)}. Switch it off yourself and confirm it with"
        f" 'cluster node {node.name} /confirmdown'."
    )
    return Report(code="fencing-failed", status=1, message=message)


def _not_started(node: Node, refusal: Report) -> Report:
    """Whatever became of the entry that was to prove quorum, it is certain that no device was used."""
    if refusal.code != "outcome-unknown":
        return refusal
    message = f"Node {node.name} was not fenced, because this node could not confirm its quorum."
    return Report(code="no-quorum", status=5050, message=f"{message} Ask a node of the majority. Nothing was changed.")


def _falls_silent(access: ClusterAccess, config: Config, node: Node) -> bool:
    """Whether the node is not heard any more for a whole lease."""
    end_s = time.monotonic() + 4 * config.timing.lease_ms / 1000
    while time.monotonic() < end_s:
        peer = access.view().peers.get(node.id)
        if peer is None or peer.silent_ms is None or peer.silent_ms >= config.timing.lease_ms:
            return True
        time.sleep(LOOK_S)
    return False


def notes_on(config: Config, node: Node, wall_ms: int) -> list[str]:
    """What the reader of a list of nodes should know of this one, in sentences without the full stop."""
    notes: list[str] = []
    if node.quarantined_until_ms > wall_ms:
        left_s = (node.quarantined_until_ms - wall_ms) // 1_000 + 1
        notes.append(
            f"Node {node.name} is in quarantine for {left_s} s more, since it was lost {len(node.losses)} times within"
            f" {config.quarantine_period_s} s; 'cluster node {node.name} /clearquarantine' ends it"
        )
    if node.up and node.fence_failure:
        notes.append(
            f"Node {node.name} could not be fenced: {node.fence_failure}; if it does not run, confirm that with"
            f" 'cluster node {node.name} /confirmdown'"
        )
    return notes
