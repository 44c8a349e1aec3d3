"""One NLB host on one interface: connects the convergence machine to the heartbeat socket, filter and interface.

The machine makes the decisions, and :class:`NlbHost` carries them out. It turns the service's facts, received frames
and timers into events for the machine. The event loop is in :mod:`clussvc.nlb.host.main`.
"""

from __future__ import annotations

import contextlib
import hashlib
import selectors
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Final, assert_never

from clussvc.linux.net.rtnetlink import Link
from clussvc.linux.syscalls import boottime_ms
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.nlb import host_warnings
from clussvc.nlb.config.parameters import HostState
from clussvc.nlb.config.properties import FilterMode
from clussvc.nlb.control import HostAdminState, RuleAdminState
from clussvc.nlb.host import queries
from clussvc.nlb.host.boot_number import next_boot_number
from clussvc.nlb.host.cluster_interface import ClusterInterface
from clussvc.nlb.host.facts import read_config
from clussvc.nlb.host.heartbeat_channel import HeartbeatChannel
from clussvc.nlb.host.host_filter import HostFilter
from clussvc.nlb.host.outbox import ClaimOutbox, read_claim
from clussvc.nlb.host.probes import ProbeRunner
from clussvc.nlb.host.resumption import Resumption
from clussvc.nlb.host.team import AffinityTeam, write_table
from clussvc.nlb.host.timers import NEVER_MS
from clussvc.nlb.nic.interface import remove_addresses
from clussvc.nlb.packets.filter_table import SEED_BYTES, FilterTable
from clussvc.nlb.packets.synthetic_frames import parse_query
from clussvc.nlb.probe_health import HealthChange
from clussvc.nlb.protocol.convergence import Convergence
from clussvc.nlb.protocol.messages import (
    ClientTrafficSeen,
    Control,
    HostsConfigured,
    HostsOnline,
    HostStatus,
    LinkChanged,
    LogEvent,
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

COUNT_INTERVAL_MS: Final = 1_000
"""How often connections are counted, so that the other hosts learn which buckets are idle here."""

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
        self.resumption = Resumption()
        self._count_ms = 0
        self._countable_ms = 0
        """The earliest time of the next count. If the flow table is slow to read, it is read less often."""
        self._warnings = host_warnings.WarningFilter()
        self.warnings: Mapping[str, str] = {}
        """The faults that have lasted long enough to be reported to the cluster, by key."""
        self._failure = ""
        self._going_offline = False
        self._drain_s = 0
        self._team = AffinityTeam(directory, selector, self._team_member_changed)
        self._team_complete = True
        self._probes = ProbeRunner(selector, self._probe_changed)
        self._machine = Convergence(
            cluster=config.cluster, host=config.host, host_code=_host_code(link), boot=boot, quorum=True
        )
        seed = bytes.fromhex(str(facts["seed"]))[:SEED_BYTES]
        native = config.properties.filter_mode is FilterMode.NATIVE
        with contextlib.ExitStack() as undo:
            self._filter = HostFilter(link, seed, native=native, directory=directory, resource=resource)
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
        """Apply the service's facts. Raises ClusterError if the configuration is unusable, and keeps the old one."""
        read_ms = int(facts.get("read_ms", self._facts_ms))
        if read_ms < self._facts_ms:
            # Facts that were sent while the process was frozen arrive on several connections, in any order.
            return
        self._facts_ms = read_ms
        self._channel.use_keys(*(bytes.fromhex(str(facts.get(name, ""))) for name in ("key", "other_key")))
        config = read_config(facts)
        if config.properties.restart_settings != self._config.properties.restart_settings:
            raise ClusterError(
                "takes-effect-later",
                "ClusterIPAddress, OperationMode, ClusterNetworkAddress, FilterMode and the members of a team take"
                " effect when the resource is next brought online",
            )
        previous, self._config = self._config, config
        served = self._probes.answering
        self._probes.watch(config.cluster.rules, config.properties.address, boottime_ms())
        # While the convergence machine switches rules, it must see both the old and the new rules as served.
        self._handle(ProbesAnswered(titles=served | self._probes.answering))
        online_before, self._online = self._online, frozenset(map(str, facts["online"]))
        # Likewise, a renamed resource must count as online under both names.
        self._handle(ResourcesOnline(names=online_before | self._online))
        if previous.properties != config.properties:
            self._interface.reconfigure(previous.cluster, config.cluster)
            self._handle(ParametersChanged(cluster=config.cluster, host=config.host))
            # The machine sends no new table if only the filter's addresses or timeouts have changed.
            self._load_table(self._machine.table)
        self._handle(ProbesAnswered(titles=self._probes.answering))
        self._drain_s = int(config.private.get("DrainSeconds", 0))  # type: ignore[arg-type]  # declared as a number
        # A service of an earlier release does not relay claims. In a team, the master's map decides for all members.
        follows_master = config.cluster.team is not None and not config.cluster.team.master
        relayed = config.properties.hosts if facts.get("relays_claims") and not follows_master else ()
        self._handle(HostsConfigured(hosts=frozenset(one.host for one in relayed)))
        self._handle(NodesUp(hosts=config.hosts_on(facts["up"])))
        serving = config.hosts_on(facts["sharing"], only_started=True) if "sharing" in facts else None
        self._handle(HostsOnline(hosts=serving))
        self._handle(ResourcesOnline(names=self._online))
        self._team.update(facts.get("team"))
        self._check_team()
        self._apply_desired_state()
        if self.resumption.ends_with(read_ms, self._followed_resources()):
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

    def drain(self) -> dict[str, Any]:
        """Start the drain before the resource goes offline, overriding the desired state. Return its timeout."""
        if self._drain_s:
            self._going_offline = True
            self._control(Control.DRAINSTOP)
        return {"limit_s": self._drain_s}

    def stop(self) -> None:
        """Leave the cluster. The next ticks announce that to the other hosts."""
        self._control(Control.STOP)

    def _apply_desired_state(self) -> None:
        if self._going_offline:
            return
        desired = self._config.desired
        states = {rule.code(): _RULE_STATES[desired.of(rule)] for rule in self._config.cluster.rules}
        self._perform(self._machine.set_rule_states(states, boottime_ms()))
        if self._machine.desired_state is HostState.SUSPENDED and desired.host is not HostAdminState.SUSPENDED:
            self._control(Control.RESUME)
        match desired.host:
            case HostAdminState.STARTED:
                # Take no traffic while the team is incomplete, because the replies would be dropped on the team's other
                # interface.
                self._control(Control.START if self._team_complete else Control.STOP)
            case HostAdminState.STOPPED:
                self._control(Control.STOP)
            case HostAdminState.DRAINING:
                self._control(Control.DRAINSTOP)
            case HostAdminState.SUSPENDED:
                self._control(Control.SUSPEND)
            case _:
                assert_never(desired.host)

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

    def team(self) -> dict[str, Any]:
        """Return the reply to another team member's poll."""
        started, team = self._config.desired.host is HostAdminState.STARTED, self._config.cluster.team
        return {
            "able": started and self._interface.up and not self._failure,
            "table": write_table(self._machine.table) if team is not None and team.master else None,
        }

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
        return None if self.resumption.suspended else self._probes.deadline_ms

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
            self._count_ms = max(now + COUNT_INTERVAL_MS, self._countable_ms)
            faults = queries.faults(self._machine.view(now), self._config, self._probes)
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
        self._handle(ProbesAnswered(titles=self._probes.answering))

    def _team_member_changed(self) -> None:
        self._check_team()
        self._load_table(self._machine.table)

    def _check_team(self) -> None:
        """Start or stop this host when its team becomes complete or incomplete."""
        team, now = self._config.cluster.team, boottime_ms()
        complete = self._team.is_complete(team, now)
        if (word := self._team.word(team)) is not None:
            self._handle(TeamChanged(team=word))
        if complete is not self._team_complete:
            self._team_complete = complete
            self._log_event(0, "The team is complete on this node." if complete else self._team.incomplete_reason(now))
            self._apply_desired_state()

    def _count_connections(self, now: int) -> NlbEvent | None:
        started_ms, table, report = boottime_ms(), self._machine.table, None
        if table is not None and table.active:
            report = self._filter.count_connections(self._config, table)
        else:
            self._filter.open_connections = 0
        self._countable_ms = now + 20 * (boottime_ms() - started_ms)
        return report

    def _poll_clients(self, now: int) -> None:
        if not self._machine.needs_client_polling:
            self._filter.stop_polling()
        elif self._filter.poll_clients(now, self._config.cluster.period_ms):
            self._handle(ClientTrafficSeen())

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
            return ""
        links = queries.broken_links(self._machine.view(boottime_ms()), self._config)
        return f"{links} {self._machine.isolation}".strip()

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
        }

    def status(self) -> dict[str, Any]:
        """Return the reply to the query ``status``."""
        # The last periodic count may miss the connections that keep a host draining.
        if (now := boottime_ms()) >= self._countable_ms:
            self._count_connections(now)
        view = self._machine.view(boottime_ms())
        return queries.status(view, self._config, self._filter, self._probes) | {
            "findings": [
                *(finding.message for finding in view.findings),
                *view.stall_reports,
                *queries.relay_findings(view, self._config).values(),
                *((self.isolation,) if self.isolation else ()),
                *queries.probe_findings(self._config, self._probes).values(),
                *(() if self._team_complete else (self._team.incomplete_reason(boottime_ms()),)),
            ],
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
        machine = Path("/etc/machine-id").read_bytes()
        return int.from_bytes(hashlib.blake2b(machine + link.hardware, digest_size=4).digest(), "big")
    return int.from_bytes(hashlib.blake2b(link.hardware, digest_size=4).digest(), "big")
