"""Fence agents: programs that switch a machine off, as the fence-agents collection makes them.

The interface (ClusterLabs/fence-agents, ``doc/FenceAgentAPI.md``): parameters come on the standard input, one
``name=value`` in a line; the exit status of ``on``, ``off``, ``reboot`` and ``monitor`` is 0 when it was done; that of
``status`` is 0 for a machine that is on and 2 for one that is off; ``metadata`` prints XML; ``validate-all`` looks at
the parameters alone and asks no device.

Three kinds of agents differ from the rest, which their metadata tell:

* some cannot switch off but only reset (``reboot``), which ends what runs as well;
* some have no ``status``, so their word has to be believed;
* some leave the machine running and take its disks or its network away (*fabric fencing*: their ``on`` is automatic).
"""

from __future__ import annotations

import time
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from clussvc.fencing.agent_run import DETAIL_LENGTH_MAX, OUTPUT_BYTES_MAX, AgentRun, find_agent, run_agent
from clussvc.model.errors import ClusterError

__all__ = [
    "DETAIL_LENGTH_MAX",
    "OFF",
    "OUTPUT_BYTES_MAX",
    "AgentMetadata",
    "AgentRun",
    "ask_monitor",
    "find_agent",
    "is_off",
    "read_metadata",
    "run_agent",
    "switch_off",
    "switch_on",
    "validate",
]

STATUS_PAUSE_S: Final = 0.2
"""Pause between two questions whether a machine is off yet."""
OFF: Final = 2
"""The exit status of ``status`` for a machine that is off."""
_IGNORED: Final = "Ignoring option"
_SUPPOSING: Final = ("fence_crosslink", "fence_evacuate")
"""Agents that conclude from silence that a machine is off, which their metadata do not tell."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentMetadata:
    """What an agent says of itself."""

    description: str
    parameters: frozenset[str]
    """Every name that it takes, old ones included."""
    required: frozenset[str]
    """By their present names."""
    actions: frozenset[str]
    former: Mapping[str, str] = field(default_factory=dict)
    """Old names of parameters, each with the present one."""
    leaves_running: bool = False
    """It does not end the machine, but cuts it off, or concludes from silence that it is off."""

    @property
    def machine_parameter(self) -> str:
        """The parameter that says which of the machines at the device is meant, if the agent cannot do without; it is
        the node's name unless something else is given, as with Pacemaker."""
        if "port_as_ip" in self.parameters:
            # Its device has one machine; the parameter is another word for the device's address.
            return ""
        if "plug" in self.parameters:
            return "plug"
        # Where it is not required, it may as well be the port of a connection.
        return "port" if "port" in self.required else ""


