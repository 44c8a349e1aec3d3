"""Links in the core: their state, the coordinator's handover and exclusions, and the notes in heartbeats.

The rules are in :mod:`clussvc.quorum.membership.links.working_set`.
"""

from __future__ import annotations

from collections.abc import Mapping, Set

from clussvc.core.actions import ResignLeadership, SendPadding
from clussvc.core.context import NodeContext
from clussvc.core.quorum import QuorumState
from clussvc.groups.planning.indispensable import holds_movable_group, is_indispensable
from clussvc.model.config import Config
from clussvc.model.facts.nodes.down import CannotRejoin
from clussvc.model.facts.nodes.events import CoordinatorResigned
from clussvc.model.facts.nodes.links import LinksJustRecovered, TooFewHeartbeats
from clussvc.model.facts.nodes.releasing import ReportedDown
from clussvc.model.ids import NodeId
from clussvc.model.objects.nodes import Node
from clussvc.model.states import NodePhase
from clussvc.model.view import Channel, LinkFault
from clussvc.quorum.membership.heartbeat import NOTES_MAX, Heartbeat, NoteFlag, PeerNote
from clussvc.quorum.membership.link_diagnosis import SHOW_AFTER_MS
from clussvc.quorum.membership.links.description import describe_faults
from clussvc.quorum.membership.links.matrix import LinkMatrix, lost_after_ms, observe_links
from clussvc.quorum.membership.links.working_set import (
    CutOffNodes,
    Durations,
    FailingConnections,
    Probation,
    find_handover,
)
from clussvc.quorum.membership.node_health import withdraw_after_ms
from clussvc.quorum.ranking import wins_tie
from clussvc.quorum.virtual_voter import voter_sets
from clussvc.state.nodes.majority import is_majority
from clussvc.state.updates import SetVoter

PADDING_INTERVAL_MS = 500


