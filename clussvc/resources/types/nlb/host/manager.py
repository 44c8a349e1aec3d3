"""The service's manager of the NLB host processes on its node: pushes facts to them and forwards queries.

A host process needs *facts* that only the service knows: the current properties (parameters, rules and desired states),
which nodes are up, and which resources are online on this node. One thread pushes the facts whenever they change, from
the moment that this node owns the resource's group. Safety does not depend on this module: a host without facts takes
no traffic, and if the node loses quorum the resource monitor suspends or terminates the host like any other resource.
The host of an autonomous farm goes on, and gets the states of its node from the core instead of the log.
Arbitration claims are relayed by :mod:`clussvc.resources.types.nlb.host.claim_relay`.
"""

from __future__ import annotations

import functools
import hashlib
import operator
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Protocol

import structlog

from clussvc.admin.access import ClusterAccess
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.diagnostics.observed import is_current
from clussvc.groups.autonomy.farms import admitted_nodes, is_autonomous_farm
from clussvc.groups.autonomy.observation import with_held_instances, without_silent_nodes
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.index import index_of
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.states import ResourceState
from clussvc.nlb.balancers import (
    drains_connections,
    is_avoided,
    outdated_settings,
    servers_are_stopping,
    team_members,
    unready_reason,
)
from clussvc.nlb.config.properties import TYPE_NAME, claimed_addresses, team_id, with_profile
from clussvc.nlb.host_warnings import SETTINGS
from clussvc.nlb.mac import address_octets
from clussvc.nlb.protocol.messages import ClaimVerdict
from clussvc.nlb.roster import Roster
from clussvc.resources.types.nlb.host.claim_delivery import FORWARD, forward_claim
from clussvc.resources.types.nlb.host.claim_relay import ClaimRelay, verdict_of_local_host
from clussvc.resources.types.nlb.host.control_socket import HostConnection
from clussvc.state.resources.known_types import find_type
from clussvc.system.syscalls import boottime_ms

IDLE_MS: Final = 500
"""How long the thread waits for a change when all hosts are up to date."""
ALONE_MS: Final = 100
"""The same without quorum, when no log entry announces that a server has started or failed."""
GAP_MS: Final = 20
RETRY_MS: Final = 50
"""Retry interval for a host that is not listening yet."""

log = structlog.get_logger()


def facts_of(config: Config, resource: Resource, node: NodeId) -> dict[str, Any]:
    """Return the facts for the host of ``resource`` on ``node``. The result is equal as long as no fact has changed."""
    online = [
        each
        for each in config.resources.values()
        if each.state is ResourceState.ONLINE
        and config.groups[each.group].owned == node
        and not is_avoided(config, each)
    ]
    # A port rule names the resource of a parallel group without the instance number.
    names = {each.name for each in online} | {_base_of(config, each).name for each in online}
    private, info = (
        with_profile(_base_of(config, resource).private, config.timing.profile),
        find_type(config, TYPE_NAME),
    )
    assert info is not None, "the type is built in and cannot be deleted"
    hosts = _sharing(config, resource)
    return {
        "ask": "facts",
        "node": config.node_name(node),
        "private": dict(complete_private(info, private)),
        "up": sorted(each.name for each in config.nodes.values() if each.up),
        "online": sorted(names),
        "sharing": sorted(hosts),
        "outdated": {name: bool(outdated_settings(host)) for name, host in hosts.items() if host.id != resource.id},
        "restarting": resource.restarting,
        "drains": drains_connections(resource),
        "unready": unready_reason(config, resource),
        "servers_stopping": servers_are_stopping(config, resource),
        "team": _team_of(config, resource, node),
    }


def _sharing(config: Config, resource: Resource) -> dict[str, Resource]:
    """Return the online instances of the resource by node name, except those that their settings keep out."""
    base = _base_of(config, resource).id
    return {
        config.node_name(owner): each
        for each in config.resources.values()
        if each.type == TYPE_NAME and each.state is ResourceState.ONLINE and _base_of(config, each).id == base
        if SETTINGS not in each.warnings and (owner := config.groups[each.group].owned) is not None
    }


