"""One NLB host on one interface: connects the convergence machine to the heartbeat socket, filter and interface.

The machine makes the decisions, and :class:`NlbHost` carries them out. It turns the service's facts, received frames
and timers into events for the machine. The event loop is in :mod:`clussvc.resources.types.nlb.host.main`.
"""

from __future__ import annotations

import contextlib
import hashlib
import selectors
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final, assert_never

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb import host_warnings
from clussvc.nlb.config.parameters import HostState
from clussvc.nlb.config.properties import PLANNED_DRAIN_S, RESTART_PROPERTIES
from clussvc.nlb.control import HostAdminState, RuleAdminState
from clussvc.nlb.packets.filter_table import SEED_BYTES, FilterTable
from clussvc.nlb.packets.synthetic_frames import parse_query
from clussvc.nlb.probe_health import HealthChange
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.messages import (
    ClientTrafficSeen,
    ConnectionsReported,
    Control,
    HostsConfigured,
    HostsOnline,
    HostStatus,
    HostView,
    LinkChanged,
    LogEvent,
    NeighbourHeard,
    NlbAction,
    NlbEvent,
    NlbTick,
    NodesUp,
    OwnershipTable,
    ParametersChanged,
    ProbesAnswered,
    RelayHeartbeat,
    ResourcesOnline,
    RuleState,
    SendBeacon,
    SendClaim,
    SendHeartbeat,
    SendMaps,
    SendRelayRequest,
    SuspensionChanged,
    TeamChanged,
    UseTable,
)
from clussvc.nlb.roster import Roster
from clussvc.resources.types.nlb.host import queries
from clussvc.resources.types.nlb.host.boot_number import next_boot_number
from clussvc.resources.types.nlb.host.cluster_interface import ClusterInterface
from clussvc.resources.types.nlb.host.facts import HostConfig, read_config, read_running_config
from clussvc.resources.types.nlb.host.heartbeat_channel import HeartbeatChannel
from clussvc.resources.types.nlb.host.host_filter import HostFilter
from clussvc.resources.types.nlb.host.outbox import ClaimOutbox, read_claim
from clussvc.resources.types.nlb.host.probes import ProbeRunner
from clussvc.resources.types.nlb.host.resumption import Resumption
from clussvc.resources.types.nlb.host.team import AffinityTeam, write_table
from clussvc.resources.types.nlb.host.team_reach import TeamReach
from clussvc.resources.types.nlb.host.timers import NEVER_MS
from clussvc.resources.types.nlb.nic.interface import remove_addresses
from clussvc.system.net.rtnetlink import Link
from clussvc.system.syscalls import boottime_ms

COUNT_INTERVAL_MS: Final = 1_000
"""How often connections are counted, so that the other hosts learn which buckets are idle here."""
DRAIN_COUNT_INTERVAL_MS: Final = 50
"""The same while the host drains, so that it stops soon after its last connection."""

_TAKING_TRAFFIC: Final = (HostAdminState.STARTED, HostAdminState.DRAINING)
_CONTROLS: Final = {
    HostAdminState.STARTED: Control.START,
    HostAdminState.STOPPED: Control.STOP,
    HostAdminState.DRAINING: Control.DRAINSTOP,
    HostAdminState.SUSPENDED: Control.SUSPEND,
}
_RULE_STATES: Final = {
    RuleAdminState.ENABLED: RuleState.ENABLED,
    RuleAdminState.DISABLED: RuleState.DISABLED,
    RuleAdminState.DRAINING: RuleState.DRAINING,
}


