"""Fence agents (STONITH): programs from the fence-agents collection that power off a machine.

In their interface (ClusterLabs/fence-agents, ``doc/FenceAgentAPI.md``), parameters arrive on standard input as one
``name=value`` per line. ``on``, ``off``, ``reboot`` and ``monitor`` exit with 0 on success. ``status`` exits with 0 if
the machine is on and 2 if it is off. ``metadata`` prints XML. ``validate-all`` checks the parameters without contacting
a device.

The metadata identifies three special kinds of agent:

* Some can only reset (``reboot``) and not power off. That also stops all resources.
* Some have no ``status``, so their result cannot be verified.
* Some leave the machine running and cut off its disks or network (*fabric fencing*). Their ``on`` is marked
  ``automatic`` or ``on_target``. It reconnects the machine (*unfencing*), and must wait until the node has rejoined.

Power fencing reaches a machine through its BMC (IPMI, Redfish, iLO, iDRAC), a switched PDU or its hypervisor. Each has
its own fencing agent, such as ``fence_ipmilan``, which can power off or power cycle the machine.
"""

from __future__ import annotations

import re
import time
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Mapping
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ports.fence_agents import AgentMetadata
from clussvc.monitor.fencing.agent_run import OUTPUT_BYTES_MAX, run_agent
from clussvc.monitor.fencing.catalogue import parameter_help

METADATA_TIMEOUT_MS: Final = 30_000
"""Most agents load large Python libraries first, which takes long on a busy machine."""
STATUS_PAUSE_S: Final = 0.2
"""Pause between two checks of whether the machine is off yet."""
OFF: Final = 2
"""The exit status of ``status`` for a machine that is off."""
_UNFENCING_FLAGS: Final = ("automatic", "on_target")
_IGNORED: Final = "Ignoring option"
_INFER_OFF_FROM_SILENCE: Final = ("fence_crosslink", "fence_evacuate")
"""Agents that infer from silence that a machine is off, which their metadata does not reveal."""


