"""Scenarios for an autonomous group beside an ordinary one, to which the usual checker still applies.

A *patient* scenario waits after each fault, and then knows exactly who must serve:

* **keeps running**: a fault restarts no instance on another machine, and the loss of quorum none at all.
* **last host**: every running service has its instance online, unless that was stopped.
* **stays stopped**: a stopped or evicted host starts nothing once it, or a node that it reaches, has read that.

A *hasty* one lets faults and changes overlap. Both check **one instance** per machine, that no machine **fences**
itself, and that in the end everything is **up to date**: it runs where and how the log says.
"""

import random
from collections import Counter

from clussvc.groups.autonomy import permits
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.settings import PROFILES
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state import updates
from tests.simulation.checker import Violation
from tests.simulation.world import World, new_resource

FARM = GroupId("g-farm")
SERVER = ResourceId("farm-server")
SETTLE_MS = 12_000


class FarmWorld(World):
    """A world whose services keep a permit, as ``clussvc.service.workers.permits`` does."""

    def __init__(self, timing=PROFILES["vm"], **options):
        super().__init__(timing=timing, **options)
        self.cleans_evicted = False
        self.permits = dict.fromkeys(self.nodes, permits.Permit())
        self.starts = Counter()
        self.started_with = {}
        self.knows_of_stop = set()
        self._check_leased_start = self.checker.starts
        self.checker.starts = self._check_start

    def open_farm(self, **common):
        self.form()
        self.make_group("app", {"disk": []})
        assert self.do(updates.CreateGroup(group=FARM, name="farm")) is None
        self.run_for(500)
        common = {"GroupType": "parallel", "QuorumRequired": 0, **common}
        assert self.do(updates.SetGroupProperties(group=FARM, common=common, instances=True)) is None
        assert self.do(new_resource("farm", "server", FARM)) is None
        assert self.do(new_resource("farm", "front", FARM, separate=True)) is None
        assert self.do(updates.AddDependency(resource=ResourceId("farm-front"), provider=SERVER)) is None
        assert self.do(updates.OnlineGroup(group=FARM)) is None
        self.run_for(7_000)

    def serving(self):
        online = {machine.name: machine.all_online() for machine in self.nodes.values()}
        return {name for name, resources in online.items() if sum("#" in key for key in resources) == 2}

    def reached_by(self, machine):
        others = (other for other in self.nodes.values() if other is not machine and other.awake)
        return [other for other in others if self.network.both_ways(machine.id, other.id)]

    def _check_start(self, machine, resource, epoch):
        config = machine.config
        if "#" in resource:
            self.starts[machine.name] += 1
            self.started_with[machine.name, resource] = config.resources[resource].private
            if machine.name in self.knows_of_stop:
                raise Violation("stays stopped", f"{machine.name} starts {resource}")
            if len({key.partition("#")[2] for key in (resource, *machine.running) if "#" in key}) > 1:
                raise Violation("one instance", f"{machine.name} starts {resource} beside {sorted(machine.running)}")
            if resource in machine.running:
                raise Violation("one instance", f"{machine.name} starts {resource} twice")
        machine.started_autonomously.discard(resource)
        self._check_leased_start(machine, resource, epoch)

    def _start(self, machine, restart_state=None, sent=0):
        super()._start(machine, restart_state, sent)
        self._consult_later(machine, permits.FIRST_QUERY_MS)

    def _turn(self, machine, core, event):
        before = core.index
        super()._turn(machine, core, event)
        if core.index > max(before, self.permits[machine.id].index):
            own = permits.permit_for(core.config, core.index, machine.id)
            self.permits[machine.id] = self.permits[machine.id].updated(own)

    def broadcast_roster(self, name):
        """Deliver one host's roster to the others, as the load-balanced network does."""
        sender = self.node(name)
        roster = permits.roster_for(sender.config, sender.core.index, SERVER)
        for machine in self.nodes.values():
            for host in [key for key in machine.running if key.startswith(SERVER) and not machine.is_member]:
                self.permits[machine.id] = self.permits[machine.id].obeying(roster, host, machine.id)
                self.post(machine, permits.PeersConsulted(permit=self.permits[machine.id], may_start=False))

    def _consult_later(self, machine, delay_ms):
        core = machine.core
        self.scheduler.later(delay_ms, lambda: machine.core is core and self._consult(machine))

    def _consult(self, machine):
        if machine.awake and not machine.is_member:
            answers = []
            for peer in self.reached_by(machine):
                permit = permits.permit_for(peer.config, peer.core.index, machine.id)
                answers.append(permits.PeerAnswer(permit=permit, objects=peer.is_member))
            consulted = permits.conclude(self.permits[machine.id], answers)
            self.permits[machine.id] = consulted.permit
            self.post(machine, consulted)
        self._consult_later(machine, permits.QUERY_INTERVAL_MS)


