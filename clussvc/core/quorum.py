"""Quorum in the core: whether this node has quorum or has lost it, and its use of the quorum disk and the witness.

After a loss of quorum, the node stops all its resources.
"""

from __future__ import annotations

from dataclasses import replace

from clussvc.core.actions import ReleaseQuorumDisk, SeekQuorumDisk, UseQuorum, UseWitnessDecision, WatchWitness
from clussvc.core.context import NodeContext
from clussvc.model.config import Config
from clussvc.model.facts.nodes.devices import DiskRewrittenByOwner
from clussvc.model.facts.nodes.quorum import DiskNoLongerOwned, DiskOwned, DiskWasRewritten, WitnessLost, WitnessReached
from clussvc.model.facts.nodes.releasing import DiskHasRival, DiskOwnerSilent, DiskYielded, OwnDiskLost, VotesMissing
from clussvc.model.ids import NodeId
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Severity
from clussvc.model.settings import Timing, base_timing, disk_timing
from clussvc.model.states import NodePhase
from clussvc.model.voting.witness import Witness, WitnessTie
from clussvc.quorum.departure import rests_on_stopping_nodes, staying_nodes
from clussvc.quorum.device_access import QuorumAccess
from clussvc.quorum.disk.arbitration import DEMANDS_DISK
from clussvc.quorum.disk.layout import PREVIOUS_BOOT_WRITE_MS
from clussvc.quorum.disk.messages import (
    DiskChecked,
    DiskLeaseRenewed,
    DiskLost,
    DiskPathsChecked,
    DiskRewritten,
    YieldDisk,
)
from clussvc.quorum.disk.owner import RESET_INDEX_JUMP
from clussvc.quorum.disk_ownership import DiskOwnership
from clussvc.quorum.lease import QuorumLease
from clussvc.quorum.membership.failure_quorum import FailureQuorum
from clussvc.quorum.membership.links.matrix import LinkMatrix
from clussvc.quorum.membership.links.working_set import Durations
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.witness import WitnessAnswered, WitnessClient
from clussvc.state.nodes.majority import votes_needed
from clussvc.state.nodes.non_voters import may_own_quorum_disk
from clussvc.state.updates import ReportNodeFault

_NOT_SEEKING = SeekQuorumDisk(wanted=False, client_networks=1)
"""The request that a newly opened quorum disk log assumes: do not acquire the disk."""


