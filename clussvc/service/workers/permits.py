"""Stores this node's permit to run autonomous groups, and asks the peers for a newer one while it is not a member.

See :mod:`clussvc.groups.autonomy.permits`. The permit has a file of its own, because the database may lose its last
changes in a power failure.
"""

from __future__ import annotations

import json
import ssl
import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import structlog

from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.consensus.transport.request import HANDSHAKE_TIMEOUT_S, query_member
from clussvc.consensus.transport.wire import FrameKind
from clussvc.groups.autonomy import permits
from clussvc.groups.autonomy.permits import PeerAnswer, PeersConsulted, Permit
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.objects.nodes import Node
from clussvc.model.waits import Waits
from clussvc.nlb.roster import Roster
from clussvc.system.files import replace_file

PERMIT_TOPIC: Final = "permit"
_OBJECTION: Final = PeerAnswer(permit=Permit(), objects=True)

log = structlog.get_logger()


class PermitKeeper:
    """The thread that keeps the permit. It sleeps while no autonomous group concerns this node."""

    def __init__(
        self,
        node: NodeId,
        path: Path,
        *,
        tls: Callable[[], ssl.SSLContext],
        is_member: Callable[[], bool],
        notify: Callable[[PeersConsulted], None],
        started_farms: Callable[[], Collection[str]],
        is_reverted: bool = False,
    ) -> None:
        """A node that was reverted to a snapshot or a backup starts nothing before it has been a member again."""
        self._node = node
        self._path = path
        self._tls = tls
        self._is_member = is_member
        self._notify = notify
        self._started_farms = started_farms
        self._applied: tuple[int, Config] | None = None
        self._stored = None if is_reverted else _read(path)
        self._written = self._stored
        self._lock = threading.Lock()
        """Guards the permit and its file, and keeps the notifications in order."""
        self._rosters: dict[ResourceId, Roster] = {}
        self._changed = threading.Event()
        self._stopping = False

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._run, name="permits", daemon=True).start()

    def stop(self) -> None:
        """Let the thread end, without waiting for its queries."""
        self._stopping = True
        self._changed.set()

    def permit(self) -> Permit:
        """Return the newest permit that this node knows."""
        return self._stored or Permit()

    def update_config(self, index: int, config: Config) -> None:
        """Note a new configuration. Does not block."""
        self._applied = index, config
        if self._stored is None or self._stored.resources or any(group.autonomous for group in config.parallel_groups):
            self._changed.set()

    def answer(self, question: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the permit of the asking node."""
        permit = Permit()
        if self._applied is not None:
            index, config = self._applied
            permit = permits.permit_for(config, index, NodeId(question["node"]))
        return to_json(PeerAnswer(permit=permit, objects=self._is_member()))

    def answer_evicted(self, node: NodeId) -> bytes:
        """Return the empty permit for a caller that was evicted, and nothing for any other unknown one."""
        if self._applied is None or node not in self._applied[1].evicted:
            return b""
        return json.dumps(self.answer({"node": node})).encode()

    def roster(self, host: ResourceId) -> Roster | None:
        """Return the roster of a host's farm, or None if the farm needs quorum."""
        if self._applied is None:
            return None
        index, config = self._applied
        resource = config.resources.get(host)
        if resource is None or resource.instance_of is None or not config.groups[resource.group].autonomous:
            return None
        position = config.quorum.generation, index
        self._rosters = {key: known for key, known in self._rosters.items() if known.position == position}
        if host not in self._rosters:
            self._rosters[host] = permits.roster_for(config, index, resource.instance_of)
        return self._rosters[host]

    def obey(self, host: ResourceId, roster: Roster) -> None:
        """Stop the host if the roster is news and leaves out this node. A member learns that from the log."""
        with self._lock:
            if self._stored is None or self._is_member():
                return
            permit = self._stored.obeying(roster, host, self._node)
            if permit != self._stored:
                self._adopt(PeersConsulted(permit=permit, may_start=False))

    def _run(self) -> None:
        query_at_s = time.monotonic() + permits.FIRST_QUERY_MS / 1000
        timeout_s: float | None = 0
        while True:
            self._changed.wait(timeout_s)
            self._changed.clear()
            timeout_s = None
            if self._stopping:
                return
            if self._applied is None:
                continue
            index, config = self._applied
            self._follow(permits.permit_for(config, index, self._node))
            if not permits.own_instances(config, self._node):
                continue
            if time.monotonic() >= query_at_s:
                self._consult(config)
                query_at_s = time.monotonic() + permits.QUERY_INTERVAL_MS / 1000
            timeout_s = query_at_s - time.monotonic()

    def _follow(self, own: Permit) -> None:
        with self._lock:
            if self._is_member():
                self._keep(own)
            elif self._stored is not None:
                self._keep(self._stored.updated(own))

    def _keep(self, permit: Permit) -> None:
        """Obey the permit from now on. If it cannot be written, the next call tries again."""
        self._stored = permit
        written = self._written
        if written is not None and written == replace(permit, generation=written.generation, index=written.index):
            return
        try:
            replace_file(self._path, json.dumps(to_json(permit)).encode(), mode=0o600, durable=True)
        except OSError as error:
            log.warning("permit.not-stored", because=f"{self._path} cannot be written: {error.strerror}")
            return
        self._written = permit

    def _adopt(self, consulted: PeersConsulted) -> None:
        assert self._stored is not None
        assert self._applied is not None
        before = self._stored
        withdrawn = [
            resource.name
            for key, resource in self._applied[1].resources.items()
            if key in before.resources and not before.bars(key, before.position)
            if consulted.permit.bars(key, before.position)
        ]
        if withdrawn:
            log.warning("permit.withdrawn", resources=withdrawn, because="a peer has a newer configuration")
        self._keep(consulted.permit)
        self._notify(replace(consulted, permit=consulted.permit.allowing(self._started_farms())))

    def _consult(self, config: Config) -> None:
        if self._stored is None or self._is_member():
            return
        answers: dict[tuple[NodeId, str], PeerAnswer] = {}
        queries = [
            threading.Thread(target=self._ask, args=(peer, address, answers), name="permits", daemon=True)
            for peer in config.nodes.values()
            if peer.id != self._node
            for address in peer.addresses
        ]
        for query in queries:
            query.start()
        deadline_s = time.monotonic() + HANDSHAKE_TIMEOUT_S
        while any(query.is_alive() for query in queries) and time.monotonic() < deadline_s:
            if self._stopping or self._is_member():
                return
            time.sleep(0.05)
        with self._lock:
            self._adopt(permits.conclude(self._stored, list(answers.values())))

    def _ask(self, peer: Node, address: str, answers: dict[tuple[NodeId, str], PeerAnswer]) -> None:
        """Query one address. A peer that is running counts as objecting until it has answered."""
        key = peer.id, address

        def question() -> bytes:
            answers[key] = _OBJECTION
            return json.dumps({"topic": PERMIT_TOPIC, "node": self._node, "sent_ms": 0}).encode()

        try:
            reply = json.loads(
                query_member(peer.id, address, peer.port, self._tls(), FrameKind.NODE_QUERY, question, Waits())
            )
        except ssl.SSLError, ClusterError, ValueError:
            answers[key] = _OBJECTION  # The keys or the members may have changed.
        except OSError:
            return
        else:
            if "permit" in reply:
                answers[key] = from_json(PeerAnswer, reply)


def _read(path: Path) -> Permit | None:
    """Return the stored permit, or None if it is damaged. Nothing then starts before the node has been a member."""
    try:
        return from_json(Permit, json.loads(path.read_bytes()))
    except FileNotFoundError:
        return Permit()
    except (OSError, ValueError, TypeError, AttributeError) as error:
        log.warning("permit.unreadable", because=f"{path} cannot be read: {error_text(error)}")
        return None
