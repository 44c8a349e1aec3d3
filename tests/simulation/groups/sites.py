"""Two sites with a round trip of 50 ms, for ``--log sites``.

Each run loses a node, each site and the link, one at a time and in random order. The rule ``sites`` is violated unless
the expected site serves *while the fault lasts*. The checker watches R1 to R4 throughout. The ordinary random faults
follow, during which administrators change NodeWeight.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from clussvc.model.ids import GroupId, NodeId
from clussvc.model.states import MoveCause
from clussvc.quorum.virtual_voter import split_members
from clussvc.state.updates import MoveGroup, SetClusterProperties, SetGroupProperties, SetNodeProperties
from tests.simulation.checker import Violation
from tests.simulation.components import administrator as admin
from tests.simulation.world import World

ROUND_TRIP_MS = 50
NORTH, SOUTH = "North", "South"
OTHER = {NORTH: SOUTH, SOUTH: NORTH}


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The nodes and the tie-breaker of a cluster."""

    nodes: str
    """One letter for each node: N or S for a voter in that site, n or s for a non-voting node."""
    witness: bool = False
    dynamic_votes: bool = False
    log: str = "raft"

    @property
    def sites(self) -> dict[str, str]:
        """The site of each node, by name."""
        return {f"n{number}": NORTH if each in "Nn" else SOUTH for number, each in enumerate(self.nodes, 1)}

    @property
    def non_voters(self) -> set[str]:
        """The names of the nodes with NodeWeight 0."""
        return {f"n{number}" for number, each in enumerate(self.nodes, 1) if each.islower()}


LAYOUTS = (
    Layout(nodes="NNSS", witness=True),
    Layout(nodes="NS", witness=True),
    Layout(nodes="nNSs", witness=True),
    Layout(nodes="NSNS", witness=True, dynamic_votes=True),
    Layout(nodes="sSSNN", witness=True),
    Layout(nodes="sNNNs"),
    Layout(nodes="SNNS", witness=True),
    Layout(nodes="NNSS", dynamic_votes=True),
    Layout(nodes="NSsn", witness=True, dynamic_votes=True),
    Layout(nodes="NNs", log="disk-leases"),
)
"""Those with a witness survive the loss of either site. The others stop when they lose the site with the votes."""


def survive_site_faults(world: World, layout: Layout, seed: int) -> None:
    """Set up the sites, and check each fault."""
    run = _SiteFaults(world, layout, random.Random(f"sites of {seed}"))
    run.set_up()
    faults = [partial(run.lose_site, NORTH), partial(run.lose_site, SOUTH), run.cut_link, run.lose_node]
    for fault in run.rng.sample(faults, len(faults)):
        run.scatter()
        fault()
        run.recover()
    # The random faults must not leave a group waiting for an administrator.
    assert world.do(SetGroupProperties(group=run.manual, common={"SiteFailover": "automatic"})) is None


def change_weights(world: World, seed: int, administrator: admin.Administrator, until_ms: int) -> None:
    """Schedule random changes of NodeWeight. Some are refused."""
    rng = random.Random(f"weights of {seed}")

    def script() -> admin.Script:
        node = rng.choice(sorted(world.config.nodes))
        yield SetNodeProperties(node=node, common={"NodeWeight": 1 - world.config.nodes[node].weight})

    for _ in range(rng.choice([0, 2, 6, 12])):
        world.scheduler.later(rng.uniform(0, until_ms), lambda: administrator.run(script()))


def await_votes(world: World) -> None:
    """Wait until the votes and the members of the Raft log agree with the weights."""
    _expect(world, lambda: _votes_settled(world), "the votes do not follow NodeWeight", limit_ms=_limit_ms(world) * 4)


def _votes_settled(world: World) -> bool:
    config = world.config
    weighted = {node.id for node in config.nodes.values() if node.weight and node.up}
    barred = {node.id for node in config.nodes.values() if not node.weight}
    spare = 1 if config.dynamic_votes and not config.witness.configured and len(weighted) % 2 == 0 else 0
    if config.voters & barred or len(weighted - config.voters) != spare:
        return False
    if config.witness.configured and len(config.voters) % 2 == 0 and not config.witness_open:
        return False
    core = world.nodes[world.leader].core if world.leader is not None else None
    if core is None or config.quorum.on_disk:
        return core is not None
    members, tie_breaker = split_members(core._context.leader.members)
    return weighted <= members and not members & barred and (tie_breaker is not None or not spare)


def _limit_ms(world: World) -> int:
    """Return the time within which a failover must be complete."""
    return 3 * world.config.timing.down_after_ms() + 3_000 + 3 * world.config.quorum.hold_ms


def _expect(world: World, condition: Callable[[], bool], what: str, *, limit_ms: int = 0) -> None:
    try:
        world.run_until(condition, limit_ms=limit_ms or _limit_ms(world))
    except Violation:
        raise
    except AssertionError as error:
        raise Violation("sites", f"{what}\n{error}") from error


