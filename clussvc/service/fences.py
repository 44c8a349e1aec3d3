"""All fencing of one node, wired: its own means, its watchdog, and the agents that it runs against others."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Callable, Sequence

import structlog

from clussvc.events import FenceEnded
from clussvc.fencing import agents
from clussvc.fencing.means import Means, parse_means, problem_of, use_means
from clussvc.fencing.watchdog import Clock, Watchdog, WatchdogFeeder
from clussvc.global_update.update import FenceStep, NoteFencing
from clussvc.membership.fencing import WHY_LENGTH_MAX, FenceOrder, level_name, parameters_of
from clussvc.model.config import Config, FenceDevice
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.model.states import ResourceState

LOOK_S = 0.05
AGAIN_S = 5.0
"""A node that still lives so long after it used its means may use them again."""

log = structlog.get_logger()


class Fences:
    """What can switch machines off, for the assembly."""

    def __init__(
        self,
        entries: tuple[str, ...],
        clock: Clock,
        ended: Callable[[FenceEnded], None],
        silence: Callable[[NodeId], tuple[int | None, int]],
        *,
        holds_quorum: Callable[[], bool],
        record: Callable[[NoteFencing], None],
    ) -> None:
        """``entries`` is ``self_fence`` of the node file; ``ended`` takes the results of orders, from any thread.
        ``silence``: for how many milliseconds a node has not been heard (None: it never was), and after how many it has
        let go of everything. ``holds_quorum`` is checked immediately before a device switches off, and ``record``
        is given every switch; both are called from any thread.

        Raises ClusterError(``self-fence-bad``).
        """
        self._means = parse_means(entries)
        self._clock = clock
        self._ended = ended
        self._silence = silence
        self._holds_quorum = holds_quorum
        self._record = record
        self._last_failure: dict[str, str] = {}
        self._leaves_running: dict[str, bool] = {}
        """What is known of agents: whether they only cut machines off."""
        self._feeder: WatchdogFeeder | None = None
        self._lock = threading.Lock()
        self._used_s: float | None = None

    def open(self, timing: Timing) -> tuple[str, ...]:
        """Look at every means and arm the watchdog; what does not work, and what that means, in sentences."""
        found = []
        for means in self._means:
            problem = self._arm(means, timing) if means.kind == "watchdog" else problem_of(means)
            if problem:
                found.append(f"self-fencing by {means} is not to be relied on: {problem}")
            else:
                log.info("fence.ready", means=str(means))
        if not self._means:
            log.info("fence.none", because="self_fence in the node file names no means")
        return tuple(found)

    def _arm(self, means: Means, timing: Timing) -> str:
        try:
            watchdog = Watchdog(means.device, timeout_s=means.timeout_s)
        except ClusterError as error:
            return error.message
        self._feeder = WatchdogFeeder(watchdog, self._clock)
        self._feeder.start()
        log.info("fence.watchdog", device=str(means.device), identity=watchdog.identity, timeout_s=watchdog.timeout_s)
        if not watchdog.can_be_stopped:
            return (
                "its driver does not let it be stopped (nowayout), so the machine is reset after every stop of this"
                " service, unless the service is started again in time; load the driver without nowayout"
            )
        if not watchdog.outlives_its_feeder:
            return (
                "its driver stops it when the service dies (it knows no magic close), so it guards only against a"
                " service that hangs; use another watchdog, such as that of softdog"
            )
        beyond_ms = timing.lease_ms + watchdog.timeout_s * 1_000 - timing.down_after_ms()
        if beyond_ms <= 0:
            return ""
        return (
            f"it goes off {watchdog.timeout_s} s after the service and its monitors stood still, and the others take"
            f" over after {timing.down_after_ms()} ms of silence, so resources may run twice for up to {beyond_ms} ms;"
            " give the watchdog a shorter time-out, choose a slower timing profile, or use fence devices with"
            " FencingRequired=1"
        )

    def vouch(self, until_ms: int) -> None:
        """The core lives."""
        if self._feeder is not None:
            self._feeder.vouch(until_ms)

    def stop(self, *, disarm: bool) -> None:
        """The service ends; ``disarm`` if nothing is left that could run."""
        if self._feeder is None:
            return
        left_s = self._feeder.stop(disarm=disarm)
        self._feeder = None
        if left_s:
            log.critical(
                "fence.watchdog-runs",
                because=f"its driver does not let it be stopped (nowayout); it resets this machine in {left_s} s",
                remedy="start the service again before, or another program that feeds the watchdog",
            )

    # --- this machine -----------------------------------------------------------------------------------------------

    def fence_self(self, why: str) -> None:
        """End this machine by all means; without one, say loudly that nothing was done. Returns at once."""
        if not self._means:
            log.critical("fence.not-configured", because=why, remedy="set self_fence in the node file")
            return
        with self._lock:
            now_s = time.monotonic()
            if self._used_s is not None and now_s - self._used_s < AGAIN_S:
                return
            self._used_s = now_s
        log.critical("fence.self", because=why, means=[str(means) for means in self._means])
        threading.Thread(target=self._use, name="fence-self", daemon=True).start()

    def _use(self) -> None:
        use_means(
            self._means,
            expire_watchdog=lambda: self._feeder.expire() if self._feeder is not None else None,
            told=lambda means, outcome: log.critical("fence.used", means=means, outcome=outcome),
        )

    # --- other machines ---------------------------------------------------------------------------------------------

    def fence_node(self, order: FenceOrder, node: str) -> None:
        """Carry out an order; its result is told later."""
        log.warning("fence.begins", node=node, device=level_name(order.devices), because=order.why)
        threading.Thread(target=self._carry_out, args=(order, node), name=f"fence-{node}", daemon=True).start()

    def _carry_out(self, order: FenceOrder, node: str) -> None:
        try:
            self.switch_level_off(order.devices, node, order.why)
        except ClusterError as error:
            self._ended(FenceEnded(ticket=order.ticket, off=False, detail=error.message))
            return
        self._ended(FenceEnded(ticket=order.ticket, off=True, detail=""))

    def switch_level_off(self, devices: Sequence[FenceDevice], node: str, why: str) -> None:
        """Switch all devices of a level off together; those with Action=reboot are switched on again afterwards.

        Raises ClusterError unless all were off at the same time. Those that did switch are then switched on again.
        """
        problems = _for_each(devices, lambda device: self._switch_and_record(device, node, why))
        switched = [device for device in devices if device.name not in problems]
        if not problems and len(devices) > 1:
            # One feed may have come back before the last one went off, and then the machine never lost power.
            problems = _for_each(devices, lambda device: self._still_off(device, node))
        if problems:
            stuck = _for_each(switched, lambda device: self._switch_on(device, node, "its level has failed"))
            said = [text if len(devices) == 1 else f"{name}: {text}" for name, text in problems.items()]
            for device in switched:
                end = "could not be switched on again" if device.name in stuck else "on again"
                said.append(f"{device.name} was switched off, and {end}")
            raise ClusterError("fence-failed", "; ".join(said))
        if rebooting := [device for device in devices if device.action == "reboot"]:
            work = (rebooting, lambda device: self._switch_on(device, node, "its Action is reboot"))
            threading.Thread(target=_for_each, args=work, name="fence-on", daemon=True).start()

    def _switch_and_record(self, device: FenceDevice, node: str, why: str) -> None:
        try:
            self.switch_off(device, node)
        except ClusterError as error:
            log.error("fence.failed", node=node, device=device.name, because=error.message)
            # Required fencing is retried for ever, and a broken device must not fill the history.
            if error.code != "no-quorum" and self._last_failure.get(device.id) != error.message:
                self._last_failure[device.id] = error.message
                self._note(device, "off-failed", error.message)
            raise
        log.warning("fence.done", node=node, device=device.name, because=why)
        self._last_failure.pop(device.id, None)
        self._note(device, "off", why)

    def _require_quorum(self) -> None:
        if not self._holds_quorum():
            raise ClusterError("no-quorum", "this node does not hold quorum, so the device was not switched")

    @staticmethod
    def _still_off(device: FenceDevice, node: str) -> None:
        parameters = parameters_of(device, "status", node)
        if device.verify and not agents.is_off(device.agent, parameters, timeout_ms=device.timeout_ms):
            raise ClusterError("fence-failed", "it was on again before all devices of its level were off")

    def _switch_on(self, device: FenceDevice, node: str, why: str) -> None:
        """Undo this node's own switch. That needs no quorum, which may depend on the fenced node coming back."""
        try:
            agents.switch_on(device.agent, parameters_of(device, "on", node), timeout_ms=device.timeout_ms)
        except ClusterError as error:
            log.error("fence.not-on", node=node, device=device.name, remedy="switch the machine on by hand")
            self._note(device, "on-failed", error.message)
            raise
        log.info("fence.on", node=node, device=device.name, because=why)
        self._note(device, "on", why)

    def _note(self, device: FenceDevice, step: FenceStep, because: str) -> None:
        self._record(NoteFencing(node=device.node, device=device.name, step=step, because=because[:WHY_LENGTH_MAX]))

    def use(self, device: FenceDevice, action: str, node: str, *, timeout_ms: int) -> None:
        """What administrators ask for; see ports.ClusterAccess. Raises ClusterError."""
        match action:
            case "monitor":
                self._ask(device, node, timeout_ms=timeout_ms)
            case "validate-all":
                wrong = agents.validate(device.agent, parameters_of(device, action, node), timeout_ms=timeout_ms)
                if wrong:
                    raise ClusterError("fence-parameters", wrong)
            case _:
                raise ClusterError("fence-failed", f"fence devices are not asked for {action!r} by hand")

    @staticmethod
    def _ask(device: FenceDevice, node: str, *, timeout_ms: int) -> None:
        """See whether the device answers, and knows the machine by the parameters with which it would switch it off."""
        end_s = time.monotonic() + timeout_ms / 1000
        agents.ask_monitor(device.agent, parameters_of(device, "monitor", node), timeout_ms=timeout_ms)
        if "status" not in agents.read_metadata(device.agent).actions:
            return
        left_ms = max(1_000, int((end_s - time.monotonic()) * 1000))
        if agents.is_off(device.agent, parameters_of(device, "status", node), timeout_ms=left_ms):
            raise ClusterError("fence-says-off", f"fence agent {device.agent} says that {node} is off")

    def switch_off(self, device: FenceDevice, node: str) -> None:
        """Have the device do it, and see that it was done. Raises ClusterError."""
        # Its metadata are read meanwhile, so that nobody waits for them.
        learning = threading.Thread(target=self._learn, args=(device.agent,), name="fence-metadata", daemon=True)
        if device.agent not in self._leaves_running:
            learning.start()
        end_s = time.monotonic() + device.timeout_ms / 1000
        agents.switch_off(
            device.agent,
            parameters_of(device, "off", node),
            timeout_ms=device.timeout_ms,
            verify=device.verify,
            guard=self._require_quorum,
        )
        if learning.ident is not None:
            learning.join()
        if self._leaves_running[device.agent]:
            self._outlast(device, node, end_s)

    def _learn(self, agent: str) -> None:
        """Whether an agent leaves a machine running. One that does not tell is for switching off."""
        found = False
        with contextlib.suppress(ClusterError):
            found = agents.read_metadata(agent).leaves_running
        self._leaves_running[agent] = found

    def _outlast(self, device: FenceDevice, node: str, end_s: float) -> None:
        """A machine that was only cut off may run what needs neither disks nor network, until it has let go by itself:
        wait until it has been silent for as long as that takes (rule R3). Raises ClusterError."""
        begun_s = time.monotonic()
        while True:
            silent_ms, needed_ms = self._silence(device.node)
            waited_ms = (time.monotonic() - begun_s) * 1000
            if (waited_ms if silent_ms is None else silent_ms) >= needed_ms:
                return
            if time.monotonic() >= end_s and waited_ms >= 2 * needed_ms:
                raise ClusterError(
                    "fence-failed", f"fence agent {device.agent} does not end {node}, which is still heard"
                )
            time.sleep(LOOK_S)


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


def with_suspects(why: str, config: Config, node: NodeId) -> str:
    """With the names of the resources that it speaks of, or else of what the node ran."""
    own = [each for each in config.resources.values() if config.groups[each.group].owner == node]
    named = [each.name for each in own if each.id in why]
    ran = [each.name for each in own if each.state is not ResourceState.OFFLINE]
    names = ", ".join((named or ran)[:10]) + (" and more" if (named or ran)[10:] else "")
    return f"{why} ({'' if named else 'it ran '}{names})" if names else why
