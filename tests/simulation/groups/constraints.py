"""Group dependencies and limits in the simulator: their setup, the commands that stir them, and their invariants.

* **start order**: a group starts or resumes only after the log has shown its firm providers online under its epoch.
* **stop order**: the planned stop of a provider begins only when its firm dependents no longer run on any machine.
* **limits**: a group starts only if it fits beside everything that truly runs on the machine.
"""

import random
from functools import partial

from clussvc.model.states import MoveCause
from clussvc.state import updates
from tests.scenarios import constraint_rules as rules
from tests.simulation.checker import Violation
from tests.simulation.components import administrator as admin

_UNPLANNED = (MoveCause.RESOURCE_FAILURE, MoveCause.NETWORK_FAILURE)


class ConstraintChecker:
    """Checks the invariants from its creation on. The constraints must not change afterwards."""

    def __init__(self, world):
        self._world = world
        self._supported = set()
        world.checker.constraints = self

    def committed(self, config):
        for group in config.groups.values():
            if group.owned is not None and not rules.missing_providers(config, group, group.owned):
                self._supported.add((group.id, group.epoch))

    def starts(self, machine, group, epoch):
        config = machine.config
        self._world.checker.counts["constrained starts"] += bool(group.provider_names or group.uses)
        if (group.id, epoch) not in self._supported:
            raise Violation("start order", f"n{machine.id} starts {group.name} before its providers were online")
        if not rules.fits(config, group, machine.id, _running_groups(config, machine)):
            raise Violation("limits", f"n{machine.id} starts {group.name} beside {sorted(machine.all_running())}")

    def stops(self, machine, resource):
        config = machine.config
        known = config.resources.get(resource) if config is not None else None
        if known is None or not self._world.checker.strict:
            return
        group = config.groups[known.group]
        if group.instance_of or (known.persistent_state if group.move is None else group.move.cause in _UNPLANNED):
            return
        for other in (each for each in self._world.nodes.values() if not each.excused):
            for dependent in _running_groups(config, other):
                if group.name in dependent.firm_dependencies + dependent.firm_local_dependencies:
                    raise Violation("stop order", f"n{machine.id} stops {group.name} while {dependent.name} runs")


def _running_groups(config, machine):
    running = {config.resources[each].group for each in machine.all_running() if each in config.resources}
    return [config.groups[each] for each in sorted(running)]


def create_group(world, name, common, *, on=None, size=1):
    """Create an offline group."""
    group = f"g-{name}"
    changes = (
        updates.CreateGroup(group=group, name=name, on=world.node(on).id if on else None),
        updates.SetGroupProperties(group=group, common=common, instances=True),
        *(admin.new_resource(name, f"r{number}", group) for number in range(size)),
    )
    assert world.do(updates.Batch(updates=changes, whole=True)) is None
    return group


def set_up(world, seed, administrator, until_ms):
    """Create and start groups with random constraints, and schedule commands that move, stop and restart them."""
    rng, names = random.Random(f"constraints of {seed}"), []
    ConstraintChecker(world)
    for node in world.config.nodes:
        assert world.do(updates.SetNodeProperties(node=node, common={"Limits": f"slots={rng.randint(2, 4)}"})) is None
    for number in range(rng.randint(3, 6)):
        kind = {"GroupType": rng.choice(["failover", "failover", "failover", "parallel"])}
        create_group(world, f"c{number}", rules.draw_constraints(rng, names) | kind, size=rng.randint(1, 2))
        names.append(f"c{number}")
    groups = [f"g-{each}" for each in names]
    administrator.run(admin.online(groups[::-1]))
    for _ in range(8):
        script = _command(rng.choice(groups), rng.choice(["move", "move", "restart", "stop", "start", "start"]))
        world.scheduler.later(rng.uniform(500, until_ms), partial(administrator.run, script))


def _command(group, what):
    yield {
        "move": updates.MoveGroup(group=group, to=None, cause=MoveCause.ADMIN, because="an administrator asked"),
        "restart": updates.RestartResources(group=group),
        "stop": updates.OfflineGroup(group=group),
        "start": updates.OnlineGroup(group=group),
    }[what]


def is_rightly_idle(config, group):
    """Return whether a group that has no permission to start could indeed run nowhere."""
    if not (group.released or group.waiting) or rules.nodes_that_could_run(config, group):
        return False
    # A manual move is not undone, and a group avoids a node on which it has failed for longer than a run lasts.
    manual = any(other.moved_by_hand and other.tenure > group.tenure for other in config.groups.values())
    failed = any(not failure.ran_again for resource in config.resources.values() for failure in resource.failures)
    return manual or failed or not rules.moves_that_would_help(config, group)
