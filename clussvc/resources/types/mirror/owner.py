"""The owner of a mirrored disk: promotes the local device, keeps the in-sync set, verifies, and reports progress."""

from __future__ import annotations

import shlex
import time
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.replicas import mirrors
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.suggestions import command
from clussvc.plugin.types.base import Copies, Resource, text_property
from clussvc.resources.types.mirror.local_mirror import LocalMirror
from clussvc.resources.types.mirror.rules import (
    BOTH_BLANK,
    Disk,
    DrbdState,
    Link,
    Promote,
    Refuse,
    Step,
    Wait,
    owner_step,
    promotion,
)
from clussvc.resources.types.mirror.status import read_state
from clussvc.resources.types.mirror.values import Verification

REPORT_EVERY_S: Final = 5.0
"""Each report of progress is an entry in the Raft log."""
WAIT_POLL_MS: Final = 500
WAIT_WARNING: Final = "mirror-wait"
DIFFERENCE_WARNING: Final = "mirror-differs"
NO_LIMIT_MS: Final = 2**31


class MirrorOwner:
    """One run of a Mirrored Disk."""

    def __init__(self, resource: Resource, mirror: LocalMirror) -> None:
        self._resource, self._mirror = resource, mirror
        self._copies: Copies | None = None
        """The set and the term; None while the outcome of a proposal is unknown."""
        self.mounted = False
        self.size_bytes = 0
        self._failed = False
        self._verifying = ""
        """The request for which DRBD is comparing the disks."""
        self._repaired: dict[str, int] = {}
        """The request whose differences are being copied, with their size."""
        self._resync_bytes = 0
        self._peer = ""
        self._in_sync_at_ms = 0
        self._reported: tuple[object, object] = (None, None)
        self._reported_at_s = 0.0

    # --- Promotion ----------------------------------------------------------------------------------------------------

    def promote(self) -> None:
        """Make the local device primary if this node has all acknowledged writes. Raises ClusterError."""
        resource, mirror = self._resource, self._mirror
        self._copies = resource.tell_copies(None)
        while True:
            with mirror.lock:
                decision = self._decide()
                if isinstance(decision, Promote):
                    resource.clear_warning(WAIT_WARNING)
                    self._promote(decision)
                    return
            force = command("resource", "promote", resource.name, resource.node_name)
            if decision == BOTH_BLANK:
                unset = shlex.join(["cluster", "resource", "unset", resource.name, "Signature"])
                raise ClusterError(
                    "no-file-system",
                    "both disks are blank, but the property Signature names a file system. Correct the replica's "
                    f"Disks, or start with an empty file system: {unset}",
                )
            if isinstance(decision, Refuse):
                raise ClusterError(
                    "not-in-step",
                    f"the disk of {resource.node_name} {decision.reason}. Bring back the node that has the data, or "
                    f"accept their loss with: {force}",
                )
            self._wait(decision, force)

    def _decide(self) -> Promote | Wait | Refuse:
        copies, state = self._copies, read_state(self._mirror.device)
        assert copies is not None
        return promotion(
            state or DrbdState(disk=Disk.MISSING),
            node=self._resource.node_name,
            in_sync=copies.nodes,
            trust=self._mirror.trust,
            forced=copies.history.forced,
            is_new=not text_property(self._resource, "Signature"),
            starts_zeroed=self._mirror.is_volume,
        )

    def _wait(self, decision: Wait, force: str) -> None:
        """Wait until the decision changes, or an administrator chooses a node."""
        resource, mirror = self._resource, self._mirror
        if text_property(resource, "Signature"):
            text = f"{decision.reason}. Start the other node, or use this disk as it is with: {force}"
        else:
            text = f"{decision.reason}. Both replicas must be online and reach TCP port {mirror.device.port}"
        warn_at_s = time.monotonic() + REPORT_EVERY_S

        def changed() -> bool:
            if time.monotonic() > warn_at_s:
                resource.raise_warning(WAIT_WARNING, text)
            return not mirror.runs or bool(mirror.view and mirror.view.in_sync) or self._decide() != decision

        resource.wait_until(changed, limit_ms=NO_LIMIT_MS, every_ms=WAIT_POLL_MS)
        if not mirror.runs:
            raise ClusterError("no-copy", f"the replica on {resource.node_name} has stopped")
        self._copies = resource.tell_copies(None)

    def _promote(self, decision: Promote) -> None:
        mirror, node = self._mirror, self._resource.node_name
        assert self._copies is not None
        if decision.alone:
            mirror.device.disconnect()
            self._propose({node})
            mirror.note_alone(is_alone=True)
        if decision.skip_sync:
            mirror.device.skip_first_sync()
        mirror.owner = self
        mirror.device.promote(alone=decision.alone, force=decision.force)
        if not self._copies.nodes:
            # Nothing has been written yet. Had this come first, a crash could leave a blank disk alone in the set.
            self._propose({node})

    def _propose(self, nodes: set[str]) -> None:
        assert self._copies is not None
        term, self._copies = self._copies.term, None
        self._copies = self._resource.tell_copies(nodes, term=term)

    # --- Steps in the mirror's thread ---------------------------------------------------------------------------------

    @property
    def news(self) -> object:
        """A value that changes when a step may be due."""
        return self.mounted, self._resource.properties.latest("Verify")

    def step(self, state: DrbdState) -> bool:
        """Perform the next step, and return whether there was one."""
        resource, mirror, copies = self._resource, self._mirror, self._copies
        if self._failed or resource.lease_overdue_ms or (not state.primary and state.disk is not Disk.MISSING):
            return False
        peer = mirror.peer_name
        peer_in_set = None if copies is None else bool(copies.nodes - {resource.node_name})
        self.size_bytes = state.size_bytes
        if state.mirrored or peer_in_set is False:
            mirror.note_alone(is_alone=not state.mirrored)
        match owner_step(state, peer_in_set=peer_in_set, peer_available=bool(peer), mounted=self.mounted):
            case Step.FAIL:
                self._failed = True
                resource.failed(mirror.fail())
            case Step.DISCONNECT:
                mirror.device.disconnect()
            case Step.READ_SET:
                self._copies = resource.tell_copies(None)
            case Step.REMOVE_PEER:
                self._propose({resource.node_name})
            case Step.ADD_PEER:
                self._propose({resource.node_name, peer})
            case Step.RESUME:
                mirror.device.resume()
            case Step.CONNECT:
                self._report(state, in_sync=False)
                mirror.device.connect()
                return False  # A refused connection is not retried at once.
            case _:
                self._report(state, in_sync=bool(peer_in_set))
                return self._verify(state, in_sync=bool(peer_in_set))
        self._verifying = ""
        return True

    def _verify(self, state: DrbdState, *, in_sync: bool) -> bool:
        """Start a requested comparison, or record its result. An interrupted one starts again."""
        properties = self._resource.properties
        wanted = Verification.of({"Verify": properties.latest("Verify"), "Verified": properties.get("Verified")})
        if not in_sync or state.verifying or not self.mounted:
            return False
        if wanted.pending and wanted.request in self._repaired:
            properties["Verified"] = f"{wanted.request} {self._repaired[wanted.request]}"
        elif wanted.pending and self._verifying != wanted.request:
            self._mirror.device.verify()
            self._verifying = wanted.request
            return True
        elif wanted.pending and wanted.repairs and state.out_of_sync_bytes:
            self._repaired = {wanted.request: state.out_of_sync_bytes}
            self._mirror.device.disconnect()  # The resynchronisation that follows copies those blocks.
            return True
        elif wanted.pending:
            properties["Verified"] = f"{wanted.request} {state.out_of_sync_bytes}"
        if state.out_of_sync_bytes:
            repair = shlex.join(["cluster", "mirror", "verify", self._resource.group_name, "--repair"])
            text = mirrors.DisksDiffer(differing_bytes=state.out_of_sync_bytes, command=repair)
            self._resource.raise_warning(DIFFERENCE_WARNING, text)
        else:
            self._resource.clear_warning(DIFFERENCE_WARNING)
        return False

    def _report(self, state: DrbdState, *, in_sync: bool) -> None:
        """Report both disks. The promotion score is the number of bytes that are up to date."""
        now_ms, node = int(time.time() * 1000), self._resource.node_name
        self._peer = self._mirror.peer_name or self._peer
        self._in_sync_at_ms = now_ms if in_sync else self._in_sync_at_ms
        phase = in_sync, state.link is Link.CONNECTED, state.resyncing, state.verifying, state.size_bytes, self._peer
        words = self._describe_peer(state, in_sync=in_sync)
        is_due = time.monotonic() - self._reported_at_s >= REPORT_EVERY_S
        if phase == self._reported[0] and (words == self._reported[1] or not is_due):
            return
        self._reported, self._reported_at_s = (phase, words), time.monotonic()
        size = state.size_bytes
        statuses = [ReplicaStatus(node=node, fitness=size, until_ms=now_ms, words=mirrors.Mounted())]
        if self._peer:
            current = size if in_sync else size - state.out_of_sync_bytes
            statuses.append(ReplicaStatus(node=self._peer, fitness=current, until_ms=self._in_sync_at_ms, words=words))
        self._resource.tell_standings(statuses)

    def _describe_peer(self, state: DrbdState, *, in_sync: bool) -> str:
        """Return words that follow "the replica on NODE"."""
        left, device = state.out_of_sync_bytes, self._mirror.device
        self._resync_bytes = max(self._resync_bytes, left) if state.resyncing else 0
        if state.verifying:
            return mirrors.Verifying(percent=device.verified_percent() or 0)
        if in_sync:
            return mirrors.InSync()
        if state.resyncing:
            percent = 100 - 100 * left // self._resync_bytes if self._resync_bytes else 0
            return mirrors.Resynchronising(percent=percent, left_bytes=mirrors.rounded_size(left))
        if state.link is Link.CONNECTED:
            return mirrors.DiskLost() if state.peer_disk is Disk.MISSING else mirrors.AwaitsResync()
        lacking_bytes = mirrors.rounded_size(left)
        return mirrors.NotConnected(address=device.peer_address, port=device.port, lacking_bytes=lacking_bytes)
