"""Performs the core's fencing actions, against other nodes and against this one."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from clussvc.core.actions import (
    FenceNode,
    FenceSelf,
    UnfenceSelf,
)
from clussvc.model.ids import NodeId
from clussvc.model.settings import Timing
from clussvc.monitor.fencing.machine import Machine
from clussvc.service.runtime import Runtime
from clussvc.service.self_fencing.manager import SelfFencing
from clussvc.service.workers.fence_recorder import FenceRecorder
from clussvc.service.workers.fencing import FencingManager, with_suspects
from clussvc.service.workers.health_probe import HealthProber
from clussvc.service.workers.sign_of_life import SignOfLife
from clussvc.setup.node_config import NodeConfig
from clussvc.state.nodes.fence_levels import device_defect


class Fencing:
    """The node's fence devices and self-fencing methods, and the recorder of their results."""

    def __init__(
        self,
        file: NodeConfig,
        runtime: Runtime,
        sign_of_life: SignOfLife,
        health_probe: HealthProber,
        *,
        boot: int,
        timing: Callable[[], Timing],
    ) -> None:
        self._runtime = runtime
        self._sign_of_life = sign_of_life
        self._health_probe = health_probe
        self._timing = timing
        self._recorder = FenceRecorder(lambda note, request: runtime.execute(note, request=request))
        self.self_fencing = SelfFencing(file, boot, Machine(Path("/")), runtime.clock, runtime.execute)
        self.devices = FencingManager(
            runtime.inbox.put,
            self._silence_of,
            holds_quorum=runtime.holds_quorum,
            record=self._recorder.record,
            defect=lambda device: device_defect(runtime.config(), device),
        )

    def stop(self) -> None:
        """Stop the threads. The watchdog is disarmed only if the node holds no resource."""
        self._recorder.stop()
        self.self_fencing.stop(disarm=self._runtime.core.holds_nothing)

    def fence_self(self, action: FenceSelf) -> None:
        """Fence this machine."""
        config = self._runtime.core.config
        reason = with_suspects(action.reason, config, self._runtime.core_view.node) if config else action.reason
        if self.self_fencing.methods:
            # Fencing does not wait for the disk, so the reason survives only a method that takes a moment.
            self._sign_of_life.self_fence_reason = reason
            self._health_probe.record_now()
        self.self_fencing.fence(reason)

    def fence_node(self, action: FenceNode) -> None:
        """Begin to fence another node."""
        self.devices.fence_node(action.order, self._runtime.config().node_name(action.order.devices[0].node))

    def unfence_self(self, action: UnfenceSelf) -> None:
        """Begin to restore this node's access to its disks or network."""
        self.devices.unfence(action.devices, self._runtime.config().node_name(action.devices[0].node))

    def _silence_of(self, node: NodeId) -> tuple[int | None, int]:
        peer = self._runtime.view().peers.get(node)
        silent_ms = peer.silent_ms if peer is not None else None
        return silent_ms, self._timing().down_after_ms()
