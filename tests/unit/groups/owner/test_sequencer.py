"""The sequencer of one group, driven step by step.

``Bench`` feeds the sequencer a configuration and reports, and returns its commands as texts such as ``online app``.
"""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.groups.owner.sequencer import Sequencer, Step
from clussvc.groups.resources.restart_policy import RestartBackoff
from clussvc.groups.resources.state_machine import TERMINATE_RETRY_MS
from clussvc.model.ids import GroupId, NodeId, ResourceId
from clussvc.model.monitor_messages import BringOnline, ResourceReported, TakeOffline
from clussvc.model.objects.groups import FailoverRequest, Group, Move
from clussvc.model.objects.resources import Resource
from clussvc.model.states import MoveCause, ResourceState, StateChangeReason
from clussvc.resources.catalogue import built_in_type

SQL, N1, N2 = GroupId("sql"), NodeId(1), NodeId(2)
EPOCH = 7


def capabilities_of(resource):
    found = built_in_type(resource.type)
    return found.info.capabilities if found else ()


class Bench:
    """A sequencer, its group's configuration, and the result of its last step."""

    def __init__(self, *resources: Resource) -> None:
        self.now_ms = 1_000
        self.group = Group(id=SQL, name="SQL", owner=N1, epoch=EPOCH, released=False, persistent_state=True)
        self.resources = {str(each.id): each for each in resources}
        self.sequencer = Sequencer(group=SQL, epoch=EPOCH, capabilities=capabilities_of)
        self.not_ready: set[str] = set()
        self.reasons: dict[str, StateChangeReason] = {}
        self.last = Step()

    def step(self) -> list[str]:
        """Run one step, and return its commands in order."""
        step = self.sequencer.step(
            self.group, list(self.resources.values()), self.now_ms, ready=lambda one: one not in self.not_ready
        )
        told: list[str] = []
        for command in step.commands:
            assert command.epoch == EPOCH
            verb = "terminate"
            if isinstance(command, BringOnline):
                verb = "online"
            elif isinstance(command, TakeOffline):
                verb = "offline"
            told.append(f"{verb} {command.resource}")
            self.reasons[command.resource] = command.reason
        self.last = step
        return told

    def report(self, name: str, state: ResourceState, *, terminated: bool = False, epoch: int = EPOCH) -> list[str]:
        """Deliver a monitor's report, and run one step."""
        report = ResourceReported(
            resource=ResourceId(name), epoch=epoch, state=state, detail="it broke", terminated=terminated
        )
        self.sequencer.handle_report(report, self.resources.get(name), self.now_ms)
        return self.step()

    def online(self, *names: str) -> list[str]:
        return [told for name in names for told in self.report(name, ResourceState.ONLINE)]

    def offline(self, *names: str) -> list[str]:
        return [told for name in names for told in self.report(name, ResourceState.OFFLINE)]

    def fails(self, name: str) -> list[str]:
        return self.report(name, ResourceState.FAILED)

    def change(self, name: str, **fields: object) -> None:
        self.resources[name] = replace(self.resources[name], **fields)  # type: ignore[arg-type]

    def move(self, cause: MoveCause = MoveCause.ADMIN) -> None:
        self.group = replace(self.group, move=Move(to=N2, cause=cause, because="a test"))

    def released(self) -> bool:
        """Return whether the last step released the group."""
        return self.last.released

    def told(self, name: str) -> ResourceState:
        """Return the state that is reported to the cluster."""
        return self.sequencer.locals[ResourceId(name)].reported_state[0]

    def answered(self, name: str) -> None:
        """Simulate that the coordinator has received the failover request."""
        self.sequencer.locals[ResourceId(name)].wants_failover = ""

    def state(self, name: str) -> ResourceState:
        return self.sequencer.locals[ResourceId(name)].state


