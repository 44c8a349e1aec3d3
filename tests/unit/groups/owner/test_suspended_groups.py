"""The order of resumes and terminations, the pairing of a primary with its replica, and the state in status output."""

from dataclasses import replace

from clussvc.admin.views import instances
from clussvc.diagnostics.assessment import Assessment
from clussvc.diagnostics.status.overview import overview
from clussvc.groups.owner.suspended_groups import SuspendedGroups
from clussvc.groups.owner.suspension import begin_suspension
from clussvc.groups.resources.state_machine import LocalResource
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.monitor_messages import EverythingTerminated, ResourceReported
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.states import NodePhase, ResourceState
from clussvc.model.view import LiveView
from tests.unit.groups.samples import BUILT_IN_TYPES

ONLINE = {"type": "Generic Application", "persistent_state": True, "state": ResourceState.ONLINE}
CONFIG = Config(
    cluster="c",
    name="C",
    types=BUILT_IN_TYPES,
    level=LEVEL_MAX,
    nodes={each: Node(id=each, name=f"N{each}", addresses=("192.0.2.1",), port=1, up=True) for each in (1, 2)},
    groups={each: Group(id=each, name=each, owner=1, epoch=1, tenure=1, released=False) for each in ("sql", "data")},
    resources={
        "primary": Resource(id="primary", name="primary", group="sql", **ONLINE),
        "address": Resource(id="address", name="address", group="sql", depends_on=("primary",), **ONLINE),
        "replica": Resource(id="replica", name="replica", group="data", **ONLINE),
    },
)


def unanswered_table(config=CONFIG):
    table, suspensions = SuspendedGroups(1), []
    for group in config.groups.values():
        running = LocalResource(epoch=1, online_ticket=0, fail_ticket=0, state=ResourceState.ONLINE)
        locals_ = {each.id: replace(running) for each in config.resources_of(group.id)}
        suspension = begin_suspension(config, group, locals_, cause="quorum was lost", now_ms=0)
        suspensions.append(replace(suspension, replica_groups=frozenset({"data"} if group.id == "sql" else ())))
    table.hold(suspensions, 0)
    return table


def suspended_table(config=CONFIG):
    table = unanswered_table(config)
    table.monitor_answered("", EverythingTerminated(ticket=1, suspended=table.kept("")))
    return table


def with_sql(**changes):
    groups = {name: replace(group, epoch=2) for name, group in CONFIG.groups.items()}
    return replace(CONFIG, groups=groups | {"sql": replace(groups["sql"], **changes)})


def commands_until_idle(table, config, fails=()):
    sent = []
    for now_ms in range(10):
        for _, command in table.step(config, now_ms, member=True, ready=lambda *_: True).commands:
            verb = type(command).__name__.removesuffix("Resource")
            sent.append(f"{verb} {command.resource}")
            state = ResourceState.ONLINE if verb == "Resume" else ResourceState.OFFLINE
            state = ResourceState.FAILED if sent[-1] in fails else state
            table.handle_report(ResourceReported(resource=command.resource, epoch=command.epoch, state=state), now_ms)
    return sent


def test_replica_resumes_first_and_providers_before_dependents():
    table = suspended_table()

    assert commands_until_idle(table, with_sql()) == ["Resume replica", "Resume primary", "Resume address"]
    assert not table


def test_replica_waits_while_its_primary_has_no_owner():
    assert commands_until_idle(suspended_table(), with_sql(released=True)) == []


def test_replica_is_terminated_if_its_primary_has_failed_over():
    sent = commands_until_idle(suspended_table(), with_sql(owner=2, tenure=2))

    assert sent == ["Terminate replica", "Terminate address", "Terminate primary"]


def test_replica_is_not_kept_if_its_primary_is_never_suspended():
    assert suspended_table(with_sql(suspend_timeout_s=0)).kept("") == ()


def test_provider_is_terminated_although_its_dependent_cannot_be():
    table = suspended_table()

    assert "Terminate primary" in commands_until_idle(table, with_sql(owner=2, tenure=2), fails={"Terminate address"})
    assert "sql" in table.blocked(CONFIG)


def test_the_history_gets_the_reason_although_the_resources_are_reported_offline_first():
    table = unanswered_table()
    for resource in CONFIG.resources:
        table.handle_report(ResourceReported(resource=resource, epoch=1, state=ResourceState.OFFLINE), 0)
    table.monitor_answered("", EverythingTerminated(ticket=1, not_suspended={"address": "it hangs"}))

    ended = table.step(CONFIG, 1, member=False, ready=lambda *_: True).ended

    reasons = {each.group: each.terminated_because for each in ended}
    assert reasons["sql"] == "resource address could not be suspended: it hangs"
    assert not table


def test_nothing_resumes_in_another_log_generation():
    config = replace(with_sql(), quorum=replace(CONFIG.quorum, generation=CONFIG.quorum.generation + 1))

    assert all(each.startswith("Terminate") for each in commands_until_idle(suspended_table(), config))


def test_status_shows_suspended_instead_of_the_last_reported_state():
    view = LiveView(
        node=1, phase=NodePhase.ASKING, incarnation=1, holds_quorum=False, quorum_lease_ms=0, votes_held=1,
        votes_needed=2, coordinator=None, index=1, suspended=suspended_table().views(2_500),
    )  # fmt: skip
    group = instances.group_of(CONFIG, CONFIG.groups["sql"], CONFIG.resources_of("sql"), view=view)
    page = overview(Assessment(CONFIG, view, 0), lines_max=5)

    assert (group["state"], group["node"], group["online"]) == ("Suspended", "N1", 0)
    assert group["because"] == "it has been suspended for 2.5 s, because quorum was lost"
    assert instances.resource_of(CONFIG, CONFIG.resources["address"], view)["state"] == "Suspended"
    assert [(each["state"], each["places"], each["troubled"]) for each in page["lines"]] == [
        ("Suspended", ["Suspended", "-"], True)
    ] * 2
    assert page["sentence"] == "N1 has no quorum and runs no groups."


def test_a_resource_whose_turn_in_a_deployment_has_passed_does_not_resume_with_the_old_values():
    deployed = replace(CONFIG.resources["address"], private={"CommandLine": "new"})
    waiting = replace(deployed, pinned={"CommandLine": "old"})
    table = suspended_table(replace(CONFIG, resources=CONFIG.resources | {"address": waiting}))

    sent = commands_until_idle(table, replace(with_sql(), resources=CONFIG.resources | {"address": deployed}))

    assert "Terminate address" in sent
