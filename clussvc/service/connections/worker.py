"""The thread that lists the TCP connections of this node's floating addresses, and tickles those of former owners.

It only reads the configuration, and neither the core nor a resource monitor ever waits for it. A failure here is
therefore a warning that cannot fail or delay an address. The thread exists only once an address has ResetConnections.
"""

from __future__ import annotations

import functools
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

import structlog

from clussvc.groups.connections.replication import Address, ReceivedLists
from clussvc.groups.connections.table import BUCKETS, ENTRY_BYTES, Table
from clussvc.groups.connections.tracker import CONNECTIONS_MAX, EARLY_ROUNDS, Offer, Tracker
from clussvc.groups.tracked_addresses import tracked_addresses
from clussvc.model.config import Config
from clussvc.model.errors import error_text
from clussvc.model.ids import NodeId
from clussvc.model.index import changed_keys
from clussvc.model.resources.connection_counts import ConnectionCounts
from clussvc.service.connections.peer_link import Channel, PeerLink
from clussvc.state.resources.connection_resets import resets_connections
from clussvc.system.net import rtnetlink, tcp_sockets, tickle
from clussvc.system.syscalls import monotonic_ms

POLL_MS: Final = 200
"""How often the owner checks for new connections. A younger connection may be missed in a crash."""
SCAN_COST_FACTOR: Final = 10
"""The pause after a scan is at least this many times the processor time that it took."""
IDLE_SCAN_MS: Final = 30_000
"""The interval of scans while the kernel's counters show no new or closed connection."""
BURST: Final = 100
BURST_GAP_S: Final = 0.005
"""The pacing of tickles: a pause after each burst of connections, so at most 20,000 connections a second."""
STEP_GAP_S: Final = 0.01
"""The shortest time between two readings of a configuration that keeps changing. It grows with their cost."""
FAILURE_PAUSE_S: Final = 5.0

log = structlog.get_logger()


@dataclass(slots=True, eq=False)
class _Watched:
    """One address with its counters and warnings."""

    tracker: Tracker
    interface: int = 0
    """The index of the interface that had the address at the last scan, or 0."""
    sending: Iterator[None] | None = None
    """The round in progress, which sends one burst in each step."""
    tickled: int = 0
    packets: int = 0
    problems: dict[str, str] = field(default_factory=dict)