def one(name: str, *needs: str, **fields: object) -> Resource:
    return replace(
        Resource(
            id=ResourceId(name),
            name=name,
            type="Generic Application",
            group=SQL,
            persistent_state=True,
            depends_on=tuple(ResourceId(each) for each in needs),
            restart_threshold=3,
        ),
        **fields,  # type: ignore[arg-type]
    )


def chain() -> Bench:
    """Return a bench on which app depends on name, name depends on ip, and all are online."""
    bench = Bench(one("ip"), one("name", "ip"), one("app", "name"))
    assert ["online ip"] == bench.step()
    assert ["online name", "online app"] == bench.online("ip", "name")
    assert [] == bench.online("app")
    return bench


# --- order ----------------------------------------------------------------------------------------------------------


def test_providers_start_first() -> None:
    bench = Bench(one("app", "disk", "ip"), one("disk"), one("ip"))

    assert ["online disk", "online ip"] == bench.step()
    assert [] == bench.online("disk")
    assert ["online app"] == bench.online("ip")


def test_independent_branches_start_in_parallel() -> None:
    bench = Bench(one("ip"), one("disk"), one("site", "ip"), one("sql", "disk"))

    assert ["online ip", "online disk"] == bench.step()
    assert ["online sql"] == bench.online("disk")
    assert ["online site"] == bench.online("ip")


def test_dependents_stop_first() -> None:
    bench = chain()
    for name in ("ip", "name", "app"):
        bench.change(name, persistent_state=False)

    assert ["offline app"] == bench.step()
    assert ["offline name"] == bench.offline("app")
    assert ["offline ip"] == bench.offline("name")
    assert [] == bench.offline("ip")


def test_commands_are_not_repeated() -> None:
    bench = Bench(one("ip"))

    assert ["online ip"] == bench.step()
    assert [] == bench.step()


def test_unwanted_resources_stay_offline() -> None:
    """A group may be partly online. Dependents of an unwanted provider stay offline too."""
    bench = Bench(one("ip", persistent_state=False), one("app", "ip"), one("other"))

    assert ["online other"] == bench.step()


def test_unready_monitor_delays_only_its_own_resources() -> None:
    bench = Bench(one("ip"), one("disk"))
    bench.not_ready = {"ip"}

    assert ["online disk"] == bench.step()
    bench.not_ready = set()
    assert ["online ip"] == bench.step()


def test_offline_request_stops_a_starting_resource_cleanly() -> None:
    bench = Bench(one("ip"))
    bench.step()
    bench.change("ip", persistent_state=False)

    assert ["offline ip"] == bench.step()
    assert [] == bench.online("ip")
    assert [] == bench.offline("ip")


def test_online_request_waits_for_a_stopping_resource() -> None:
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")
    bench.change("ip", persistent_state=False)
    assert ["offline ip"] == bench.step()
    bench.change("ip", persistent_state=True)

    assert [] == bench.step()
    assert ["online ip"] == bench.offline("ip")


def test_reports_of_an_older_epoch_are_ignored() -> None:
    bench = Bench(one("ip"))
    bench.step()

    assert [] == bench.report("ip", ResourceState.ONLINE, epoch=EPOCH - 1)
    assert ResourceState.ONLINE_PENDING is bench.state("ip")


# --- failures -------------------------------------------------------------------------------------------------------


def test_a_failed_resource_is_terminated_and_restarted() -> None:
    """The restart waits until the termination has finished."""
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")

    assert ["terminate ip"] == bench.fails("ip")
    assert ["online ip"] == bench.offline("ip")


def test_provider_failure_stops_all_dependents_first_and_restarts_in_order() -> None:
    bench = chain()

    assert ["terminate app"] == bench.fails("ip")
    assert ["terminate name"] == bench.offline("app")
    assert ["terminate ip"] == bench.offline("name")
    assert ["online ip"] == bench.offline("ip")
    assert ["online name"] == bench.online("ip")
    assert ["online app"] == bench.online("name")


