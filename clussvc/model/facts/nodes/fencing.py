"""Why a node is fenced, why that failed, and the events of fencing."""

from __future__ import annotations

from clussvc.model.facts.changes.audit import Attributed
from clussvc.model.facts.fact import Fact, Output, Text
from clussvc.model.facts.nodes.down import ConfirmedDown, HeartbeatTimeout, Silence
from clussvc.model.service_log.lines import format_duration, format_remaining


class UnreachableBeforeFence(HeartbeatTimeout, code="unreachable-before-fence"):
    """The node is fenced because its heartbeats have stopped."""

    def wording(self) -> str:
        doubt = ", and it may have failed earlier" if self.may_have_begun_earlier else ""
        return f"no heartbeat had arrived from it for {format_duration(self.silent_ms)}{doubt}"


class ResourcesNotTerminated(Silence, code="resources-not-terminated"):
    """The node is fenced because it does not manage to stop its resources."""

    def wording(self) -> str:
        return f"it had not terminated its resources after {format_duration(self.silent_ms)}"


class CleanupStuck(Silence, code="cleanup-stuck"):
    """The node is fenced because its restarted service does not manage to stop the leftover resources."""

    may_have_begun_earlier: bool = True

    def wording(self) -> str:
        return f"its service had not cleaned up {format_duration(self.silent_ms)} after its start"


class PoweredOff(Fact, code="powered-off"):
    """A fence device has powered the node off."""

    device: str
    because: Text

    def wording(self) -> str:
        return f"fence device {self.device} powered it off because {self.because}"


class PoweredOffByHand(Fact, code="powered-off-by-hand"):
    """A fence device has powered the node off at an administrator's request."""

    device: str

    def wording(self) -> str:
        return f"fence device {self.device} powered it off at an administrator's request"


class PoweredOffInTie(Fact, code="powered-off-in-tie"):
    """A fence device has powered the node off, so that the other one of two nodes can continue."""

    device: str

    def wording(self) -> str:
        return f"fence device {self.device} powered it off to break a tie"


class ConfirmedDownInTie(ConfirmedDown, code="confirmed-down-in-tie"):
    """An administrator has confirmed that the other one of two nodes is powered off."""

    def wording(self) -> str:
        return "an administrator confirmed that it is down"


class BreakingTie(Fact, code="breaking-tie"):
    """The node is fenced because it is unreachable and fencing is the tie-breaker."""

    def wording(self) -> str:
        return "it is unreachable, and fencing breaks the tie"


class FenceRequested(Attributed, code="fence-requested"):
    """An administrator has requested that the node be fenced."""

    def wording(self) -> str:
        return f"{self.who} requested it"


# --- Failures ---------------------------------------------------------------------------------------------------------


class DeviceFailed(Fact, code="fence-device-failed"):
    """A fence device has failed."""

    device: str
    error: Output

    def wording(self) -> str:
        return f"{self.device}: {self.error}"


class DeviceDisabled(Fact, code="fence-device-is-disabled"):
    """A fence device was not used because it is disabled."""

    device: str

    def wording(self) -> str:
        return f"{self.device} is disabled (Enabled=0)"


class StillSendsHeartbeats(Fact, code="still-sends-heartbeats"):
    """A fence device reported a node as off, but the node is still running."""

    device: str
    node: str

    def wording(self) -> str:
        return f"{self.device} reported {self.node} as off, but {self.node} is still sending heartbeats"


class NoFenceDevice(Fact, code="no-fence-device"):
    """The node has no fence device that can be used."""

    def wording(self) -> str:
        return "it has no usable fence device"


class NoVerifiedDevice(Fact, code="no-verified-fence-device"):
    """The node has no fence device that may break a tie."""

    def wording(self) -> str:
        return "it has no enabled fence device with Verify=1"


class FenceInProgress(Fact, code="fence-in-progress"):
    """A node cannot rejoin while a fence device is powering it off."""

    device: str

    def wording(self) -> str:
        return f"fence device {self.device} is still powering it off"


class NotUnfenced(Fact, code="not-unfenced"):
    """A node could not restore its own access to a fabric, and is given no groups."""

    node: str

    def wording(self) -> str:
        return f"{self.node} could not be unfenced"


class RunsNoResources(Fact, code="runs-no-resources"):
    """The node has reported that it runs no resources, so it need not be fenced."""

    def wording(self) -> str:
        return "it has reported that it runs no resources"