class NlbHost:
    """A running host. All methods must be called from one thread."""

    def __init__(
        self,
        interface: str,
        resource: ResourceId,
        facts: Mapping[str, Any],
        selector: selectors.BaseSelector,
        directory: Path,
        log_event: Callable[[int, str], None],
    ) -> None:
        """Start the host from its first facts. Raises ClusterError, after undoing the setup."""
        self._config = config = read_config(facts)
        self._log_event = log_event
        self._selector = selector
        self._interface = ClusterInterface(
            interface, config.cluster, selector=selector, directory=directory, resource=resource
        )
        link, boot = self._interface.link, next_boot_number(directory, resource)
        self.outbox = ClaimOutbox(boot)
        self._online: frozenset[str] = frozenset()
        """The names of the resources that are online on this node."""
        self._facts_ms = 0
        """When the service read the newest facts that have arrived."""
        self._servers_stopping = False
        self._is_autonomous = False
        self._draining_since_ms: int | None = None
        self.resumption = Resumption()
        self._count_ms = 0
        self._countable_ms = 0
        """The earliest time of the next count. If the flow table is slow to read, it is read less often."""
        self._warnings = host_warnings.WarningFilter()
        self.warnings: Mapping[str, str] = {}
        """The faults that have lasted long enough to be reported to the cluster, by key."""
        self._failure = ""
        self._ending: HostAdminState | None = None
        """The state that overrides the desired one while the resource goes offline."""
        self._disagrees = True
        """Whether hosts with other settings have been online ever since this one started."""
        self._team = AffinityTeam(directory, selector, self._team_member_changed)
        self._team_complete = True
        self._master_table: object = None
        self.reach = TeamReach()
        self._probes = ProbeRunner(selector, self._probe_changed)
        self._machine = Convergence(
            cluster=config.cluster, host=config.host, host_code=_host_code(link), boot=boot, quorum=True
        )
        seed = bytes.fromhex(str(facts["seed"]))[:SEED_BYTES]
        mode = config.properties.filter_mode
        with contextlib.ExitStack() as undo:
            self._filter = HostFilter(link, seed, mode=mode, directory=directory, resource=resource)
            undo.callback(self._filter.xdp.close)
            self._load_table(None)
            self._filter.attach()
            self._channel = HeartbeatChannel(link, config.cluster, boot)
            undo.callback(self._channel.socket.close)
            # Remove addresses that an earlier process has left behind, because an existing address keeps its scope.
            remove_addresses(config.cluster.all_vips)
            self._interface.open(config.cluster)
            undo.pop_all()
        selector.register(self._channel.socket, selectors.EVENT_READ, self._receive)
        self.apply_facts(facts)

    def close(self) -> None:
        """Undo the setup in reverse order."""
        self._team.close()
        self._probes.close()
        self._interface.close()
        with contextlib.suppress(OSError):
            remove_addresses(self._config.cluster.all_vips)
        self._selector.unregister(self._channel.socket)
        self._channel.socket.close()
        self._filter.xdp.close()

    # --- facts and commands -------------------------------------------------------------------------------------------

    def apply_facts(self, facts: Mapping[str, Any]) -> None:
        """Apply the service's facts. Raises ClusterError if the configuration is unusable or a part needs a restart."""
        read_ms = int(facts.get("read_ms", self._facts_ms))
        if read_ms < self._facts_ms:
            # Facts that were sent while the process was frozen arrive on several connections, in any order.
            return
        self._facts_ms = read_ms
        self._servers_stopping = bool(facts.get("servers_stopping"))
        self._channel.use_keys(*(bytes.fromhex(str(facts.get(name, ""))) for name in ("key", "other_key")))
        wanted, running = read_config(facts), self._config.properties
        deferred = wanted.properties.restart_settings != running.restart_settings
        outdated = wanted.properties.agreed_settings != running.agreed_settings
        self._disagrees &= any(outdated or other for other in facts.get("outdated", {}).values())
        if outdated and facts.get("restarting"):
            # All hosts restart together, so nobody would take new clients during a drain.
            self._ending = HostAdminState.STOPPED
        if wanted.cluster.team == running.cluster.team:
            self._team.update(facts.get("team"), running.cluster.team, boottime_ms())
        self._apply(read_running_config(facts, self._config) if deferred else wanted, facts)
        if deferred:
            names = [name for name in RESTART_PROPERTIES if wanted.private.get(name) != self._config.private.get(name)]
            message = f"the change of {', '.join(names)} takes effect when the resource is next brought online"
            raise ClusterError("takes-effect-later", message)

    def _apply(self, config: HostConfig, facts: Mapping[str, Any]) -> None:
        previous, self._config = self._config, config
        served = self._probes.health.answering
        self._probes.watch(config.cluster.rules, config.properties.address, boottime_ms())
        # While the convergence machine switches rules, it must see both the old and the new rules as served.
        self._handle(ProbesAnswered(titles=served | self._probes.health.answering))
        online_before, self._online = self._online, frozenset(map(str, facts["online"]))
        # Likewise, a renamed resource must count as online under both names.
        self._handle(ResourcesOnline(names=online_before | self._online))
        if previous.properties != config.properties:
            self._interface.reconfigure(previous.cluster, config.cluster)
            self._handle(ParametersChanged(cluster=config.cluster, host=config.host))
            # The machine sends no new table if only the filter's addresses or timeouts have changed.
            self._load_table(self._machine.table)
        self._handle(ProbesAnswered(titles=self._probes.health.answering))
        # In a team, the master's map decides for all members.
        relayed = () if config.follows_master else config.properties.hosts
        self._handle(HostsConfigured(hosts=frozenset(one.host for one in relayed)))
        self._is_autonomous = bool(facts.get("autonomous"))
        # Without quorum, a host cannot know which hosts were added or started since.
        self._handle(NodesUp(hosts=config.hosts_on(facts["up"]) if facts.get("current", True) else None))
        serving = config.hosts_on(facts["sharing"], only_started=True) if "sharing" in facts else None
        self._handle(HostsOnline(hosts=serving))
        self._handle(ResourcesOnline(names=self._online))
        self.reach.peers = set(facts.get("sharing", ())) - {facts["node"]}
        self._check_team()
        self._apply_desired_state()
        if self.resumption.ends_with(self._facts_ms, self._followed_resources()):
            self._handle(SuspensionChanged(suspended=False))

    def suspend(self) -> None:
        """Take no traffic and send no heartbeats from now on. The flows and the former map are kept."""
        self._filter.xdp.keep_until(0)
        self.resumption.suspend(self._followed_resources())
        self._handle(SuspensionChanged(suspended=True))

    def resume(self) -> None:
        """Restore the virtual addresses, which may have expired. The host rejoins when it has current facts."""
        self._failure = self._interface.renew_addresses(self._config.cluster, boottime_ms()) or self._failure
        self.resumption.resume(boottime_ms())

    def _followed_resources(self) -> frozenset[str]:
        followed = {rule.resource.casefold() for rule in self._config.cluster.rules}
        return frozenset(name for name in self._online if name.casefold() in followed)

    def drain(self, *, planned: bool) -> dict[str, Any]:
        """Start the drain before the resource goes offline, overriding the desired state.

        Return its timeout, and for how long the host has already been draining.
        """
        limit_s = max([self._config.drain_s, *(reply.get("drain_s", 0) for reply in self._team.replies(boottime_ms()))])
        if planned and self._config.drains:
            limit_s = limit_s or PLANNED_DRAIN_S
        if limit_s and self._own_state is HostAdminState.STARTED:
            self._ending = HostAdminState.DRAINING
            self._apply_desired_state()
        spent_ms = 0 if self._draining_since_ms is None else boottime_ms() - self._draining_since_ms
        return {"limit_s": limit_s, "spent_s": spent_ms / 1000}

    def stop(self) -> None:
        """Leave the cluster. The next ticks announce that to the other hosts."""
        self._ending = HostAdminState.STOPPED
        self._control(Control.STOP)

    @property
    def _own_state(self) -> HostAdminState:
        """The state that this host should have, regardless of its team."""
        return self._ending or (HostAdminState.STOPPED if self._disagrees else self._config.desired.host)

    @property
    def _is_draining(self) -> bool:
        return self._own_state is HostAdminState.DRAINING and self._machine.desired_state is HostState.STARTED

    @property
    def _team_state(self) -> HostAdminState:
        """The state that this host should have. A team's members stop and drain together."""
        if self._own_state not in _TAKING_TRAFFIC:
            return self._own_state
        # A member that is cut off keeps trying. Once stopped, it would count as ready again.
        if not self._team_complete and not self.reach.cut_off:
            return HostAdminState.STOPPED
        drains = any(reply.get("draining") for reply in self._team.replies(boottime_ms()))
        return HostAdminState.DRAINING if drains else self._own_state

    def _apply_desired_state(self) -> None:
        config, desired, now = self._config, self._team_state, boottime_ms()
        states = {}
        for rule in config.cluster.rules:
            own = _RULE_STATES[config.desired.of(rule)]
            if own is RuleState.ENABLED and config.closed_reason(rule):
                own = RuleState.DRAINING
            states[rule.code()] = own if config.follows_master else self._team.rule_state(rule, own, now)
        self._perform(self._machine.set_rule_states(states, now))
        if self._machine.desired_state is HostState.SUSPENDED and desired is not HostAdminState.SUSPENDED:
            self._control(Control.RESUME)
        self._control(_CONTROLS[desired])
        if not self._is_draining:
            self._draining_since_ms = None
        elif self._draining_since_ms is None:
            self._draining_since_ms = self._count_ms = now

    def _control(self, command: Control) -> None:
        before = self._machine.desired_state
        _, actions = self._machine.control(command, boottime_ms())
        self._perform(actions)
        if self._machine.desired_state is not before:
            self._load_table(self._machine.table)  # The machine sends no table if the host had left already.

    # --- requests from other hosts ------------------------------------------------------------------------------------

    def judge(self, request: Mapping[str, Any]) -> str:
        """Return the verdict on another host's arbitration claim, after applying it to the filter. Raises
        ClusterError.
        """
        claim = read_claim(request)
        self._receive()
        self._filter.poll_ms = 0
        self._poll_clients(boottime_ms())
        verdict, actions = self._machine.answer_claim(claim, boottime_ms())
        self._perform(actions)
        return verdict.value

    def handle_verdict(self, message: Mapping[str, Any]) -> None:
        """Act on the answer to a claim of this host. Raises ClusterError."""
        answer = self.outbox.read_verdict(message)
        if answer is not None:
            self._handle(answer)

    def exchange_roster(self, own: Roster) -> Roster:
        """Broadcast this node's roster, and return the newest one of the other hosts."""
        return self._channel.exchange_roster(own, self._config.host)

    def team(self) -> dict[str, Any]:
        """Return the reply to another team member's poll."""
        team, follows = self._config.cluster.team, self._config.follows_master
        connected = not self.reach.cut_off if follows else self._interface.up
        view = self._machine.view(boottime_ms())
        return {
            "team": team.id.casefold() if team is not None else "",
            "master": team is not None and team.master,
            "able": self._own_state in _TAKING_TRAFFIC and connected and not self._failure,
            "draining": self._own_state is HostAdminState.DRAINING,
            "drain_s": self._config.drain_s,
            "connections": self._filter.open_connections,
            "closing": self._filter.closing_connections,
            "rules": {rule.title: state.value for rule, state in zip(view.rules, view.passing, strict=True)},
            "table": write_table(self._machine.table) if team is not None and team.master else None,
        }

    def record_peer(self, node: str, status: Mapping[str, Any]) -> None:
        """Take the status of the host on another node, which the service has queried for :attr:`reach`."""
        self.reach.record(node, status, self._config.host.host)

    def step_aside(self, below: int) -> bool:
        """Detach the filter if this host's interface is stacked on the interface with index ``below``. Return whether
        it is.
        """
        return self._filter.step_aside(below)

    def step_back(self) -> None:
        """Reattach the filter if :meth:`step_aside` has detached it."""
        self._failure = self._filter.reattach() or self._failure

    # --- events -------------------------------------------------------------------------------------------------------

    @property
    def deadline_ms(self) -> int | None:
        """The convergence machine's deadline. It is None once the host has left and announced that."""
        return self._machine.deadline_ms

    @property
    def next_ms(self) -> int:
        """When :meth:`tick` is due for any of the host's timers."""
        optional = (self._machine.deadline_ms, self._probe_ms)
        return min(
            self._interface.renew_ms,
            self._count_ms,
            self._channel.name_due_ms,
            self._team.poll_ms,
            self._filter.poll_ms,
            self._filter.reattach_ms,
            *(NEVER_MS if each is None else each for each in optional),
        )

    @property
    def _probe_ms(self) -> int | None:
        """When the probes are due. They rest during a suspension, because the servers are frozen."""
        return None if self.resumption.suspended else self._probes.health.deadline_ms

    def tick(self) -> None:
        """Run the timers that are due."""
        now = boottime_ms()
        if self._machine.deadline_ms is not None and now >= self._machine.deadline_ms:
            self._handle(NlbTick())
        if self._team.tick(now):
            self._check_team()
        if now >= self._interface.renew_ms:
            self._failure = self._interface.renew_addresses(self._config.cluster, now) or self._failure
        if self._probe_ms is not None and now >= self._probe_ms:
            self._probes.tick(now)
        self._poll_clients(now)
        if now >= self._count_ms:
            if (report := self._count_connections(now)) is not None:
                self._handle(report)
            interval_ms = DRAIN_COUNT_INTERVAL_MS if self._is_draining else COUNT_INTERVAL_MS
            self._count_ms = max(now + interval_ms, self._countable_ms)
            faults = queries.faults(self._machine.view(now), self._config, self._probes.health) | self._exclusions(now)
            self.warnings = self._warnings.update({} if self.resumption.suspended else faults, now)
        if now >= self._channel.name_due_ms:
            self._channel.send_name(self._config.host, now)
        if now >= self._filter.reattach_ms:
            self.step_back()

    def check_link(self) -> None:
        """Handle a change of the machine's network interfaces."""
        error = self._interface.refresh(self._config.cluster, lambda up: self._handle(LinkChanged(up=up)))
        if error:
            self._log_event(0, error)

    def _receive(self) -> None:
        for event in self._channel.receive():
            self._handle(event)

    def _probe_changed(self, change: HealthChange) -> None:
        text = (
            f"Port rule '{change.title}' is served again: its probe succeeds."
            if change.answering
            else f"Port rule '{change.title}' takes no new clients here: its probe fails ({change.reason})."
        )
        self._log_event(0, text)
        self._handle(ProbesAnswered(titles=self._probes.health.answering))

    def _team_member_changed(self) -> None:
        self._check_team()
        self._apply_desired_state()

    def _check_team(self) -> None:
        """Follow the master's table, and start or stop this host when its team becomes complete or incomplete."""
        team, now = self._config.cluster.team, boottime_ms()
        if self._config.follows_master:
            self.reach.observe(self._machine.view(now).status, now, isolated=bool(self._machine.isolation))
            if (table := self._team.master_reply(now).get("table")) != self._master_table:
                self._master_table, self._count_ms = table, now
                self._load_table(self._machine.table)
        complete = self._team.is_complete(team, now)
        if (word := self._team.word(team)) is not None:
            self._handle(TeamChanged(team=word))
        if complete is not self._team_complete:
            self._team_complete = complete
            self._log_event(0, "The team is complete on this node." if complete else self._team.incomplete_reason(now))
            self._apply_desired_state()

    def _count_connections(self, now: int) -> NlbEvent | None:
        started_ms, table, report = boottime_ms(), self._machine.table, None
        if table is None or not table.active:
            self._filter.open_connections = self._filter.closing_connections = 0
        elif self._config.follows_master:
            # This member's own buckets are unused. It has drained when the master has.
            master = self._team.master_reply(now)
            self._filter.open_connections = master.get("connections", 0)
            self._filter.closing_connections = master.get("closing", 0)
            idle, packets = (0,) * len(table.slots), self._filter.totals()[0]
            report = ConnectionsReported(number=table.number, total=int(bool(master)), buckets=idle, packets=packets)
        else:
            if self._is_draining:
                self._filter.xdp.forget_stale_flows(eagerly=True)
            report = self._filter.count_connections(table)
        self._countable_ms = now + 20 * (boottime_ms() - started_ms)
        return report

    def _poll_clients(self, now: int) -> None:
        if not self._machine.needs_client_polling:
            self._filter.stop_polling()
        elif self._filter.poll_clients(
            now, self._config.cluster.period_ms, any_address=self.reach.accepts_any_traffic(now)
        ):
            self._handle(ClientTrafficSeen())
        if self._interface.hears_neighbour(now, is_needed=self._is_autonomous and self._machine.doubts_reception):
            self._handle(NeighbourHeard())

    def _handle(self, event: NlbEvent) -> None:
        self._perform(self._machine.handle(event, boottime_ms()))

    def _perform(self, actions: Iterable[NlbAction]) -> None:
        for action in actions:
            match action:
                case SendHeartbeat(heartbeat=heartbeat, valid_until_ms=valid_until_ms):
                    # Hosts that receive this heartbeat wait at least until ``valid_until_ms`` before they take over
                    # this host's buckets.
                    if self._channel.send_heartbeat(heartbeat):
                        self._filter.xdp.keep_until(valid_until_ms)
                case SendClaim(to=to):
                    for one in self._config.properties.hosts:
                        if one.host == to:
                            self.outbox.put(one.node, action, self._machine.deadman_ms)
                case RelayHeartbeat(heartbeat=heartbeat):
                    self._channel.relay_heartbeat(heartbeat)
                case SendRelayRequest(request=request):
                    self._channel.send_relay_request(request)
                case SendBeacon():
                    self._channel.send_name(self._config.host, boottime_ms())
                case SendMaps(part=part):
                    self._channel.send_maps(part)
                case UseTable(table=table):
                    self._load_table(table)
                case LogEvent(event_id=event_id, message=message):
                    self._log_event(event_id, message)
                case _:
                    assert_never(action)
        has_map = self._machine.table is not None and self._machine.table.active
        self._interface.advertise(has_map=has_map, isolated=bool(self._machine.isolation))

    def _load_table(self, table: OwnershipTable | None) -> None:
        # A host that has left against its will rejoins with its connections.
        self._filter.xdp.load(self._filter_table(table), keep_flows=self._machine.desired_state is HostState.STARTED)

    def _filter_table(self, table: OwnershipTable | None) -> FilterTable:
        effective = self._team.effective_table(self._config.cluster.team, table, boottime_ms())
        return self._filter.build_table(self._config, effective)

    # --- queries ------------------------------------------------------------------------------------------------------

    @property
    def isolation(self) -> str:
        """Why lost heartbeats keep this host from serving, or an empty string."""
        if not self._machine.isolation:
            left_out = self.reach.cut_off and self._interface.up
            return "The other hosts have converged without this one." if left_out else ""
        links = queries.broken_links(self._machine.view(boottime_ms()), self._config)
        return f"{links} {self._machine.isolation}".strip()

    def _exclusions(self, now: int) -> dict[str, str]:
        """Return the faults outside the convergence machine that keep this host stopped, by warning key."""
        if self._disagrees:
            text = f"{self._config.host.node} takes no traffic, because the serving hosts run with other settings."
            return {host_warnings.SETTINGS: text}
        return {} if all(self._team.replies(now)) else {host_warnings.TEAM: self._team.incomplete_reason(now)}

    def _effective_view(self, now: int) -> HostView:
        """Return the machine's view, with the buckets by which a team member really filters."""
        view = self._machine.view(now)
        if not self._config.follows_master or not view.maps:
            return view
        table = self._team.effective_table(self._config.cluster.team, self._machine.table, now)
        if table is None or not table.active:
            return replace(view, status=HostStatus.STOPPED, because="the team's master takes no traffic here", maps=())
        same_rules = [rule.title for rule in table.rules] == [rule.title for rule in view.rules]
        return replace(view, maps=tuple(slot.owners for slot in table.slots)) if same_rules else view

    def health(self) -> dict[str, Any]:
        """Return whether the host is ready, and its problem if it has one."""
        problem = self._failure or self._interface.mtu_problem or self._filter.problem()
        view = self._machine.view(boottime_ms())
        waits = view.status is HostStatus.CONVERGING and not view.maps and not self._machine.isolation
        return {
            "ready": not problem and not waits,
            "waits_for": problem or view.because,
            "trouble": problem,
            "drained": self._machine.desired_state is HostState.STOPPED,
            "servers_stopping": self._servers_stopping,
        }

    def status(self) -> dict[str, Any]:
        """Return the reply to the query ``status``."""
        # The last periodic count may miss the connections that keep a host draining.
        if (now := boottime_ms()) >= self._countable_ms:
            self._count_connections(now)
        view = self._effective_view(now)
        if self._config.desired.host is HostAdminState.STARTED and (exclusions := self._exclusions(now)):
            view = replace(view, because=" ".join(exclusions.values()))
        is_held = self._ending is not None or self._team_state is not self._own_state
        return queries.status(view, self._config, self._filter, self._probes.health, is_held=is_held) | {
            "in_team": self._interface.up and bool(self._master_table) and self._team_state is HostAdminState.STARTED,
            "findings": [
                *(finding.message for finding in view.findings),
                *view.stall_reports,
                *queries.relay_findings(view, self._config).values(),
                *((self.isolation,) if self.isolation else ()),
                *queries.probe_findings(self._config, self._probes.health).values(),
                *(() if self._team_complete else (self._team.incomplete_reason(boottime_ms()),)),
            ],
            "warnings": {**self.warnings, **({host_warnings.HEARTBEATS: self.isolation} if self.isolation else {})},
            "parameters_digest": self._config.digest,
            "trouble": self._failure or self._interface.mtu_problem,
        }

    def connections(self) -> dict[str, Any]:
        """Return the reply to the query ``connections``."""
        return queries.connections(self._filter)

    def explain(self, protocol: str, client: str, server: str, flags: str) -> dict[str, Any]:
        """Return which host accepts such a packet, and why. Raises ClusterError if the arguments are invalid."""
        query = parse_query(protocol, client, server, flags)
        if isinstance(query, str):
            raise ClusterError("bad-question", query)
        return queries.explain(query, self._config, self._filter, self._filter_table(self._machine.table))


def _host_code(link: Link) -> int:
    """Return 32 bits that identify this machine, to distinguish two machines with the same host id."""
    with contextlib.suppress(OSError):
        machine = Path("/etc/machine-id").read_bytes()  # unguarded: a file of the system
        return int.from_bytes(hashlib.blake2b(machine + link.hardware, digest_size=4).digest(), "big")
    return int.from_bytes(hashlib.blake2b(link.hardware, digest_size=4).digest(), "big")