def test_provider_whose_monitor_died_restarts_only_after_its_dependents_stop() -> None:
    bench = chain()
    bench.sequencer.monitor_died(bench.resources["ip"], "its monitor died", bench.now_ms)

    assert ["terminate app"] == bench.step()
    assert [] == bench.offline("ip")
    assert ["terminate name"] == bench.offline("app")
    assert ["online ip"] == bench.offline("name")


def test_failure_in_one_branch_does_not_affect_another() -> None:
    bench = Bench(one("ip"), one("disk"), one("site", "ip"))
    bench.step()
    bench.online("ip", "disk", "site")

    assert ["terminate site"] == bench.fails("ip")
    assert ResourceState.ONLINE is bench.state("disk")


def test_start_failure_counts_towards_the_restart_threshold() -> None:
    bench = Bench(one("ip", restart_threshold=1))
    bench.step()

    assert ["terminate ip"] == bench.fails("ip")
    assert ["online ip"] == bench.offline("ip")
    assert ["terminate ip"] == bench.fails("ip")
    assert [] == bench.offline("ip")
    assert ResourceState.FAILED is bench.state("ip")
    assert [ResourceId("ip")] == [request.resource for request in bench.last.failover_requests]


def test_restarts_outside_the_restart_period_do_not_count() -> None:
    bench = Bench(one("ip", restart_threshold=1, restart_period_ms=60_000))
    bench.step()
    for _ in range(3):
        bench.online("ip")
        bench.now_ms += 60_000
        bench.fails("ip")
        assert ["online ip"] == bench.offline("ip")


def test_restart_action_1_leaves_the_resource_failed_and_stops_its_dependents() -> None:
    bench = Bench(one("ip", restart_threshold=0, restart_action=1), one("app", "ip"), one("other"))
    bench.step()
    bench.online("ip", "other", "app")

    assert ["terminate app"] == bench.fails("ip")
    assert ["terminate ip"] == bench.offline("app")
    assert [] == bench.offline("ip")
    assert [] == bench.last.failover_requests
    assert ResourceState.ONLINE is bench.state("other")


def test_online_command_restarts_a_failed_resource() -> None:
    bench = Bench(one("ip", restart_threshold=0))
    bench.step()
    bench.fails("ip")
    bench.offline("ip")
    bench.change("ip", online_ticket=1)

    assert ["online ip"] == bench.step()
    assert [] == bench.last.failover_requests


def test_a_failed_resource_can_be_taken_offline() -> None:
    """Taking it offline clears the failure, so no failover or retry keeps the group from becoming offline."""
    bench = Bench(one("ip", restart_threshold=0, retry_period_on_failure_ms=60_000))
    bench.step()
    assert ["terminate ip"] == bench.fails("ip")
    bench.change("ip", persistent_state=False)

    assert [] == bench.step()
    assert ResourceState.FAILED is bench.state("ip"), "not yet terminated"
    assert [] == bench.offline("ip")
    assert ResourceState.OFFLINE is bench.state("ip")
    assert [] == bench.last.failover_requests
    assert bench.last.next_ms is None


def test_terminated_failed_resource_can_be_taken_offline() -> None:
    bench = Bench(one("ip", restart_threshold=0, restart_action=1))
    bench.step()
    bench.fails("ip")
    bench.offline("ip")
    assert ResourceState.FAILED is bench.state("ip")
    bench.change("ip", persistent_state=False)

    assert [] == bench.step()
    assert ResourceState.OFFLINE is bench.state("ip")


def test_failed_resource_is_retried_after_the_retry_period() -> None:
    bench = Bench(one("ip", restart_threshold=0, restart_action=1, retry_period_on_failure_ms=60_000))
    bench.step()
    bench.online("ip")
    bench.fails("ip")
    assert [] == bench.offline("ip")
    assert bench.now_ms + 60_000 == bench.last.next_ms

    bench.now_ms += 59_999
    assert [] == bench.step()
    bench.now_ms += 1
    assert ["online ip"] == bench.step()
    assert bench.last.next_ms is None


