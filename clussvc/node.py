"""NodeCore: the roof of the ground floor. What happened goes in, what should happen comes out.

``handle(event, now_ms, wall_ms) -> actions`` is the whole interface. The core knows no clock, thread, socket or file;
the assembly performs its actions in order and brings the results back as events. The same core runs in the service and
in the simulator.

The phases of a node stand in :mod:`clussvc.membership.admission`. Invariants:

* resources are started only in MEMBER, only under an assignment to this node read from the log, and only while the
  lease runs; the lease is checked before every event, on the time of that moment;
* a NodeUp counts only if the lease has run without a gap since this node asked for it: between the question and the
  answer nobody can then have declared the node down, so what it reads in the log afterwards is not outdated by a death
  that it has not read yet;
* the node asks only when every monitor has confirmed that nothing of an earlier incarnation is left.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import assert_never

from clussvc.actions import (
    Action,
    AddLogMember,
    ChangeLog,
    ContestQuorum,
    FenceNode,
    FenceSelf,
    ForgetLeader,
    GiveQuorumBack,
    LeaveWill,
    Note,
    PeerAddress,
    PingNetworks,
    Propose,
    RemoveLogMember,
    Reply,
    SetPeers,
    StopService,
    TellNews,
    UseDecision,
    UseQuorum,
    UseTiming,
    WatchWitness,
)
from clussvc.events import (
    AbilitiesSeen,
    CommandArrived,
    Committed,
    ConfigInstalled,
    Event,
    FenceEnded,
    HeartbeatsHeard,
    InterfacesSeen,
    LeadershipChanged,
    MonitorSaid,
    OfLog,
    PeerBehind,
    PeerMoved,
    ProposalFailed,
    ProposalFate,
    QuorumNews,
    ResourcesReported,
    StopRequested,
    Tick,
    WitnessSeen,
)
from clussvc.global_update.copy_talk import CopyTalk
from clussvc.global_update.forms import allowed, sayable
from clussvc.global_update.notice_queue import NoticeQueue
from clussvc.global_update.proposals import Decided, Dropped, Fate, Proposals
from clussvc.global_update.update import (
    Batch,
    ConfirmNodeDown,
    FencingFailed,
    FoundCluster,
    MoveGroup,
    NodeDown,
    NodeFenced,
    ReportInterfaces,
    RequestFailover,
    SaveCheckpoint,
    SetClusterProperties,
    SetLevel,
    SetQuorum,
    SetResourceProperties,
    StopNode,
    TellTrouble,
    Update,
)
from clussvc.groups.coordinator import Coordination, coordinate
from clussvc.groups.estate import LEASE_LEFT_MS, Estate, why_never
from clussvc.groups.failure_log import FailureLog
from clussvc.groups.hold_timers import HoldTimers
from clussvc.groups.ownership import Ownership
from clussvc.groups.probation import Probation
from clussvc.groups.replanning import Replanning
from clussvc.groups.unbegun import Beginnings
from clussvc.membership.admission import Admission
from clussvc.membership.disk_hold import DiskHold
from clussvc.membership.fencing import Fencing, declare_waiting_down
from clussvc.membership.fitness import Abilities, Company, Fitness, LogContact
from clussvc.membership.heartbeat import HeartbeatTable
from clussvc.membership.interface_watch import InterfaceWatch
from clussvc.membership.jury import Jury
from clussvc.membership.log_leader import LogLeader
from clussvc.membership.mandate import Mandate
from clussvc.membership.pauses import Pauses
from clussvc.membership.quorum_access import QuorumAccess
from clussvc.membership.regroup import why_no_cut, why_no_level
from clussvc.membership.timing_trial import TimingTrial
from clussvc.membership.troubles import Known, Lag, TroubleWatch, own_trouble, unfit
from clussvc.membership.vouching import Vouching, Word, short_lease_ms
from clussvc.membership.whereabouts import Home, Whereabouts
from clussvc.membership.witness_watch import WitnessAnswered, WitnessWatch
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, RequestId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitoring import (
    BringOnline,
    CommandRefused,
    CopiesTold,
    DeadmanFired,
    EventReported,
    EverythingTerminated,
    MonitorDied,
    MonitorStarted,
    PropertyChanged,
    ReloadFailed,
    RemainsUndone,
    ResourceLogged,
    ResourceReported,
    StandingsTold,
    WarningChanged,
)
from clussvc.model.quorum import Quorum
from clussvc.model.records import Record
from clussvc.model.reports import Report, Severity
from clussvc.model.settings import PROFILES, Timing, disk_timing
from clussvc.model.states import Ailment, NodePhase
from clussvc.model.view import LiveView, PeerView
from clussvc.model.witness import Witness
from clussvc.quorum.majority import needed
from clussvc.quorum.stand_in import electorates, is_stand_in
from clussvc.quorum_disk.messages import DiskRewritten, DiskSeen, GiveWay, Held, Lost
from clussvc.resources.checkpoints import is_checkpoint
from clussvc.resources.monitoring import Monitoring, logged
from clussvc.resources.monitors import DEFAULT_MONITOR
from clussvc.resources.property_changes import PropertyChanges

MEMBER_CHANGE_PAUSE_MS = 500
"""Pause between attempts to let a node take part in the log; right after its start it may not be connected yet."""

STAND_IN_PAUSE_MS = 50
"""The same for a member without a machine, which is always there."""

TERMINATE_TIMEOUT_MS = 10_000
"""How long terminating what is left may take while the service stops."""

NEWS_PAUSE_MS = 500
"""A node that takes part in a log which was left is told so no more often."""

WHO_PAUSE_MS = 5_000
"""The same for one that the log does not reach."""

FAREWELL_TIMEOUT_MS = 3_000
"""How long a stopping node waits for the others to take note; without that they find out by its silence."""


class NodeCore:
    """All decisions of one node.

    ``boot`` grows with every start of the process on this machine. ``quorum`` is that of the log that this node takes
    part in; None: a majority. ``found`` is the first update of a new cluster, proposed as long as the log is empty; its
    request id becomes the identifier of the cluster. ``leftovers`` names the monitors of an earlier life of the service
    that may have left something running; ``abilities`` is what was seen of the node's disk before this. ``home`` is
    where this node listens by its node file, for the log to say the same.
    """

    def __init__(
        self,
        *,
        node: NodeId,
        boot: int,
        timing: Timing,
        peers: Mapping[NodeId, PeerAddress],
        index: int,
        config: Config | None,
        now_ms: int,
        quorum: Quorum | None = None,
        found: tuple[RequestId, FoundCluster] | None = None,
        leftovers: Collection[str] = (DEFAULT_MONITOR,),
        abilities: Abilities | None = None,
        home: Home | None = None,
    ) -> None:
        self._found = found
        self._node, self._boot = node, boot
        self._now_ms, self._wall_ms = now_ms, 0
        self._out: list[Action] = []
        self._pauses = Pauses()

        self._timing, self._quorum = timing, quorum or Quorum()
        self._config, self._index = config, index
        self._voters = config.voters if config else frozenset()
        self._table = HeartbeatTable(node=node, timing=timing)
        self._mandate = Mandate(
            node, self._quorum, suspect_ms=self._suspect_ms, drift_ppm=timing.drift_ppm, now_ms=now_ms
        )
        self._contest: tuple[bool, int] = (False, 1)
        self._witness, self._access = WitnessWatch(node, now_ms), QuorumAccess(node)
        self._watched_witness: Witness | None = None
        self._witness_trouble: str | None = None

        self._peers, self._peers_said = dict(peers), False
        self._table.set_peers(self._peers, now_ms)
        self._internal = config.internal_positions if config else None
        self._ping_targets: Mapping[int, tuple[str, ...]] = {}
        self._network_healed = self._report_due = False
        self._interfaces = InterfaceWatch(node)
        self._whereabouts = Whereabouts(node, home)
        self._fitness = Fitness(node, abilities)
        self._contact = LogContact(leader=None, leads=False, index=index)
        self._probation, self._timing_trial, self._holds = Probation(), TimingTrial(), HoldTimers()
        if config is not None:
            self._know_incarnations(config)
            self._use_networks(config)

        self._admission = Admission(leftovers=bool(leftovers), now_ms=now_ms)
        self._vouching = Vouching(now_ms)
        self._monitoring = Monitoring(leftovers, now_ms)
        self._failures = FailureLog()
        self._ownership = Ownership(node, self._failures, self._monitoring.isolated)
        self._mind_monitors()

        self._leader = LogLeader()
        self._replanning = Replanning()
        self._troubles, self._lag, self._beginnings = TroubleWatch(), Lag(), Beginnings()
        self._fencing, self._proposals = Fencing(), Proposals(node, boot)
        self._properties, self._copies, self._notices = PropertyChanges(), CopyTalk(node), NoticeQueue(node)

    # --- the interface ----------------------------------------------------------------------------------------------

    def handle(self, event: Event, *, now_ms: int, wall_ms: int) -> tuple[Action, ...]:
        """Take in one event at this moment and say what to do.

        ``now_ms`` is the node's boot-time clock and must not go back; ``wall_ms`` is for people and histories only.
        """
        assert now_ms >= self._now_ms, (now_ms, self._now_ms)
        paused_ms = now_ms - self._now_ms
        self._now_ms, self._wall_ms = now_ms, wall_ms
        if paused_ms > self._timing.release_budget_ms:
            # This process was stopped meanwhile; the monitors' answer may be waiting behind this event. They have
            # deadmen of their own, so nothing is lost by hearing them first.
            self._admission.paused(now_ms + self._timing.release_budget_ms)
        if self.phase is NodePhase.STOPPED:
            return ()
        if isinstance(event, HeartbeatsHeard):
            # They may have waited for this turn; what each brings is weighed at the moment at which it arrived.
            self._hear(event)
        self._check_lease(now_ms)
        self._check_deadmen()
        self._take(event)
        self._settle_mandate()
        self._mind_monitors()
        self._mind_fitness()
        self._check_membership()
        self._advance()
        out, self._out = self._out, []
        return tuple(out)

    @property
    def deadline_ms(self) -> int:
        """When the next Tick is due at the latest."""
        earliest_ms = self._vouching.next_ms
        if self.phase in (NodePhase.ASKING, NodePhase.MEMBER, NodePhase.STOPPING):
            until_ms = self._quorum_until_ms()
            if until_ms > self._now_ms:
                # The tick must come when the lease is over, not on its last millisecond.
                short_ms = until_ms - short_lease_ms(self._timing)
                earliest_ms = min(earliest_ms, short_ms if short_ms > self._now_ms else until_ms + 1)
        # A time that nobody looks at in this phase would be in the past for ever.
        retry_ms = self._ownership.next_ms if self.phase is NodePhase.MEMBER else None
        suspects_ms = None
        if self._hold is not None and not self._hold.owns and not self._contest[0]:
            suspects_ms = self._hold.suspects_at_ms(self._table)
            suspects_ms = suspects_ms if suspects_ms > self._now_ms else None
        times = (
            self._admission.until_ms,
            retry_ms,
            suspects_ms,
            self._admission.farewell_ms,
            self._vouching.next_probe_ms,
            self._witness.next_ms,
            self._proposals.next_ms,
        )
        for at_ms in times:
            if at_ms is not None and at_ms < earliest_ms:
                earliest_ms = at_ms
        return earliest_ms

    @property
    def config(self) -> Config | None:
        """The newest configuration read from the log."""
        return self._config

    @property
    def index(self) -> int:
        """The log index of the configuration."""
        return self._index

    @property
    def holds_nothing(self) -> bool:
        """Every monitor has confirmed that nothing is left of what ran on this node."""
        return self._monitoring.clean and not self._monitoring.may_run

    @property
    def phase(self) -> NodePhase:
        """What the node is to itself."""
        return self._admission.phase

    def view(self, now_ms: int) -> LiveView:
        """What this node knows besides the configuration."""
        until_ms = self._quorum_until_ms(now_ms)
        return LiveView(
            node=self._node,
            phase=self.phase,
            incarnation=self._admission.incarnation,
            holds_quorum=until_ms > now_ms,
            quorum_lease_ms=max(0, until_ms - now_ms),
            votes_held=self._votes_held(now_ms),
            votes_needed=self._votes_needed,
            coordinator=self._leader.node,
            index=self._index,
            peers={
                peer: PeerView(
                    silent_ms=self._table.silent_ms(peer, now_ms),
                    lease_ms=max(0, self._lease_from_ms(peer) - now_ms),
                    trouble=self._troubles.seen.get(peer, ""),
                )
                for peer in self._peers
            },
            resources=self._ownership.views(now_ms),
            witness_trouble=self._witness_trouble,
            disk_trouble=self._access.disk_trouble,
            trials=self._probation.trials(self._config, now_ms) if self._config is not None else {},
            note=self._situation,
        )

    def _lease_from_ms(self, peer: NodeId) -> int:
        by_majority = self._hold is None or self._mandate.by_majority
        return self._table.lease_until_ms(peer) if by_majority else self._table.granted_by_ms(peer)

    # --- a restart in place (docs/decisions/restart-in-place.md) ----------------------------------------------------

    def estate(self, now_ms: int) -> Estate | str:
        """What a core needs to go on in place of this one, which is given no event any more; or why not now.
        Asking again and again makes the leases as long as they get."""
        config, resources, monitors = self._config, self._ownership.kept(), self._monitoring.kept()
        if config is None or self.phase is not NodePhase.MEMBER or self._admission.stop_wanted:
            return "it is no member, or is being stopped"
        unsettled = why_no_cut(
            config, self._table, node=self._node, said_version=self._version_said, to_majority=False, now_ms=now_ms
        )
        if why := why_never(config) or unsettled or self._ails:
            return why
        # What resources have said is proposed in the same turn, so nothing of it waits beside these.
        if resources is None or not self._monitoring.clean or not self._proposals.idle or self._report_due:
            return "something is under way there"
        until_ms = min(self._quorum_until_ms(), *(each.fed_until_ms for each in monitors.states))
        if not self._vouching.keep_fresh(self._timing, now_ms) or until_ms < now_ms + LEASE_LEFT_MS:
            return "its lease is too short"
        return Estate(
            index=self._index,
            incarnation=self._admission.incarnation,
            questions=self._admission.questions,
            proposals=self._proposals.counter,
            leases_until_ms={peer: self._table.lease_until_ms(peer) for peer in self._peers},
            monitors=monitors,
            resources=resources,
        )

    def resume(self, estate: Estate) -> None:
        """Before the first event, in a core of the same boot."""
        assert estate.index == self._index, (estate.index, self._index)
        self._table.resume(estate.leases_until_ms)
        self._monitoring.resume(estate.monitors)
        self._admission.questions, self._proposals.counter = estate.questions, estate.proposals
        self._admission.cleaned()
        self._enter_membership(estate.incarnation)
        self._ownership.resume(estate.resources)

    # --- events -----------------------------------------------------------------------------------------------------

    def _take(self, event: Event) -> None:
        match event:
            case Tick() | HeartbeatsHeard():
                pass
            case Committed():
                self._committed(event)
            case ConfigInstalled():
                self._installed(event)
            case QuorumNews():
                self._installed(event)
            case PeerBehind():
                self._peer_behind(event.node)
            case OfLog():
                if event.generation == self._quorum.generation:
                    self._take(event.event)
            case LeadershipChanged():
                self._leader.node, self._leader.here = event.leader, event.leads
                self._leader.members = event.members
                self._replanning.forget()
            case ProposalFailed(fate=ProposalFate.UNENCODABLE):
                self._conclude(self._proposals.unencodable(event.request, event.detail, self._now_ms))
            case ProposalFailed():
                certain = event.fate is ProposalFate.NOT_APPLIED
                self._conclude(
                    self._proposals.failed(
                        event.request, event.detail, certain=certain, node=self._name, now_ms=self._now_ms
                    )
                )
            case MonitorSaid():
                self._monitor_said(event)
            case ResourcesReported():
                for report in event.reports:
                    self._ownership.take_report(report, self._now_ms)
                self._report_due = True
            case CommandArrived():
                self._command_arrived(event)
            case FenceEnded():
                self._fencing.ended(event.ticket, off=event.off, detail=event.detail, now_ms=self._now_ms)
            case InterfacesSeen():
                self._interfaces.seen(dict(event.links), event.heard)
            case AbilitiesSeen():
                self._fitness.abilities = event.abilities
            case PeerMoved():
                self._whereabouts.moved(event.node, event.home)
                if self._config is not None:
                    self._find_peers(self._config)
            case WitnessAnswered():
                decision = self._witness.answered(event, self._now_ms)
                if decision is not None:
                    self._out.append(UseDecision(decision=decision))
            case WitnessSeen():
                self._see_witness(event.trouble)
            case StopRequested():
                self._stop_requested()
            case Held() | Lost() | GiveWay():
                self._disk_says(event)
            case DiskSeen() | DiskRewritten():
                self._disk_checked(event)
            case _:
                assert_never(event)

    def _committed(self, event: Committed) -> None:
        if event.index > self._index:
            self._index = event.index
            self._follow(event.config)
        self._conclude(self._proposals.answered(event.proposal.request, event.refusal, self._now_ms))

    def _installed(self, event: ConfigInstalled | QuorumNews) -> None:
        if event.index <= self._index:
            return
        news = isinstance(event, QuorumNews)
        if news and event.config.quorum.generation <= self._quorum.generation:
            self._meet_later_nodes(event.config)
            return
        self._index = event.index
        generation = self._quorum.generation
        self._follow(event.config, beginning=event.beginning if isinstance(event, QuorumNews) else b"")
        if generation != self._quorum.generation:
            self._proposals.log_left_unread()
        known = event.config.recent
        for request in (
            *self._proposals.commands,
            self._failures.request,
            *self._properties.requests,
            *self._copies.requests,
            *filter(None, [self._notices.request]),
        ):
            if request is not None and request in known:
                self._conclude(self._proposals.answered(request, known[request], self._now_ms))
        self._proposals.forget_own()

    def _follow(self, config: Config, *, beginning: bytes = b"") -> None:
        said = self._version_said
        before = self._config
        if config.quorum.generation > self._quorum.generation:
            self._change_log(config, beginning)
        self._config, self._voters = config, config.voters
        if config.timing != self._timing:
            if config.timing.quicker_than(self._timing):
                # Leases that were counted by the slower timing run on, and the deadmen by them. This node does not say
                # that it acts by the faster one before they have ended.
                bridge_ms = self._mandate.bridge_until_ms + self._timing.silence_ms() - self._timing.lease_ms
                until_ms = max(self._now_ms + self._timing.silence_ms(), bridge_ms)
                self._vouching.hold_version(said, until_ms)
            elif config.timing.heartbeat_interval_ms > self._timing.heartbeat_interval_ms:
                # Short leases still run, here and on nodes that read this later, and would end before a slow heartbeat.
                self._vouching.keep_pace(self._timing.heartbeat_interval_ms, self._now_ms + config.timing.lease_ms)
            self._timing_trial.timing_changed(self._timing, config.timing, self._now_ms)
            self._timing = config.timing
            self._table.set_timing(config.timing)
            if self._hold is not None:
                self._hold.suspect_ms = self._suspect_ms
            self._out.append(UseTiming(timing=config.timing))
        if config.quorum != self._quorum and config.quorum.generation == self._quorum.generation:
            self._quorum = config.quorum
            self._out.append(UseQuorum(quorum=config.quorum))
        self._whereabouts.follow(before, config)
        self._find_peers(config)
        if before is None or before.nodes is not config.nodes or before.networks is not config.networks:
            self._use_networks(config)
        self._know_incarnations(config)
        if self._admission.acts:
            self._ownership.follow(config)
            self._report_due = True

    def _find_peers(self, config: Config) -> None:
        peers = {}
        for node in config.nodes.values():
            if node.id != self._node:
                addresses, port = self._whereabouts.of(node)
                peers[node.id] = PeerAddress(name=node.name, addresses=addresses, port=port)
        if peers != self._peers:
            self._peers, self._peers_said = peers, False
            self._table.set_peers(peers, self._now_ms)

    def _meet_later_nodes(self, config: Config) -> None:
        """Whoever came to the cluster after this node may lead the log by now, of which this node has read nothing yet;
        it can be reached only when its addresses are known."""
        same_log = config.quorum.generation == self._quorum.generation
        if same_log and self.phase is NodePhase.ASKING and self._leader.node is None:
            self._find_peers(config)

    def _change_log(self, config: Config, beginning: bytes) -> None:
        """The quorum has another log: leave the present one, and act by the new quorum
        (docs/decisions/change-of-quorum.md)."""
        acts = self._admission.acts
        led, self._quorum = self._leader.here, config.quorum
        self._mandate.change(
            config.quorum,
            self._table,
            acts=acts,
            former=self._timing,
            suspect_ms=disk_timing(PROFILES[config.timing.profile], config.quorum.hold_ms).suspect_ms,
            now_ms=self._now_ms,
            first=led,
        )
        # What was asked under the former quorum must not be answered under this one.
        self._admission.close_question()
        self._leader = LogLeader()
        self._replanning.forget()
        self._contest = (False, 1)
        self._access.disk_trouble = None
        self._out.append(ChangeLog(quorum=config.quorum, index=self._index, config=config, beginning=beginning))
        self._proposals.log_left(self._now_ms)
        self._report_due = True

    def _peer_behind(self, node: NodeId) -> None:
        """A node has been down, or cut off, while the quorum has changed."""
        config = self._config
        if config is None or config.quorum.generation != self._quorum.generation or node not in config.nodes:
            return
        if self._pauses.over(("news", node), self._now_ms, pause_ms=NEWS_PAUSE_MS):
            self._out.append(TellNews(node=node, index=self._index, config=config))

    def _use_networks(self, config: Config) -> None:
        """Send heartbeats on the internal networks alone. This only ever ends sending or begins it: a lease is what was
        heard, wherever it was."""
        if config.internal_positions != self._internal:
            self._internal, self._peers_said = config.internal_positions, False
        me = config.nodes.get(self._node)
        targets = {
            network.position: network.ping_targets
            for network in config.all_networks
            if network.client and network.ping_targets and me is not None and network.position < len(me.addresses)
        }
        if targets != self._ping_targets:
            self._ping_targets = targets
            self._out.append(PingNetworks(targets=targets))

    def _know_incarnations(self, config: Config) -> None:
        self._probation.follow(config, self._now_ms)
        self._holds.follow(config, self._now_ms)
        for node in config.nodes.values():
            if node.id != self._node:
                self._table.know_incarnation(node.id, node.incarnation, self._now_ms)

    def _conclude(self, fates: Iterable[Fate]) -> None:
        """What follows from what became of proposals and commands."""
        for fate in fates:
            match fate:
                case Decided():
                    self._failures.settled(fate.request, told=fate.refusal is None)
                    self._properties_settled(fate.request, fate.refusal)
                    self._notices.settled(fate.request)
                    if self._config is not None:
                        self._out += self._copies.settled(fate.request, fate.refusal, self._config)
                    if fate.purpose == "addresses" and fate.refusal is not None and self._config is not None:
                        self._whereabouts.refused(self._config)
                        why = fate.refusal.message
                        message = f"The addresses in the node file of {self._name} cannot be used: {why}"
                        self._say("node.addresses-refused", message, 0, Severity.ERROR)
                    self._report_due = self._report_due or fate.purpose == "report"
                case Dropped():
                    self._replanning.forget()
                    self._report_due = self._report_due or fate.purpose == "report"
                case Reply() | Propose():
                    self._out.append(fate)
                case _:
                    assert_never(fate)

    def _command_arrived(self, event: CommandArrived) -> None:
        why = self._why_not_acting()
        heard = (
            self._confirmed_but_heard(event.update)
            or self._cut_too_early(event.update)
            or self._beyond_level(event.update)
            or self._moves_in_vain(event.update)
        )
        if heard is not None:
            self._out.append(Reply(request=event.request, refusal=heard))
        elif why:
            self._out.append(Reply(request=event.request, refusal=reports.no_quorum(self._name, why)))
        else:
            author = sayable(self._config, event.author)
            handed = self._proposals.command(
                event.request, event.update, author=author, now_ms=self._now_ms, wall_ms=self._wall_ms
            )
            self._out.append(handed)

    def _moves_in_vain(self, update: Update) -> Report | None:
        """Whether a group is to go to a node that cannot act: it would be stopped where it runs, and go elsewhere."""
        if not isinstance(update, MoveGroup) or update.to is None or self._config is None:
            return None
        ailment = self._fitness.ailment(self._timing, self._now_ms)
        cannot = unfit(self._config, self._node, self._table, self._fitness.abilities, self._lag, ailment, self._now_ms)
        why, target = cannot.get(update.to), self._config.nodes.get(update.to)
        return reports.node_is_unfit(target.name, why) if why and target is not None and target.up else None

    def _confirmed_but_heard(self, update: Update) -> Report | None:
        """Nobody can confirm that a node is down while it is heard: its groups would run twice."""
        if not isinstance(update, ConfirmNodeDown) or self._config is None:
            return None
        known = self._config.nodes.get(update.node)
        if known is not None and not known.up:
            # It has just been stopped, say, and its last heartbeat is young; there is nothing left to confirm.
            return None
        silent_ms = 0 if update.node == self._node else self._table.silent_ms(update.node, self._now_ms)
        if silent_ms is None or silent_ms > self._timing.lease_ms:
            return None
        return reports.node_is_up(self._config.node_name(update.node), "it cannot be confirmed to be down")

    def _cut_too_early(self, update: Update) -> Report | None:
        """Whether the log must not be changed at this moment, by what this node hears."""
        if not isinstance(update, SetQuorum) or update.quorum is None or self._config is None:
            return None
        why = why_no_cut(
            self._config,
            self._table,
            node=self._node,
            said_version=self._version_said,
            to_majority=update.quorum.replicated,
            now_ms=self._now_ms,
        )
        if not why:
            return None
        return reports.quorum_cannot_become(self._config.quorum.kind.value, update.quorum.kind.value, why)

    def _beyond_level(self, update: Update) -> Report | None:
        """Whether some node could not read the update, or the level that it asks for."""
        if self._config is None:
            return None
        if not allowed(self._config, update):
            return reports.needs_level(LEVEL_MAX, self._config.level)
        if not isinstance(update, SetLevel):
            return None
        why = why_no_level(self._config, self._table, update.level, node=self._node, now_ms=self._now_ms)
        return reports.level_stays(why) if why else None

    def _why_not_acting(self) -> str:
        if self._admission.acts:
            return ""
        held, wanted = self._votes_held(self._now_ms), self._votes_needed
        if held >= wanted:
            return f"{self._situation}; it is not admitted yet"
        if self._hold is not None:
            return f"{self._situation}; it neither owns the quorum disk nor hears its owner"
        return f"{self._situation}; it has {held} of {wanted} votes needed"

    @property
    def _situation(self) -> str:
        """How the node came into its phase, and what it waits for there."""
        lacks = "a majority" if self._hold is None else "the quorum disk or its owner"
        lacks = lacks if self._config is not None else "the configuration of the cluster"
        ails = self._ails if self.phase is not NodePhase.MEMBER else ""
        if self.phase is NodePhase.ASKING and self._access.disk_trouble:
            ails = "; ".join(filter(None, (ails, self._access.disk_advice(self._name))))
        return self._admission.situation(self._monitoring.unready(self._config), lacks, ails)

    def _stop_requested(self) -> None:
        if self._admission.stop_wanted:
            return
        self._admission.stop_wanted = True
        if self.phase is NodePhase.MEMBER:
            self._admission.leave(self._now_ms)
        elif self.phase is NodePhase.ASKING:
            self._release("the service was asked to stop")
        # Else what is left is being terminated already, under the deadline that it had.

    # --- monitors ---------------------------------------------------------------------------------------------------

    def _mind_monitors(self) -> None:
        """Have the monitors that the resources ask for, and no others."""
        if self._config is not None and self.phase is not NodePhase.STOPPING:
            self._monitoring.follow(self._config, self._now_ms)
            self._out += self._monitoring.end_idle(self._ownership)

    def _monitor_said(self, event: MonitorSaid) -> None:
        report = event.report
        match report:
            case MonitorStarted():
                member = self.phase is NodePhase.MEMBER
                self._out.append(self._monitoring.began(event.monitor, self._now_ms, member=member))
            case EverythingTerminated():
                self._everything_terminated(event.monitor, report)
            case RemainsUndone():
                self._remains_undone(event.monitor, report)
            case MonitorDied():
                self._monitor_died(event.monitor, report)
            case DeadmanFired():
                self._deadman_fired(event.monitor)
            case CommandRefused(ending=True) if self._admission.acts:
                # The word of the deadman itself follows when everything has ended.
                self._deadman_fired(event.monitor)
            case ResourceReported():
                self._ownership.take_report(report, self._now_ms)
                self._report_due = True
            case CommandRefused():
                self._ownership.take_refusal(report, self._now_ms)
                self._report_due = True
            case PropertyChanged():
                self._property_changed(report)
            case CopiesTold():
                self._copies.take(event.monitor, report)
            case StandingsTold():
                self._copies.take_standings(report)
            case WarningChanged() | EventReported() | ReloadFailed():
                if self._config is not None:
                    self._notices.add(report, self._config)
            case ResourceLogged():
                record = logged(report, self._config, self._name)
                self._out += [Note(record=record)] if record is not None else []
            case _:
                assert_never(report)

    def _deadman_fired(self, name: str) -> None:
        """A monitor ends everything on its own; it starts nothing before it knows that this node knows."""
        if self._admission.acts:
            self._release("a resource monitor's deadman ended everything")
            return
        self._out += self._monitoring.terminate_everything("its deadman has ended everything", only=name)

    def _everything_terminated(self, name: str, report: EverythingTerminated) -> None:
        if not self._monitoring.answered(name, report, self._now_ms):
            return
        if report.left:
            self._out.append(
                FenceSelf(why=f"these resources could not be terminated: {', '.join(map(str, report.left))}")
            )
            # They are tried again; until then nothing that the monitor ran counts as stopped (rule R1).
            return
        if self._monitoring.succeeded(name) and self._admission.acts:
            self._ownership.monitor_cleaned(name, report.undoing, self._now_ms)
            self._report_due = True
        self._ownership.stir()

    def _remains_undone(self, name: str, report: RemainsUndone) -> None:
        if self._monitoring.undone(name, report) and self._admission.acts:
            self._ownership.remains_undone(report.resource, report.trouble, self._now_ms)
            self._report_due = True

    def _monitor_died(self, name: str, report: MonitorDied) -> None:
        death = self._monitoring.died(name, report, self._config, self._now_ms)
        if death is None:
            return
        if self._admission.acts:
            self._ownership.monitor_died(name, death.why, self._now_ms)
            self._report_due = True
        message = f"{death.why[0].upper()}{death.why[1:]}; another one is started."
        self._say("monitor.died", message, 1146, Severity.ERROR)
        did = "kept all others in it from running" if report.held else "was at work each time when it ended"
        for resource in death.harmful:
            message = (
                f"Resource {resource.name!r} gets a resource monitor of its own on {self._name},"
                f" since it {did}; the others share the default one as before."
            )
            self._say("monitor.isolated", message, 0, Severity.WARNING)

    def _property_changed(self, report: PropertyChanged) -> None:
        if self._config is None or report.resource not in self._config.resources:
            return
        if not self._properties.add(report):
            owner = self._config.resources[report.resource].name
            message = f"Property {report.name} of resource {owner} was not stored: too many changes wait already."
            self._say("property.lost", message, 0, Severity.ERROR)

    def _send_properties(self) -> None:
        """Propose what resources have set themselves, until the log takes or refuses it."""
        assert self._config is not None
        for resource in self._properties.resources():
            key = f"properties {resource}"
            if resource not in self._config.resources:
                self._properties.forget(resource)
            elif not self._proposals.waits(key):
                wish = self._properties.next(resource)
                update: Update
                if self._config.level and is_checkpoint(wish.name, resource):
                    update = SaveCheckpoint(checkpoint=wish.name, node=self._node, content=str(wish.value))
                else:
                    because = f"the resource itself set it on {self._name}"
                    update = SetResourceProperties(resource=resource, private={wish.name: wish.value}, because=because)
                self._properties.proposed(wish, self._propose(key, update, request=wish.request))

    def _send_notices(self) -> None:
        """Propose the oldest warning, event or failed reload of a resource, until the log has answered it."""
        if (update := self._notices.first) is not None:
            self._notices.request = self._propose("notice", update, request=self._notices.request)

    def _send_copies(self) -> None:
        """Propose what leaders of copies have told, until the log has answered it."""
        assert self._config is not None
        for resource, update, request in self._copies.wishes(self._config):
            key = f"copies {resource}"
            if not self._proposals.waits(key) and allowed(self._config, update):
                self._copies.proposed(resource, self._propose(key, update, request=request))
        for news in self._copies.news(self._config):
            if allowed(self._config, news):
                self._propose(f"standings {news.resource}", news)

    def _properties_settled(self, request: RequestId, refusal: Report | None) -> None:
        wish = self._properties.settled(request)
        if wish is not None and refusal is not None:
            message = f"What a resource set itself was not stored: {refusal.message}"
            self._say("property.lost", message, 0, Severity.ERROR)
            if self._config is not None and is_checkpoint(wish.name, wish.resource):
                self._notices.add(EventReported(resource=wish.resource, text=refusal.message, error=True), self._config)

    # --- lease and phases (rules R2 and R4) -------------------------------------------------------------------------

    def _quorum_until_ms(self, now_ms: int | None = None) -> int:
        at_ms = self._now_ms if now_ms is None else now_ms
        return max(self._mandate.until_ms(self._table, each, at_ms) for each in self._electorates)

    @property
    def _electorates(self) -> tuple[frozenset[NodeId], ...]:
        """A majority of any of these counts; any two such majorities share a voter (docs/decisions/tie-breakers.md)."""
        return self._witness.electorates(self._config, self._voters)

    def _settle_mandate(self) -> None:
        acts = self._admission.acts
        if self._mandate.settles(self._table, self._timing, self._now_ms, acts=acts):
            # Without what a majority gave it may have nothing left.
            self._check_lease(self._now_ms)

    def _hear(self, event: HeartbeatsHeard) -> None:
        for heard in event.heard:
            assert heard.received_ms <= self._now_ms, (heard, self._now_ms)
            self._check_lease(heard.received_ms)
            silent_ms = self._table.silent_ms(heard.heartbeat.sender, heard.received_ms)
            if self._hold is not None:
                self._hold.hear(heard)
            lives = self._table.hear(heard) and heard.heartbeat.phase is not NodePhase.STOPPED
            if lives and silent_ms is not None and silent_ms > self._timing.lease_ms:
                self._network_healed = True

    def _check_lease(self, at_ms: int) -> None:
        """Before anything else: did the lease that was known until then still run?"""
        holds = self._quorum_until_ms(at_ms) > at_ms
        if self._admission.acts and not holds:
            self._release(self._why_lost)
        elif not holds:
            # What was asked before the gap must not be answered after it.
            self._admission.close_question()

    @property
    def _why_lost(self) -> str:
        if self._hold is None:
            return "quorum was lost: no majority of the voters is known to have heard this node lately"
        if self._hold.gives_way_to is not None:
            other = self._config.node_name(self._hold.gives_way_to) if self._config else "another node"
            if self._hold.has_rival:
                return f"{other} owns the quorum disk too, so the two nodes use different copies of it"
            return f"it gives the quorum disk to {other}, which reaches clients while this node does not"
        if self._hold.lost_because:
            return f"the quorum disk was lost: {self._hold.lost_because}"
        return "quorum was lost: the owner of the quorum disk is not known to have heard this node lately"

    def _votes_held(self, now_ms: int) -> int:
        if self._hold is not None:
            return int(self._quorum_until_ms(now_ms) > now_ms)
        return self._table.votes_held(self._electorates[-1], now_ms)

    @property
    def _votes_needed(self) -> int:
        return 1 if self._hold is not None else needed(len(self._electorates[-1]))

    def _jury(self) -> Jury:
        jury, left = self._mandate.jury(self._voters), self._electorates[-1]
        return jury if self._hold is not None or left == self._voters else replace(jury, or_of=left)

    @property
    def _hold(self) -> DiskHold | None:
        return self._mandate.hold

    @property
    def _suspect_ms(self) -> int:
        return disk_timing(PROFILES[self._timing.profile], self._quorum.hold_ms).suspect_ms

    def _disk_says(self, event: Held | Lost | GiveWay) -> None:
        if self._hold is None:
            return
        owned = self._hold.owns
        self._hold.take(event, self._table, self._now_ms)
        if isinstance(event, Held) and not owned:
            self._replanning.forget()
            self._say("quorum.owned", f"{self._name} owns the quorum disk.", 1560)
        elif isinstance(event, Lost):
            severity = Severity.WARNING if self.phase is NodePhase.MEMBER else Severity.INFORMATION
            self._say("quorum.lost", f"{self._name} owns the quorum disk no more: {event.because}.", 1038, severity)
        # An owner that gives way, or has lost the disk, acts no more from this moment on.
        self._check_lease(self._now_ms)

    def _disk_checked(self, event: DiskSeen | DiskRewritten) -> None:
        if isinstance(event, DiskSeen):
            if notice := self._access.disk_seen(event.trouble, self._name):
                self._say(*notice)
            return
        text = f"The quorum disk was replaced or restored while {self._name} owned it, and has been rewritten"
        self._say("quorum.disk-rewritten", f"{text}.", 0, Severity.WARNING)
        if allowed(self._config, update := TellTrouble(node=self._node, because=text)):
            self._propose("disk rewritten", update)

    def _tell_quorum_access(self) -> None:
        assert self._config is not None
        if not self._proposals.waits("quorum access"):
            update = self._access.to_report(self._config, self._witness_trouble, self._now_ms)
            if update is not None:
                self._propose("quorum access", update)

    def _mind_timing_trial(self) -> None:
        """Revert a timing profile that gives no lease; see :mod:`clussvc.membership.timing_trial`."""
        trial = self._timing_trial
        if not trial.running:
            return
        why = f"{self._name} cannot keep a lease with the timing profile {self._timing.profile}, which is reverted"
        if trial.observe(self._timing, self._quorum_until_ms(), self._now_ms):
            self._say("timing.reverting", f"{why}.", 0, Severity.WARNING)
            self._out.append(UseTiming(timing=trial.log_timing(self._timing)))
        if profile := trial.profile_to_propose(self._now_ms):
            both = TellTrouble(node=self._node, because=why), SetClusterProperties(common={"TimingProfile": profile})
            self._propose("timing", Batch(updates=tuple(each for each in both if allowed(self._config, each))))

    def _mind_disk(self) -> None:
        """Want the disk, or let it go; see :mod:`clussvc.membership.disk_hold`."""
        hold = self._hold
        if hold is None:
            return
        # Who was evicted while it was away may own the disk before it reads that; as owner it would let nobody in.
        evicted = hold.owns and self._config is not None and self._node in self._config.evicted
        if (hold.gives_way_to is not None or evicted) and self.holds_nothing:
            self._give_disk_back()
        seeks = self.phase in (NodePhase.ASKING, NodePhase.MEMBER) and not hold.owns
        seeks = seeks and (self._config is None or self._node in self._config.nodes)
        contest = (seeks and self._now_ms >= hold.suspects_at_ms(self._table), self.client_networks_working)
        if contest != self._contest:
            self._contest = contest
            self._out.append(ContestQuorum(wanted=contest[0], client_networks=contest[1]))

    def _mind_witness(self) -> None:
        """Ask the witness when it matters; see :mod:`clussvc.membership.witness_watch`."""
        chosen = self._config is not None and self._config.witness.chosen and self._node in self._config.nodes
        witness = self._config.witness if self._config is not None and chosen else None
        if (witness and (witness.path, witness.token)) != (
            self._watched_witness and (self._watched_witness.path, self._watched_witness.token)
        ):
            self._watched_witness, self._witness_trouble = witness, None
            self._out.append(WatchWitness(witness=witness))
        question = self._witness.ask(
            self._config if witness is not None else None,
            self._table,
            leader=self._node if self._leader.here else self._leader.node,
            until_ms=self._quorum_until_ms(),
            now_ms=self._now_ms,
        )
        if question is not None:
            self._out.append(question)

    def _see_witness(self, trouble: str) -> None:
        if trouble == self._witness_trouble or self._watched_witness is None:
            return
        before, self._witness_trouble = self._witness_trouble, trouble
        path = self._watched_witness.path
        if trouble:
            message = f"{self._name} cannot use the witness {path}: {trouble}."
            self._say("witness.lost", message, 1562, Severity.WARNING)
        elif before is not None:
            self._say("witness.reached", f"The witness {path} is reached from {self._name} again.", 1561)

    def _give_disk_back(self) -> None:
        assert self._hold is not None
        self._hold.given_back(self._now_ms)
        self._out.append(GiveQuorumBack())

    @property
    def client_networks_working(self) -> int:
        """How many networks of clients work on this node; before anything is known of networks, one."""
        if self._config is None or self._node not in self._config.nodes:
            return 1
        return self._interfaces.clients_reached(self._config, member=self.phase is NodePhase.MEMBER)

    def _check_deadmen(self) -> None:
        """Has a monitor terminated everything because this core stood still for too long to feed it?

        Its word may be waiting behind this event, and what it ran must not be taken for running until then.
        """
        if self._admission.acts:
            starved = self._monitoring.starved(self._now_ms)
            if starved is not None:
                self._release(self._monitoring.why_starved(starved, self._config))

    # --- fitness ----------------------------------------------------------------------------------------------------

    def _company(self) -> Company:
        # Who joins knows the members by hearsay until the log has taken it in.
        known = self._electorates if self._config is not None else (frozenset(self._peers),)
        return Company(
            electorates=known,
            half_will_do=self._config is not None and self._config.witness_open,
            owner_will_do=self._quorum.on_disk,
        )

    def _mind_fitness(self) -> None:
        """Let go of everything when this node cannot act and others can; see :mod:`clussvc.membership.fitness`."""
        fitness, timing, contact = self._fitness, self._timing, self._contact
        leader = self._node if self._leader.here else self._leader.node
        if (contact.leader, contact.leads, contact.index) != (leader, self._leader.here, self._index):
            contact = self._contact = LogContact(leader=leader, leads=self._leader.here, index=self._index)
        fitness.look(contact, self._table, self._company, timing, self._now_ms)
        if fitness.gone or not fitness.gives_up(timing, self._now_ms):
            return
        known = self._config.nodes.get(self._node) if self._config else None
        if self.phase is NodePhase.MEMBER:
            fitness.gave_up(self._now_ms)
            self._release(f"it cannot act, and others can: {self._ails}")
        elif self.phase is NodePhase.ASKING and (self._admission.has_asked or (known is not None and known.up)):
            # It may have been admitted, and given groups, without having read so.
            fitness.gave_up(self._now_ms)
            self._admission.close_question()

    @property
    def _ails(self) -> str:
        """What keeps this node from acting, as far as it sees; empty if nothing does."""
        return self._troubles.in_words()

    def _say_gone(self) -> None:
        """Tell the log, if it can be told, that what this node had may go elsewhere."""
        if self.phase is not NodePhase.ASKING or not self._fitness.gone or self._config is None:
            return
        known = self._config.nodes.get(self._node)
        if known is None or not known.up:
            return
        if self._leader.node is not None and self._leader.node not in self._fitness.abilities.unreached:
            gone = NodeDown(
                node=self._node,
                incarnation=known.incarnation,
                voters_version=self._config.voters_version,
                because=f"it has let go of everything, since it cannot act: {self._ails}",
            )
            self._propose("gone", gone)

    @property
    def _silent(self) -> bool:
        """Whether nobody is to hear this node, so that it is declared down."""
        if self.phase is not NodePhase.ASKING:
            return False
        stuck = self._quorum.replicated and self._fitness.abilities.stuck
        return (not self._leader.here or stuck) and self._fitness.silent(self._quorum, self._timing, self._now_ms)

    def _mind_troubles(self) -> None:
        """Notice what keeps nodes from acting, and tell of it once: the coordinator of others, and who is concerned."""
        if not self._troubles.due(self._now_ms):
            return
        nodes = {peer: Known(name=address.name, port=address.port) for peer, address in self._peers.items()}
        me = self._config.nodes.get(self._node) if self._config else None
        nodes[self._node] = Known(
            name=self._name, port=me.port if me else next(iter(nodes.values())).port if nodes else 0
        )
        fitness = self._fitness
        ailment = fitness.ailment(self._timing, self._now_ms)
        own = own_trouble(nodes[self._node], ailment, fitness.abilities, self._leader.node)
        self._help_newcomers()
        self._troubles.look(nodes, self._node, own, self._table, fitness.abilities, self._timing, self._now_ms)
        if not self._leader.here and self.phase is NodePhase.MEMBER:
            return
        for node, text in self._troubles.news(self._now_ms).items():
            update = TellTrouble(node=node, because=text)
            if (
                self._leader.here
                and self._config is not None
                and node in self._config.nodes
                and allowed(self._config, update)
            ):
                self._propose(f"trouble {node}", update)
            else:
                self._say("node.trouble", f"{text}.", 0, Severity.WARNING)

    def _help_newcomers(self) -> None:
        """Tell nodes that the log does not reach who there is: its leader may have come after they read last."""
        if self._config is None or self.phase is not NodePhase.MEMBER:
            return
        for node in self._config.nodes.values():
            heartbeat = self._table.last(node.id) if not node.up else None
            deaf = heartbeat is not None and heartbeat.ailment is Ailment.DEAF
            if deaf and self._pauses.over(("who", node.id), self._now_ms, pause_ms=WHO_PAUSE_MS):
                self._out.append(TellNews(node=node.id, index=self._index, config=self._config, newcomer=True))

    def _check_membership(self) -> None:
        """What the log says about this node: admitted, or not any more."""
        if self._config is None:
            return
        known = self._config.nodes.get(self._node)
        if why := self._admission.why_over(known):
            self._release(why)
        elif known is not None and self._monitoring.clean and self._admission.answered(known, self._boot):
            self._enter_membership(known.incarnation)

    def _enter_membership(self, incarnation: int) -> None:
        assert self._config is not None
        assert self._monitoring.clean
        self._admission.admitted(incarnation)
        self._fitness.admitted()
        self._ownership = Ownership(self._node, self._failures, self._monitoring.isolated)
        self._ownership.follow(self._config)
        self._interfaces.forget()
        self._report_due = True
        self._out.append(LeaveWill(incarnation=incarnation))
        self._say("node.admitted", f"{self._name} is a member of the cluster as incarnation {incarnation}.", 1062)

    def _release(self, why: str) -> None:
        """End this incarnation: terminate everything, then ask anew (or stop)."""
        self._say("node.releasing", f"{self._name} terminates all its resources: {why}.", 1177, Severity.WARNING)
        self._admission.released(why, self._now_ms + self._timing.release_budget_ms)
        self._ownership = Ownership(self._node, self._failures, self._monitoring.isolated)
        self._out += self._monitoring.terminate_everything(why)
        self._conclude(self._proposals.released(why))
        self._copies.forget()

    def _advance_phase(self) -> None:
        admission, clean = self._admission, self._monitoring.clean
        if not clean and (overdue := admission.overdue(self._now_ms)) and self._monitoring.may_run:
            # A monitor that is still starting has nothing yet, however long the machine takes for it.
            self._out.append(FenceSelf(why=overdue))
        if clean and admission.cleans_up:
            if admission.stop_wanted:
                self._finish("everything is terminated")
                return
            admission.cleaned()
            if self._fitness.gone:
                # Only now it can say that it holds nothing.
                self._fitness.gave_up(self._now_ms)
        elif not clean and self.phase is NodePhase.ASKING:
            admission.unclean()
        if self.phase is NodePhase.ASKING and not admission.question:
            known = self._config.nodes.get(self._node) if self._config else None
            able = self._fitness.may_ask(self._contact, self._timing, self._now_ms)
            if known is not None and able and self._quorum_until_ms() > self._now_ms:
                admission.ask()

    def _advance_stop(self) -> None:
        known = self._config.nodes.get(self._node) if self._config else None
        admission = self._admission
        if self.phase is NodePhase.MEMBER and known is not None:
            if not (admission.stop_wanted or known.stopping):
                return
            overdue = admission.leave(self._now_ms)
            if not known.stopping:
                self._propose("stop", StopNode(node=self._node))
            assert self._config is not None
            if overdue or (known.stopping and not self._config.groups_owned_by(self._node)):
                admission.handed_over(self._now_ms + TERMINATE_TIMEOUT_MS)
                self._out += self._monitoring.terminate_everything("the service stops")
        if self.phase is NodePhase.STOPPING and self._monitoring.clean:
            self._say_farewell()
        elif self.phase is NodePhase.STOPPING and self._now_ms >= (admission.until_ms or 0):
            if self._monitoring.may_run:
                self._out.append(FenceSelf(why="resources were not terminated while the service stopped"))
            self._finish("not everything could be terminated")

    def _say_farewell(self) -> None:
        assert self._config is not None
        known = self._config.nodes.get(self._node)
        if self._admission.farewell_ms is None:
            self._admission.farewell_ms = self._now_ms + FAREWELL_TIMEOUT_MS
        over = self._now_ms >= self._admission.farewell_ms
        if known is not None and known.up and self._votes_go_on() and not over:
            return
        if known is None or not known.up or over:
            self._finish("its groups were handed over")
            return
        self._propose(
            "farewell",
            NodeDown(
                node=self._node,
                incarnation=self._admission.incarnation,
                voters_version=self._config.voters_version,
                because="it handed its groups over",
                stopped=True,
            ),
        )

    def _votes_go_on(self) -> bool:
        """Whether the others would be no majority without this node, and soon will be, since votes are dynamic."""
        config = self._config
        if config is None or not config.dynamic_votes or self._hold is not None:
            return False
        if not any(each.up and not each.stopping for each in config.nodes.values() if each.id != self._node):
            return False
        if config.nodes[self._node].voter and len(config.voters) <= 2:
            return True
        # Who leads the log must not leave it behind without a majority.
        left = electorates(self._leader.members | {self._node}, None)
        return self._leader.here and not any(2 * len(each - {self._node}) > len(each) for each in left)

    def _finish(self, why: str) -> None:
        self._admission.ended()
        if self._hold is not None and self._hold.owns and self.holds_nothing:
            self._give_disk_back()
        self._out.append(StopService(why=why))

    # --- what follows from the state of this moment -----------------------------------------------------------------

    def _advance(self) -> None:
        if not self._peers_said:
            self._peers_said = True
            self._out.append(SetPeers(peers=dict(self._peers), internal=self._internal))
        self._out += self._monitoring.start(self._now_ms)
        self._out += self._monitoring.terminate_again(self._now_ms)
        self._conclude(self._proposals.overdue(self._now_ms))
        self._advance_phase()
        self._advance_stop()
        if self.phase is NodePhase.STOPPED:
            return
        self._mind_disk()
        self._mind_witness()
        self._mind_timing_trial()
        self._mind_troubles()
        self._say_gone()
        if self._admission.acts:
            stopping = self.phase is NodePhase.STOPPING
            until_ms = self._quorum_until_ms()
            self._out += self._monitoring.feed(until_ms, self._timing, self._now_ms, stopping=stopping)
        if self._network_healed:
            self._network_healed = False
            self._out += self._monitoring.tell_network_healed() if self.phase is NodePhase.MEMBER else []
        if self.phase is NodePhase.MEMBER:
            self._step_groups()
            self._send_report()
            self._send_properties()
            self._send_copies()
            self._send_notices()
            self._tell_addresses()
            self._tell_interfaces()
            self._tell_quorum_access()
        self._coordinate()
        self._vouch()

    def _step_groups(self) -> None:
        owned, now_ms = self._ownership, self._now_ms
        wanted = owned.step(now_ms, ready=lambda resource: self._monitoring.ready(resource, owned, now_ms))
        if self._monitoring.lacking:
            self._out += self._monitoring.start(now_ms)
        if wanted.travelling:
            self._out += self._monitoring.tell_journeys(wanted.travelling, owned, now_ms)
        if wanted.commands or wanted.moved:
            self._out += self._monitoring.tell(wanted.commands, wanted.moved, owned, now_ms)
        if wanted.commands and self._config is not None:
            self._report_due = True
            started = (each.resource for each in wanted.commands if isinstance(each, BringOnline))
            self._notices.starting(started, self._config)
        if wanted.proven:
            self._notices.proven(wanted.proven)
        for failover in wanted.failovers:
            self._propose(
                f"failover {failover.group} {failover.epoch} {failover.resource}",
                RequestFailover(
                    group=failover.group,
                    epoch=failover.epoch,
                    resource=failover.resource,
                    because=failover.because,
                    at_ms=self._wall_ms,
                ),
            )
        resources = self._config.resources if self._config is not None else {}
        saying = {resources[each].group for each in self._properties.resources() if each in resources}
        for release in wanted.releases:
            # What its resources have said of themselves is to be known where it goes.
            if release.group not in saying:
                self._propose(f"release {release.group} {release.epoch}", release)

    def _send_report(self) -> None:
        if not self._report_due or self._proposals.waits("report"):
            return
        self._report_due = False
        report = self._ownership.report(self._admission.incarnation, self._now_ms)
        if report is None:
            return
        request = self._propose("report", report, request=self._failures.request if report.failures else None)
        if report.failures:
            self._failures.proposed(request)

    def _tell_addresses(self) -> None:
        """Have the log say where this node listens, if it says something else."""
        assert self._config is not None
        if not self._proposals.waits("addresses") and (update := self._whereabouts.to_log(self._config)) is not None:
            self._propose("addresses", update)

    def _tell_interfaces(self) -> None:
        """Propose what this node sees of its interfaces; see :mod:`clussvc.membership.interface_watch`."""
        assert self._config is not None
        if self._proposals.waits("interfaces") or self._node not in self._config.nodes:
            return
        if self._whereabouts.elsewhere(self._config):
            return
        view = self._interfaces.to_tell(self._config, self._heard_lately, self._now_ms)
        if view is not None:
            update = ReportInterfaces(node=self._node, incarnation=self._admission.incarnation, interfaces=view)
            self._propose("interfaces", update)

    def _heard_lately(self) -> set[NodeId]:
        silent_ms = {peer: self._table.silent_ms(peer, self._now_ms) for peer in self._peers}
        return {peer for peer, ms in silent_ms.items() if ms is not None and ms <= self._timing.lease_ms}

    def _vouch(self) -> None:
        """Say that this core lives; see :mod:`clussvc.membership.vouching`."""
        grants_until_ms = self._hold.grants_until_ms if self._hold is not None else 0
        word = Word(
            phase=self.phase,
            attempt=self._admission.question,
            incarnation=self._admission.incarnation,
            voters_version=self._version_said,
            grants=grants_until_ms > 0,
            fit=self._fitness.fit(self._contact),
            ailment=self._fitness.ailment(self._timing, self._now_ms),
            silent=self._silent,
        )
        watched: tuple[NodeId, ...] = ()
        if self._leader.here and self._config is not None and word.phase is NodePhase.MEMBER:
            watched = tuple(node.id for node in self._config.nodes.values() if node.up and node.id != self._node)
        vouch = self._vouching.say(
            word,
            index=self._index,
            grants_until_ms=grants_until_ms,
            lease_until_ms=self._quorum_until_ms(),
            watched=watched,
            table=self._table,
            timing=self._timing,
            now_ms=self._now_ms,
        )
        if vouch is not None:
            self._out.append(vouch)

    @property
    def _version_said(self) -> int:
        """Which version of voters and timing this node says it acts by."""
        settled = self._mandate.settled(self._now_ms)
        return self._vouching.version(self._config, settled=settled, now_ms=self._now_ms)

    def _coordinate(self) -> None:
        """The coordinator's turn; see :mod:`clussvc.groups.coordinator`."""
        config = self._config
        if config is None and self._leader.here and self._found is not None and not self._proposals.waits("found"):
            request, update = self._found
            self._propose("found", update, request=request)
        if config is None or self._quorum_until_ms() <= self._now_ms:
            self._fencing.forget()
            return
        fenced = self._fence_others(config)
        if not self._leader.here:
            self._lag.forget()
            self._beginnings.forget()
            if (dead := self._leader.newly_dead(config, self._table)) is not None:
                self._out.append(ForgetLeader(node=dead))
            return
        self._lag.note(self._index, self._timing, self._now_ms)
        if self._proposals.waits("coordination"):
            return
        own_ailment = self._fitness.ailment(self._timing, self._now_ms)
        cannot = unfit(config, self._node, self._table, self._fitness.abilities, self._lag, own_ailment, self._now_ms)
        hit = self._fencing.still_hit(config, self._table, self._now_ms)
        cannot = {**cannot, **hit}
        own = (
            (self._boot, self._admission.question)
            if self.phase is NodePhase.ASKING and self._admission.question
            else None
        )
        decided = coordinate(
            config,
            self._table,
            node=self._node,
            own_request=own,
            log_members=self._leader.members if self._hold is None else frozenset(config.nodes),
            jury=self._jury(),
            said_version=self._version_said if self.phase is NodePhase.MEMBER else 0,
            decision=self._witness.decision,
            now_ms=self._now_ms,
            wall_ms=self._wall_ms,
            plan_due=self._replanning.due(config, cannot, self._now_ms),
            fenced=(*fenced, *declare_waiting_down(config, hit)),
            unfit=cannot,
            unbegun=self._beginnings.overdue(config, self._now_ms),
            probation=self._probation,
            holds_elapsed=self._holds.elapsed(self._now_ms),
        )
        if decided.planned:
            wait_ms = decided.next_wall_ms - self._wall_ms if decided.next_wall_ms is not None else None
            self._replanning.planned(config, wait_ms=wait_ms, now_ms=self._now_ms)
        if decided.updates:
            self._propose("coordination", Batch(updates=decided.updates))
        self._change_log_members(decided)

    def _change_log_members(self, decided: Coordination) -> None:
        """Ask for each change again after a pause, until the log shows it."""
        changes: list[AddLogMember | RemoveLogMember] = [AddLogMember(node=each) for each in decided.add_log_members]
        changes += [RemoveLogMember(node=each) for each in decided.remove_log_members]
        for change in changes:
            pause_ms = STAND_IN_PAUSE_MS if is_stand_in(change.node) else MEMBER_CHANGE_PAUSE_MS
            if self._pauses.over(change, self._now_ms, pause_ms=pause_ms):
                self._out.append(change)

    def _fence_others(self, config: Config) -> list[NodeFenced | FencingFailed]:
        """Give fence devices their orders; what came of earlier ones. See :mod:`clussvc.membership.fencing`."""
        if not config.fence_devices or not (self._leader.here or self.phase is NodePhase.MEMBER):
            self._fencing.forget()
            return []
        coordinator = self._node if self._leader.here else self._leader.node
        for order in self._fencing.step(
            config, self._table, node=self._node, coordinator=coordinator, jury=self._jury(), now_ms=self._now_ms
        ):
            self._out.append(FenceNode(order=order))
        updates = self._fencing.updates(config, self._table, self._now_ms)
        if updates and not self._leader.here:
            self._propose("fencing", Batch(updates=tuple(updates)))
        return updates

    # --- small helpers ----------------------------------------------------------------------------------------------

    def _propose(self, key: str, update: Update, *, request: RequestId | None = None) -> RequestId:
        """Propose for the service itself; ``key`` names the purpose, of which one proposal at a time is under way.
        The answer is the id of the one that is."""
        if not self._proposals.waits(key):
            assert allowed(self._config, update), update
            self._out.append(
                self._proposals.propose(key, update, request=request, now_ms=self._now_ms, wall_ms=self._wall_ms)
            )
        return self._proposals.request_for(key)

    @property
    def _name(self) -> str:
        return self._config.node_name(self._node) if self._config else f"node {self._node}"

    def _say(self, name: str, message: str, event_id: int, severity: Severity = Severity.INFORMATION) -> None:
        record = Record(
            name=name,
            message=message,
            kind="node",
            object=self._name,
            event_id=event_id,
            severity=severity,
            node=self._name,
        )
        self._out.append(Note(record=record))
