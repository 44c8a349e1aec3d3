"""The types of an installed package run in a monitor of that package, which is replaced once it is idle."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.core.actions import CommandMonitor, StartMonitor, StopMonitor
from clussvc.core.events import Tick
from clussvc.diagnostics.validate.suspension_findings import suspension_findings
from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.owner.suspension import suspension_limit_ms
from clussvc.groups.resources.monitor_pool import package_monitor
from clussvc.groups.resources.monitor_session import MonitorSession
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.monitor_messages import BringOnline, EverythingTerminated, MonitorDied, ResourceReported
from clussvc.model.resources.resource_type import PropertyInfo, RegisteredType, TypeDeclaration
from clussvc.model.states import NodePhase, ResourceState
from clussvc.state.updates import (
    AssignGroup,
    CreateGroup,
    CreateResource,
    OfflineResource,
    OnlineResource,
    SetGroupProperties,
)
from tests.unit.core.test_node import APP, GROUP, N1, NodeHarness, epoch_of

KV, OTHER, PRIMARY = ResourceId("kv"), ResourceId("other"), ResourceId("primary")
MONITOR = "package-acme"
OF = (PropertyInfo(name="Of", kind="S"),)
TYPES = (
    TypeDeclaration(name="KV", description="", package="acme"),
    TypeDeclaration(name="KV Primary", description="", package="acme", private=OF, leads="Of"),
    TypeDeclaration(name="Physical Disk", description=""),
    TypeDeclaration(name="Plain Primary", description="", private=OF, leads="Of"),
)


@pytest.fixture
def bench():
    bench = NodeHarness()
    added = {info.name.casefold(): RegisteredType(declaration=info) for info in TYPES}
    bench.config = replace(bench.config, types={**bench.config.types, **added})
    return bench


def report(bench, resource, state, monitor=MONITOR, **fields):
    return bench.monitor(
        ResourceReported(resource=resource, epoch=epoch_of(bench), state=state, **fields), name=monitor
    )


def starts(actions):
    commands = (action for action in actions if isinstance(action, CommandMonitor))
    return [(action.monitor, action.command.resource) for action in commands if isinstance(action.command, BringOnline)]


def run_kv(bench, monitor=MONITOR):
    bench.online()
    bench.commit(CreateResource(resource=KV, name="kv", type="KV", group=GROUP, separate_monitor=monitor == KV))
    assert StartMonitor(monitor=monitor) in bench.actions
    bench.clean(name=monitor)
    assert starts(bench.commit(OnlineResource(resource=KV))) == [(monitor, KV)]
    report(bench, KV, ResourceState.ONLINE, monitor)


def test_a_crash_of_a_package_fails_no_other_resource(bench):
    run_kv(bench)
    bench.monitor(MonitorDied(why="signal 11"), name=MONITOR)
    assert any("monitor of the package acme exited" in str(action) for action in bench.actions)
    bench.clean(name=MONITOR)
    bench.settle_reports()

    assert bench.config.resources[APP].state is ResourceState.ONLINE
    assert bench.config.resources[KV].state is not ResourceState.ONLINE


def test_a_node_is_admitted_only_after_the_monitor_of_a_package_has_cleaned_up(bench):
    bench.clean()
    bench.lease()
    bench.commit(CreateResource(resource=KV, name="kv", type="KV", group=GROUP))
    bench.up()

    assert bench.core.phase is NodePhase.STARTING


@pytest.mark.parametrize("monitor", [MONITOR, KV])
def test_a_monitor_is_replaced_once_after_its_resource_has_stopped(bench, monitor):
    run_kv(bench, monitor)
    assert StopMonitor(monitor=monitor) not in bench.commit(OfflineResource(resource=KV))
    actions = report(bench, KV, ResourceState.OFFLINE, monitor)
    assert actions.index(StopMonitor(monitor=monitor)) < actions.index(StartMonitor(monitor=monitor))
    assert not starts(bench.commit(OnlineResource(resource=KV)))
    bench.clean(name=monitor)

    assert starts(bench.actions) == [(monitor, KV)]


def test_a_monitor_stays_while_another_of_its_resources_runs(bench):
    run_kv(bench)
    bench.commit(CreateResource(resource=OTHER, name="other", type="KV", group=GROUP))
    bench.commit(OnlineResource(resource=OTHER))
    bench.commit(OfflineResource(resource=KV))

    assert StopMonitor(monitor=MONITOR) not in [*report(bench, KV, ResourceState.OFFLINE), *bench.handle(Tick())]


def test_an_immediate_restart_after_a_failure_waits_for_no_new_monitor(bench):
    run_kv(bench)

    assert starts(report(bench, KV, ResourceState.FAILED, detail="died", terminated=True)) == [(MONITOR, KV)]


def replicated(bench, replica_type, primary_type):
    """Return this node's groups with a replica and its primary, and the replica."""
    bench.owner()
    parallel = GroupId("replicas")
    bench.commit(CreateGroup(group=parallel, name="replicas"))
    bench.commit(SetGroupProperties(group=parallel, common={"GroupType": "parallel"}, instances=True))
    bench.commit(CreateResource(resource=KV, name="kv", type=replica_type, group=parallel))
    bench.commit(CreateResource(resource=PRIMARY, name="p", type=primary_type, group=GROUP, private={"Of": "kv"}))
    replica = bench.config.resource_named("kv#1")
    instance = bench.config.groups[replica.group]
    bench.commit(AssignGroup(group=instance.id, epoch=instance.epoch, to=N1, because="test"))
    groups = OwnedGroups(N1, FailureQueue())
    groups.update_config(bench.config)
    return groups, replica