def test_restart_delay_backs_off_exponentially() -> None:
    bench = Bench(one("ip", restart_threshold=9), one("app", "ip"))
    bench.step()
    begin_ms = bench.now_ms
    for pause_ms in (0, 10, 40, 160):
        assert ["terminate ip"] == bench.fails("ip")
        if pause_ms:
            assert [] == bench.offline("ip")
            assert bench.now_ms + pause_ms == bench.last.next_ms
            assert (ResourceState.ONLINE_PENDING, ResourceState.OFFLINE) == (bench.told("ip"), bench.told("app"))
            bench.now_ms += pause_ms
            assert ["online ip"] == bench.step()
        else:
            assert ["online ip"] == bench.offline("ip")

    assert 210 == bench.now_ms - begin_ms


def test_clean_stop_resets_the_restart_backoff() -> None:
    """A server that was killed occasionally, and moved in between, does not wait half a minute for its next restart."""
    bench = Bench(one("ip", restart_threshold=9))
    bench.step()
    streak = bench.sequencer.locals[ResourceId("ip")].streak
    streak.failures, streak.last_ms = 7, bench.now_ms
    bench.online("ip")
    bench.move()
    assert ["offline ip"] == bench.step()
    bench.sequencer = Sequencer(group=SQL, epoch=EPOCH, streaks={ResourceId("ip"): streak})
    bench.group = replace(bench.group, move=None)
    bench.step()
    bench.fails("ip")

    assert ["online ip"] == bench.offline("ip")


def test_offline_and_online_commands_cancel_the_restart_delay() -> None:
    bench = Bench(one("ip"))
    bench.step()
    for _ in range(2):
        bench.fails("ip")
        bench.offline("ip")
    assert ResourceState.ONLINE_PENDING is bench.told("ip")
    bench.change("ip", persistent_state=False)
    bench.step()
    assert ResourceState.OFFLINE is bench.told("ip")
    assert bench.last.next_ms is None
    bench.change("ip", persistent_state=True, online_ticket=1)

    assert ["online ip"] == bench.step()


def test_exhausted_resource_is_retried_automatically() -> None:
    """The group has not failed over, and RetryPeriodOnFailure is not set."""
    bench = Bench(one("ip", restart_threshold=0))
    bench.step()
    for pause_ms in (15_000, 30_000, 60_000):
        bench.fails("ip")
        bench.offline("ip")
        assert [ResourceId("ip")] == [request.resource for request in bench.last.failover_requests]
        bench.answered("ip")
        assert [] == bench.step()
        assert bench.now_ms + pause_ms == bench.last.next_ms
        bench.now_ms += pause_ms
        assert ["online ip"] == bench.step()


def test_no_retry_while_a_failover_request_is_pending() -> None:
    """A resource that started now would be stopped again by the failover."""
    bench = Bench(one("ip", restart_threshold=0))
    bench.step()
    bench.fails("ip")
    bench.offline("ip")
    request = FailoverRequest(resource=ResourceId("ip"), because="it failed", at_ms=0)
    bench.group = replace(bench.group, failover=request)
    bench.answered("ip")
    bench.now_ms += 60_000
    assert [] == bench.step()
    assert bench.last.next_ms is None
    bench.group = replace(bench.group, failover=None)

    assert ["online ip"] == bench.step()


def test_changed_property_ends_the_retry_delay() -> None:
    """A change to the resource or to one of its providers counts. A change of state does not."""
    bench = Bench(one("ip"), one("app", "ip", restart_threshold=0, restart_action=1))
    bench.step()
    bench.online("ip")
    bench.fails("app")
    assert [] == bench.offline("app")
    bench.change("app", state=ResourceState.FAILED, detail="it broke")
    assert [] == bench.step()
    bench.change("ip", private={"Address": "192.0.2.7"})

    assert ["online app"] == bench.step()