class _SiteFaults:
    """The site faults of one run."""

    def __init__(self, world: World, layout: Layout, rng: random.Random) -> None:
        self._world, self._layout, self.rng = world, layout, rng
        self._site = layout.sites
        voting = sorted({site for name, site in self._site.items() if name not in layout.non_voters})
        self._preferred = rng.choice(voting)
        self._groups = [GroupId(f"g-site{number}") for number in range(3)]
        self.manual = self._groups[0]

    def _nodes(self, site: str) -> list[str]:
        return [name for name, each in self._site.items() if each == site]

    def _site_of(self, group: GroupId) -> str | None:
        """Return the site in which the group really runs."""
        return self._site.get(self._world.online_on(group) or "")

    def set_up(self) -> None:
        world = self._world
        for one, other in itertools.permutations(self._site, 2):
            if self._site[one] != self._site[other]:
                world.network.distance_ms[world.node(one).id, world.node(other).id] = ROUND_TRIP_MS / 2
        world.witness.round_trip_ms = ROUND_TRIP_MS
        for name, site in self._site.items():
            common = {"Site": site, "NodeWeight": int(name not in self._layout.non_voters)}
            assert world.do(SetNodeProperties(node=world.node(name).id, common=common)) is None
        assert world.do(SetClusterProperties(common={"PreferredSite": self._preferred})) is None
        await_votes(world)
        for group in self._groups:
            world.make_group(group.removeprefix("g-"), {"a": [], "b": ["a"]})
            _expect(
                world, partial(self._runs_in, group, self._preferred), f"{group} did not start in its preferred site"
            )
        assert world.do(SetGroupProperties(group=self.manual, common={"SiteFailover": "manual"})) is None

    def _runs_in(self, group: GroupId, site: str) -> bool:
        return self._site_of(group) == site

    def _move(self, group: GroupId, name: str, *, on: str | None = None) -> None:
        world = self._world
        move = MoveGroup(group=group, to=world.node(name).id, cause=MoveCause.ADMIN, because="ada moved it")
        assert world.do(move, on=on) is None
        _expect(world, lambda: world.online_on(group) == name, f"{group} did not move to {name}")

    def scatter(self) -> None:
        """Move the groups to random nodes, so that the preferred site is often not the one that runs them."""
        for group in self._groups:
            self._move(group, self.rng.choice(list(self._site)))
        self._world.run_for(self.rng.randrange(2 * self._world.config.timing.lease_ms, 3 * self._world.timing.lease_ms))

    def lose_site(self, site: str) -> None:
        before = {group: self._world.online_on(group) for group in self._groups}
        self._world.crash(*self._nodes(site))
        if self._layout.witness or site != self._preferred:
            self._serves(OTHER[site], before, f"after the loss of {site}")
            return
        self._world.run_for(_limit_ms(self._world))
        if running := [group for group in self._groups if self._world.online_on(group)]:
            raise Violation("sites", f"{OTHER[site]} runs {running} without the votes of {site}")

    def cut_link(self) -> None:
        before = {group: self._world.online_on(group) for group in self._groups}
        self._world.partition(set(self._nodes(NORTH)), set(self._nodes(SOUTH)))
        self._serves(self._preferred, before, "while the link is cut")

    def _serves(self, site: str, before: dict[GroupId, str | None], when: str) -> None:
        """Check that the site keeps its groups, takes over the automatic ones, and takes the manual one on command."""
        world, nodes = self._world, self._nodes(site)
        waits = before[self.manual] not in nodes
        wanted = [group for group in self._groups if not (waits and group == self.manual)]

        def serving() -> bool:
            up = {node.name for node in world.config.nodes.values() if node.up}
            return up == set(nodes) <= world.members() and all(self._runs_in(group, site) for group in wanted)

        _expect(world, serving, f"{site} does not serve {when}")
        world.run_for(world.config.timing.down_after_ms())
        if not serving():
            raise Violation("sites", f"{site} has stopped serving {when}")
        if moved := [each for each in self._groups if before[each] in nodes and world.online_on(each) != before[each]]:
            raise Violation("sites", f"{moved} moved {when}, although their nodes were in {site}")
        if waits:
            if world.config.groups[self.manual].owned is not None:
                raise Violation("sites", f"{self.manual} changed its site without a command {when}")
            self._move(self.manual, self.rng.choice(nodes), on=self.rng.choice(nodes))

    def lose_node(self) -> None:
        """Lose the owner of a group, whose neighbour must take over. The non-voters of the other site fail too."""
        world, group = self._world, self._groups[1]
        owner = world.online_on(group)
        assert owner is not None
        site = self._site[owner]
        far = self._layout.non_voters - set(self._nodes(site))
        world.crash(owner, *sorted(far))
        expected = site if len(self._nodes(site)) > 1 else OTHER[site]

        def moved() -> bool:
            return self._runs_in(group, expected) and not world.config.nodes[world.node(owner).id].up

        _expect(world, moved, f"{group} did not fail over from {owner} to a node in {expected}")

    def recover(self) -> None:
        world = self._world
        world.heal()
        world.start()

        def recovered() -> bool:
            up = all(world.config.nodes[NodeId(each)].up for each in world.nodes)
            return up and world.members() == self._site.keys() and all(map(world.online_on, self._groups))

        _expect(world, recovered, "the cluster did not recover", limit_ms=4 * _limit_ms(world))
        await_votes(world)
