"""The reason of every start and stop is that of the request or fault that caused it."""

import contextlib

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.model.monitor_messages import BringOnline, ResumeResource
from clussvc.model.states import MoveCause, ResourceState
from clussvc.state import updates
from tests.simulation.components.monitors import SimMonitor
from tests.simulation.world import World, new_resource

LAYOUTS = {
    "plain": ({}, {}),
    "N+I": ({"AntiAffinityClassNames": ("sql",)}, {"AntiAffinityClassNames": ("sql",)}),
    "firm": ({}, {"FirmDependencies": ("db",)}),
    "local": ({}, {"FirmLocalDependencies": ("db",)}),
}
"""The properties of the groups db and web."""


class Story:
    """Two groups. Each action begins and ends with both online, and states which reasons it may cause."""

    def __init__(self, world, layout, commands):
        self.world = world
        self.commands = commands
        self.db = world.make_group("db", {"disk": [], "server": ["disk"]}, on="n1")
        self.web = world.make_group("web", {"app": []}, on="n1" if layout == "local" else "n2")
        self.expect("Administrator")
        for group, common in zip((self.db, self.web), LAYOUTS[layout], strict=True):
            self.do(updates.SetGroupProperties(group=group, common={**common, "FailoverThreshold": 100}))

    def do(self, update):
        assert self.world.do(update) is None

    def expect(self, reason, *, online=True, **exceptions):
        """Check all commands since the last call. An exception is named like ``stop`` or ``stop_disk``."""
        world = self.world
        world.run_for(2_000)
        if online:
            world.run_until(lambda: world.online_on(self.db) and world.online_on(self.web))
        assert self.commands
        for command in self.commands:
            verb = "start" if isinstance(command, BringOnline) else "stop"
            name = command.resource.partition("-")[2]
            expected = exceptions.get(f"{verb}_{name}", exceptions.get(verb, reason))
            if name == "app" and expected == "Administrator" and world.config.groups[self.web].provider_names:
                expected = "Move"  # It only follows its provider, so a network name must keep its DNS records.
            assert command.reason.value in expected.split(), command
        self.commands.clear()

    def spare(self):
        used = {self.world.config.groups[group].owner for group in (self.db, self.web)}
        return min(self.world.config.nodes.keys() - used)

    def stop(self):
        self.do(updates.OfflineGroup(group=self.db))
        self.expect("Administrator", online=False)

    def rejoin(self, name):
        self.world.run_until(lambda: not self.world.node(name).alive)
        self.world.start(name)
        self.world.settle()

    def fail_disk(self, restarts):
        policy = updates.SetResourceProperties(resource="db-disk", common={"RestartThreshold": restarts})
        assert self.world.do(policy, on=self.world.online_on(self.db)) is None
        self.world.fail_resource("db disk")

    def off_and_on(self):
        self.stop()
        self.do(updates.OnlineGroup(group=self.db))
        self.expect("Administrator")

    def on_elsewhere(self):
        self.stop()
        self.do(updates.OnlineGroup(group=self.db, to=self.spare()))
        self.expect("Administrator")

    def resource_off_and_on(self):
        self.do(updates.OfflineResource(resource="db-disk"))
        self.expect("Administrator", online=False)
        self.do(updates.OnlineResource(resource="db-server"))
        self.expect("Administrator")

    def top_off_and_on(self):
        for state in (0, 1):
            self.do(updates.SetResourceProperties(resource="db-server", common={"PersistentState": state}))
            self.expect("Administrator", online=bool(state))

    def restart(self):
        self.do(updates.RestartResources(group=self.db))
        self.expect("Administrator")

    def add_and_delete(self):
        self.do(new_resource("web", "extra", self.web))
        self.do(updates.OnlineResource(resource="web-extra"))
        self.expect("Administrator")
        self.do(updates.DeleteResource(resource="web-extra"))
        self.expect("Administrator")

    def move(self):
        self.do(updates.MoveGroup(group=self.db, to=self.spare(), cause=MoveCause.ADMIN, because="a test"))
        self.expect("Move")

    def shutdown(self):
        owner = self.world.online_on(self.db)
        is_together = owner == self.world.online_on(self.web)
        self.world.stop_service(owner)
        self.expect("Move", stop="Shutdown", stop_app="Shutdown" if is_together else "Move")
        self.rejoin(owner)

    def failure(self):
        self.fail_disk(restarts=100)
        self.expect("Dependency", start_disk="Restart", stop_disk="Restart", start_app="Failover")

    def failover(self):
        self.fail_disk(restarts=0)
        self.expect("Failover", stop_server="Dependency", stop_app="Dependency")

    def crash(self):
        owner = self.world.online_on(self.db)
        self.world.crash(owner)
        self.expect("Failover", stop_app="Dependency")
        self.rejoin(owner)

    def crash_and_impatience(self):
        world = self.world
        owner = world.online_on(self.db)
        world.behaviour.own_start_ms["db-disk"] = 500
        world.crash(owner)
        world.run_until(lambda: world.config.resources["db-disk"].state is ResourceState.ONLINE_PENDING)
        self.do(updates.OnlineGroup(group=self.db))
        self.expect("Failover", stop_app="Dependency")
        self.rejoin(owner)


ACTIONS = (
    *("off_and_on", "on_elsewhere", "resource_off_and_on", "top_off_and_on", "restart", "add_and_delete", "move"),
    *("shutdown", "failure", "failover", "crash", "crash_and_impatience"),
)


@contextlib.contextmanager
def recorded_story(layout, seed):
    commands = []
    change = SimMonitor._change

    def recording(monitor, command):
        if not isinstance(command, ResumeResource):
            commands.append(command)
        change(monitor, command)

    with pytest.MonkeyPatch.context() as patch, World(nodes=3, seed=seed) as world:
        patch.setattr(SimMonitor, "_change", recording)
        world.form()
        yield Story(world, layout, commands)


@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("action", ACTIONS)
def test_each_cause(layout, action):
    with recorded_story(layout, 1) as story:
        getattr(story, action)()


@settings(max_examples=25, deadline=None)
@given(
    st.sampled_from(list(LAYOUTS)), st.integers(0, 1_000), st.lists(st.sampled_from(ACTIONS), min_size=2, max_size=5)
)
def test_no_reason_is_left_over_from_an_earlier_cause(layout, seed, actions):
    with recorded_story(layout, seed) as story:
        for action in actions:
            getattr(story, action)()


def test_a_group_returns_to_a_spare_that_was_rebooted_since_it_failed_there():
    with recorded_story("N+I", 1) as story:
        story.failover()
        story.world.crash("n1")
        story.rejoin("n1")
        story.crash()

        assert story.world.online_on(story.db) == "n1"
        assert not story.world.config.resources["db-disk"].failures
