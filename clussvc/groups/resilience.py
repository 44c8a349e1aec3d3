"""Whether any one node, network or site may fail: the production planner is asked for each of them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from clussvc.groups.networks import network_of
from clussvc.groups.what_if import NodesDie, simulate
from clussvc.membership.connectivity import interface_states
from clussvc.model.config import Config, Group, Network, Node
from clussvc.model.ids import NodeId
from clussvc.model.states import InterfaceState

NO_SITES = "No node says where it stands: cluster node NAME /priv Site=NAME"
VALID_S = 60.0
"""Failover periods and windows change an answer without a change of the configuration."""
QUICK_S = 0.1
SHARE = 0.05
"""In a large cluster, where it takes longer than that, no more of the time than this goes into the question."""
SHARE_IDLE = 0.01
"""The same while the configuration stays as it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Resilience:
    """The answer, and what speaks against a yes, a sentence for each node and group."""

    safe: bool
    because: tuple[str, ...] = ()


def any_node_may_fail(config: Config, *, now_ms: int) -> Resilience:
    """As things are: whatever is to be online would be online again, whichever node dies. ``now_ms`` is wall clock."""
    return _together(losses(config, now_ms=now_ms))


def losses(config: Config, *, now_ms: int) -> Mapping[NodeId, tuple[str, ...]]:
    """For each node that is up, what speaks against its failing now; nothing: it may."""
    up = (NodesDie(nodes=(node.id,), what=node.name) for node in config.nodes.values() if node.up)
    return {loss.nodes[0]: tuple(against(config, loss, now_ms)) for loss in up}


def _together(against: Mapping[NodeId, tuple[str, ...]]) -> Resilience:
    if not against:
        return Resilience(safe=False, because=("No node is up.",))
    because = tuple(sentence for sentences in against.values() for sentence in sentences)
    return Resilience(safe=not because, because=because)


class Outlook:
    """The newest answer, for those who ask again and again: it is worked out anew when the configuration is another."""

    def __init__(self, clock: Callable[[], float]) -> None:
        """``clock``: seconds that only grow."""
        self._clock = clock
        self._config: Config | None = None
        self._losses: Mapping[NodeId, tuple[str, ...]] = {}
        self._began_s = self._ended_s = 0.0

    def losses(self, config: Config, *, now_ms: int) -> Mapping[NodeId, tuple[str, ...]]:
        """As the function of that name says, or said a moment ago."""
        start_s = self._clock()
        took_s = self._ended_s - self._began_s
        fresh = config is self._config and start_s < self._ended_s + max(VALID_S, took_s / SHARE_IDLE)
        busy = took_s > QUICK_S and start_s < self._ended_s + took_s / SHARE
        if not fresh and not busy:
            self._losses = losses(config, now_ms=now_ms)
            self._config, self._began_s, self._ended_s = config, start_s, self._clock()
        return self._losses

    def any_node_may_fail(self, config: Config, *, now_ms: int) -> Resilience:
        """The same in one answer."""
        return _together(self.losses(config, now_ms=now_ms))


def any_may_fail(config: Config, kind: str, *, now_ms: int) -> Resilience:
    """Any one ``node``, ``network`` or ``site``."""
    if kind == "node":
        return any_node_may_fail(config, now_ms=now_ms)
    networks = (loss_of_network(config, each) for each in config.all_networks if each.role)
    each_one = list(networks if kind == "network" else sites(config).values())
    because = tuple(said for loss in each_one for said in against(config, loss, now_ms)) if each_one else (NO_SITES,)
    return Resilience(safe=not because, because=because)


def sites(config: Config) -> dict[str, NodesDie]:
    """The loss of each, by its name in folded case. A node says where it stands by its private property Site."""
    said = [
        (n.id, str(v).strip()) for n in config.nodes.values() for k, v in n.private.items() if k.casefold() == "site"
    ]
    return {
        site.casefold(): NodesDie(nodes=tuple(n for n, own in said if own.casefold() == site.casefold()), what=site)
        for _, site in said
    }


def loss_of_network(config: Config, lost: Network) -> NodesDie:
    """Those go on that the best other network joins; where there is none, one node stands for whichever is left."""
    up = sorted(node.id for node in config.nodes.values() if node.up)
    others = (interface_states(config, each) for each in config.all_networks if each.internal and each.id != lost.id)
    joined = ([node for node, state in states.items() if state is InterfaceState.UP] for states in others)
    left = max([*joined, up[:1]], key=len) if lost.internal else up
    there = (each for each in config.resources.values() if each.persistent_state and network_of(config, each) == lost)
    groups = tuple(dict.fromkeys(config.groups[each.group].name for each in there))
    return NodesDie(nodes=tuple(node for node in up if node not in left), what=lost.name, unreached=groups)


def without(config: Config, node: Node, now_ms: int) -> Iterator[str]:
    """What speaks against the loss of a second node while this one is away."""
    for other in config.nodes.values():
        if other.up and other.id != node.id:
            yield from against(config, NodesDie(nodes=(node.id, other.id), what=f"{other.name} as well"), now_ms)


def against(config: Config, loss: NodesDie, now_ms: int) -> Iterator[str]:
    """What speaks against it; nothing: everything would be online again."""
    if loss.unreached:
        yield f"Without {loss.what}, clients would not reach {', '.join(loss.unreached[:10])}."
    supposed = simulate(config, loss, now_ms=now_ms)
    if not supposed.holds:
        yield f"Without {loss.what}, {supposed.quorum}"
        return
    # What nobody has now is no worse without this node.
    homeless = {change.group for change in supposed.changes if change.after is None and change.before is not None}
    for group in config.groups.values():
        if group.name in homeless and _serves(config, group):
            why = next((each for each in supposed.blocked if each.startswith(f"{group.name}: ")), f"{group.name}.")
            yield f"Without {loss.what}, nobody could take {why}"
    yield from (f"Without {loss.what}, a node would get what it is not ready for: {each}" for each in supposed.doubts)


def _serves(config: Config, group: Group) -> bool:
    """Whether anything of it is to be online. An instance of a parallel group leaves others that serve on."""
    if group.instance_of is not None and len(config.instances_of(group.instance_of)) > 1:
        return False
    return any(resource.persistent_state for resource in config.resources_of(group.id))