@pytest.mark.parametrize("types", [("KV", "Plain Primary"), ("Generic Script", "KV Primary")])
def test_a_primary_and_its_replica_share_the_monitor_of_the_package(bench, types):
    groups, replica = replicated(bench, *types)

    assert groups.monitor_of(PRIMARY) == groups.monitor_of(replica.id) == MONITOR


def test_a_primary_joins_a_replica_that_an_earlier_release_started_in_the_default_monitor(bench):
    groups, replica = replicated(bench, "KV", "Plain Primary")
    local = LocalResource(epoch=1, online_ticket=0, fail_ticket=0, state=ResourceState.ONLINE)
    groups.import_state({replica.group: {replica.id: local}})
    assert groups.monitor_of(PRIMARY) == groups.monitor_of(replica.id) == ""
    local.state = ResourceState.OFFLINE

    assert groups.monitor_of(PRIMARY) == groups.monitor_of(replica.id) == MONITOR


def test_an_in_place_restart_starts_the_monitor_that_an_earlier_release_lacked(bench):
    bench.commit(CreateResource(resource=KV, name="kv", type="KV", group=GROUP))
    earlier = MonitorSession((), 0)
    earlier.start(0)
    ticket = earlier.handle_started("", 0, member=False).command.ticket
    earlier.handle_terminated("", EverythingTerminated(ticket=ticket), 0)
    session = MonitorSession((), 0)
    session.update_config(bench.config, 0)
    session.resume(earlier.save())
    assert session.clean
    session.update_config(bench.config, 0)

    assert session.start(0) == [StartMonitor(monitor=MONITOR)]


@pytest.mark.parametrize(
    ("types", "is_suspended"), [(("KV",), True), (("Physical Disk",), True), (("KV", "Physical Disk"), False)]
)
def test_a_disk_is_not_suspended_under_the_processes_of_another_monitor(bench, types, is_suspended):
    for number, name in enumerate(types):
        bench.commit(CreateResource(resource=ResourceId(f"r{number}"), name=name, type=name, group=GROUP))
    config = bench.config

    assert bool(suspension_limit_ms(config, config.groups[GROUP])) == is_suspended
    assert [problem.code for problem in suspension_findings(config, (), {})] == ["no-suspension"] * (not is_suspended)


def test_the_name_of_a_monitor_is_a_short_file_name():
    names = {package_monitor(package) for package in ("a" * 80, "a" * 81, "../x y")}

    assert len(names) == 3
    assert all(len(name) <= 36 and "/" not in name for name in names)