class Scenario:
    """Odd seeds are patient, and even ones hasty."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.is_patient = seed % 2 == 1
        self.world = FarmWorld(nodes=self.random.choice((2, 3, 3, 4)), seed=seed)
        self.stopped_at = {}
        self.steps = []

    def run(self):
        with self.world as world:
            world.open_farm()
            for _ in range(8 if self.is_patient else 25):
                machine = self.random.choice(list(world.nodes.values()))
                (self._patient_step if self.is_patient else self._hasty_step)(machine)
            self._check_end()

    def _fault(self, machine):
        """Inject a fault, and return whether it may restart the instance on that machine."""
        world, name = self.world, machine.name
        local = {
            "crash": lambda: world.crash(name),
            "stop": lambda: world.stop_service(name),
            "kill": lambda: world.crash_service(name, noticed=True),
            "monitor": lambda: world.kill_monitor(name, "autonomous"),
            "fail": lambda: self._fail_server(machine),
            "boot": lambda: world.start(name),
            "reboot": lambda: (world.crash(name), world.start(name)),
        }
        others = {
            "cut": lambda: world.partition({name}, {other.name for other in world.nodes.values()} - {name}),
            "heal": world.heal,
            "pause": lambda: self._pause(name),
        }
        kind = self.random.choice([*local, *others, *["crash", "cut", "reboot"] * 2]) if machine.alive else "boot"
        self.steps.append(f"{kind} {name}")
        (local | others)[kind]()
        return kind in local

    def _fail_server(self, machine):
        for monitor in machine.monitors.values():
            for resource in [key for key in monitor.running if key.startswith(SERVER)]:
                monitor.fail(resource)

    def _pause(self, name):
        self.world.suspend(name)
        self.world.run_for(5_000)
        self.world.resume(name)

    def _patient_step(self, machine):
        world = self.world
        starts, served = world.starts.copy(), world.serving()
        if not self.stopped_at and world.members() and self.random.random() < 0.4:
            self._stop_host(machine)
        if self._fault(machine):
            served.discard(machine.name)
        self._spread_knowledge()
        world.run_for(SETTLE_MS)
        if restarted := {name for name in served if world.starts[name] != starts[name]}:
            raise Violation("keeps running", f"{restarted} restarted after {self.steps}")
        expected = {other.name for other in world.nodes.values() if other.alive} - self.stopped_at.keys()
        if missing := expected - world.serving():
            raise Violation("last host", f"{missing} do not serve after {self.steps}; {world.describe()}")
        if stopped := world.knows_of_stop & world.serving():
            raise Violation("stays stopped", f"{stopped} serve after {self.steps}")

    def _stop_host(self, machine):
        world = self.world
        instance = next(group for group in world.config.instances_of(FARM) if group.owner == machine.id)
        update = updates.OfflineGroup(group=instance.id)
        if not world.config.nodes[machine.id].up and self.random.random() < 0.5:
            update = updates.EvictNode(node=machine.id)
        if world.do(update, on=min(world.members())) is None:
            self.steps.append(update)
            self.stopped_at[machine.name] = next(
                index for index, (proposal, _, _) in enumerate(world.entries, 1) if proposal.update == update
            )
            world.run_for(30)
            if machine.alive and machine.core.index >= self.stopped_at[machine.name]:
                world.knows_of_stop.add(machine.name)

    def _spread_knowledge(self):
        for name, index in self.stopped_at.items():
            machine = self.world.node(name)
            lasting = [peer for peer in self.world.reached_by(machine) if self.steps[-1] != f"stop {peer.name}"]
            runs_on = machine.alive and self.steps[-1] != f"stop {name}"
            if runs_on and any(peer.core.index >= index for peer in lasting):
                self.world.knows_of_stop.add(name)

    def _hasty_step(self, machine):
        world, choice = self.world, self.random.choice
        if world.members() and self.random.random() < 0.4:
            instance = choice(world.config.instances_of(FARM))
            common = choice(({"QuorumRequired": choice((0, 0, 1))}, {"MaxInstances": choice((0, 1, 2))}))
            update = choice(
                (
                    *[updates.SetGroupProperties(group=FARM, common=common, instances=True)] * 2,
                    updates.MoveGroup(group=instance.id, to=None, cause=MoveCause.ADMIN, because="a test"),
                )
            )
            self.steps.append(update)
            world.command(update, on=min(world.members()))
        else:
            self._fault(machine)
        world.run_for(choice((10, 100, 1_000, 4_000, 7_000)))

    def _check_end(self):
        world = self.world
        world.heal()
        world.keep_running = world.restarts = True
        world.start()
        world.run_for(SETTLE_MS)
        try:
            world.run_until(self._is_up_to_date, limit_ms=120_000)
        except Violation:
            raise
        except AssertionError as error:
            raise Violation("up to date", f"{self.steps}: {error}") from None
        if world.fenced:
            raise Violation("fences", f"{world.fenced} after {self.steps}")

    def _is_up_to_date(self):
        config = self.world.config
        recorded = set()
        for instance in config.instances_of(FARM):
            wanted = [resource for resource in config.resources_of(instance.id) if resource.persistent_state]
            if instance.autonomous != config.groups[FARM].autonomous:
                return False
            if any(resource.state is not ResourceState.ONLINE for resource in wanted):
                return False
            recorded |= {(instance.owned, resource.id) for resource in wanted}
        machines = self.world.nodes.values()
        return recorded == {(machine.id, key) for machine in machines for key in machine.running if "#" in key}
