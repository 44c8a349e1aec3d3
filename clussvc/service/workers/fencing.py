"""Fencing (STONITH) in the service: self-fencing, the watchdog, and the fence agents run against other nodes."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Sequence

import structlog

from clussvc.core.events import FenceFinished, UnfenceFinished
from clussvc.fencing import agents
from clussvc.fencing.self_fence import SelfFenceMethod, fence_self, parse_methods, problem_of
from clussvc.fencing.watchdog import Watchdog, WatchdogClock, WatchdogFeeder
from clussvc.global_update.updates import FenceStep, RecordFencing
from clussvc.membership.fencing import REASON_LENGTH_MAX, FenceOrder, agent_parameters, level_name
from clussvc.model.config import Config, FenceDevice
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import ResourceState

POLL_INTERVAL_S = 0.05
SELF_FENCE_RETRY_S = 5.0
"""Minimum interval between self-fencing attempts, in case the machine survives the first one."""
_UNFENCED = "the node has unfenced itself"

log = structlog.get_logger()


class FencingManager:
    """Performs the fencing actions of one node."""

    def __init__(
        self,
        entries: tuple[str, ...],
        clock: WatchdogClock,
        on_finished: Callable[[FenceFinished | UnfenceFinished], None],
        silence: Callable[[NodeId], tuple[int | None, int]],
        *,
        holds_quorum: Callable[[], bool],
        record: Callable[[RecordFencing], None],
        defect: Callable[[FenceDevice], str] = lambda _device: "",
    ) -> None:
        """``entries`` is ``self_fence`` from the node configuration file. ``on_finished`` receives the results of fence
        orders.

        ``silence`` returns how many milliseconds a node has been unreachable (None if it was never reachable), and
        after how many it has certainly stopped its resources. ``holds_quorum`` is checked immediately before a device
        powers off, and ``record`` receives every power action. ``defect`` returns why a device must not be run. The
        callbacks are called from any thread.

        Raises ClusterError(``self-fence-bad``).
        """
        self._means = parse_methods(entries)
        self._clock = clock
        self._on_result = on_finished
        self._silence = silence
        self._holds_quorum = holds_quorum
        self._record = record
        self._last_failure: dict[str, str] = {}
        self._defect = defect
        self._known: dict[str, agents.AgentMetadata] = {}
        """The metadata of each agent that has provided it."""
        self._feeder: WatchdogFeeder | None = None
        self._watchdog: tuple[SelfFenceMethod, int] | None = None
        """The armed watchdog and its timeout in seconds, if its driver is reliable."""
        self._lock = threading.Lock()
        self._used_s: float | None = None

    def open(self, timing: Timing) -> tuple[str, ...]:
        """Check every self-fencing method and arm the watchdog. Returns one sentence per problem, with its
        consequence.
        """
        found = []
        for means in self._means:
            problem = self._arm(means) if means.kind == "watchdog" else problem_of(means)
            if problem:
                found.append(f"self-fencing by {means} is not reliable: {problem}")
            else:
                log.info("fence.ready", means=str(means))
        if not self._means:
            log.info("fence.none", because="self_fence is not set in the node configuration file")
        return (*found, *self.timing_problems(timing))

    def _arm(self, means: SelfFenceMethod) -> str:
        try:
            watchdog = Watchdog(means.device, timeout_s=means.timeout_s)
        except ClusterError as error:
            return error.message
        self._feeder = WatchdogFeeder(watchdog, self._clock)
        self._feeder.start()
        log.info("fence.watchdog", device=str(means.device), identity=watchdog.identity, timeout_s=watchdog.timeout_s)
        if not watchdog.can_be_stopped:
            return (
                "its driver cannot be stopped (nowayout), so the machine is reset after every stop of this service "
                "unless the service is started again in time; load the driver without nowayout"
            )
        if not watchdog.supports_magic_close:
            return (
                "its driver stops it when the service dies (no magic close), so it only protects against a hung "
                "service; use another watchdog, such as softdog"
            )
        self._watchdog = means, watchdog.timeout_s
        return ""

    def timing_problems(self, timing: Timing) -> tuple[str, ...]:
        """Return a sentence if the watchdog would fire too late for this timing."""
        if self._watchdog is None:
            return ()
        means, timeout_s = self._watchdog
        beyond_ms = timing.lease_ms + timeout_s * 1_000 - timing.down_after_ms()
        if beyond_ms <= 0:
            return ()
        return (
            f"self-fencing by {means} is not reliable: "
            f"it fires {timeout_s} s after the service and its monitors stall, but the other nodes take over "
            f"after {timing.down_after_ms()} ms, so resources may run twice for up to {beyond_ms} ms; give the "
            "watchdog a shorter timeout, choose a slower timing profile, or use fence devices with FencingRequired=1",
        )

    def feed_watchdog(self, until_ms: int) -> None:
        """Allow the watchdog to be fed until ``until_ms``, because the core is alive."""
        if self._feeder is not None:
            self._feeder.feed_until(until_ms)

    def stop(self, *, disarm: bool) -> None:
        """Stop feeding the watchdog. Pass ``disarm`` only if no resource can be running any more."""
        if self._feeder is None:
            return
        left_s = self._feeder.stop(disarm=disarm)
        self._feeder = None
        if left_s:
            log.critical(
                "fence.watchdog-runs",
                because=f"its driver cannot be stopped (nowayout); it resets this machine in {left_s} s",
                remedy="before then, start the service again or another program that feeds the watchdog",
            )

    # --- Self-fencing -------------------------------------------------------------------------------------------------

    def fence_self(self, reason: str) -> None:
        """Fence this machine by all configured methods, or log a critical error if there is none. Does not block."""
        if not self._means:
            log.critical("fence.not-configured", because=reason, remedy="set self_fence in the node configuration file")
            return
        with self._lock:
            now_s = time.monotonic()
            if self._used_s is not None and now_s - self._used_s < SELF_FENCE_RETRY_S:
                return
            self._used_s = now_s
        log.critical("fence.self", because=reason, means=[str(means) for means in self._means])
        threading.Thread(target=self._run_self_fence, name="fence-self", daemon=True).start()

    def _run_self_fence(self) -> None:
        fence_self(
            self._means,
            expire_watchdog=lambda: self._feeder.expire() if self._feeder is not None else None,
            report=lambda means, outcome: log.critical("fence.used", means=means, outcome=outcome),
        )

    # --- Fencing other nodes ------------------------------------------------------------------------------------------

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
            self._on_result(UnfenceFinished(failure="; ".join(f"{name}: {text}" for name, text in problems.items())))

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
            RecordFencing(node=device.node, device=device.name, step=step, because=because[:REASON_LENGTH_MAX])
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

    def _metadata(self, agent: str) -> agents.AgentMetadata | None:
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
    """Append the names of the resources that ``reason`` mentions by id, or else of those that the node was running."""
    own = [each for each in config.resources.values() if config.groups[each.group].owner == node]
    named = [each.name for each in own if each.id in reason]
    ran = [each.name for each in own if each.state is not ResourceState.OFFLINE]
    names = ", ".join((named or ran)[:10]) + (" and more" if (named or ran)[10:] else "")
    return f"{reason} ({'' if named else 'it ran '}{names})" if names else reason
