"""The service's port on a simulated cluster, so that commands meet the real core, planner and sequencer."""

from __future__ import annotations

from dataclasses import replace

from clussvc.core.events import CommandArrived
from clussvc.model.records import EVERYTHING, NOBODY, HistoryEntry
from clussvc.state.updates import SetResourceWarning
from tests.cli.fake_access import FakeAccess
from tests.simulation.components.scheduler import WALL_START_MS
from tests.simulation.outages.table import outage_table
from tests.simulation.world import World

STEP_MS = 50


class SimulatedTime:
    """Replaces the module ``time``. Sleeping advances the simulation."""

    def __init__(self, world: World) -> None:
        self._world = world

    def monotonic(self):
        return self._world.now_ms / 1_000

    def time_ns(self):
        return (WALL_START_MS + self._world.now_ms) * 1_000_000

    def sleep(self, seconds):
        self._world.run_for(max(1, int(seconds * 1_000)))


class SimulatedAccess(FakeAccess):
    """The node named ``here``. Queries about machines still get the fake's answers."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.here = "n1"
        self.self_fences_by_file = True
        """If False, nodes self-fence only if the cluster's setting says so."""
        super().__init__()

    def _found(self, name):
        self.world.status.committed = self._record
        self.world.form()

    def _record(self, proposal, records):
        self._index += 1
        for position, record in enumerate(records):
            self._history.append(
                HistoryEntry(cursor=self._index * 1_000 + position, at_ms=proposal.at_ms, record=record)
            )

    def make_join_token(self, *, node_name, valid_s):
        return f"clj1-{node_name}"

    def node_id(self):
        return self.world.node(self.here).id

    def config(self):
        return self.world.node(self.here).core.config

    def view(self):
        machine = self.world.node(self.here)
        view = machine.core.view(machine.clock.now_ms)
        return replace(view, type_problems=self._problems.problems(self.config()))

    def inquire(self, question, nodes=()):
        answers = super().inquire(question, nodes)
        if question["topic"] == "machine" and not self.self_fences_by_file:
            for answer in answers.values():
                answer["self_fence"] = bool(self.config().self_fencing)
        return answers

    def run_operations(self):
        asked = self.here
        self.here = self.world.nodes[self.world.leader].name
        self.world.run_for(STEP_MS)
        super().run_operations()
        self.here = asked

    def _execute(self, update, request, author):
        return self._propose(update, request, author)

    def _propose(self, update, request=None, author=NOBODY):
        sent = request or self.world.new_request()
        self.world.checker.command_sent(sent)
        self.world.post(self.world.node(self.here), CommandArrived(request=sent, update=update, author=author))
        self.world.run_until(lambda: sent in self.world.replies)
        return self.world.replies[sent]

    def history(self, *, after, limit, wait_ms=0, only=EVERYTHING):
        self.world.run_for(min(wait_ms, STEP_MS))
        return super().history(after=after, limit=limit, only=only)

    def outages(self, query):
        return outage_table(self.world).read(query)

    def wait_for_index(self, index, timeout_ms):
        core = self.world.node(self.here).core
        end_ms = self.world.now_ms + timeout_ms
        while core.index < index and self.world.now_ms < end_ms:
            self.world.run_for(STEP_MS)
        return core.index >= index

    def report(self, update):
        """Commit what a part of the service reports that is not simulated."""
        self._must(update)

    def warn(self, name, key, text):
        """Raise a warning of a running resource, as its monitor would."""
        resource = self.config().resource_named(name)
        owner = self.config().groups[resource.group].owned
        self.report(SetResourceWarning(resource=resource.id, node=owner, key=key, text=text))