class LinkSupervisor:
    """This node's view of the links between all nodes, and what it does about those that fail."""

    def __init__(self, context: NodeContext, quorum: QuorumState) -> None:
        self._context, self._quorum = context, quorum
        self.matrix = LinkMatrix()
        self.notes: tuple[PeerNote, ...] = ()
        """The notes for this node's heartbeats."""
        self.unfit: Mapping[NodeId, str] = {}
        """The nodes that this node, as the coordinator, neither admits nor gives groups, each with the reason."""
        self.excluded: Mapping[NodeId, str] = {}
        """The members that this coordinator wants to declare down, each with the reason."""
        self._denied: Set[NodeId] = frozenset()
        """Those of them that are to lose their leases."""
        self.stranded: frozenset[NodeId] = frozenset()
        """This node's half of the voters, once it may ask the witness because connections to the other half fail."""
        self._ended: tuple[int, NodeId] | None = None
        """An incarnation of this node that has ended, and the peer that said so."""
        self._unconnected: Mapping[NodeId, str] = {}
        self._connections = FailingConnections()
        self._probation = Probation()
        self._observed_ms = self._decided_ms = self._padded_ms = context.now_ms
        self._tried: set[NodeId] = set()
        """The successors that this node has named since heartbeats began to be lost in their present pattern."""
        self._resigned_ms: int | None = None
        self._faults: Durations[tuple[Channel, NodeId, NodeId]] = Durations()
        self._restart_timers()

    def _restart_timers(self) -> None:
        self.cut_off = CutOffNodes(self._context.node)
        shown = self._faults.lasting(SHOW_AFTER_MS, self._observed_ms)  # The status must not flicker under load.
        self._faults.update([fault for fault in self._faults.since_ms if fault in shown], self._observed_ms)
        self._halves: Durations[frozenset[NodeId]] = Durations()
        self.step_down()

    # --- every node -------------------------------------------------------------------------------------------------

    def observe(self, unconnected: Mapping[NodeId, str], *, urgent: bool) -> None:
        """Update the matrix and the notes, at most twice per heartbeat interval.

        It is ``urgent`` while clients wait for the log.
        """
        context, config, now_ms = self._context, self._context.config, self._context.now_ms
        passed_ms = now_ms - self._observed_ms
        if 2 * passed_ms < context.timing.heartbeat_interval_ms:
            return
        if passed_ms > lost_after_ms(context.timing):
            self._restart_timers()  # This node was stalled, so it does not know whether the faults have lasted.
        if unconnected or self._unconnected:
            unconnected = self._watch_connections(unconnected, urgent=urgent)
        self._observed_ms, self._unconnected = now_ms, unconnected
        links = observe_links(context.node, context.table, unconnected, context.timing, now_ms)
        if links.no_heartbeats != self.matrix.no_heartbeats:
            self._tried.clear()
        self.matrix = links
        if not links.intact or self._faults.since_ms or self.unfit or self.stranded:
            faults = [(Channel.HEARTBEATS, *direction) for direction in sorted(links.no_heartbeats)]
            faults += [(Channel.CONNECTION, *direction) for direction in sorted(links.no_connection)]
            self._faults.update(faults, now_ms)
            if config is None:
                return  # A joining node only reports its faults.
            self.cut_off.observe(links, self._is_quorum, now_ms)
            self.unfit = self._find_unfit(config)
            self.stranded = self._find_stranded(config)
        self.notes = self._write_notes(config) if config is not None else ()

    def _watch_connections(self, errors: Mapping[NodeId, str], *, urgent: bool) -> Mapping[NodeId, str]:
        """Return the connections that fail. While one keeps failing, all must prove that they carry large packets."""
        context = self._context
        peers = self.matrix.exchanging(context.node) - {context.node}
        failing = self._connections.update(errors, self.matrix.heard.keys(), peers, context.now_ms)
        doubtful = self._connections.relapsed or (urgent and peers & failing.keys())
        if doubtful and context.now_ms - self._padded_ms >= PADDING_INTERVAL_MS:
            self._padded_ms = context.now_ms
            context.actions.append(SendPadding(peers=tuple(sorted(peers))))
        return failing

    def _is_quorum(self, nodes: Set[NodeId]) -> bool:
        if self._quorum.disk is not None:
            return self._context.coordinator in nodes
        return any(is_majority(nodes, voters) for voters in self._quorum.voter_sets)

    @property
    def is_outside_every_quorum(self) -> bool:
        """Whether this node has round trips with too few nodes for a quorum."""
        return not self._is_quorum(self.matrix.linked(self._context.node))

    def _find_unfit(self, config: Config) -> dict[NodeId, str]:
        context = self._context
        cut_off = self.cut_off.current(context.timing, context.now_ms)
        waiting = self._probation.waiting(cut_off, context.now_ms) & config.nodes.keys()
        unfit: dict[NodeId, str] = {node: LinksJustRecovered() for node in waiting if not config.nodes[node].up}
        return unfit | {node: self._describe(config, node) for node in cut_off}

    def _find_stranded(self, config: Config) -> frozenset[NodeId]:
        context, links = self._context, self.matrix
        half = links.linked(context.node) & config.voters
        tied = (
            config.witness_open
            and 2 * len(half) == len(config.voters)
            and half != links.exchanging(context.node) & config.voters
        )
        tied = tied and not any(self._is_quorum(links.linked(peer)) for peer in links.heard)
        self._halves.update([half] if tied else [], context.now_ms)
        turn = 1 if tied and wins_tie(config, half, None) else 2
        return half if self._halves.lasting(turn * withdraw_after_ms(context.timing), context.now_ms) else frozenset()

    def _describe(self, config: Config, node: NodeId) -> str:
        return describe_faults(config, self.faults(0, of=node))

    def faults(self, least_ms: int, *, of: NodeId | None = None) -> tuple[LinkFault, ...]:
        """Return the faults that have lasted this long, on all links or on those of one node."""
        own = Channel.CONNECTION, self._context.node
        return tuple(
            LinkFault(
                sender=sender,
                receiver=receiver,
                channel=channel,
                duration_ms=self._observed_ms - since_ms,
                detail=self._unconnected.get(receiver, "") if (channel, sender) == own else "",
            )
            for (channel, sender, receiver), since_ms in self._faults.since_ms.items()
            if self._observed_ms - since_ms >= least_ms and of in (None, sender, receiver)
        )

    # --- notes ------------------------------------------------------------------------------------------------------

    def _write_notes(self, config: Config) -> tuple[PeerNote, ...]:
        context, links, denied = self._context, self.matrix, self._denied_by_coordinator(config)
        notes, intact = [], links.intact
        for member in config.nodes.values():
            if member.id == context.node or (member.up and intact and not denied):
                continue
            flags = 0 if intact else links.flags(context.node, member.id)
            heartbeat = links.heard.get(member.id) if member.up and links.no_heartbeats else None
            if heartbeat is not None and heartbeat.phase is NodePhase.ASKING:
                flags |= NoteFlag.RELEASED
            if member.up and member.id in denied:
                flags |= NoteFlag.WITHHELD | NoteFlag.EXCLUDED * context.leader.here
                self._probation.excluded(member.id, member.incarnation, context.now_ms)
            elif not member.up and self._may_still_act(member):
                flags |= NoteFlag.ENDED
            # The ordinary report already says that a peer is not heard.
            if flags not in (0, NoteFlag.HEARTBEATS_IN):
                notes.append(PeerNote(member.id, int(flags), member.incarnation))
        notes.sort(key=lambda note: (not note.flags & NoteFlag.WITHHELD, note.node not in links.alive))
        return tuple(notes[:NOTES_MAX])

    def _denied_by_coordinator(self, config: Config) -> Set[NodeId]:
        leader = self._context.leader
        if leader.here:
            return self._denied
        heartbeat = self.matrix.heard.get(leader.node) if leader.node is not None else None
        return {
            note.node
            for note in (heartbeat.notes if heartbeat is not None else ())
            if note.flags & NoteFlag.EXCLUDED
            if note.node in config.nodes and config.nodes[note.node].incarnation == note.incarnation
        }

    def _may_still_act(self, member: Node) -> bool:
        """Return whether a node that is down may not know it, like a paused virtual machine whose clock has stopped."""
        heartbeat = self._context.table.last(member.id)
        if member.stopped or not member.incarnation:
            return False
        return heartbeat is None or heartbeat.phase is NodePhase.MEMBER

    def read_notes(self, heartbeat: Heartbeat) -> None:
        """Record whether a peer's heartbeat says that an incarnation of this node has ended."""
        context, disk = self._context, self._quorum.disk
        if disk is not None and disk.owns:
            return  # Only the disk can depose its owner. The peer may be using a copy of it.
        for note in heartbeat.notes:
            if note.flags & NoteFlag.ENDED and (note.node, note.incarnation) == (
                context.node,
                context.admission.incarnation,
            ):
                self._ended = note.incarnation, heartbeat.sender

    def membership_end_reason(self, config: Config) -> str:
        """Return why this member must release its resources without waiting for the log, or an empty string."""
        context = self._context
        if self._ended is None or (context.phase, context.admission.incarnation) != (NodePhase.MEMBER, self._ended[0]):
            return ""
        return ReportedDown(peer=config.node_name(self._ended[1]))

    # --- the coordinator --------------------------------------------------------------------------------------------

    def step_down(self) -> None:
        """Discard the coordinator's decisions and timers."""
        self.excluded, self._denied = {}, frozenset()
        self._handover_from_ms: int | None = None
        self._resigning_until_ms = 0
        """On a slow disk, the log takes a while to confirm a resignation."""
        self._idle: Durations[NodeId] = Durations()

    def coordinate(self, config: Config, *, healthy: bool, spared: Set[NodeId]) -> None:
        """As the leader of the log, resign or choose the members to exclude. The ``spared`` get more time."""
        context, links = self._context, self.matrix
        if self._decided_ms == self._observed_ms or context.now_ms < self._resigning_until_ms:
            return
        self._decided_ms, self.excluded, self._denied = self._observed_ms, {}, frozenset()
        has_quorum = self._quorum.until_ms() > context.now_ms
        if self._quorum.disk is not None or (links.intact and has_quorum):
            self._handover_from_ms = None
        elif self._hand_over(config, has_quorum):
            return
        waiting = (member.id for member in config.nodes.values() if self._is_rejoining(member))
        self._idle.update(waiting if has_quorum else (), context.now_ms)
        if not has_quorum or (links.intact and not self._idle.since_ms):
            return
        members = {member.id for member in config.nodes.values() if member.up} - set(spared)
        cut_off = self.cut_off.overdue(context.timing, context.now_ms) & members
        patience_ms = max(withdraw_after_ms(context.timing), context.timing.down_after_ms())
        idle = self._idle.lasting(patience_ms, context.now_ms) & members
        rejoining: dict[NodeId, str] = dict.fromkeys(idle, CannotRejoin())
        self.excluded = rejoining | {node: self._describe(config, node) for node in cut_off}
        able = {node for node in links.linked(context.node) if node in links.heard and links.heard[node].healthy}
        if healthy and self._is_quorum(able | {context.node}):
            # Otherwise nobody could take over, and what still runs there must keep running.
            expendable = {
                node for node in cut_off if links.is_reported_released(node) or not is_indispensable(config, node)
            }
            # A node whose required fence has failed cannot be declared down, and needs a lease to rejoin instead.
            removable = (config.nodes[node] for node in idle if not config.nodes[node].fence_failure)
            self._denied = expendable | {member.id for member in removable if self._blocks_groups(config, member)}
        self.notes = self._write_notes(config)

    def _is_rejoining(self, member: Node) -> bool:
        """Return whether a node is up in the log, but last said that it waits for admission.

        Neither a lost heartbeat nor a new request ends that. Under packet loss, both happen every few seconds.
        """
        heartbeat = self._context.table.last(member.id)
        return member.up and heartbeat is not None and heartbeat.phase is NodePhase.ASKING

    def _blocks_groups(self, config: Config, member: Node) -> bool:
        """Return whether a rejoining node holds groups under an admission that it has not read, and cannot give up."""
        heartbeat = self._context.table.last(member.id)
        if heartbeat is None or heartbeat.boot != member.boot or heartbeat.incarnation == member.incarnation:
            return False
        return holds_movable_group(config, member.id)

    def allows_vote_change(self, config: Config, change: SetVoter) -> bool:
        """Return whether every member would keep its lease over the links that work."""
        voters = config.voters | {change.node} if change.voter else config.voters - {change.node}
        members = (member.id for member in config.nodes.values() if member.up)
        return (
            self.matrix.intact
            or config.quorum.on_disk
            or all(is_majority(self.matrix.exchanging(node), voters) for node in members)
        )

    def allows_log_members(self, members: frozenset[NodeId]) -> bool:
        """Return whether this leader could still commit over the links that work, if the log had these members."""
        linked = self.matrix.linked(self._context.node)
        electorates = voter_sets(members, self._quorum.witness.decision)
        return self.matrix.intact or any(is_majority(linked, voters) for voters in electorates)

    def _hand_over(self, config: Config, has_quorum: bool) -> bool:
        """Resign if that is due. Return whether exclusions must wait for a handover."""
        context, now_ms = self._context, self._context.now_ms
        # Raft replaces a leader whose disk is slower than the others'.
        slow = context.leader.slow_disks.keys()
        doubtful = self._tried | (slow if config.voters - slow else set())
        handover = find_handover(config, self.matrix, context.node, self._is_quorum, doubtful)
        if handover is None or (handover.successor is None and has_quorum):
            self._handover_from_ms = None
            return False
        if self._handover_from_ms is None:
            self._handover_from_ms = now_ms
        waited_ms = now_ms - self._handover_from_ms
        rested = self._resigned_ms is None or now_ms - self._resigned_ms >= handover.pause_ms
        if waited_ms >= handover.wait_ms and rested:
            self._resigned_ms, self._handover_from_ms = now_ms, None
            if handover.successor is not None and self.matrix.no_heartbeats:
                self._tried.add(handover.successor)
            self._resigning_until_ms = now_ms + withdraw_after_ms(context.timing)
            context.actions.append(ResignLeadership(successor=handover.successor))
            successor = config.node_name(handover.successor) if handover.successor is not None else ""
            because = self._describe(config, context.node) or TooFewHeartbeats()
            message = CoordinatorResigned(node=context.name, successor=successor, because=because)
            context.log(message.code, message, 0)
            return True
        return handover.urgent and waited_ms < withdraw_after_ms(context.timing)
