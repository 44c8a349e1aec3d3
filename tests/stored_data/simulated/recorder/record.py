"""Records journals with the results of release 0.5.0. It runs inside that release, and uses its module names.

The input is the built-in declarations of each level's release. ``journals.py`` describes the output.
"""

from __future__ import annotations

import itertools
import json
import lzma
import random
import sys
from dataclasses import replace

import msgspec
from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st
from stories import Stories, full_tables, rare_cases

from clussvc import codec
from clussvc.global_update import updates as u
from clussvc.global_update.apply.entry import apply
from clussvc.global_update.format_versions import allowed_at_level, author_at_level
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.records import NOBODY, Author
from clussvc.model.resources.replicas import WalHistory
from clussvc.model.resources.resource_type import TypeDeclaration, for_level
from tests.simulation import run as simulator
from tests.simulation.world import World
from tests.unit.global_update.apply import test_invariants as laws
from tests.unit.global_update.world import CREATE_CLUSTER

DECLARATIONS = [codec.from_plain(tuple[TypeDeclaration, ...], plain) for plain in json.load(sys.stdin)]
USED_TYPES = ("Generic", "IP Address", "Network L", "PostgreSQL C", "PostgreSQL L", "Mirror", "OCF", "Lead", "Virtual")
"""Most journals register only the types that they use, which keeps the test fast."""
SIMULATIONS = (
    *((level, log) for level in range(4) for log in ("ordered", "witness-dynamic", "disk-leases")),
    *((level, "copies") for level in (1, 1, 2, 3)),
    *((level, log) for level in (2, 3) for log in ("constraints", "fencing", "sites")),
)
BLOBS: dict[bytes, int] = {}


def blob(data):
    return BLOBS.setdefault(data, len(BLOBS))


def state(config):
    types = (Config(cluster="", name="", types={key: known}) for key, known in config.types.items())
    return [blob(codec.encode_config(part)) for part in (replace(config, types={}), *types)]


