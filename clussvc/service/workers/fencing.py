"""Fencing (STONITH) in the service: the fence agents run against other nodes."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Sequence

import structlog

from clussvc.core.events import FenceFinished, UnfenceFinished
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.facts.nodes.combining import all_of, bounded
from clussvc.model.facts.nodes.fencing import DeviceFailed
from clussvc.model.facts.nodes.phases import ResourcesLeft, WhileRunning
from clussvc.model.ids import NodeId
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.ports import fence_agents
from clussvc.model.states import ResourceState
from clussvc.monitor.fencing import agents
from clussvc.quorum.membership.fencing import REASON_LENGTH_MAX, FenceOrder, agent_parameters, level_name
from clussvc.state.updates import FenceStep, RecordFencing

POLL_INTERVAL_S = 0.05
_UNFENCED = "the node has unfenced itself"

log = structlog.get_logger()


class FencingManager:
    """Runs the fence devices on one node."""

    def __init__(
        self,
        on_finished: Callable[[FenceFinished | UnfenceFinished], None],
        silence: Callable[[NodeId], tuple[int | None, int]],
        *,
        holds_quorum: Callable[[], bool],
        record: Callable[[RecordFencing], None],
        defect: Callable[[FenceDevice], str] = lambda _device: "",
    ) -> None:
        """``on_finished`` receives the results of fence orders.

        ``silence`` returns how many milliseconds a node has been unreachable (None if it was never reachable), and
        after how many it has certainly stopped its resources. ``holds_quorum`` is checked immediately before a device
        powers off, and ``record`` receives every power action. ``defect`` returns why a device must not be run. The
        callbacks are called from any thread.
        """
        self._on_result = on_finished
        self._silence = silence
        self._holds_quorum = holds_quorum
        self._record = record
        self._last_failure: dict[str, str] = {}
        self._defect = defect
        self._known: dict[str, fence_agents.AgentMetadata] = {}
        """The metadata of each agent that has provided it."""

    def fence_node(self, order: FenceOrder, node: str) -> None:
        """Execute a fence order in the background. The result is reported later."""
        log.warning("fence.begins", node=node, device=level_name(order.devices), because=order.reason)
        threading.Thread(target=self._execute_order, args=(order, node), name=f"fence-{node}", daemon=True).start()

    def _execute_order(self, order: FenceOrder, node: str) -> None:
        try:
            if order.breaks_tie:
                self._require_power_fencing(order.devices)
            self.switch_level_off(order.devices, node, order.reason, needs_quorum=not order.breaks_tie)
        except ClusterError as error:
            self._on_result(FenceFinished(ticket=order.ticket, off=False, detail=error.message))
            return
        self._on_result(FenceFinished(ticket=order.ticket, off=True, detail=""))

    def _require_power_fencing(self, devices: Sequence[FenceDevice]) -> None:
        """Raise ClusterError unless the metadata of every agent can be read, and shows that it cuts the power."""
        for agent in {device.agent for device in devices}:
            if (self._metadata(agent) or agents.read_metadata(agent)).leaves_running:
                raise ClusterError("fence-failed", f"fence agent {agent} does not cut the power")

    def switch_level_off(
        self, devices: Sequence[FenceDevice], node: str, reason: str, *, needs_quorum: bool = True
    ) -> None:
        """Power off all devices of a fencing level together. Those with Action=reboot are powered on again afterwards.

        Raises ClusterError unless all were off at the same time. Devices that did switch are then powered on again.
        A fabric device stays off in both cases, because its machine keeps running; see :meth:`unfence`.
        """
        problems = _for_each(devices, lambda device: self._switch_and_record(device, node, reason, needs_quorum))
        switched = [device for device in devices if device.name not in problems and self._powers_on(device)]
        if not problems and len(devices) > 1:
            # One power feed may have come back before the last one went off, in which case the machine never lost
            # power.
            problems = _for_each(devices, lambda device: self._still_off(device, node))
        if problems:
            stuck = _for_each(switched, lambda device: self._switch_on(device, node, "its level has failed"))
            details = [text if len(devices) == 1 else f"{name}: {text}" for name, text in problems.items()]
            for device in switched:
                end = "could not be switched on again" if device.name in stuck else "on again"
                details.append(f"{device.name} was switched off, and {end}")
            raise ClusterError("fence-failed", "; ".join(details))
        if rebooting := [device for device in switched if device.action == "reboot"]:
            work = (rebooting, lambda device: self._switch_on(device, node, "its Action is reboot"))
            threading.Thread(target=_for_each, args=work, name="fence-on", daemon=True).start()

    def _powers_on(self, device: FenceDevice) -> bool:
        """Return whether a device may be switched on after it was switched off, as is assumed without metadata."""
        known = self._metadata(device.agent)
        return known is None or known.powers_on

    def unfence(self, devices: Sequence[FenceDevice], node: str) -> None:
        """Switch on those of this node's own devices that need it, in the background. The result is reported later."""

        def run() -> None:
            problems = _for_each(devices, lambda device: self._unfence_device(device, node))
            failures = (DeviceFailed(device=name, error=error) for name, error in problems.items())
            self._on_result(UnfenceFinished(failure=all_of(*failures)))

        threading.Thread(target=run, name="unfence", daemon=True).start()

    def _unfence_device(self, device: FenceDevice, node: str) -> None:
        # A node need not have the agent of its own power device, so missing metadata is no failure.
        known = self._metadata(device.agent)
        if known is None or not known.needs_unfencing or self._defect(device):
            return
        self._require_quorum()
        try:
            agents.switch_on(device.agent, agent_parameters(device, "on", node), timeout_ms=device.timeout_ms)
            status = agent_parameters(device, "status", node)
            if device.verify and agents.is_off(device.agent, status, timeout_ms=device.timeout_ms):
                raise ClusterError("fence-failed", f"fence agent {device.agent} still reports {node} as cut off")
        except ClusterError as error:
            log.error("fence.not-on", node=node, device=device.name, because=error.message)
            self._note_failure(device, "on-failed", error)
            raise
        log.info("fence.on", node=node, device=device.name, because=_UNFENCED)
        self._last_failure.pop(device.id, None)
        self._note(device, "on", _UNFENCED)

    def _switch_and_record(self, device: FenceDevice, node: str, reason: str, needs_quorum: bool) -> None:
        try:
            self.switch_off(device, node, needs_quorum=needs_quorum)
        except ClusterError as error:
            log.error("fence.failed", node=node, device=device.name, because=error.message)
            self._note_failure(device, "off-failed", error)
            raise
        log.warning("fence.done", node=node, device=device.name, because=reason)
        self._last_failure.pop(device.id, None)
        self._note(device, "off", reason)

    def _note_failure(self, device: FenceDevice, step: FenceStep, error: ClusterError) -> None:
        """Record a failure unless it repeats the last one. A device that is retried must not fill the history."""
        if error.code != "no-quorum" and self._last_failure.get(device.id) != error.message:
            self._last_failure[device.id] = error.message
            self._note(device, step, error.message)

    def _require_usable(self, device: FenceDevice) -> None:
        if defect := self._defect(device):
            raise ClusterError("fence-failed", defect)

    def _require_quorum(self) -> None:
        if not self._holds_quorum():
            raise ClusterError("no-quorum", "this node does not hold quorum, so the device was not switched")

    @staticmethod
    def _still_off(device: FenceDevice, node: str) -> None:
        parameters = agent_parameters(device, "status", node)
        if device.verify and not agents.is_off(device.agent, parameters, timeout_ms=device.timeout_ms):
            raise ClusterError("fence-failed", "it was on again before all devices of its level were off")

    def _switch_on(self, device: FenceDevice, node: str, reason: str) -> None:
        """Undo this node's own power-off. That needs no quorum, since quorum may depend on the fenced node's return."""
        try:
            agents.switch_on(device.agent, agent_parameters(device, "on", node), timeout_ms=device.timeout_ms)
        except ClusterError as error:
            log.error("fence.not-on", node=node, device=device.name, remedy="switch the machine on by hand")
            self._note(device, "on-failed", error.message)
            raise
        log.info("fence.on", node=node, device=device.name, because=reason)
        self._note(device, "on", reason)

    def _note(self, device: FenceDevice, step: FenceStep, because: str) -> None:
        self._record(
            RecordFencing(node=device.node, device=device.name, step=step, because=bounded(because, REASON_LENGTH_MAX))
        )

    def use(self, device: FenceDevice, action: str, node: str, *, timeout_ms: int) -> None:
        """Run a device action for an administrator; see ``ClusterAccess.use_fence_device``. Raises ClusterError."""
        match action:
            case "monitor":
                self._require_usable(device)
                self._check_device(device, node, timeout_ms=timeout_ms)
            case "validate-all":
                wrong = agents.validate(device.agent, agent_parameters(device, action, node), timeout_ms=timeout_ms)
                if wrong:
                    raise ClusterError("fence-parameters", wrong)
            case _:
                raise ClusterError("fence-failed", f"the fence action {action!r} cannot be run by hand")

    @staticmethod
    def _check_device(device: FenceDevice, node: str, *, timeout_ms: int) -> None:
        """Check that the device responds and recognises the machine with the parameters that a power-off would use."""
        end_s = time.monotonic() + timeout_ms / 1000
        agents.check_device(device.agent, agent_parameters(device, "monitor", node), timeout_ms=timeout_ms)
        if "status" not in agents.read_metadata(device.agent).actions:
            return
        left_ms = max(1_000, int((end_s - time.monotonic()) * 1000))
        if agents.is_off(device.agent, agent_parameters(device, "status", node), timeout_ms=left_ms):
            raise ClusterError("fence-says-off", f"fence agent {device.agent} reports that {node} is off")

    def switch_off(self, device: FenceDevice, node: str, *, needs_quorum: bool = True) -> None:
        """Power off through one device and verify the result. Raises ClusterError."""
        self._require_usable(device)
        # Read the agent's metadata in parallel, so that it does not delay the fencing.
        learning = threading.Thread(target=self._metadata, args=(device.agent,), name="fence-metadata", daemon=True)
        learning.start()
        end_s = time.monotonic() + device.timeout_ms / 1000
        agents.switch_off(
            device.agent,
            agent_parameters(device, "off", node),
            timeout_ms=device.timeout_ms,
            verify=device.verify,
            guard=self._require_quorum if needs_quorum else lambda: None,
        )
        learning.join()
        if device.agent in self._known and self._known[device.agent].leaves_running:
            self._wait_until_silent(device, node, end_s)

    def _metadata(self, agent: str) -> fence_agents.AgentMetadata | None:
        """Return an agent's metadata, or None if it cannot be read now."""
        if agent not in self._known:
            with contextlib.suppress(ClusterError):
                self._known[agent] = agents.read_metadata(agent)
        return self._known.get(agent)

    def _wait_until_silent(self, device: FenceDevice, node: str, end_s: float) -> None:
        """Wait until an isolated node has been unreachable long enough to have stopped its resources (rule R3).

        Until then it may still run resources that need neither disks nor network. Raises ClusterError.
        """
        started_s = time.monotonic()
        while True:
            silent_ms, needed_ms = self._silence(device.node)
            waited_ms = (time.monotonic() - started_s) * 1000
            if (waited_ms if silent_ms is None else silent_ms) >= needed_ms:
                return
            if time.monotonic() >= end_s and waited_ms >= 2 * needed_ms:
                raise ClusterError(
                    "fence-failed", f"fence agent {device.agent} does not power off {node}, which is still reachable"
                )
            time.sleep(POLL_INTERVAL_S)


def _for_each(devices: Sequence[FenceDevice], work: Callable[[FenceDevice], None]) -> dict[str, str]:
    """Run ``work`` for all devices at the same time. Returns the errors by device name."""
    problems = {device.name: "an internal error occurred; see the service log" for device in devices}

    def run(device: FenceDevice) -> None:
        try:
            work(device)
        except ClusterError as error:
            problems[device.name] = error.message
        else:
            del problems[device.name]

    threads = [threading.Thread(target=run, args=(device,), name="fence-device", daemon=True) for device in devices]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return problems


def with_suspects(reason: str, config: Config, node: NodeId) -> str:
    """Add the resources that the node was running to a reason for self-fencing that names none."""
    own = (resource for resource in config.resources.values() if config.groups[resource.group].owner == node)
    running = [resource.name for resource in own if resource.state is not ResourceState.OFFLINE]
    if not running or ResourcesLeft.occurs_in(reason):
        return reason
    return WhileRunning(because=reason, resources=tuple(running[:10]), omitted=len(running[10:]))