class QuorumState:
    """This node's quorum lease, and the quorum disk or witness that it may depend on."""

    def __init__(self, context: NodeContext, settings: Quorum) -> None:
        self._context = context
        self.settings = settings
        """The quorum settings of the replicated log that this node currently uses."""
        self.lease = QuorumLease(
            context.node,
            settings,
            suspect_ms=self._suspect_ms(context.timing),
            drift_ppm=context.timing.drift_ppm,
            now_ms=context.now_ms,
        )
        self._seeking = _NOT_SEEKING
        """The last SeekQuorumDisk action given to the quorum disk log."""
        self._loses_tie = False
        """Whether this owner of the quorum disk is cut off from a half that is preferred to its own."""
        self._unfit_owners: Durations[NodeId] = Durations()
        self._owned_from_ms = 0
        self._was_unfit = False
        """Whether this node had to yield the disk because of its links, and has had no round trip since."""
        self.access = QuorumAccess(context.node)
        self.witness = WitnessClient(context.node, context.now_ms)
        self._watched_witness: Witness | None = None
        self.witness_problem: str | None = None
        """Why this node cannot use the witness; empty if it can; None if that has not been checked."""

    # --- the quorum lease (rule R2 in docs/safety.md) -----------------------------------------------------------------

    def until_ms(self, now_ms: int | None = None) -> int:
        """Return until when this node has quorum without further heartbeats, as of ``now_ms`` (default: now)."""
        context = self._context
        at_ms = context.now_ms if now_ms is None else now_ms
        until_ms = self.lease.until_ms(context.table, context.voters, at_ms)
        if self.witness.decision is None:
            return until_ms
        return max(until_ms, self.lease.until_ms(context.table, self.voter_sets[-1], at_ms))

    @property
    def voter_sets(self) -> tuple[frozenset[NodeId], ...]:
        """The sets of which any majority gives quorum. All such majorities overlap (docs/decisions/tie-breakers.md)."""
        return self.witness.voter_sets(self._context.config, self._context.voters)

    def votes_held(self, now_ms: int) -> int:
        """Return the number of votes that this node has. A quorum disk counts as the only vote."""
        if self.disk is not None:
            return int(self.until_ms(now_ms) > now_ms)
        return self._context.table.votes_held(self.voter_sets[-1], now_ms)

    @property
    def votes_needed(self) -> int:
        """The number of votes required for quorum."""
        return 1 if self.disk is not None else votes_needed(len(self.voter_sets[-1]))

    def lease_from_ms(self, peer: NodeId) -> int:
        """Return the expiry of the lease from one peer: its vote under a majority, or its grant under a quorum disk."""
        table = self._context.table
        return table.lease_until_ms(peer) if self.disk is None or self.lease.by_majority else table.granted_by_ms(peer)

    def failure_quorum(self) -> FailureQuorum:
        """Return the nodes that decide whether a silent node is down."""
        voters, remaining = self._context.voters, self.voter_sets[-1]
        quorum = self.lease.failure_quorum(voters)
        return quorum if self.disk is not None or remaining == voters else replace(quorum, reduced_voters=remaining)

    def rests_on_stopping_nodes(self, config: Config) -> bool:
        """Return whether quorum will end with the leases from the nodes that are stopping or have just stopped."""
        return rests_on_stopping_nodes(config, self.recent_phases(config))

    def recent_phases(self, config: Config) -> dict[NodeId, NodePhase]:
        """Return the phases of this node and of those that it has heard within a lease."""
        context = self._context
        phases = {context.node: context.phase} if context.node in config.nodes else {}
        for node in config.nodes:
            heartbeat = context.table.last(node)
            if heartbeat is not None and context.table.unheard_ms(node, context.now_ms) <= context.timing.lease_ms:
                phases[node] = heartbeat.phase
        return phases

    def loss_reason(self, *, was_stalled: bool) -> str:
        """Return the reason for quorum loss. After its own stall, a node cannot tell which of the others answered."""
        disk, config = self.disk, self._context.config
        if disk is None:
            return VotesMissing() if was_stalled or config is None else self._missing_votes(config)
        if disk.yields_to is not None:
            other = config.node_name(disk.yields_to) if config else "another node"
            if disk.has_rival:
                return DiskHasRival(rival=other)
            return DiskYielded(to=other, lost_tie=self._loses_tie)
        return OwnDiskLost(because=disk.lost_because) if disk.lost_because else DiskOwnerSilent()

    def _missing_votes(self, config: Config) -> VotesMissing:
        context = self._context
        silent, stopped, down, unacknowledging = [], [], [], []
        for node in (config.nodes[each] for each in sorted(context.voters) if each in config.nodes):
            if node.id == context.node or context.table.lease_until_ms(node.id) > context.now_ms:
                continue
            silent_ms = context.table.silent_ms(node.id, context.now_ms)
            if node.stopping or (node.stopped and not node.up):
                stopped.append(node.name)
            elif not node.up:
                down.append(node.name)
            elif silent_ms is not None and silent_ms >= context.timing.lease_ms // 2:
                silent.append((node.name, silent_ms))
            else:
                unacknowledging.append(node.name)
        return VotesMissing(
            silent_ms=tuple(silent),
            stopped=tuple(stopped),
            down=tuple(down),
            unacknowledging=tuple(unacknowledging),
            lacks_witness=bool(self.witness_problem),
        )

    # --- changes of the configuration -------------------------------------------------------------------------------

    def switch(self, config: Config) -> None:
        """Switch to quorum settings that use a different replicated log.

        Call this before the timing and the leader in the context are updated, because it needs the old ones.
        """
        context = self._context
        self.settings = config.quorum
        self.lease.change(
            config.quorum,
            context.table,
            active=context.admission.active,
            former=context.timing,
            suspect_ms=self._suspect_ms(config.timing),
            now_ms=context.now_ms,
            first=context.leader.here,
        )
        self._seeking = _NOT_SEEKING
        self.access.disk_problem = None

    def apply_settings(self, quorum: Quorum) -> None:
        """Adopt changed settings of the current quorum."""
        if quorum is not self.settings and quorum != self.settings and quorum.generation == self.settings.generation:
            self.settings = quorum
            self._context.actions.append(UseQuorum(quorum=quorum))

    def timing_changed(self) -> None:
        """Adopt the context's new timing."""
        if self.disk is not None:
            self.disk.suspect_ms = self._suspect_ms(self._context.timing)

    def _suspect_ms(self, timing: Timing) -> int:
        return disk_timing(base_timing(timing.profile), self.settings.hold_ms).suspect_ms

    # --- the quorum disk --------------------------------------------------------------------------------------------

    @property
    def disk(self) -> DiskOwnership | None:
        """The ownership state of the quorum disk; None if the quorum is not a disk."""
        return self.lease.disk

    @property
    def seek_at_ms(self) -> int | None:
        """When this node will start seeking the quorum disk unless a grant arrives; None if no such time is ahead."""
        disk = self.disk
        if disk is None or disk.owns or self._seeking.wanted:
            return None
        at_ms = disk.suspects_at_ms(self._context.table)
        return at_ms if at_ms > self._context.now_ms else None

    def ownership_changed(self, event: DiskLeaseRenewed | DiskLost | YieldDisk) -> bool:
        """Apply an event from the quorum disk log. Return whether this node has just become the owner."""
        context, disk = self._context, self.disk
        assert disk is not None
        acquired = isinstance(event, DiskLeaseRenewed) and not disk.owns
        disk.handle(event, context.table, context.now_ms)
        if acquired:
            self._owned_from_ms = context.now_ms
            context.log("quorum.owned", DiskOwned(node=context.name), 1560)
        elif isinstance(event, DiskLost):
            severity = Severity.WARNING if context.phase is NodePhase.MEMBER else Severity.INFORMATION
            context.log("quorum.lost", DiskNoLongerOwned(node=context.name, because=event.because), 1038, severity)
        return acquired

    def disk_checked(self, event: DiskChecked | DiskPathsChecked | DiskRewritten) -> None:
        """Log the result of a disk check, or that a replaced disk was rewritten."""
        context = self._context
        if isinstance(event, DiskPathsChecked):
            self.access.path_problem = event.problem
            return
        if isinstance(event, DiskChecked):
            if change := self.access.record_disk_check(event.problem, context.name):
                context.log(*change)
            return
        text = DiskRewrittenByOwner(node=context.name)
        context.log("quorum.disk-rewritten", DiskWasRewritten(because=text), 0, Severity.WARNING)
        context.propose("disk rewritten", ReportNodeFault(node=context.node, because=text))

    def manage_disk(self, *, holds_nothing: bool, client_networks: int, links: LinkMatrix) -> None:
        """Seek or release the quorum disk; see :mod:`clussvc.quorum.disk_ownership`."""
        context, config, disk = self._context, self._context.config, self.disk
        assert disk is not None
        # A node that was evicted while it was down can win the disk before it learns of its eviction. It would then
        # admit no other node.
        evicted = disk.owns and config is not None and context.node in config.evicted
        if (disk.yields_to is not None or evicted) and holds_nothing:
            self._was_unfit = bool(client_networks) and not self._loses_tie
            self.release_disk()
        self._was_unfit = self._was_unfit and len(links.linked(context.node)) < 2
        if not disk.owns and (self._was_unfit or (links.no_heartbeats and links.is_one_way(context.node))):
            client_networks = 0  # The other nodes go first, and none yields to this one.
        unfit_owner = self._owner_cannot_serve(links)
        wanted = (
            context.phase in (NodePhase.ASKING, NodePhase.MEMBER)
            and not disk.owns
            and (config is None or may_own_quorum_disk(config, context.node))
            and (unfit_owner or context.now_ms >= disk.suspects_at_ms(context.table))
            and not self._hears_forced_quorum()
        )
        if disk.owns and disk.yields_to is None:
            self._loses_tie = config is not None and self._other_half_is_preferred(config, disk.suspect_ms)
        if disk.owns and (self._loses_tie or unfit_owner):
            # An owner without client networks yields to a live node that asks for the disk.
            client_networks = 0
        elif unfit_owner and client_networks:
            client_networks = DEMANDS_DISK
        if (wanted, client_networks) != (self._seeking.wanted, self._seeking.client_networks):
            self._seeking = SeekQuorumDisk(wanted=wanted, client_networks=client_networks)
            context.actions.append(self._seeking)

    def awaits_next_owner(self, config: Config) -> bool:
        """Return whether this node owns the disk, and the staying nodes have started too recently to write to it."""
        context = self._context
        if self.disk is None or not self.disk.owns:
            return False
        for node in staying_nodes(config):
            heard_ms = context.table.boot_received_ms(node, context.now_ms) or 0
            may_write = config.nodes[node].boot == 1 or heard_ms >= PREVIOUS_BOOT_WRITE_MS
            if may_write and may_own_quorum_disk(config, node) and not config.nodes[node].quorum_trouble:
                return False
        return True

    def _hears_forced_quorum(self) -> bool:
        """Return whether a member seems to have given up this disk. A forced quorum makes its log index jump."""
        context = self._context
        heartbeats = context.table.recent(context.timing.lease_ms, context.now_ms).values()
        members = (heartbeat for heartbeat in heartbeats if heartbeat.phase is NodePhase.MEMBER)
        return any(heartbeat.index > context.index + RESET_INDEX_JUMP // 2 for heartbeat in members)

    def _owner_cannot_serve(self, links: LinkMatrix) -> bool:
        """Return whether the disk's owner has been unable to serve for a lease.

        It only sends or only receives, or it cannot write its data directory and cannot pass the log to this node.
        """
        context, owners = self._context, []
        if not links.intact and self.disk is not None:
            owners = [context.node] if self.disk.owns else [node for node, each in links.heard.items() if each.grants]
        unfit = set(filter(links.is_one_way, owners))
        if owners:
            unlinked = set(owners) - links.linked(context.node)
            unfit |= {node for node in unlinked if links.heard[node].fault.is_disk_fault}
        self._unfit_owners.update(unfit, context.now_ms)
        return bool(self._unfit_owners.lasting(context.timing.lease_ms, context.now_ms))

    def _other_half_is_preferred(self, config: Config, suspect_ms: int) -> bool:
        """Return whether exactly half of the nodes that are up have fallen silent, and outrank this half."""
        context = self._context
        unheard = context.table.unheard(suspect_ms, context.now_ms)
        if not unheard or context.phase is not NodePhase.MEMBER:
            return False
        up = {each.id for each in config.nodes.values() if each.up}
        silent = up.intersection(unheard)
        if all((context.table.quiet_from_ms(node) or context.now_ms) < self._owned_from_ms for node in silent):
            return False  # This node won the disk during the split. Yielding it again could go on for ever.
        return 2 * len(silent) == len(up) and wins_tie(config, silent, context.node)

    def release_disk(self) -> None:
        """Release the quorum disk. No resources may be running."""
        assert self.disk is not None
        self.disk.released(self._context.now_ms)
        self._context.actions.append(ReleaseQuorumDisk())

    # --- the witness ------------------------------------------------------------------------------------------------

    def manage_witness(self, *, goes_last: bool, is_writable: bool, stranded: frozenset[NodeId]) -> None:
        """Watch the configured witness, and query it when there is a tie; see :mod:`clussvc.quorum.witness`."""
        context, config, watched = self._context, self._context.config, self._watched_witness
        in_use = config is not None and config.witness.configured and context.node in config.nodes
        if not in_use and watched is None:
            return
        witness = config.witness if config is not None and in_use else None
        if (witness and (witness.path, witness.token)) != (watched and (watched.path, watched.token)):
            self._watched_witness, self.witness_problem = witness, None
            context.actions.append(WatchWitness(witness=witness))
        query = self.witness.next_query(
            config if witness is not None else None,
            context.table,
            leader=context.coordinator,
            goes_last=goes_last,
            is_writable=is_writable,
            stranded=stranded,
            until_ms=self.until_ms(),
            now_ms=context.now_ms,
        )
        if query is not None:
            context.actions.append(query)

    def witness_tie(self, now_ms: int) -> WitnessTie | None:
        """Return why the witness has not given this node quorum, if it has none."""
        context = self._context
        return None if self.until_ms(now_ms) > now_ms else self.witness.tie(context.config, context.table, now_ms)

    def witness_answered(self, event: WitnessAnswered) -> None:
        """Record the result of a query, and pass a new decision to the Raft log."""
        decision = self.witness.record_answer(event, self._context.now_ms)
        if decision is not None:
            self._context.actions.append(UseWitnessDecision(decision=decision))

    def witness_checked(self, problem: str) -> None:
        """Log that the witness has become unreachable or reachable again."""
        if problem == self.witness_problem or self._watched_witness is None:
            return
        context, path = self._context, self._watched_witness.path
        before, self.witness_problem = self.witness_problem, problem
        if problem:
            message = WitnessLost(node=context.name, path=path, problem=problem)
            context.log("witness.lost", message, 1562, Severity.WARNING)
        elif before is not None:
            context.log("witness.reached", WitnessReached(node=context.name, path=path), 1561)

    def report_access(self, config: Config) -> None:
        """Propose a change in this node's access to the quorum disk or the witness."""
        context = self._context
        if not context.proposals.is_busy("quorum access"):
            update = self.access.to_report(config, self.witness_problem, context.now_ms)
            if update is not None:
                context.propose("quorum access", update)