class Journal:
    """A log that is applied as it is written."""

    def __init__(self, name, *, all_types=True):
        self.name, self.config, self.entries, self.configs = name, None, [], []
        self._all_types = all_types

    def types(self, level):
        return tuple(info for info in DECLARATIONS[level] if self._all_types or info.name.startswith(USED_TYPES))

    def propose(self, update, *, request="", author=NOBODY):
        """Append an update, unless no node could have written it."""
        if not allowed_at_level(self.config, update):
            return
        number = len(self.entries)
        author = author_at_level(self.config, author)
        proposal = u.Proposal(
            request=request or f"r{number}", proposer=1, at_ms=1_000_000 + 1_000 * number, update=update, author=author
        )
        try:
            self.append(codec.encode_proposal(proposal))
        except ClusterError:
            return

    def append(self, data):
        applied = apply(self.config, codec.decode_proposal(data))
        self.config = applied.config
        self.configs.append(applied.config)
        code = applied.refusal.code if applied.refusal else ""
        self.entries.append([blob(data), code, [record.name for record in applied.records]])

    def install(self, level):
        """Register the declarations of a later release, as its first node does."""
        for info in self.types(level) if self.config.types else ():
            info = for_level(info, self.config.level)
            known = self.config.types.get(info.name.casefold())
            if known is None or known.declaration.version < info.version:
                self.propose(u.RegisterType(declaration=info))

    def raise_level(self, level):
        self.install(level)
        self.propose(u.SetLevel(level=level, types=self.types(level)), author=Author(who="alice"))

    def frozen(self):
        count = len(self.entries)
        states = {end: state(self.configs[end - 1]) for end in (count // 2, count - 3, count)}
        entries = self.entries[:]
        if self.config.level < 4:
            self._all_types = True
            self.raise_level(4)
        return {"name": self.name, "entries": entries, "states": states, "raised": state(self.config)}


def drawn_updates(first_seed):
    """Return the random updates of the property tests."""
    pool = []

    @seed(first_seed)
    @settings(max_examples=60, database=None, deadline=None, phases=[Phase.generate], suppress_health_check=HealthCheck)
    @given(st.lists(laws.LEAVES | laws.FINAL_ENTRIES, min_size=50, max_size=50))
    def draw(updates):
        pool.extend(update for update in updates if not isinstance(update, u.SetLevel))

    draw()
    return list({repr(update): update for update in pool}.values())


def created(name, level, *, all_types):
    journal = Journal(name, all_types=all_types)
    journal.propose(replace(CREATE_CLUSTER, level=level, types=journal.types(level)))
    return journal


def random_journal(number, pool):
    rng, level = random.Random(number), number % 4
    journal = created(f"random-{number}", level, all_types=number % 40 < 4)
    stories = Stories(rng, journal)
    for update in stories.setup():
        journal.propose(update)
    for _ in range(60):
        if number % 5 == 4 and journal.config.level < 4 and rng.random() < 0.05:
            (journal.raise_level if rng.random() < 0.8 else journal.install)(rng.randint(journal.config.level + 1, 4))
        parts = [
            laws.fitted(journal.config, rng.choice(pool)) if rng.random() < 0.25 else stories.next_update()
            for _ in range(rng.choice([1] * 9 + [3]))
        ]
        update = u.Batch(updates=tuple(parts), whole=rng.random() < 0.4) if parts[1:] else parts[0]
        repeated = f"r{rng.randrange(len(journal.entries))}" if rng.random() < 0.02 else ""
        journal.propose(update, request=repeated, author=rng.choice([NOBODY, Author(who="alice")]))
    return journal


def full_journal(level):
    journal = created(f"full-tables-{level}", level, all_types=False)
    for update in full_tables():
        journal.propose(update)
    return journal


def rare_journal(level):
    journal = created(f"rare-cases-{level}", level, all_types=False)
    for update in itertools.chain(Stories(random.Random(0), journal).setup(), rare_cases()):
        journal.propose(laws.fitted(journal.config, update) if isinstance(update, u.NodeDown) else update)
    return journal


class Database(simulator.SimDatabase):
    """The simulated database, which also runs below level 2, where answers have no history."""

    def _answered(self, node, answer):
        super()._answered(node, replace(answer, history=answer.history or WalHistory()))


simulator.SimDatabase = Database


def simulated_journal(number, level, log):
    """Run the simulator with its faults. Its own checks do not matter: every log that it commits is a valid one."""

    class WorldAtLevel(World):
        level = property(lambda _: level, lambda _, __: None)

    base = simulator.PARALLEL_FROM if number % 2 else simulator.FENCED_FROM
    scenario = simulator.draw_scenario(base + number, nodes=None if log in ("fencing", "sites") else 3, log=log)
    journal = Journal(f"simulator-{level}-{log}-{number}", all_types=False)
    kept = {"nodes": scenario.nodes, "seed": scenario.seed, "timing": scenario.timing, "log": scenario.log}
    with WorldAtLevel(**kept, fencing=True, restarts=True, types=journal.types(level)) as world:
        try:
            simulator._ScenarioRunner(world, scenario).run()
        except (AssertionError, simulator.Violation) as error:
            sys.stderr.write(f"{journal.name} ended early: {str(error)[:200]}\n")
        for proposal, _, _ in world.entries[:400]:
            journal.append(codec.encode_proposal(proposal))
    return journal


def main(first_seed, count):
    pool = drawn_updates(first_seed)
    journals = [random_journal(number, pool).frozen() for number in range(first_seed, first_seed + count)]
    journals += [rare_journal(level).frozen() for level in range(4)]
    if not first_seed:
        journals += [full_journal(level).frozen() for level in (1, 3)]
        journals += [simulated_journal(number, *kind).frozen() for number, kind in enumerate(SIMULATIONS)]
    sys.stdout.buffer.write(lzma.compress(msgspec.msgpack.encode({"blobs": list(BLOBS), "journals": journals})))


main(*map(int, sys.argv[1:]))