def read_metadata(agent: str, *, timeout_ms: int = METADATA_TIMEOUT_MS) -> AgentMetadata:
    """Query an agent for its parameters and actions.

    Raises ClusterError like :func:`run_agent`, and ``agent-failed`` if the output is not valid metadata.
    """
    run = run_agent(agent, {"action": "metadata"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("agent-failed", f"fence agent {agent} failed to print its metadata ({run.detail})")
    if run.truncated:
        raise ClusterError(
            "agent-failed", f"fence agent {agent} prints more than {OUTPUT_BYTES_MAX // 1024} KiB of metadata"
        )
    if not run.output.strip():
        raise ClusterError("agent-failed", f"fence agent {agent} prints no metadata")
    if "<!ENTITY" in run.output or "<!DOCTYPE" in run.output:
        # Nested entities could exhaust the memory.
        raise ClusterError(
            "agent-failed",
            f"fence agent {agent} prints metadata with a document type declaration, which is not supported",
        )
    try:
        root = ElementTree.fromstring(run.output)  # noqa: S314 -- no document type, bounded, and root's own program
    except ElementTree.ParseError as error:
        raise ClusterError(
            "agent-failed", f"fence agent {agent} prints metadata that is not valid XML ({error})"
        ) from error
    return _parse_metadata(root, agent)


def _parse_metadata(root: ElementTree.Element, agent: str) -> AgentMetadata:
    """Parse an agent's metadata.

    A ``deprecated`` parameter has the same ``required`` flag as the one that ``obsoletes`` it, but the agent needs only
    one of the two.
    """
    parameters = {name: each for each in root.findall("./parameters/parameter") if (name := each.get("name", ""))}
    former = {was: name for name, each in parameters.items() if (was := each.get("obsoletes", "")) in parameters}
    old = {name for name, each in parameters.items() if each.get("deprecated") == "1"}
    actions = {name: each for each in root.findall("./actions/action") if (name := each.get("name", ""))}
    cuts_off = "on" in actions and any(actions["on"].get(flag) in ("1", "true") for flag in _UNFENCING_FLAGS)
    timeouts = [actions[name].get("timeout", "") for name in ("off", "on", "reboot", "status") if name in actions]
    return AgentMetadata(
        description=root.get("shortdesc", ""),
        parameters=frozenset(parameters),
        required=frozenset(
            name for name, each in parameters.items() if each.get("required") == "1" and name not in old | set(former)
        ),
        actions=frozenset(actions),
        former=former,
        help=parameter_help(root),
        needs_unfencing=cuts_off,
        timeout_s=max(map(_seconds, timeouts), default=0),
        leaves_running=cuts_off or agent.rpartition("/")[2] in _INFER_OFF_FROM_SILENCE,
    )


def _seconds(timeout: str) -> int:
    """Return an action's timeout, such as ``90``, ``90s`` or ``2min``, in seconds; 0 if it has another form."""
    match = re.fullmatch(r"([0-9]{1,6})(s|sec|m|min|)", timeout)
    return int(match[1]) * (60 if match[2].startswith("m") else 1) if match else 0


def validate(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> str:
    """Return the agent's objection to these parameters, or an empty string. No device is contacted.

    Raises ClusterError like :func:`run_agent`.
    """
    run = run_agent(agent, {**parameters, "action": "validate-all"}, timeout_ms=timeout_ms)
    if run.status != 0:
        return run.error_text or run.detail
    # The agent skips an unparsable option with only a warning, and would be without it later.
    return next((line[line.index(_IGNORED) :].strip() for line in run.errors.splitlines() if _IGNORED in line), "")


def switch_off(
    agent: str,
    parameters: Mapping[str, str],
    *,
    timeout_ms: int,
    verify: bool,
    guard: Callable[[], None] = lambda: None,
) -> None:
    """Power off a machine. With ``verify``, wait until the agent's ``status`` confirms it.

    ``parameters`` are the device's; the action is added here. ``guard`` is called just before each power action, and
    can prevent it by raising. Raises ClusterError like :func:`run_agent`, and ``fence-failed`` if the agent fails or
    the machine is not off in time.
    """
    end_s = time.monotonic() + timeout_ms / 1000
    guard()
    run = run_agent(agent, {**parameters, "action": "off"}, timeout_ms=timeout_ms)
    if run.status != 0 and not verify and _only_resets(agent):
        guard()
        run = run_agent(agent, {**parameters, "action": "reboot"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("fence-failed", f"fence agent {agent} could not power off the node ({run.detail})")
    while verify:
        run = run_agent(agent, {**parameters, "action": "status"}, timeout_ms=timeout_ms)
        if run.status == OFF:
            return
        if time.monotonic() + STATUS_PAUSE_S >= end_s:
            raise ClusterError(
                "fence-failed",
                f"fence agent {agent} reported success, but its status does not show the node as off ({run.detail})",
            )
        time.sleep(STATUS_PAUSE_S)


def _only_resets(agent: str) -> bool:
    """Return whether the agent supports only ``reboot``. Checked after a failure, so that normal fencing is not
    delayed.
    """
    try:
        actions = read_metadata(agent).actions
    except ClusterError:
        return False
    return "off" not in actions and "reboot" in actions


def switch_on(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> None:
    """Power on a machine. Raises ClusterError like :func:`switch_off`."""
    run = run_agent(agent, {**parameters, "action": "on"}, timeout_ms=timeout_ms)
    if run.status != 0:
        raise ClusterError("fence-failed", f"fence agent {agent} could not switch the node on again ({run.detail})")


def check_device(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> None:
    """Check that a device responds (action ``monitor``), without switching anything. Raises like :func:`switch_off`."""
    run = run_agent(agent, {**parameters, "action": "monitor"}, timeout_ms=timeout_ms)
    # A device that controls one machine may reply with that machine's state.
    if run.status not in (0, OFF):
        raise ClusterError("fence-failed", f"fence agent {agent} cannot reach its device ({run.detail})")


def is_off(agent: str, parameters: Mapping[str, str], *, timeout_ms: int) -> bool:
    """Return whether the agent's ``status`` reports the machine as off. Raises like :func:`switch_off`."""
    run = run_agent(agent, {**parameters, "action": "status"}, timeout_ms=timeout_ms)
    if run.status not in (0, OFF):
        raise ClusterError(
            "fence-failed",
            f"fence agent {agent} reaches its device, but cannot determine the power state ({run.detail})",
        )
    return run.status == OFF