def test_restart_backoff_carries_over_from_earlier_epochs() -> None:
    streaks = {ResourceId("ip"): RestartBackoff(failures=4, last_ms=900)}
    bench = Bench(one("ip"))
    bench.sequencer = Sequencer(group=SQL, epoch=EPOCH, streaks=streaks)
    assert ["online ip"] == bench.step(), "the first trial of an epoch does not wait"
    bench.fails("ip")
    assert [] == bench.offline("ip")

    assert bench.now_ms + 640 == bench.last.next_ms


def test_fail_command_counts_as_one_failure() -> None:
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")
    bench.change("ip", fail_ticket=1)

    assert ["terminate ip"] == bench.step()
    assert ["online ip"] == bench.offline("ip")
    assert [] == bench.online("ip")


def test_tickets_from_before_this_epoch_are_ignored() -> None:
    bench = Bench(one("ip", fail_ticket=4, online_ticket=9))
    bench.step()

    assert [] == bench.online("ip")


# --- releasing --------------------------------------------------------------------------------------------------------


def test_move_stops_all_resources_in_order_and_then_releases() -> None:
    bench = chain()
    bench.move()

    assert ["offline app"] == bench.step()
    assert ["offline name"] == bench.offline("app")
    assert not bench.released()
    assert ["offline ip"] == bench.offline("name")
    assert [] == bench.offline("ip")
    assert bench.released()
    assert StateChangeReason.MOVE is bench.reasons["app"]


def test_released_sequencer_never_starts_anything() -> None:
    """This holds even if the move disappears from the configuration."""
    bench = Bench(one("ip"))
    bench.move()
    assert [] == bench.step()
    assert bench.released()
    bench.group = replace(bench.group, move=None)

    assert [] == bench.step()
    assert bench.released()


def test_failed_resource_counts_as_stopped_once_terminated() -> None:
    bench = Bench(one("ip", restart_threshold=0))
    bench.step()
    bench.online("ip")
    bench.move(MoveCause.RESOURCE_FAILURE)

    assert ["offline ip"] == bench.step()
    bench.report("ip", ResourceState.FAILED)
    assert not bench.released()
    bench.report("ip", ResourceState.FAILED, terminated=True)
    assert bench.released()
    assert StateChangeReason.FAILOVER is bench.reasons["ip"]


def test_no_dependent_starts_on_a_resource_whose_monitor_died() -> None:
    """The provider's state is unknown until the next monitor has cleaned up. Running dependents are left alone."""
    bench = Bench(one("ip"), one("disk", "ip"), one("app", "disk"), one("old", "ip"))
    bench.step()
    bench.online("ip")
    bench.online("old")
    bench.not_ready = {"ip"}
    assert bench.online("disk") == []

    bench.not_ready = set()
    assert bench.step() == ["online app"]


def test_unready_monitor_delays_the_release_of_a_running_resource() -> None:
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")
    bench.not_ready = {"ip"}
    bench.move()

    assert [] == bench.step()
    assert not bench.released()


def test_an_empty_group_is_released_at_once() -> None:
    bench = Bench()
    bench.move()

    assert [] == bench.step()
    assert bench.released()


def test_halted_group_goes_offline_but_keeps_its_owner() -> None:
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")
    bench.group = replace(bench.group, halted=True)

    assert ["offline ip"] == bench.step()
    assert [] == bench.offline("ip")
    assert not bench.released()


def test_a_resource_deleted_while_it_runs_is_terminated() -> None:
    """The group is not released until the deleted resource has stopped."""
    bench = Bench(one("ip"))
    bench.step()
    bench.online("ip")
    del bench.resources["ip"]
    bench.move()

    assert ["terminate ip"] == bench.step()
    assert not bench.released()
    assert [] == bench.report("ip", ResourceState.OFFLINE)
    assert bench.released()
    assert {} == bench.sequencer.locals


# --- property test ----------------------------------------------------------------------------------------------------

NAMES = ("a", "b", "c", "d", "e")


