"""Puts one node together: which adapter feeds the core with what, and which one performs which action."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import structlog

from clussvc import codec
from clussvc.actions import (
    AddLogMember,
    ChangeLog,
    CommandMonitor,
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
    SetPeers,
    StartMonitor,
    StopMonitor,
    TellNews,
    UseDecision,
    UseQuorum,
    UseTiming,
    Vouch,
    WatchWitness,
)
from clussvc.admin.console_sessions import ConsoleSessions
from clussvc.admin.server import AdminServer, TlsSettings
from clussvc.balancer.facts import Balancers
from clussvc.comms.asking import authorities_of
from clussvc.comms.authority import ends
from clussvc.comms.heartbeats import PHASES, HeartbeatNetwork, marks_of
from clussvc.comms.interfaces import InterfaceWatcher
from clussvc.comms.key_ring import KeyRing
from clussvc.comms.named_certificate import load_named_certificate
from clussvc.comms.stream_tcp import StreamCallbacks, StreamTransport
from clussvc.configdb.store import SqliteConfigStore
from clussvc.eventlog.log import record_to_log, redact_with
from clussvc.events import (
    Committed,
    ConfigInstalled,
    InterfacesSeen,
    MonitorSaid,
    OfLog,
    ProposalFailed,
    ProposalFate,
)
from clussvc.fencing.agents import AgentMetadata, read_metadata
from clussvc.global_update.raft.replicator import (
    Overruled,
)
from clussvc.global_update.update import AddJoinToken, TellTrouble
from clussvc.membership.heartbeat import Heard, later_life
from clussvc.membership.peer_memory import PeerMemory, has_forgotten_others
from clussvc.membership.round_trips import RoundTrips
from clussvc.membership.timing_advice import TimingMeasured
from clussvc.membership.whereabouts import Home
from clussvc.membership.witness_watch import AskWitness
from clussvc.metrics.switch import MetricsSwitch
from clussvc.model.config import Config, FenceDevice
from clussvc.model.config_check import ConfigCheck
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitoring import MonitorDied, MonitorReport, PropertyValue
from clussvc.model.quorum import Quorum
from clussvc.model.records import Author, HistoryEntry
from clussvc.model.reports import Report
from clussvc.model.resource_type import TypeDeclaration
from clussvc.model.settings import Timing
from clussvc.model.states import NodePhase
from clussvc.native import Heartbeats
from clussvc.node import NodeCore
from clussvc.ports import Outcome, OutcomeKind
from clussvc.quorum.devices import Writer
from clussvc.quorum_disk.messages import Diverged
from clussvc.replication.engines import Engine
from clussvc.replication.logs import LogMakers, Logs
from clussvc.resources.monitor.host import MonitorHost
from clussvc.resources.monitor.hosts import MonitorHosts
from clussvc.resources.monitor.leftovers import monitor_folder, monitors_with_leftovers, note_empty, note_occupied
from clussvc.resources.monitors import DEFAULT_MONITOR
from clussvc.service import config_checks
from clussvc.service.abilities import AbilityWatcher
from clussvc.service.audit import AuditTrail
from clussvc.service.certificates import CertificateKeeper
from clussvc.service.clocks import NodeClocks
from clussvc.service.console_keeper import ConsoleKeeper
from clussvc.service.fence_recorder import FenceRecorder
from clussvc.service.fences import Fences, with_suspects
from clussvc.service.folder_watch import FolderWatch
from clussvc.service.hooks import Hooks
from clussvc.service.inquiries import Inquiries, machine_up_ms
from clussvc.service.issuing import Issuer
from clussvc.service.key_keeper import KeyKeeper
from clussvc.service.keys import read_authority, read_key, tls_of
from clussvc.service.own_logs import OwnLogs, Surroundings
from clussvc.service.priority import REALTIME_BELOW_MS, change_priority, take_priority
from clussvc.service.quorum_inquiries import QuorumInquiries
from clussvc.service.rehearsal import Rehearsal
from clussvc.service.runtime import Inbox, Runtime, SystemClock
from clussvc.service.succession import Handover, Succession, hand_over
from clussvc.service.switches import GROUP_EVENTS, Switches
from clussvc.service.type_inspector import TypeInspector
from clussvc.service.type_keeper import TypeKeeper
from clussvc.service.whereabouts import Mover, hear
from clussvc.service.will import Will
from clussvc.service.witness import WitnessKeeper, prepare_in_time
from clussvc.setup.joining import Doorkeeper
from clussvc.setup.lifecycle import Birth, next_boot, raise_boot, read_beginning
from clussvc.setup.memory import Memory
from clussvc.setup.node_file import NodeFile, read_node_file
from clussvc.setup.quorum_choice import Wanted, choose_on_running

MONITOR_STOP_MS = 5_000
OUTLIVED_LEASES = 6
"""For so many leases a later life of this node must be over before it counts as one that was taken back."""

log = structlog.get_logger()


class Node(Runtime):
    """One node, whole: the runtime with all its adapters."""

    def __init__(
        self,
        file: NodeFile,
        birth: Birth,
        switches: Switches | None = None,
        lost_log: str = "",
        came: Handover | None = None,
    ) -> None:
        """Open everything; nothing is sent or started yet. ``lost_log``: why this node's part of the log cannot be
        used, if it is to wait for another one. Raises ClusterError that names what is wrong."""
        self._file, self._lost_log = file, lost_log
        self._switches = switches or Switches()
        self._clock_ = SystemClock()
        self._born_ms = self._clock_.now_ms()
        inbox = Inbox()
        store = SqliteConfigStore(file.database)
        stored = store.load()
        self._memory = Memory(file)
        self._peer_memory, self._highest_known = PeerMemory(), max(birth.members)
        self._folder_watch = FolderWatch(file.data / "lock", self._folder_gone)
        boot = self._boot = self._boot_of(stored, came)
        if stored is None or stored[1].quorum.generation != birth.quorum.generation:
            # The database is a copy: of the log before, or of one that this node has not begun to take part in.
            stored = read_beginning(file, birth.quorum)
        config = stored[1] if stored else None
        quorum = config.quorum if config else birth.quorum
        timing = config.timing if config else quorum.timing_of(birth.profile)
        self._abilities = self._watch_abilities(inbox)
        self._open_types()
        self._home = Home(addresses=file.addresses, port=file.port, admin_port=file.admin_port)
        super().__init__(
            core=self._make_core(birth, stored, quorum, timing),
            inbox=inbox,
            clock=self._clock_,
            store=store,
            log_record=self._log_entry,
            take_heartbeats=self._take_heartbeats_of_others,
        )
        self._keys = KeyKeeper(file, self._use_keys)
        self._issuer = Issuer(self, read_authority(file.keys, file.cluster_id), self._clock_)
        self._monitors = MonitorHosts(self._make_monitor, self._said, stop_ms=MONITOR_STOP_MS)
        self._watched: tuple[object, ...] = ()
        self._member_changes: dict[NodeId, tuple[str, Outcome]] = {}
        """What came of the newest change of the log's members, for each node."""
        self._has_lease_to_lose = False
        self._will = Will(file.run, lambda incarnation: self._native.compose_will(incarnation))
        self._shortcomings: tuple[str, ...] = ()
        self.node_file: Path | None = None
        """Where the node file is, to see whether it was changed since the start; None: nobody looks."""
        self.evicted_because = ""
        """Who says that the cluster has evicted this node; empty: nobody. Then what makes it a node is of no use."""
        self._peer_addresses: dict[NodeId, tuple[tuple[str, int], ...]] = {}
        self._timing = timing
        self._open_tie_breakers()
        self._open_network(boot, came.heartbeats if came else 0)
        self._open_keys()
        self._open_logs(birth, stored, quorum)
        self._open_succession(came)
        self._open_administration()
        self._perform_actions()

    # --- opening ----------------------------------------------------------------------------------------------------

    def _boot_of(self, stored: tuple[int, Config] | None, came: Handover | None) -> int:
        if came is None:
            own = stored[1].nodes.get(NodeId(self._file.node_id)) if stored else None
            return next_boot(self._file, own.boot if own else 0, has_forgotten=bool(self._memory.why))
        found = stored and stored[0], (self._file.data / "boot").read_text()
        if self._memory.why or found != (came.estate.index, str(came.boot)):
            raise ClusterError("handover-failed", "the data folder was changed during the restart; start the service")
        return came.boot

    def _open_types(self) -> None:
        node = NodeId(self._file.node_id)
        self._inspector, self._reserve = TypeInspector(), TypeInspector(patient=True)
        self._types = TypeKeeper(node, installed=self._inspector.installed, config=self.config, execute=self.execute)
        self._rehearsal = Rehearsal(
            node,
            ready=lambda asked: self._secrets.redactor.within(self._reserve.ready(asked)),
            config=self.config,
            execute=self.execute,
        )

    def _open_tie_breakers(self) -> None:
        """What decides between nodes that do not hear each other: fences, and the witness."""
        file = self._file
        self._fence_recorder = FenceRecorder(
            lambda note, request: self.execute(note, request=request), lambda: self.config().level
        )
        self._fences = Fences(
            file.self_fence,
            self._clock_,
            self._inbox.put,
            self._silence_of,
            holds_quorum=self.holds_quorum,
            record=self._fence_recorder.record,
        )
        self._witness_writer = Writer(node=NodeId(file.node_id), boot=self._boot)
        self._round_trips = RoundTrips(NodeId(file.node_id))
        self._witness = WitnessKeeper(file.cluster_id, self._witness_writer, self._inbox.put)

    def _open_succession(self, came: Handover | None) -> None:
        self._succession = Succession(
            self, self._file, self._clock_, came, lambda: self._file_changed or self._memory.why
        )
        if came is not None:
            self._core.resume(came.estate)
            self._monitors.resume(came.ties)
            log.info("service.resumed", incarnation=came.estate.incarnation)

    def _watch_abilities(self, inbox: Inbox) -> AbilityWatcher:
        return AbilityWatcher(
            self._file.run,
            unreached=lambda: self._streams.unreached(),
            is_member=lambda: self._view.phase is NodePhase.MEMBER,
            tell=inbox.put,
        )

    def _make_core(self, birth: Birth, stored: tuple[int, Config] | None, quorum: Quorum, timing: Timing) -> NodeCore:
        file, config = self._file, stored[1] if stored else None
        return NodeCore(
            node=NodeId(file.node_id),
            boot=self._boot,
            timing=timing,
            peers=_first_peers(birth, config, file.node_id),
            index=stored[0] if stored else 0,
            config=config,
            now_ms=self._clock_.now_ms(),
            quorum=quorum,
            found=(RequestId(file.cluster_id), birth.found) if birth.found else None,
            leftovers=monitors_with_leftovers(file.run),
            abilities=self._abilities.first_look(),
            home=self._home,
        )

    def _perform_actions(self) -> None:
        """Which adapter performs what the core wants done."""
        self.performs(
            {
                SetPeers: self._set_peers,
                PingNetworks: lambda action: self._interfaces.ping(action.targets),
                Vouch: self._vouch,
                UseTiming: self._use_timing,
                UseQuorum: lambda action: self._logs.use_quorum(action.quorum),
                ChangeLog: self._logs.change,
                TellNews: self._logs.tell_news,
                LeaveWill: lambda action: self._will.leave(action.incarnation),
                ForgetLeader: lambda action: self._logs.forget_leader(int(action.node)),
                ContestQuorum: self._logs.contest,
                GiveQuorumBack: lambda action: self._logs.give_back(),
                Propose: self._propose,
                AddLogMember: self._change_log_members,
                RemoveLogMember: self._change_log_members,
                AskWitness: self._witness.ask,
                WatchWitness: lambda action: self._witness.watch(action.witness),
                UseDecision: self._logs.use_decision,
                StartMonitor: self._start_monitor,
                StopMonitor: self._stop_monitor,
                CommandMonitor: self._command_monitor,
                Note: self._note,
                FenceSelf: self._fence_self,
                FenceNode: self._fence_node,
            }
        )

    def _open_network(self, boot: int, sent: int) -> None:
        file = self._file
        listen = tuple((address, file.port) for address in file.addresses)
        heartbeat_key = read_key(file.keys / "heartbeat.key")
        server_tls, client_tls = tls_of(file.keys)
        authority = self._issuer.authority
        self._certificates = CertificateKeeper(
            file.keys,
            authority,
            ask_others=self._authorities_of_others,
            may_succeed=self._may_renew_authority,
            use=lambda _: self._use_keys(self._keys.read()),
            lock=self._keys.lock,
            warn=self._warn_of_certificate,
        )
        self._doorkeeper = Doorkeeper(access=self, keys=self._keys.at_rest, clock=self._clock_)

        async def on_join(request: bytes) -> bytes:
            return await asyncio.to_thread(self._doorkeeper.answer, request)

        self._native = Heartbeats(file.node_id, boot, heartbeat_key, level=LEVEL_MAX, sent=sent)
        self._heartbeats = HeartbeatNetwork(
            native=self._native, cluster_id=file.cluster_id, listen=listen, on_news=self._inbox.nudge
        )
        self._interfaces = InterfaceWatcher(
            addresses=file.addresses,
            ages=lambda: self._heartbeats.ages(self._clock_.now_ms()),
            tell=self._see_interfaces,
            lost_ms=self._timing.lease_ms,
            came=self._heartbeats.address_came,
        )
        self._streams = StreamTransport(
            node_id=file.node_id,
            cluster_id=file.cluster_id,
            listen=listen,
            server_tls=server_tls,
            client_tls=client_tls,
            authority=authority.pair.certificate,
            callbacks=StreamCallbacks(
                on_message=lambda sender, kind, payload: self._logs.receive(sender, kind, payload),
                on_connected=lambda node: self._logs.peer_connected(node),
                on_disconnected=lambda node: self._logs.peer_disconnected(node),
                on_join=on_join,
                is_evicted=self._has_evicted,
                on_unknown=self._unknown_called,
                on_evicted=lambda node: self._evicted_according_to(f"node {node}"),
                on_whereabouts=lambda node, said: hear(self._core.config, NodeId(node), said, self._inbox.put),
                on_inquiry=lambda asked: self._inquiries.answer(asked),
            ),
        )
        self._mover = Mover(
            NodeId(file.node_id),
            self._home,
            tls=client_tls,
            config=lambda: self._core.config,
            is_member=lambda: self._view.phase is NodePhase.MEMBER,
            reached=self._reached_peers,
        )

    def _open_keys(self) -> None:
        ring = self._keys.read()
        self._balancers = Balancers(self, self._file.run, ring.first_secret)
        self._keys_in_use: KeyRing | None = None
        self._use_keys(ring)

    def _open_logs(self, birth: Birth, stored: tuple[int, Config] | None, quorum: Quorum) -> None:
        around = Surroundings(
            tell=self._inbox.put,
            send=lambda generation, kind, node, frame: self._logs.send_frame(generation, kind, node, frame),
            timing=lambda: self._timing,
            failed=self._log_failed,
        )
        self._own_logs = OwnLogs(
            self._file, birth, self._switches, self._memory, around, boot=self._boot, born_ms=self._born_ms
        )
        self._logs = Logs(
            self._own_logs.open_first(stored, quorum, self._lost_log),
            quorum,
            cluster_id=self._file.cluster_id,
            makers=LogMakers(begin=self._begin_log, discard=self._own_logs.discard, snapshot=self._own_logs.snapshot),
            send=lambda node, kind, payload: _ignore(self._streams.send(node, kind, payload)),
            tell=self._inbox.put,
            die=self.die,
        )

    def _begin_log(self, action: ChangeLog) -> Engine:
        """Runs on a thread of its own."""
        engine = self._own_logs.begin(action)
        self._lost_log = ""
        return engine

    def _folder_gone(self) -> None:
        self.die(
            f"the data folder {self._file.data} was deleted or replaced while the service ran, so this node can promise"
            " nothing to the others any more"
        )

    def _log_failed(self, error: Exception) -> None:
        if isinstance(error, Diverged):
            self._memory.overrule(str(error))
            self.die(f"{error}. It stops its resources; at its next start it sets its state aside and joins again")
        if isinstance(error, Overruled):
            self._memory.overrule(str(error))
            self.die(f"a majority of the nodes has forgotten what this node knows, and has gone on: {error}")
        self.die(f"the replicated log cannot go on: {error}")

    def _open_administration(self) -> None:
        file = self._file
        tls = None
        if file.admin_port:
            tls = TlsSettings(
                host=file.addresses[0],
                port=file.admin_port,
                certificate=file.keys / "node.pem",
                key=file.keys / "node.key",
                authority=file.keys / "ca.pem",
                load_named=lambda context, hosts: load_named_certificate(file.keys, context, hosts),
            )
        file.socket.parent.mkdir(parents=True, exist_ok=True)
        self._admin = AdminServer(self, file.socket, tls)
        self._metrics = MetricsSwitch(self, file.addresses[0])
        self._console, self._hooks = ConsoleKeeper(file), Hooks(self._report_trouble)
        of_quorum = QuorumInquiries(
            self, file, self._witness_writer, lambda: self._round_trips.medians_ms(self._clock_.now_ms())
        )
        self._inquiries = Inquiries(
            self,
            file,
            self._inspector,
            {
                "keys": self._keys.answer,
                "restart": self._succession.answer,
                **of_quorum.topics,
                "nlb": self._balancers.answer,
            },
        )
        redact_with(lambda: self._secrets.redactor)
        self._audit = AuditTrail(self, self._clock_, record_to_log)
        self._clocks = NodeClocks(lambda: self.inquire({"topic": "clock"}), self._clock_)

    # --- the life of the service ------------------------------------------------------------------------------------

    def serve(self) -> str:
        """Run until the service stops; says why it stopped. Raises ClusterError if it cannot start."""
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda *_: self.stop_service())
        # A start has much to compute and no lease to lose; real-time priority comes with the first one.
        self._shortcomings = take_priority(max(self._timing.lease_ms, REALTIME_BELOW_MS))
        if self._switches.watches_only:
            # Who is heard would be admitted by the others, and given groups.
            self._shortcomings += (self._logs.trouble,)
        else:
            self._start_network()
            self._shortcomings += (self._logs.trouble,) if self._lost_log else ()
        self._shortcomings += self._fences.open(self._timing)
        for shortcoming in self._shortcomings:
            log.warning("service.shortcoming", because=shortcoming)
        self._logs.start()
        self._folder_watch.start()
        self._admin.start()
        self._balancers.start()
        config = self._core.config
        if config is not None:
            self._metrics.follow(config)
            self._console.follow(config)
            self._console.sessions.follow(config)
        if config is not None and NodeId(self._file.node_id) in config.evicted:
            self._evicted_according_to("the log")
        log.info("service.started", pid=os.getpid(), machine_up_ms=machine_up_ms(), local_time=time.strftime("%FT%T%z"))
        try:
            self.run()
        finally:
            self._close()
        if self._core.holds_nothing:
            for name in monitors_with_leftovers(self._file.run):
                note_empty(self._file.run, name)
        return self.stopped_because

    def _start_network(self) -> None:
        self._streams.start()
        self._heartbeats.start()
        self._interfaces.start()
        self._certificates.start()
        self._abilities.start()
        self._types.start()
        self._rehearsal.start()
        self._mover.start()
        if self._heartbeats.without_realtime:
            self._shortcomings += (
                f"the heartbeat thread has no real-time priority ({self._heartbeats.without_realtime}), so a busy"
                " machine may make the node look dead; give the service CAP_SYS_NICE",
            )

    def _between_turns(self) -> None:
        """Restart in place, if that is wanted and this is a moment for it."""
        if not self._succession.wanted:
            return
        with self._monitors.standing_still() as ties:
            estate = self._core.estate(self._clock_.now_ms())
            self._succession.waits = estate if isinstance(estate, str) else "its resource monitors are busy"
            if isinstance(estate, str) or not self._inbox.is_empty:
                return
            if set(ties) != {each.name for each in estate.monitors.states}:
                return
            log.info("service.restarts")
            self._writer.close()
            self._native.stop()
            sent, release = self._native.statistics()["composed"], self._succession.monitors_release
            try:
                hand_over(
                    Handover(boot=self._boot, heartbeats=sent, estate=estate, ties=ties, monitors_release=release)
                )
            except (OSError, ClusterError) as error:
                self.die(f"the installed program cannot take over: {error}")

    def _close(self) -> None:
        self._folder_watch.stop()
        self._admin.stop()
        self._metrics.stop()
        self._console.stop()
        self._balancers.stop()
        self._monitors.close()
        self._fence_recorder.stop()
        self._fences.stop(disarm=self._core.holds_nothing)
        self._logs.stop()
        self._witness.stop()
        self._abilities.stop()
        self._types.stop()
        self._rehearsal.stop()
        self._inspector.close()
        self._reserve.close()
        self._mover.stop()
        self._interfaces.stop()
        self._certificates.stop()
        self._streams.stop()
        self._heartbeats.stop()
        self._store.close()
        self._memory.close()

    # --- the network ------------------------------------------------------------------------------------------------

    def _take_heartbeats_of_others(self) -> tuple[Heard, ...]:
        heard = self._heartbeats.take()
        for each in heard:
            self._round_trips.hear(each)
            applied = self._peer_memory.hear(each.heartbeat, each.received_ms)
            if applied:
                self._logs.remind(int(each.heartbeat.sender), applied)
            if each.acknowledged_ms is None:
                # It does not hear this node, or only now for the first time.
                seq, quiet_ms = self._native.statistics()["composed"], OUTLIVED_LEASES * self._timing.lease_ms
                boot = later_life(each, NodeId(self._file.node_id), boot=self._boot, seq=seq, quiet_ms=quiet_ms)
                if boot:
                    self._outlived(each.heartbeat.sender, boot)
        return heard

    def _outlived(self, by: NodeId, boot: int) -> None:
        """Another node has heard more of this one than it has said, and takes what it says now for a replay."""
        self._memory.forget(f"node {by} has heard a later life of it, which ended")
        raise_boot(self._file, boot)
        self.die("this machine was put back to an earlier state while the service ran; it has to be started anew")

    def _vouch(self, action: Vouch) -> None:
        if self._lost_log:
            # Who is heard is admitted, and given groups; this node would not even read of it.
            return
        self._fences.vouch(action.until_ms)
        if not self._has_lease_to_lose and action.phase is not NodePhase.STARTING:
            self._has_lease_to_lose = True
            self._keep_on_time()
        if self._watched != (action.watched, action.watch_ms):
            self._watched = action.watched, action.watch_ms
            self._native.watch(action.watched, action.watch_ms)
        self._native.vouch(
            until_ms=0 if action.silent else action.until_ms,
            grants_until_ms=action.grants_until_ms,
            interval_ms=action.interval_ms,
            phase=PHASES.index(action.phase),
            attempt=action.attempt,
            incarnation=action.incarnation,
            index=action.index,
            voters_version=action.voters_version,
            marks=marks_of(action),
            at_once=action.at_once,
            probe=action.probe,
        )

    def _set_peers(self, action: SetPeers) -> None:
        if self._switches.watches_only:
            return
        self._own_logs.remember_members(action)
        addresses = {
            node: tuple((address, peer.port) for address in peer.addresses) for node, peer in action.peers.items()
        }
        self._peer_addresses = addresses
        self._heartbeats.set_peers(addresses, self._clock_.now_ms(), action.internal)
        self._streams.set_peers({int(node): _in_use(where, action.internal) for node, where in addresses.items()})
        self._will.address(tuple(where for each in addresses.values() for where in each))

    def _reached_peers(self) -> Mapping[NodeId, tuple[tuple[str, int], ...]]:
        connected = self._streams.statistics().connected
        return {node: where for node, where in self._peer_addresses.items() if int(node) in connected}

    def _see_interfaces(self, seen: InterfacesSeen) -> None:
        self._inbox.put(seen)
        troubled = {place for place, link in seen.links.items() if link.trouble}
        self._streams.avoid(
            {
                int(node): frozenset(
                    address
                    for place, address in enumerate(where)
                    if place in troubled or (node, place) not in seen.heard
                )
                for node, where in self._peer_addresses.items()
            }
        )

    def _use_timing(self, action: UseTiming) -> None:
        timing = self._timing = action.timing
        self._interfaces.use_timing(timing.lease_ms)
        self._logs.use_timing(timing)
        if self._has_lease_to_lose:
            self._keep_on_time()

    def _keep_on_time(self) -> None:
        for shortcoming in change_priority(self._timing.lease_ms):
            if shortcoming not in self._shortcomings:
                self._shortcomings += (shortcoming,)
                log.warning("service.shortcoming", because=shortcoming)

    # --- the log ----------------------------------------------------------------------------------------------------

    def _propose(self, action: Propose) -> None:
        request, generation = action.proposal.request, self._logs.quorum.generation

        def failed(fate: ProposalFate, detail: str) -> None:
            event = ProposalFailed(request=request, fate=fate, detail=detail)
            self._inbox.put(OfLog(generation=generation, event=event))

        def done(outcome: Outcome) -> None:
            # A committed proposal comes back through the log itself.
            if outcome.kind is not OutcomeKind.COMMITTED:
                fate = ProposalFate.NOT_APPLIED if outcome.kind is OutcomeKind.REFUSED else ProposalFate.UNKNOWN
                failed(fate, outcome.detail)

        try:
            command = codec.encode_proposal(action.proposal)
        except ClusterError as error:
            failed(ProposalFate.UNENCODABLE, error.message)
            return
        self._logs.propose(command, action.timeout_ms / 1000, done)

    def _change_log_members(self, action: AddLogMember | RemoveLogMember) -> None:
        what = "log.add-member" if isinstance(action, AddLogMember) else "log.remove-member"

        def done(outcome: Outcome) -> None:
            # It is tried again and again while a node cannot be reached.
            if self._member_changes.get(action.node) != (what, outcome):
                self._member_changes[action.node] = what, outcome
                log.info(what, node=action.node, outcome=outcome.kind.value, detail=outcome.detail)

        self._logs.change_members(action, done)

    # --- monitors ---------------------------------------------------------------------------------------------------

    def _make_monitor(self, name: str) -> MonitorHost:
        return MonitorHost(
            (
                *(sys.executable, "-m", "clussvc.service.monitor_main"),
                *("--parallel-starts", str(self._file.parallel_starts)),
                *("--key-file", str(self._file.keys / "heartbeat.key")),
                *("--release-budget", str(self._timing.release_budget_ms)),
                *(word for means in self._file.self_fence for word in ("--self-fence", means)),
            ),
            monitor_folder(self._file.run, name),
            lambda report: self._said(name, report),
        )

    def _said(self, name: str, report: MonitorReport) -> None:
        self._inbox.put(MonitorSaid(monitor=name, report=self._secrets.report(report)))

    def _start_monitor(self, action: StartMonitor) -> None:
        try:
            note_occupied(self._file.run, action.monitor)
        except OSError as error:
            self._said(action.monitor, MonitorDied(why=f"its folder cannot be written: {error}"))
            return
        self._monitors.start(action.monitor)

    def _stop_monitor(self, action: StopMonitor) -> None:
        note_empty(self._file.run, action.monitor)
        self._monitors.stop(action.monitor)

    def _command_monitor(self, action: CommandMonitor) -> None:
        self._monitors.send(action.monitor, action.command)

    # --- eviction ---------------------------------------------------------------------------------------------------

    def _has_evicted(self, node: int) -> bool:
        """Numbers of nodes are never given again, so this stays true; but only a node that may act speaks for all."""
        config = self._core.config
        return config is not None and NodeId(node) in config.evicted and self._view.holds_quorum

    def _remember(self, event: Committed | ConfigInstalled) -> None:
        super()._remember(event)
        self._types.follow(event.config)
        self._rehearsal.follow(event.config)
        self._monitors.follow(event.config)
        self._metrics.follow(event.config)
        self._console.follow(event.config)
        made = event.proposal.update if isinstance(event, Committed) and event.refusal is None else None
        self._console.sessions.follow(event.config, made)
        self._audit.follow(event.config)
        if isinstance(made, AddJoinToken) and self._view.phase is NodePhase.MEMBER:
            self._doorkeeper.note(made)
        if NodeId(self._file.node_id) in event.config.evicted:
            self._evicted_according_to("the log")

    def _unknown_called(self, node: int) -> None:
        """A node that has forgotten all others must not go on alone. With others it cannot act without one who knows
        better."""
        config = self._core.config
        if config is None or self._switches.watches_only or self._logs.may_know(node):
            return
        if not has_forgotten_others(config, caller=node, highest_known=self._highest_known):
            return
        why = f"this machine was put back to a moment before node {node} joined the cluster {self._file.cluster}"
        self._memory.outdate(why)
        self.die(why)

    def _evicted_according_to(self, whom: str) -> None:
        """May be called from any thread."""
        if self._view.phase is NodePhase.MEMBER or self._switches.watches_only or self.evicted_because:
            # Nobody evicts a member; whoever says so speaks of another history of the cluster.
            return
        self.evicted_because = f"this node was evicted from the cluster {self._file.cluster} ({whom} says so)"
        log.warning("node.was-evicted", because=self.evicted_because)
        self.stop_service()

    # --- the rest ---------------------------------------------------------------------------------------------------

    def _log_entry(self, entry: HistoryEntry) -> None:
        if not (self._switches.nogroupinfoevtlogging and entry.record.name in GROUP_EVENTS):
            record_to_log(entry.record, cursor=entry.cursor, at_ms=entry.at_ms)
            if self._core.config is not None and self._view.phase is NodePhase.MEMBER:
                self._hooks.take(self._core.config, entry, speaks=self._view.coordinator == self._view.node)

    def _note(self, action: Note) -> None:
        record = self._secrets.record(action.record)
        record_to_log(record)
        if self._core.config is not None:
            entry = HistoryEntry(cursor=0, at_ms=self._clock_.wall_ms(), record=record)
            self._hooks.take(self._core.config, entry, speaks=True)

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> Mapping[str, Mapping[str, Any]]:
        """See ports.ClusterAccess."""
        return self._inquiries.inquire(question, nodes)

    def backup(self) -> bytes:
        """See ports.ClusterAccess."""
        from clussvc.setup.backup import KEYS, Backup, packed

        with self._keys.at_rest() as ring:
            keys = {name: ring.files[name] for name in KEYS}
        return packed(Backup(config=self.config(), index=self.view().index, at_ms=self._clock_.wall_ms(), keys=keys))

    def console_link(self, link_id: str, who: str) -> Mapping[str, str]:
        """See ports.ClusterAccess."""
        return self._console.link(link_id, who)

    def console_sessions(self) -> ConsoleSessions:
        """See ports.ClusterAccess."""
        return self._console.sessions

    def audit(self, action: str, message: str, author: Author, *, warning: bool = False) -> None:
        """See ports.ClusterAccess."""
        self._audit.record(action, message, author, warning=warning)

    def clocks_ms(self, max_age_ms: int) -> Sequence[int]:
        """See ports.ClusterAccess."""
        config = self.config()
        names = [node.name for node in config.nodes.values()]
        return self._clocks.read(config.node_name(self.node_id()), names, max_age_ms)

    def _fence_self(self, action: FenceSelf) -> None:
        config = self._core.config
        self._fences.fence_self(with_suspects(action.why, config, self._view.node) if config else action.why)

    def _fence_node(self, action: FenceNode) -> None:
        self._fences.fence_node(action.order, self.config().node_name(action.order.devices[0].node))

    def installed_types(self) -> Sequence[TypeDeclaration]:
        """See ports.ClusterAccess."""
        return self._inspector.installed()[0]

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """See ports.ClusterAccess."""
        return self._inspector.problems(type_name, values)

    def check_config(self, check: ConfigCheck, node: str) -> Sequence[str]:
        """See ports.ClusterAccess."""
        return config_checks.ask_node(self, self._inspector, check, node)

    def fence_agent(self, agent: str) -> AgentMetadata:
        """See ports.ClusterAccess."""
        return read_metadata(agent)

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """See ports.ClusterAccess."""
        with self._secrets.hidden_from_errors():
            self._fences.use(device, action, self.config().node_name(device.node), timeout_ms=timeout_ms)

    def fence_level(self, devices: Sequence[FenceDevice], why: str) -> None:
        """See ports.ClusterAccess."""
        self._fences.switch_level_off(devices, self.config().node_name(devices[0].node), why)

    def _silence_of(self, node: NodeId) -> tuple[int | None, int]:
        peer = self.view().peers.get(node)
        return peer.silent_ms if peer is not None else None, self._timing.down_after_ms()

    def make_join_token(self, *, node_name: str, valid_s: int) -> str | Report:
        """See ports.ClusterAccess."""
        return self._issuer.join_token(node_name=node_name, valid_s=valid_s)

    # --- certificates -----------------------------------------------------------------------------------------------

    def _authorities_of_others(self) -> Iterator[bytes]:
        return authorities_of([where[0] for where in list(self._peer_addresses.values()) if where])

    def _may_renew_authority(self) -> bool:
        config, view = self._core.config, self._view
        return config is not None and config.level >= 1 and view.holds_quorum and view.coordinator == view.node

    def _use_keys(self, ring: KeyRing) -> None:
        """Remote administration, the console and the monitors read the files each time; all others are told here."""
        if ring == self._keys_in_use:
            return
        secret, other = ring.files["heartbeat.key"], ring.files["other.key"]
        self._native.use_keys(secret, other or secret)
        self._will.write()
        server_tls, self._mover.tls = tls_of(self._file.keys)
        self._streams.use_certificates(server_tls, self._mover.tls, ring.files["ca.pem"])
        if self._keys_in_use and self._keys_in_use.files["other.key"] and not other:
            self._streams.shake_hands_again()
        self._issuer.authority = self._certificates.authority = ring.authority
        self._balancers.use_secrets(secret, other)
        self._keys_in_use = ring

    def _warn_of_certificate(self, trouble: str) -> None:
        log.warning("certificate.ends", because=trouble)
        config = self._core.config
        if config is not None and config.level >= 1 and self._view.holds_quorum:
            node = self._view.node
            self.execute(TellTrouble(node=node, because=f"On {config.node_name(node)} {trouble}"))

    def _report_trouble(self, trouble: str) -> None:
        """Add a warning about this node to the event history, if the node has quorum and the level allows it."""
        node = self.node_id()
        self.execute(TellTrouble(node=node, because=f"On {self.config().node_name(node)} {trouble}"))

    def certificate_ends(self) -> Mapping[str, str]:
        """See ports.ClusterAccess."""
        config, own = self.config(), self._certificates.ends()
        shown = {"authority": own["authority"], config.node_name(self._view.node): own["node"]}
        for node, certificate in sorted(self._streams.certificates().items()):
            shown[config.node_name(NodeId(node))] = ends(certificate)
        return {whose: f"{end:%Y-%m-%d}" for whose, end in shown.items()}

    def renew_admin_certificate(self, certificate: str) -> Mapping[str, str]:
        """See ports.ClusterAccess."""
        with self._keys.at_rest() as ring:
            return self._issuer.renew(certificate, ring)

    def make_admin_certificate(self, *, name: str, role: str) -> Mapping[str, str]:
        """See ports.ClusterAccess."""
        with self._keys.lock:
            made = self._issuer.administrator(name=name, role=role)
            return {**made, "ca": made["ca"] + self._keys.read().files["other.pem"].decode()}

    def ask_balancer(self, resource: ResourceId, question: Mapping[str, object]) -> Mapping[str, Any]:
        """See ports.ClusterAccess."""
        return self._balancers.ask(resource, question)

    def choose_quorum(self, *, place: str, max_log_kb: int, hold_ms: int, force: bool) -> Quorum:
        """See ports.ClusterAccess."""
        config, index = self.config(), self._core.index
        return choose_on_running(
            Wanted(place=place, max_log_kb=max_log_kb, hold_ms=max(0, hold_ms), force=force),
            self._file,
            config,
            base_index=index,
        )

    @property
    def _file_changed(self) -> str:
        """What an administrator who has changed the node file should know; empty: nothing."""
        if self.node_file is None:
            return ""
        try:
            changed = read_node_file(self.node_file) != self._file
        except ClusterError as error:
            return f"the service could not be started again: {error.message}"
        return "the node file was changed; that takes effect when the service is restarted" if changed else ""

    def shortcomings(self) -> tuple[str, ...]:
        """See ports.ClusterAccess."""
        missing = [
            f"the machine does not have {address}, which its node file names; it is used as soon as it is there"
            for address in self._interfaces.missing
        ]
        troubles = (self._logs.trouble if self._memory.why else "", self._mover.trouble, self._metrics.trouble)
        missing += self._hooks.troubles(self._core.config) if self._core.config is not None else ()
        now = (*troubles, self._keys.trouble, self._succession.trouble, self._file_changed, *missing)
        return (*self._shortcomings, *(each for each in now if each and each not in self._shortcomings))

    def prepare_witness(self, path: str, token: str, *, force: bool) -> None:
        """See ports.ClusterAccess."""
        nodes = [each for node in self.config().nodes.values() for each in (node.name, *node.addresses)]
        file, writer = self._file, self._witness_writer
        try:
            prepare_in_time(
                path, token, cluster=file.cluster_id, name=file.cluster, nodes=nodes, writer=writer, force=force
            )
        except ClusterError as error:
            log.warning("witness.refused", path=path, because=error.message, event_id=1559)
            raise

    def measure_timing(self) -> TimingMeasured:
        """See ports.ClusterAccess."""
        late_ms, gaps = self._native.measure()
        core_late_ms, self._late_max_ms = self._late_max_ms, 0
        config = self.config()
        return TimingMeasured(
            interval_ms=config.timing.heartbeat_interval_ms,
            sender_late_ms=late_ms,
            core_late_ms=core_late_ms,
            gaps_ms={config.node_name(NodeId(node)): gap_ms for node, gap_ms in sorted(gaps.items())},
            round_trips_ms=self.round_trips_ms(),
        )

    def round_trips_ms(self) -> Mapping[str, int]:
        """See ports.ClusterAccess."""
        found: dict[str, int] = {}
        for node, said in self.inquire({"topic": "round-trips"}).items():
            for other, round_trip_ms in said.get("round_trips_ms", {}).items():
                pair = " and ".join(sorted((node, other)))
                found[pair] = max(round_trip_ms, found.get(pair, 0))
        return found

    def statistics(self) -> Mapping[str, int | str]:
        """See ports.ClusterAccess."""
        streams = self._streams.statistics()
        return {
            **{f"heartbeats_{name}": count for name, count in self._heartbeats.statistics().items()},
            **{f"streams_{name}": count for name, count in streams.counts.items()},
            "streams_connected_to": ",".join(map(str, streams.connected)),
            **{f"streams_trouble_node_{node}": why for node, why in streams.troubles.items()},
            "log_applied_index": self._logs.applied_index,
            "quorum_trouble": self._secrets.redactor.redact(self._logs.trouble),
            "default_monitor": str(self._monitors.pid(DEFAULT_MONITOR) or ""),
        }


def _first_peers(birth: Birth, config: Config | None, own: int) -> dict[NodeId, PeerAddress]:
    """Whom to talk to before the log has been read."""
    if config is not None:
        return {
            node.id: PeerAddress(name=node.name, addresses=node.addresses, port=node.port)
            for node in config.nodes.values()
            if node.id != own
        }
    return {
        NodeId(node): PeerAddress(name=name, addresses=addresses, port=port)
        for node, (name, addresses, port) in birth.members.items()
        if node != own
    }


def _in_use(where: tuple[tuple[str, int], ...], internal: tuple[int, ...] | None) -> tuple[tuple[str, int], ...]:
    """The addresses of a peer that streams use, best first. Without any on an internal network all of them are better
    than none."""
    wanted = tuple(where[place] for place in internal or () if place < len(where))
    return wanted or where


def _ignore(_queued: bool) -> None:
    """The log's protocol repeats what could not be queued."""