class ConnectionResetter:
    """Runs ResetConnections on one node. The public methods may be called from any thread, and return at once."""

    def __init__(self, node: NodeId, may_act: Callable[[], bool], connect: Callable[[NodeId], Channel]) -> None:
        """``may_act`` returns whether this node is a member and holds its lease at that moment."""
        self._node, self._may_act, self._connect = node, may_act, connect
        self._session = secrets.randbits(64)
        self._config: Config | None = None
        self._read: Config | None = None
        self._reading_s = 0.0
        """The processor time of the last reading of the configuration."""
        self._lock = threading.Lock()
        """Guards ``_received``."""
        self._received = ReceivedLists(node)
        self._watched: Mapping[Address, _Watched] = {}
        self._links: dict[NodeId, PeerLink] = {}
        self._activity: tuple[bytes, bytes] = (b"", b"")
        """The kernel's counters before the last two scans."""
        self._scanned_ms = self._poll_due_ms = 0
        self._wake, self._stopped = threading.Event(), threading.Event()
        self._thread: threading.Thread | None = None

    def update_config(self, config: Config) -> None:
        """Follow the configuration. Only the core thread calls this."""
        before, self._config = self._config, config
        if self._thread is None:
            keys = changed_keys(before.resources, config.resources) if before else config.resources
            if any(resets_connections(config, config.resources[key]) for key in keys if key in config.resources):
                self._thread = threading.Thread(target=self._run, name="connections", daemon=True)
                self._thread.start()
        self._wake.set()

    def stop(self) -> None:
        """End the threads, without waiting for them."""
        self._stopped.set()
        self._wake.set()

    def receive(self, sender: int, message: bytes) -> bytes:
        """Process a message of an authenticated node, and return the reply."""
        with self._lock:
            reply = self._received.receive(NodeId(sender), message)
            if self._received.has_orphans:
                self._wake.set()
        return reply

    def problems(self) -> list[str]:
        """Return the current warnings."""
        return [_warning(each, text) for each in self._watched.values() for text in each.problems.values()]

    def counts(self) -> list[ConnectionCounts]:
        """Return the counters of each address."""
        with self._lock:
            return [
                ConnectionCounts(
                    group=each.tracker.address.group,
                    resource=each.tracker.address.resource,
                    tracked=len(each.tracker.live) if each.tracker.is_owner else self._received.count(address),
                    tickled=each.tickled,
                    packets=each.packets,
                    has_problem=bool(each.problems),
                )
                for address, each in self._watched.items()
            ]

    # --- The thread ---------------------------------------------------------------------------------------------------

    def _run(self) -> None:
        while not self._stopped.is_set():
            try:
                timeout_s = self._step()
            except Exception as error:
                # An exception that ended this thread would end the service too.
                log.exception("connections.failed")
                for each in self._watched.values():
                    _set_problem(each, "defect", f"it has failed unexpectedly ({error!r}); see the service log")
                self._stopped.wait(FAILURE_PAUSE_S)
                continue
            if self._wake.wait(timeout_s):
                self._stopped.wait(max(STEP_GAP_S, 2 * self._reading_s))
                self._wake.clear()
        for link in self._links.values():
            link.stop()

    def _step(self) -> float | None:
        """Do what is due, and return the time until the next step."""
        now_ms = monotonic_ms()
        changed = self._follow_config(now_ms)
        with self._lock:
            orphans = self._received.take_orphans()
        for address, table in orphans:
            if address in self._watched:
                self._watched[address].tracker.inherit(table, now_ms)
        due = [each for each in self._watched.values() if self._round_is_due(each, now_ms)]
        if due or changed or self._poll(now_ms):
            self._scan()
        for each in self._watched.values():
            if each in due and each.interface and each.tracker.round_due_ms is not None:
                each.sending = self._send_round(each)
        self._publish()
        # Only one address sends at a time, so that the pacing holds for the node.
        if sender := next((each for each in self._watched.values() if each.sending), None):
            self._send_burst(sender)
            return BURST_GAP_S
        return self._time_to_next_step_s()

    def _time_to_next_step_s(self) -> float | None:
        now_ms, trackers = monotonic_ms(), [each.tracker for each in self._watched.values()]
        times = [each.handover_ends_ms for each in trackers]
        if any(each.needs_scans for each in trackers):
            # A round that is overdue was impossible just now, and is tried again at the next poll.
            times += [self._poll_due_ms, *(at for each in trackers if (at := each.round_due_ms) and at > now_ms)]
        return min((max(at - now_ms, 1) / 1000 for at in times if at is not None), default=None)

    def _follow_config(self, now_ms: int) -> bool:
        """Update the trackers, and return whether an address of this node has moved, started or stopped."""
        config, changed = self._config, False
        addresses = {address: each.tracker.address for address, each in self._watched.items()}
        if config is not None and config is not self._read:
            began_s = time.thread_time()
            addresses, self._read = tracked_addresses(config), config
            self._reading_s = time.thread_time() - began_s
            changed = any(each.owner == self._node for key, each in addresses.items() if key not in self._watched)
            self._watched = {
                address: self._watched.get(address) or _Watched(Tracker(self._node, tracked, now_ms))
                for address, tracked in addresses.items()
            }
            with self._lock:
                self._received.update(addresses)
        for address, each in self._watched.items():
            run = each.tracker.address.run
            each.tracker.update(addresses[address], now_ms)
            if addresses[address].run != run:
                each.sending, each.problems = None, {}
                changed = changed or each.tracker.needs_scans
        return changed

    # --- Listing ------------------------------------------------------------------------------------------------------

    def _poll(self, now_ms: int) -> bool:
        """Return whether the connections should be listed now."""
        if now_ms < self._poll_due_ms or not any(each.tracker.needs_scans for each in self._watched.values()):
            return False
        self._poll_due_ms = now_ms + POLL_MS
        # The kernel counts a connection just before it can be listed, so every change causes two scans.
        activity = _activity()
        return not activity or self._activity != (activity, activity) or now_ms - self._scanned_ms >= IDLE_SCAN_MS

    def _scan(self) -> None:
        scanned = {address: each for address, each in self._watched.items() if each.tracker.needs_scans}
        began_s, self._activity = time.thread_time(), (self._activity[1], _activity())
        entries: dict[bytes, list[bytes]] = {address.packed: [] for address in scanned}
        try:
            for local, entry in tcp_sockets.connections(scanned):
                entries[local].append(entry)
            interfaces = {each.address: each.index for each in rtnetlink.own_addresses()}
        except OSError as error:
            remedy = "the kernel needs the modules inet_diag and tcp_diag"
            problem = f"its connections cannot be listed ({error_text(error)}); {remedy}"
            for each in scanned.values():
                each.interface, each.sending = 0, None
                _set_problem(each, "scan", problem)
            self._activity = (b"", b"")
        else:
            for address, each in scanned.items():
                each.interface = interfaces.get(address, 0)
                live = Table.of(ENTRY_BYTES[address.version], entries[address.packed])
                each.tracker.observe(live, monotonic_ms(), is_usable=bool(each.interface) and self._may_act())
                problem = f"it has more than {CONNECTIONS_MAX:,} connections, and a failover resets only that many; "
                problem += "spread the clients over more addresses"
                _set_problem(each, "scan", problem if len(each.tracker.live) > CONNECTIONS_MAX else "")
        self._scanned_ms = monotonic_ms()
        cost_ms = 1000 * (time.thread_time() - began_s)
        self._poll_due_ms = self._scanned_ms + max(POLL_MS, round(SCAN_COST_FACTOR * cost_ms))

    def _publish(self) -> None:
        offers: dict[NodeId, dict[Address, Offer]] = {}
        for address, each in self._watched.items():
            for node, offer in each.tracker.offers().items():
                offers.setdefault(node, {})[address] = offer
        for node in self._links.keys() - offers.keys():
            self._links.pop(node).stop()
        for node, wanted in offers.items():
            if node not in self._links:
                self._links[node] = PeerLink(functools.partial(self._connect, node), self._session)
            self._links[node].offer(wanted)
        for address, each in self._watched.items():
            failed = ((node, reason) for node, link in self._links.items() if (reason := link.problem(address)))
            node, reason = next(failed, (self._node, ""))
            name = self._read.node_name(node) if reason and self._read else ""
            problem = f"its connections cannot be copied to {name} ({reason}), so a failover to that node may miss them"
            _set_problem(each, "copy", problem if reason else "")

    # --- Tickling -----------------------------------------------------------------------------------------------------

    def _round_is_due(self, watched: _Watched, now_ms: int) -> bool:
        due_ms = watched.tracker.round_due_ms
        return watched.sending is None and due_ms is not None and now_ms >= due_ms and self._may_act()

    def _send_burst(self, watched: _Watched) -> None:
        assert watched.sending is not None
        if not self._may_act():
            watched.sending = None
            return
        try:
            next(watched.sending)
        except StopIteration:
            watched.sending = None
        except OSError as error:
            watched.sending = None
            remedy = "; give the service CAP_NET_RAW" if isinstance(error, PermissionError) else ""
            _set_problem(watched, "send", f"no tickle ACK can be sent ({error.strerror}){remedy}")

    def _send_round(self, watched: _Watched) -> Iterator[None]:
        """Send one round, and yield between its bursts."""
        tracker = watched.tracker
        number, address, problem = tracker.begin_round(monotonic_ms()), tracker.address, ""
        # A plain ACK can leave an entry in a firewall that blocks the client's next connection from the same port.
        plain = number < EARLY_ROUNDS and not tickle.tracks_connections()
        kinds = (tickle.ACK, tickle.SYN_ACK) if plain else (tickle.SYN_ACK,)
        if count := tracker.count_new_orphans():
            watched.tickled += count
            log.info("connections.reset", resource=address.resource, address=str(address.address), connections=count)
        for burst in _bursts(tracker):
            sent, error = tickle.send(address.address, watched.interface, burst, kinds)
            watched.packets += sent
            problem = error or problem
            yield
        tracker.end_round()
        text = f"some tickle ACKs cannot be sent ({problem}); check this node's routes and firewall"
        _set_problem(watched, "send", text if problem else "")


def _bursts(tracker: Tracker) -> Iterator[list[bytes]]:
    """Yield the connections to tickle. Buckets are read late, so a client that has reconnected meanwhile is skipped."""
    waiting: list[bytes] = []
    for settled in (False, True):
        for bucket in range(BUCKETS):
            waiting += tracker.targets(bucket, settled=settled)
            while len(waiting) >= BURST:
                yield waiting[:BURST]
                del waiting[:BURST]
    if waiting:
        yield waiting


def _activity() -> bytes:
    try:
        return tcp_sockets.activity()
    except OSError:
        return b""


def _set_problem(watched: _Watched, key: str, text: str) -> None:
    """Raise or clear a warning. The mapping is replaced, because other threads read it."""
    if text and key not in watched.problems:
        log.warning("service.shortcoming", because=_warning(watched, text))
    if text != watched.problems.get(key, ""):
        watched.problems = {name: each for name, each in {**watched.problems, key: text}.items() if each}


def _warning(watched: _Watched, text: str) -> str:
    return f"ResetConnections of resource {watched.tracker.address.resource!r}: {text}"