@settings(max_examples=50, deadline=None)
@given(
    needs=st.lists(st.sets(st.integers(0, 4)), min_size=5, max_size=5),
    events=st.lists(st.tuples(st.integers(0, 4), st.sampled_from(["answer", "fail", "gone", "want", "unwant"]))),
)
def test_dependency_order_holds_for_any_events(needs: list[set[int]], events: list[tuple[int, str]]) -> None:
    """Resources start only on online providers and stop only after their dependents. Finally, all come online."""
    resources = [
        one(name, *(NAMES[n] for n in needs[place] if n < place), restart_threshold=1_000)
        for place, name in enumerate(NAMES)
    ]
    bench = Bench(*resources)
    settle(bench)
    for place, event in events:
        happen(bench, NAMES[place], event)
    for name in NAMES:
        bench.change(name, persistent_state=True)
    settle(bench)


def settle(bench: Bench) -> None:
    """Complete every command until all resources are online."""
    for _ in range(50):
        checked(bench)
        for name in NAMES:
            happen(bench, name, "answer")
        if all(bench.state(name) is ResourceState.ONLINE for name in NAMES):
            return
        bench.now_ms = max(bench.now_ms, bench.last.next_ms or 0)
    raise AssertionError({name: bench.state(name) for name in NAMES})


def happen(bench: Bench, name: str, event: str) -> None:
    """Apply one random event to a resource."""
    local = bench.sequencer.locals.get(ResourceId(name))
    if event in ("want", "unwant"):
        bench.change(name, persistent_state=event == "want")
    elif local is not None and event == "answer" and (local.terminating or local.state is not ResourceState.ONLINE):
        if local.terminating or local.state is ResourceState.OFFLINE_PENDING:
            answer(bench, name, ResourceState.OFFLINE)
        elif local.state is ResourceState.ONLINE_PENDING:
            answer(bench, name, ResourceState.ONLINE)
    elif local is not None and event in ("fail", "gone"):
        running = local.state in (ResourceState.ONLINE, ResourceState.ONLINE_PENDING)
        if running and not local.terminating:
            answer(bench, name, ResourceState.FAILED, terminated=event == "gone")
    checked(bench)


def answer(bench: Bench, name: str, state: ResourceState, *, terminated: bool = False) -> None:
    report = ResourceReported(resource=ResourceId(name), epoch=EPOCH, state=state, terminated=terminated)
    bench.sequencer.handle_report(report, bench.resources[name], bench.now_ms)


def checked(bench: Bench) -> None:
    """Run one step, and check that its commands respect the dependencies."""
    for told in bench.step():
        verb, name = told.split()
        if verb == "online":
            assert all(bench.state(each) is ResourceState.ONLINE for each in bench.resources[name].depends_on)
        for each in bench.resources.values():
            if name in each.depends_on:
                assert bench.sequencer.locals[each.id].stopped, (told, each.name)


# --- stop failures ----------------------------------------------------------------------------------------------------


def test_stop_failure_is_retried_and_blocks_the_release() -> None:
    bench = chain()
    bench.move()
    assert ["offline app"] == bench.step()
    assert [] == bench.fails("app")

    assert bench.state("app") is ResourceState.FAILED
    assert not bench.released()
    bench.now_ms += TERMINATE_RETRY_MS - 1
    assert [] == bench.step()
    assert bench.last.next_ms == bench.now_ms + 1
    bench.now_ms += 1
    assert ["terminate app"] == bench.step()
    assert ["offline name"] == bench.offline("app")


def test_failed_resource_restarts_once_a_retried_termination_succeeds() -> None:
    bench = chain()
    assert ["terminate app"] == bench.fails("app")
    assert [] == bench.fails("app")
    assert [] == bench.fails("app")
    bench.now_ms += TERMINATE_RETRY_MS
    assert ["terminate app"] == bench.step()
    assert ["online app"] == bench.offline("app")


def test_stop_failure_of_a_deleted_resource_is_retried() -> None:
    bench = chain()
    del bench.resources["app"]
    assert ["terminate app"] == bench.step()
    assert [] == bench.fails("app")
    bench.now_ms += TERMINATE_RETRY_MS
    assert ["terminate app"] == bench.step()