def _team_of(config: Config, resource: Resource, node: NodeId) -> dict[str, Any] | None:
    """Return the configuration of the resource's bi-directional affinity team, and its other members on this node."""
    team = team_id(_base_of(config, resource).private)
    if not team:
        return None
    mates = team_members(config, _base_of(config, resource))
    addresses = [address for mate in mates for address in claimed_addresses(mate.private, primary=True)]
    here = [each for each in local_nlb_resources(config, node) if each.id != resource.id]
    return {
        "participants": len(mates),
        "masters": sum(1 for mate in mates if mate.private.get("Master") == 1),
        "xor": functools.reduce(
            operator.xor, (int.from_bytes(address_octets(each)[2:], "big") for each in addresses), 0
        ),
        "mates": [
            {"resource": each.id, "master": _base_of(config, each).private.get("Master") == 1}
            for each in here
            if team_id(_base_of(config, each).private) == team
        ],
    }


def _base_of(config: Config, resource: Resource) -> Resource:
    """Return the parallel group's resource if this is one of its instances, and otherwise the resource itself."""
    return config.resources[resource.instance_of] if resource.instance_of is not None else resource


def _uses_nlb(config: Config) -> bool:
    return TYPE_NAME in index_of(config.resources).types


def local_nlb_resources(config: Config, node: NodeId) -> list[Resource]:
    """Return the NLB resources whose groups this node owns."""
    return [
        each for each in config.resources.values() if each.type == TYPE_NAME and config.groups[each.group].owned == node
    ]


class Rosters(Protocol):
    """The keeper of this node's permit, as far as the hosts need it."""

    def roster(self, host: ResourceId) -> Roster | None:
        """Return the roster of a host's farm, or None if the farm needs quorum."""

    def obey(self, host: ResourceId, roster: Roster) -> None:
        """Stop the host if the roster is news and leaves out this node."""


@dataclass(slots=True)
class _HostConnection:
    """The connection to a host process, and the facts last sent to it."""

    connection: HostConnection
    facts: dict[str, Any]
    last_event: int
    """The number of the host's newest event that has been copied to the service log."""
    refused: str
    """Why the host refused the facts, or an empty string."""