def read_metadata(agent: str, *, timeout_ms: int = 10_000) -> AgentMetadata:
    """Ask an agent for its parameters and actions.

    Raises ClusterError as :func:`run_agent`, and ``agent-failed`` when what it prints are no metadata.
    """
    run = run_agent(agent, {"action": "metadata"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("agent-failed", f"fence agent {agent} does not tell its parameters ({run.detail})")
    if run.cut:
        raise ClusterError(
            "agent-failed", f"fence agent {agent} prints more than {OUTPUT_BYTES_MAX // 1024} KiB for its metadata"
        )
    if not run.output.strip():
        raise ClusterError("agent-failed", f"fence agent {agent} prints nothing for its metadata")
    if "<!ENTITY" in run.output or "<!DOCTYPE" in run.output:
        # Entities that contain each other could fill the memory.
        raise ClusterError(
            "agent-failed", f"fence agent {agent} prints metadata with a document type; that is not read"
        )
    try:
        root = ElementTree.fromstring(run.output)  # noqa: S314 -- no document type, bounded, and root's own program
    except ElementTree.ParseError as error:
        raise ClusterError("agent-failed", f"fence agent {agent} prints no metadata in XML ({error})") from error
    return _understood(root, agent)


def _understood(root: ElementTree.Element, agent: str) -> AgentMetadata:
    """An old name (``deprecated``) has the same ``required`` as the new one, which says what it replaces
    (``obsoletes``); the agent wants one of the two."""
    parameters = {name: each for each in root.findall("./parameters/parameter") if (name := each.get("name", ""))}
    former = {was: name for name, each in parameters.items() if (was := each.get("obsoletes", "")) in parameters}
    old = {name for name, each in parameters.items() if each.get("deprecated") == "1"}
    actions = {name: each for each in root.findall("./actions/action") if (name := each.get("name", ""))}
    cuts_off = "on" in actions and actions["on"].get("automatic") == "1"
    return AgentMetadata(
        description=root.get("shortdesc", ""),
        parameters=frozenset(parameters),
        required=frozenset(
            name for name, each in parameters.items() if each.get("required") == "1" and name not in old | set(former)
        ),
        actions=frozenset(actions),
        former=former,
        leaves_running=cuts_off or agent.rpartition("/")[2] in _SUPPOSING,
    )


def validate(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> str:
    """What an agent has against these parameters, by its own words; empty if nothing. No device is asked.

    Raises ClusterError as :func:`run_agent`.
    """
    run = run_agent(agent, {**parameters, "action": "validate-all"}, timeout_ms=timeout_ms)
    if run.status != 0:
        return run.complaint or run.detail
    # What it cannot read it passes over with a warning, and would miss later.
    return next((line[line.index(_IGNORED) :].strip() for line in run.errors.splitlines() if _IGNORED in line), "")


def switch_off(
    agent: str,
    parameters: Mapping[str, str],
    *,
    timeout_ms: int,
    verify: bool,
    guard: Callable[[], None] = lambda: None,
) -> None:
    """Have a machine switched off, and with ``verify`` make sure that the agent's own status says so afterwards.

    ``parameters`` are those of the device; the action is added here. Raises ClusterError as :func:`run_agent`, and
    ``fence-failed`` when the agent says no or the machine is not off in time. ``guard`` is called immediately before
    each action that switches, and raises to prevent it.
    """
    end_s = time.monotonic() + timeout_ms / 1000
    guard()
    run = run_agent(agent, {**parameters, "action": "off"}, timeout_ms=timeout_ms)
    if run.status != 0 and not verify and _only_resets(agent):
        guard()
        run = run_agent(agent, {**parameters, "action": "reboot"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("fence-failed", f"fence agent {agent} could not switch it off ({run.detail})")
    while verify:
        run = run_agent(agent, {**parameters, "action": "status"}, timeout_ms=timeout_ms)
        if run.status == OFF:
            return
        if time.monotonic() + STATUS_PAUSE_S >= end_s:
            raise ClusterError(
                "fence-failed",
                f"fence agent {agent} said that it switched it off, but its status does not say so ({run.detail})",
            )
        time.sleep(STATUS_PAUSE_S)


def _only_resets(agent: str) -> bool:
    """Whether it has refused to switch off because it cannot; asked after a failure, so that no other fencing waits."""
    try:
        actions = read_metadata(agent).actions
    except ClusterError:
        return False
    return "off" not in actions and "reboot" in actions


def switch_on(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> None:
    """Have a machine switched on. Raises ClusterError as :func:`switch_off`."""
    run = run_agent(agent, {**parameters, "action": "on"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("fence-failed", f"fence agent {agent} could not switch it on again ({run.detail})")


def ask_monitor(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> None:
    """See whether a device answers (action ``monitor``); nothing is switched. Raises ClusterError as above."""
    run = run_agent(agent, {**parameters, "action": "monitor"}, timeout_ms=timeout_ms)
    # A device with one machine may answer by that machine's state.
    if run.status not in (0, OFF):
        raise ClusterError("fence-failed", f"fence agent {agent} cannot reach its device ({run.detail})")


def is_off(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> bool:
    """Whether the machine is off by the agent's ``status``; nothing is switched. Raises ClusterError as above."""
    run = run_agent(agent, {**parameters, "action": "status"}, timeout_ms=timeout_ms)
    if run.status not in (0, OFF):
        raise ClusterError(
            "fence-failed",
            f"fence agent {agent} reaches its device, but cannot tell the machine's state ({run.detail})",
        )
    return run.status == OFF