# --- state change reasons ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cause", "leaves", "comes"),
    [
        (MoveCause.ADMIN, "Move", "Move"),
        (MoveCause.RESOURCE_FAILURE, "Failover", "Failover"),
        (MoveCause.NODE_DOWN, "Failover", "Failover"),
        (MoveCause.NODE_STOPPING, "Shutdown", "Move"),
        (MoveCause.FAILBACK, "Move", "Move"),
    ],
)
def test_source_and_target_of_a_move_get_the_reason(cause: MoveCause, leaves: str, comes: str) -> None:
    bench = Bench(one("ip"))
    bench.group = replace(bench.group, released_cause=cause)
    bench.step()
    assert comes == bench.reasons["ip"].value
    bench.online("ip")
    bench.move(cause)
    bench.step()
    assert leaves == bench.reasons["ip"].value


def test_failed_resource_gets_reason_restart_and_dependents_get_dependency() -> None:
    bench = chain()
    bench.change("name", restart_threshold=9)

    bench.fails("name")
    assert StateChangeReason.DEPENDENCY is bench.reasons["app"]
    assert ["terminate name"] == bench.offline("app")
    assert StateChangeReason.RESTART is bench.reasons["name"]
    assert ["online name"] == bench.offline("name")
    assert StateChangeReason.RESTART is bench.reasons["name"]
    assert ["online app"] == bench.online("name")
    assert StateChangeReason.DEPENDENCY is bench.reasons["app"]


def test_commands_and_new_resources_get_reason_administrator() -> None:
    """Dependents of the commanded resource get the reason Dependency."""
    bench = chain()
    bench.change("name", persistent_state=False)
    assert ["offline app"] == bench.step()
    assert ["offline name"] == bench.offline("app")
    bench.offline("name")
    assert StateChangeReason.DEPENDENCY is bench.reasons["app"]
    assert StateChangeReason.ADMINISTRATOR is bench.reasons["name"]

    bench.change("name", persistent_state=True, online_ticket=1)
    bench.resources["new"] = one("new")
    assert ["online name", "online new"] == bench.step()
    assert StateChangeReason.ADMINISTRATOR is bench.reasons["name"]
    assert StateChangeReason.ADMINISTRATOR is bench.reasons["new"]


def test_mscs_reasons_keep_their_numbers_and_new_ones_are_zero() -> None:
    assert [0, 1, 2, 3, 4, 5, 0, 0, 0] == [reason.number for reason in StateChangeReason]


def test_resource_reconfigured_during_its_last_attempt_is_retried_soon() -> None:
    bench = Bench(one("app", restart_threshold=1, restart_action=1))
    assert bench.step() + bench.fails("app") + bench.offline("app") == ["online app", "terminate app", "online app"]
    bench.change("app", private={"CommandLine": "mended"})
    assert bench.step() + bench.fails("app") + bench.offline("app") == ["terminate app"]
    bench.now_ms += 100
    assert bench.step() == ["online app"]


def test_a_leaving_group_serves_until_the_run_of_its_task_has_finished() -> None:
    running = {"LastRun": "2026-01-01T00:00:00+00:00 begun"}
    app = Resource(id=ResourceId("app"), name="app", type="Generic Application", group=SQL, persistent_state=True)
    task = replace(app, id=ResourceId("task"), name="task", type="Scheduled Task", private=running)
    bench = Bench(app, task, replace(app, id=ResourceId("top"), name="top", depends_on=(task.id,)))
    bench.step()
    bench.online("app", "task", "top")
    bench.group = replace(bench.group, move=Move(to=N2, cause=MoveCause.ADMIN, because=""))

    assert ["offline top"] == bench.step()
    assert ["offline task"] == bench.report("top", ResourceState.OFFLINE)
    assert ["offline app"] == bench.report("task", ResourceState.OFFLINE)