# --- Ties between two nodes -------------------------------------------------------------------------------------------


class TieFenceDue(Fact, code="tie-fence-due"):
    """One of two nodes is unreachable, and the other is about to fence it."""

    peer: str
    due_ms: int

    def wording(self) -> str:
        return f"{self.peer} is unreachable and will be fenced in {format_remaining(self.due_ms)}"


class TieFenceRunning(Fact, code="tie-fence-running"):
    """One of two nodes is unreachable, and the other is fencing it."""

    peer: str
    device: str

    def wording(self) -> str:
        return f"{self.peer} is unreachable, and fence device {self.device} is powering it off"


class TieFenceFailed(Fact, code="tie-fence-failed"):
    """One of two nodes is unreachable, and the other could not fence it."""

    peer: str
    failure: Text

    def wording(self) -> str:
        return f"{self.peer} is unreachable and could not be fenced: {self.failure}"


class TieUnbroken(Fact, code="tie-unbroken"):
    """A tie lasts until fencing succeeds or an administrator confirms that the other node is down."""

    peer: str
    cause: Text

    def wording(self) -> str:
        return (
            f"{self.cause}. Fencing is retried. To continue sooner, power {self.peer} off yourself and run 'cluster "
            f"node confirm-down {self.peer} --force' on this node"
        )


class PeerExited(Fact, code="peer-exited"):
    """The cluster service of the other one of two nodes has exited."""

    def wording(self) -> str:
        return "its service has exited"


class PeerStopped(Fact, code="peer-stopped"):
    """The cluster service of the other one of two nodes was stopped."""

    def wording(self) -> str:
        return "its service was stopped"


# --- Events -----------------------------------------------------------------------------------------------------------


class FenceDeviceCreated(Fact, code="fence.created"):
    """A fence device was created."""

    device: str
    agent: str
    node: str

    def wording(self) -> str:
        return f"Fence device {self.device} was created: {self.agent} can power off node {self.node}."


class FenceDeviceDeleted(Fact, code="fence.deleted"):
    """A fence device was deleted."""

    device: str
    node: str

    def wording(self) -> str:
        return f"Fence device {self.device} of node {self.node} was deleted."


class FenceStepTaken(Fact):
    """One step of a fence device."""

    device: str
    node: str
    because: Text


class SwitchOffRequested(FenceStepTaken, code="fence.requested"):
    """An administrator is about to fence a node."""

    def wording(self) -> str:
        return f"Fence device {self.device} is about to switch off node {self.node}: {self.because}."


class SwitchedOff(FenceStepTaken, code="fence.switched-off"):
    """A fence device has powered a node off."""

    def wording(self) -> str:
        return f"Fence device {self.device} switched off node {self.node}: {self.because}."


class SwitchedOn(FenceStepTaken, code="fence.switched-on"):
    """A fence device has powered a node on."""

    def wording(self) -> str:
        return f"Fence device {self.device} switched on node {self.node}: {self.because}."


class SwitchOffFailed(FenceStepTaken, code="fence.switch-failed"):
    """A fence device did not confirm that a node is off."""

    def wording(self) -> str:
        return f"Fence device {self.device} did not confirm that it switched off node {self.node}: {self.because}."


class SwitchOnFailed(FenceStepTaken, code="fence.switch-failed.on"):
    """A fence device could not power a node on again."""

    def wording(self) -> str:
        return f"Fence device {self.device} failed to switch on node {self.node}: {self.because}."


class NodeWasFenced(Fact, code="node.fenced"):
    """A node that was already down has been fenced."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} was fenced: {self.because}."


class FencingCancelled(Fact, code="node.fencing-cancelled"):
    """A node that is down no longer needs to be fenced."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} will not be fenced: {self.because}."


class NodeNotFenced(Fact, code="node.fencing-failed"):
    """No fence device could power a node off. The attempts continue."""

    node: str
    because: Text

    def wording(self) -> str:
        return f"Node {self.node} could not be fenced: {self.because}."


class SelfFencingSet(Fact, code="cluster.self-fencing"):
    """Self-fencing was turned on or off."""

    method: str
    """Empty if it was turned off."""

    def wording(self) -> str:
        return (
            f"Self-fencing was turned on, with the method {self.method}."
            if self.method
            else "Self-fencing was turned off."
        )
