"""Whether an NLB host may take part in its cluster: administrator commands, quorum, link state and node state."""

from __future__ import annotations

from typing import assert_never

from clussvc.model.facts.groups.farms import DrainInterrupted, HostDraining
from clussvc.nlb.config.parameters import HostState
from clussvc.nlb.protocol.history import EventRecorder
from clussvc.nlb.protocol.isolation import IsolationDetector
from clussvc.nlb.protocol.local_host import LocalHost
from clussvc.nlb.protocol.messages import Control, HostStatus


class Participation:
    """The conditions for taking part, and the commands start, stop, drainstop, suspend and resume."""

    def __init__(
        self, local: LocalHost, isolation: IsolationDetector, recorder: EventRecorder, *, quorum: bool
    ) -> None:
        self._local = local
        self._isolation = isolation
        self._recorder = recorder
        self.desired = local.parameters.initial
        self.quorum = quorum
        self.link_up = True
        self.resource_suspended = False
        self.running = False
        """Whether the host currently takes part. The convergence machine sets it when the host starts or leaves."""

    def inactive_reason(self) -> str:
        """Return the reason, other than lost heartbeats, why this host must not take part, or an empty string."""
        if self.desired is not HostState.STARTED:
            return f"it is {self.desired.value}"
        if self.resource_suspended:
            return "its resource is suspended, because the node lost its lease"
        if not self.quorum:
            return "the node has no quorum"
        if not self.link_up:
            return "the interface has no link"
        if self._isolation.is_down(self._local.id):
            return "the node is not up in the cluster"
        return ""

    def finish_drainstop(self) -> None:
        """End a drainstop by stopping the host."""
        self.desired, self._local.rule_states.draining = HostState.STOPPED, False

    def apply(self, command: Control) -> HostStatus:
        """Change the desired state as commanded, and return the command's status."""
        state, rule_states, host = self.desired, self._local.rule_states, self._local.id
        if state is HostState.SUSPENDED and command is not Control.RESUME:
            return HostStatus.ALREADY if command is Control.SUSPEND else HostStatus.SUSPENDED
        match command:
            case Control.START:
                if state is HostState.STARTED and not rule_states.draining:
                    return HostStatus.ALREADY
                self.desired = HostState.STARTED
            case Control.STOP:
                if state is HostState.STOPPED:
                    return HostStatus.ALREADY
                self.desired = HostState.STOPPED
            case Control.DRAINSTOP:
                return self._begin_drainstop()
            case Control.SUSPEND:
                self.desired = HostState.SUSPENDED
            case Control.RESUME:
                if state is not HostState.SUSPENDED:
                    return HostStatus.ALREADY
                self.desired = HostState.STOPPED
            case _:
                assert_never(command)
        if not rule_states.draining:
            return HostStatus.OK
        rule_states.draining = False
        self._recorder.log_event(45, DrainInterrupted(host=host, command=command.value))
        return HostStatus.DRAIN_STOP

    def _begin_drainstop(self) -> HostStatus:
        if self.desired is HostState.STOPPED:
            return HostStatus.STOPPED
        if self._local.rule_states.draining:
            return HostStatus.ALREADY
        self._recorder.log_event(44, HostDraining(host=self._local.id))
        self._local.rule_states.draining = True
        if not self.running:
            self.finish_drainstop()
        return HostStatus.OK