class NlbHostManager:
    """Manages the connections to this node's host processes. ``ask`` may be called from any thread."""

    def __init__(self, access: ClusterAccess, directory: Path, secret: bytes, rosters: Rosters) -> None:
        """Create the manager. ``directory`` holds the hosts' sockets, and ``secret`` is the cluster's secret from
        before any key rotation.
        """
        self._access = access
        self._directory = directory
        self._rosters = rosters
        self._first_secret, self._secrets = secret, (secret, b"")
        self._lock = threading.Lock()
        self._stopping = threading.Event()
        self._needed = threading.Event()
        self._hosts: dict[ResourceId, _HostConnection] = {}
        self._last_logged: dict[ResourceId, object] = {}
        """The newest logged event of each host. It outlives the connection, which ends with a suspension."""
        self._relays: dict[ResourceId, ClaimRelay] = {}
        self._thread = threading.Thread(target=self._run, name="balancers", daemon=True)

    def start(self) -> None:
        """Start pushing facts."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread and the relays, and close all connections."""
        self._stopping.set()
        self._needed.set()
        if self._thread.is_alive():
            self._thread.join(5)
        for host in self._hosts.values():
            host.connection.close()
        self._hosts.clear()
        for relay in self._relays.values():
            relay.stop()

    def update_config(self, config: Config) -> None:
        """Wake the thread if the cluster has got its first NLB resource. Does not block."""
        if not self._needed.is_set() and _uses_nlb(config):
            self._needed.set()

    def use_secrets(self, secret: bytes, other: bytes) -> None:
        """Make the hosts sign with ``secret`` and also accept ``other``, if given. Raises ClusterError if a host is not
        ready.
        """
        with self._lock:
            self._secrets = secret, other
            if self._thread.is_alive() and not self._push_all():
                raise ClusterError("balancer-mute", "a load-balancing host does not answer yet", retryable=True)

    def ask(self, resource: ResourceId, question: Mapping[str, object]) -> Mapping[str, Any]:
        """Send a request to the local host process of an NLB resource, and return its reply. Raises ClusterError."""
        config, node = self._local_config(), self._access.node_id()
        for each in local_nlb_resources(config, node):
            if resource in (each.id, each.instance_of):
                connection = HostConnection(self._directory, each.id)
                try:
                    return connection.request(dict(question))
                finally:
                    connection.close()
        name = config.resources[resource].name if resource in config.resources else resource
        raise ClusterError("balancer-not-here", f"{name!r} is not online on {config.node_name(node)}")

    def answer(self, inquiry: Mapping[str, Any]) -> Mapping[str, Any]:
        """Answer another node's query to a host on this node: an arbitration claim or a status request."""
        resource, question = ResourceId(inquiry["resource"]), inquiry["question"]
        if question["ask"] == FORWARD:
            return forward_claim(self._access, resource, question)
        if question["ask"] != "claim":
            try:
                status = self.ask(resource, {"ask": "status"})
                brief = {key: value for key, value in status.items() if key not in ("events", "history")}
                return {"status": brief | {"host_states": self._access.view().host_states.get(resource, ())}}
            except ClusterError as error:
                return {"status": {}, "detail": error.message}
        here = local_nlb_resources(self._local_config(), self._access.node_id())
        own = next((each for each in here if resource in (each.id, each.instance_of)), None)
        verdict = ClaimVerdict.GRANTED if own is None else verdict_of_local_host(self._directory, own.id, question)
        return {"verdict": verdict.value}

    def _local_config(self) -> Config:
        view = self._access.view()  # First, because a stored command is dropped once the configuration has it.
        return with_held_instances(self._access.config(), view)

    def _run(self) -> None:
        last_live: object = None
        last_config: Config | None = None
        due = False
        while not self._stopping.is_set():
            # Read the index first, so that a change made meanwhile ends the wait below.
            self._needed.clear()
            view = self._access.view()
            live = (view.host_states, (view.held, view.heard, is_current(view)) if view.held else None)
            try:
                config = self._access.config()
            except ClusterError:
                # There is nothing to push before the first configuration.
                self._stopping.wait(IDLE_MS / 1000)
                continue
            with self._lock:
                # This comes first, because a change that stops all hosts also ends their broadcasts.
                due |= not self._exchange_rosters()
            if config is not last_config or live != last_live or due:
                last_config = config
                last_live = live
                with self._lock:
                    due = not self._push_all()
                # During a burst of changes, push at most fifty times a second.
                self._stopping.wait(GAP_MS / 1000)
            with self._lock:
                due |= self._collect_events()
            if due:
                self._stopping.wait(RETRY_MS / 1000)
            elif _uses_nlb(config):
                is_alone = view.held and not is_current(view)
                self._access.wait_for_index(view.index + 1, ALONE_MS if is_alone else IDLE_MS)
            elif not self._stopping.is_set():
                self._needed.wait()

    def _exchange_rosters(self) -> bool:
        """Let each autonomous host broadcast its roster, and obey what it has heard. Return whether all answered."""
        all_answered = True
        for resource, host in list(self._hosts.items()):
            own = self._rosters.roster(resource)
            if own is None:
                continue
            try:
                answer = host.connection.request({"ask": "roster", "roster": to_json(own)})
            except ClusterError:
                self._hosts.pop(resource).connection.close()
                all_answered = False
                continue
            if "roster" in answer:
                self._rosters.obey(resource, from_json(Roster, answer["roster"]))
        return all_answered

    def _collect_events(self) -> bool:
        """Copy the new events of this node's hosts to the service log. Return whether a host needs the facts again."""
        due = False
        for resource, host in list(self._hosts.items()):
            try:
                answer = self._copy_events(resource, host)
                if answer.get("notes"):
                    answer = self._copy_events(resource, host)  # This request confirms them.
            except ClusterError:
                # The process may be frozen, and its late reply would be taken for that to the next request.
                self._hosts.pop(resource).connection.close()
                due = True
                continue
            if answer.get("wants_facts"):
                host.facts, due = {}, True
        return due

    def _copy_events(self, resource: ResourceId, host: _HostConnection) -> Mapping[str, Any]:
        """Log the new events of one host, and return its reply. Raises ClusterError."""
        answer = host.connection.request({"ask": "notes", "after": host.last_event})
        notes = answer.get("notes", [])
        if not notes:
            return answer
        logged = self._last_logged.get(resource)
        unlogged = notes[notes.index(logged) + 1 :] if logged in notes else notes
        for note in unlogged:
            log.info("balancer.note", resource=resource, event_id=note["id"], message=note["text"])
        host.last_event = int(notes[-1]["number"])
        self._last_logged[resource] = notes[-1]
        return answer

    def _push_all(self) -> bool:
        """Bring every host on this node up to date. Return False if one must be retried."""
        read_ms, config, node = boottime_ms(), self._local_config(), self._access.node_id()
        self._last_logged = {each: note for each, note in self._last_logged.items() if each in config.resources}
        wanted = {each.id: each for each in local_nlb_resources(config, node)}
        for gone in self._hosts.keys() - wanted.keys():
            self._hosts.pop(gone).connection.close()
        for gone in self._relays.keys() - wanted.keys():
            self._relays.pop(gone).stop()
        for new in wanted.keys() - self._relays.keys():
            self._relays[new] = ClaimRelay(self._access, self._directory, new, _base_of(config, wanted[new]).id)
        host = [self._push(config, resource, node, read_ms) for resource in wanted.values()]
        return all(host)

    def _facts(self, config: Config, resource: Resource, node: NodeId) -> dict[str, Any]:
        facts = facts_of(config, resource, node)
        view = self._access.view()
        if not is_current(view) and resource.id in view.held:
            # A server that is not ready still gets clients if no other one is known to run.
            alone = facts_of(without_silent_nodes(config, view), resource, node)
            facts |= {"online": alone["online"], "unready": alone["unready"]}
        if is_autonomous_farm(config, resource):
            facts |= {"up": admitted_nodes(config, resource), "autonomous": True, "current": is_current(view)}
        return facts

    def _push(self, config: Config, resource: Resource, node: NodeId, read_ms: int) -> bool:
        base = _base_of(config, resource)
        secret, other = self._secrets
        facts = self._facts(config, resource, node) | {
            "relays_claims": True,  # A host of release 0.5.0 sends no claims without it.
            "key": _derive_key(secret, base.id),
            "other_key": _derive_key(other, base.id) if other else "",
            # The members of a team must use the same hash.
            "seed": _derive_key(self._first_secret, f"seed {team_id(base.private) or base.id}"),
        }
        known = self._hosts.get(resource.id)
        if known is not None and known.facts == facts and resource.state is ResourceState.ONLINE:
            return True
        connection = known.connection if known is not None else None
        try:
            connection = connection or HostConnection(self._directory, resource.id)
            answer = connection.request(facts | {"read_ms": read_ms})
        except ClusterError:
            self._hosts.pop(resource.id, None)
            if connection is not None:
                connection.close()
            # Retry only if the resource is online or starting. In other states no host process is expected.
            return resource.state not in (ResourceState.ONLINE_PENDING, ResourceState.ONLINE)
        refused = str(answer.get("refused", ""))
        if refused and (known is None or known.refused != refused):
            log.warning("balancer.refused", resource=resource.name, because=refused)
        self._hosts[resource.id] = _HostConnection(
            connection, facts, known.last_event if known is not None else 0, refused
        )
        # Retry after a refusal, whose cause may be temporary, such as a link that is down. A host that is already
        # online keeps its previous settings instead.
        return not refused or resource.state is ResourceState.ONLINE


def _derive_key(secret: bytes, resource: str) -> str:
    """Derive a secret key, for heartbeats or for the hash, that is equal on all hosts of one NLB cluster."""
    return hashlib.blake2b(resource.encode(), key=secret[:64], person=b"nlb heartbeats", digest_size=32).hexdigest()
