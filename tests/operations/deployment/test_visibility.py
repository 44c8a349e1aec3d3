"""What each role and a deploy token can see: markers are planted, and every answer is searched for them."""

import json
import os
import re
import threading
from dataclasses import replace
from typing import get_args, get_origin

import pytest

from clussvc import api
from clussvc.admin.roles import Caller, Role
from clussvc.admin.visibility.token_access import TokenAccess
from clussvc.api.engine.cluster import Failed
from clussvc.api.requests import QueryType, declaration_of, plain
from clussvc.api.support.arguments import assigned
from clussvc.api.support.signatures import argument_types
from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import ExceptionRaised, ProcessExited, ScriptFailed, WithOutput
from clussvc.model.facts.resources.details import StartFailed
from clussvc.model.operations import Failure, Lock, Operation, Progress
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.model.security.api_tokens import hash_of
from clussvc.model.service_log.lines import stamp
from clussvc.model.states import ResourceState
from clussvc.model.view import LocalResourceView
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.state import updates
from clussvc.system.syscalls import wall_ms
from tests.operations.deployment.test_tokens import Pipeline, app
from tests.operations.scenarios.deployment import Releases

pytestmark = pytest.mark.suite("exhaustive")

MARKER = re.compile(r"zz_(own|provider|other|node)_(output|value|name)_(\w+)")
OWN, PROVIDER, OTHER = GROUPS = ("zz_own_name_group", "zz_provider_name_group", "zz_other_name_group")
TOKEN = "token"


def marker(group, kind, place):
    return f"zz_{group.split('_')[1]}_{kind}_{place}"


def resource_of(group, word="app"):
    return marker(group, "name", word)


def entry(group, line="/v1", **properties):
    def value(place):
        return marker(group, "value", place)

    files = {f"/run/{value('path')}": value("file")}
    program = app(f"{line} {value('command')}", Environment={"STRIPE": value("environment")}, ConfigFiles=files)
    resources = {
        resource_of(group): program | {"Description": value("resource_description")},
        resource_of(group, "worker"): app(),
        resource_of(group, "task"): app(f"/task {value('task')}", Schedule="@daily") | {"Type": "Scheduled Task"},
    }
    return {"MinHealthyTime": 1, "Description": value("description"), **properties, "Resources": resources}


def document(*groups, line="/v1"):
    return {"groups": {group: entry(group, line) for group in groups}}


class Nodes(Releases):
    """Nodes whose programs print markers."""

    def crash(self, name):
        resource = self.config().resource_named(name)
        node = self.config().nodes[self.config().groups[resource.group].owned]
        error = marker(name, "output", "deployment")
        failure = updates.ResourceFailure(
            resource=resource.id,
            detail=StartFailed(
                failure=ScriptFailed(function="online", error=ExceptionRaised(exception="RuntimeError", message=error))
            ),
        )
        self._must(updates.ReportStates(node=node.id, incarnation=node.incarnation, lines=(), failures=(failure,)))
        self._runs[resource.id] = resource.effective_private.get("CommandLine")

    def view(self):
        workers = (resource for resource in self.config().resources.values() if resource.name.endswith("worker"))
        local = {
            worker.id: LocalResourceView(restarts_in_period=1, last_failure=quoting(worker.name, "last_failure"))
            for worker in workers
        }
        return replace(super().view(), resources=local)

    def inquire(self, question, nodes=()):
        names = {key: resource.name for key, resource in self.config().resources.items()}
        if question.get("topic") == "resource-log":
            entries = [[key, "1", 1, "output", marker(names[key], "output", "log")] for key in question["resources"]]
            return {node: {"ahead_ms": 0, "positions": {}, "entries": entries, "more": False} for node in nodes}
        replies = super().inquire(question, nodes)
        if question.get("topic") == "log":
            line = f"{stamp(self._now_ms())} error resource.log message=zz_node_output_service_log"
            return {node: {"ahead_ms": 0, "lines": [line]} for node in replies}
        if question.get("topic") == "ready":
            problems = {key: [quoting(name, "readiness")] for key, name in names.items() if name.endswith("worker")}
            return {node: {**reply, "problems": problems} for node, reply in replies.items()}
        return replies

    def ask_balancer(self, resource, question):
        raise ClusterError("balancer-not-here", "there is no load balancer")

    def clocks_ms(self, max_age_ms):
        return [wall_ms()]


def quoting(name, place):
    return WithOutput(error=ProcessExited(pid=7, program="/app", status=3), output=marker(name, "output", place))


class World(Pipeline):
    """Three groups, and a token for the first."""

    def __init__(self):
        self.access = Nodes()
        self.access.runs_operations = False
        assert self.run(api.deployment.apply(document(*GROUPS)))["status"] == "succeeded"
        self.send(api.group.set_properties(OWN, [assigned("SoftDependencies", PROVIDER)], []))
        self.secret = self.send(api.token.create("ci", "deploy", groups=[OWN]))["token"]

    def plant(self):
        for group in GROUPS:
            self._plant_values(group)
        for group in GROUPS:
            self._plant_output(group)
        report = json.dumps({"output": "zz_node_output_patch_report"})
        error = Failure(code="patch-failed", status=1, message="It failed. Its last output was 'zz_node_output_patch'.")
        operation = Operation(
            number=len(self.access.config().operations) + 1,
            kind=api.patch.run.name,
            description="patch run",
            locks=(Lock("cluster", "DEMO"),),
            progress=Progress(result=report, error=error, ended=True),
        )
        self.access._config = replace(self.access.config(), operations=(*self.access.config().operations, operation))

    def _plant_values(self, group):
        self.access.bad.add(f"/bad {marker(group, 'value', 'command')}")
        assert self.run(api.deployment.apply(document(group, line="/bad")))["status"] == "rolled-back"
        note = api.group.set_private(group, [assigned("Note", marker(group, "value", "private"))], [])
        self.send(note._replace(kwargs={"reason": marker(group, "value", "reason")}))
        self.send(api.resource.add_checkpoints(resource_of(group), [f"/srv/{marker(group, 'value', 'checkpoint')}"]))
        self.send(api.upkeep.hold("group", group, 600))

    def _plant_output(self, group):
        config, report = self.access.config(), self.access._must
        resource = config.resource_named(resource_of(group))
        owner = config.nodes[config.groups[resource.group].owned]
        about = {"resource": resource.id, "node": owner.id}
        report(updates.SetResourceWarning(**about, key="check", text=quoting(group, "warning")))
        report(updates.ReportResourceEvent(**about, text=quoting(group, "event")))
        report(updates.ReportStops(node=owner.id, killed={resource.id: quoting(group, "kill")}))
        values = {"rejected": {"User": "nobody"}, "last_good": {"User": "nobody"}}
        report(updates.ReportReloadFailure(**about, reason=quoting(group, "reload"), **values))
        standby = config.node_named("NODE3")
        copies = {**standby.second_copies, resource.id: quoting(group, "second_copy")}
        report(updates.ReportSecondCopies(node=standby.id, resources=copies))
        state = updates.ResourceStatus(
            resource=resource.id, state=ResourceState.FAILED, detail=quoting(group, "detail")
        )
        failure = updates.ResourceFailure(resource=resource.id, detail=quoting(group, "failure"))
        report(updates.ReportStates(node=owner.id, incarnation=owner.incarnation, lines=(state,), failures=(failure,)))
        report(
            updates.ReportUnready(
                node=standby.id, resources={**standby.unready, resource.id: quoting(group, "unready")}
            )
        )
        ending = {"cause": "its lease expired", "duration_ms": 1, "terminated_because": quoting(group, "suspension")}
        suspension = updates.EndedSuspension(group=resource.group, **ending)
        report(updates.ReportSuspensions(node=owner.id, suspensions=(suspension,)))

        config = self.access.config()
        placed = replace(config.groups[resource.group], placed_because=quoting(group, "placement"))
        replica = ReplicaStatus(node="NODE2", fitness=0, words=quoting(group, "replica"))
        self.access._config = replace(
            config,
            groups={**config.groups, placed.id: placed},
            resources={**config.resources, resource.id: replace(config.resources[resource.id], standings=(replica,))},
        )

    def answer(self, who, request):
        """Return the whole answer with its notes, and undo what the request has changed."""
        saved = self.access._config, self.access._index, [*self.access._history]
        caller = Caller(who="ann", role=Role.ADMINISTRATOR if who == TOKEN else who, local=True)
        behalf = {"behalf": {"token": hash_of(self.secret), "address": "127.0.0.1"}} if who == TOKEN else {}
        first = () if isinstance(declaration_of(request), QueryType) else (os.urandom(8).hex(),)
        method = getattr(HANDLERS[request.object](self.access, caller, HANDLERS), request.method)
        answer = method(*first, *plain(request.args), **plain(request.kwargs), **behalf)
        self.access._config, self.access._index, self.access._history = saved
        return answer


def requests_of(declaration):
    """Yield the request for every object, and for a misspelling of each. Other required arguments get dummies."""
    names = [name for group in GROUPS for name in (group, resource_of(group), resource_of(group)[:-1])]
    seen = []
    for position, name in enumerate([*names, "NODE1", "NODE3", ""]):
        hints = argument_types(declaration)
        wanted = [key for key in declaration.parameters if key not in declaration.defaults or key in ("name", "group")]
        arguments = {key: dummy(key, hints[key], name, position) for key in wanted}
        if arguments not in seen:
            seen.append(arguments)
            yield declaration(**arguments)


def dummy(key, hint, name, position):
    group = GROUPS[position % len(GROUPS)]
    known = {
        "limit": 500,
        "number": position + 1,
        "node": "NODE1",
        "document": document(group, line="/v2"),
        "source": {"document": document(group, line="/v2")},
        "start": api.deployment.apply(document(group, line="/v2")),
        "changes": [api.group.offline(group)],
        "operation": "group online",
    }
    if key in known and (key != "source" or hint is not str):
        return known[key]
    if get_origin(hint) is list:
        return [name] if get_args(hint) == (str,) else []
    if get_origin(hint) is dict:
        return {}
    return 0 if hint is int else False if hint is bool else name


FURTHER_REQUESTS = [
    *(api.insight.explain(group, about) for group in GROUPS for about in ("outage", "changes", "refusals")),
    *(api.insight.explain(group, node="NODE3") for group in GROUPS),
    *(api.cluster.progress("group online", [group]) for group in GROUPS),
    api.cluster.what_if("node", "down", "NODE1"),
    api.insight.incidents(1),
    api.insight.diagnose(1),
    api.insight.availability(1),
    api.deployment.apply({"groups": {OTHER: {}}}, prune=True),
    api.deployment.apply({"groups": {OWN: {"Resources": {resource_of(OTHER): {}}}}}),
    api.deployment.apply({"groups": {OTHER: {"Resources": {resource_of(OTHER): {"Type": "IP Address"}}}}}),
    api.operation.preview(api.group.delete_with_resources(OTHER)),
]
"""Requests with optional or related arguments that open further paths."""


def markers_seen(world, who):
    """Return each marker that an answer has and its request has not, with one such request."""
    requests = [request for declaration in PACKAGES.declarations() for request in requests_of(declaration)]
    seen = {}
    for request in (*requests, *FURTHER_REQUESTS):
        answer = world.answer(who, request)
        if who in (TOKEN, Role.READ_ONLY):
            assert answer.get("report", {}).get("code") != "internal-error", request
        given = {match[0] for match in MARKER.finditer(json.dumps(plain(request)))}
        for match in MARKER.finditer(json.dumps(answer)):
            if match[0] not in given:
                seen.setdefault(match[0], f"{request.object}.{request.method}")
    return seen


OUTPUT = "deployment detail event failure kill last_failure log placement readiness reload second_copy unready warning"
VALUES = "checkpoint command description environment file path private reason resource_description task"
PLANTED = {
    *(marker(group, "output", place) for group in GROUPS for place in (*OUTPUT.split(), "replica", "suspension")),
    *(marker(group, "value", place) for group in GROUPS for place in VALUES.split()),
    *(marker(group, "name", place) for group in GROUPS for place in ("group", "app", "worker", "task")),
    *("zz_node_output_service_log", "zz_node_output_patch", "zz_node_output_patch_report"),
}


@pytest.fixture
def world():
    return World()


@pytest.fixture(scope="module")
def planted():
    world = World()
    world.plant()
    return world


@pytest.mark.parametrize("role", [Role.ADMINISTRATOR, Role.OPERATOR])
def test_a_role_that_may_read_logs_finds_every_marker(planted, role):
    assert set(markers_seen(planted, role)) == PLANTED


def test_the_role_read_only_finds_everything_but_output(planted):
    seen = markers_seen(planted, Role.READ_ONLY)

    assert {name: request for name, request in seen.items() if "_output_" in name} == {}
    assert set(seen) == {name for name in PLANTED if "_output_" not in name}


def test_a_token_finds_only_its_groups_and_the_values_of_their_providers(planted):
    seen = markers_seen(planted, TOKEN)
    permitted = {name for name in PLANTED if name.startswith(("zz_own", "zz_provider_value", "zz_provider_name"))}

    assert {name: request for name, request in seen.items() if name not in permitted} == {}
    assert permitted - set(seen) == {"zz_own_output_readiness"}  # It cannot have the nodes checked.


def test_the_role_read_only_still_sees_the_exit_status(planted):
    (row,) = planted.answer(Role.READ_ONLY, api.resource.status(resource_of(OTHER)))["ok"]
    events = planted.answer(Role.READ_ONLY, api.event_stream.newest(500))["ok"]["events"]
    failure = [event for event in events if event["name"] == "resource.failed"][-1]

    assert "(/app) ended with exit status 3" in row["detail"]
    assert "(/app) ended with exit status 3" in failure["message"]


@pytest.mark.parametrize("who", [Role.READ_ONLY, TOKEN])
@pytest.mark.suite("unit")
def test_every_caller_gets_the_same_health(planted, who):
    def health(who, group):
        (row,) = planted.answer(who, api.group.status(group))["ok"]
        return row["state"], row["health"], [problem["code"] for problem in row["problems"]]

    for group in (OWN, PROVIDER):
        assert health(who, group) == health(Role.ADMINISTRATOR, group)


def test_a_token_learns_that_its_group_is_blocked_but_not_by_which(world):
    world.access.planned = True
    world.send(api.group.offline(OWN))
    for node in ("NODE2", "NODE3"):
        world.send(api.node.pause(node))
    for group in (OTHER, OWN):
        world.send(api.group.set_properties(group, [assigned("StrictAntiAffinity", "alone")], []))
    world.send(api.group.online(OWN))

    (expected,) = world.send(api.group.status(OWN))
    (row,) = world.ci(api.group.status(OWN))

    assert expected["problems"][0]["code"] == "group-blocked"
    assert OTHER in json.dumps(expected)
    assert row["state"] == expected["state"]
    assert row["problems"][0]["code"] == "group-blocked"
    assert OTHER not in json.dumps(row)


def test_a_preview_does_not_name_the_dependents(world):
    world.send(api.group.set_properties(OTHER, [assigned("FirmDependencies", OWN)], []))
    preview = api.operation.preview(api.deployment.apply(document(OWN, line="/v2")))

    assert OTHER in json.dumps(world.send(preview))
    assert OTHER not in json.dumps(world.ci(preview))
    assert world.ci(preview)["details"] == world.send(preview)["details"]


def test_a_risk_shows_no_other_group_and_can_still_be_accepted(world, monkeypatch):
    text = f"{OTHER} would stop, and with it {marker(OTHER, 'value', 'description')}: {quoting(OTHER, 'risk')}."
    monkeypatch.setattr("clussvc.rollouts.deployment.operations.plan._risks", lambda *_: [text])
    start = api.deployment.apply(document(OWN, line="/v2"))

    refusal = world.answer(TOKEN, start)["report"]
    preview = world.answer(TOKEN, api.operation.preview(start))["ok"]
    (risk,) = refusal["fields"]["risks"]

    assert text in world.answer(Role.ADMINISTRATOR, start)["report"]["message"]
    assert refusal["code"] == "needs-force"
    assert "zz_other" not in json.dumps([refusal, preview])
    assert preview["risk_details"] == [risk]
    world.deploy(start._replace(kwargs={"accept": [risk["id"]]}))


def test_a_token_does_not_inherit_the_events_of_a_name(world):
    name = resource_of(OTHER)
    world.send(api.resource.set_properties(name, [assigned("Description", "zz_other_value_former")], []))
    world.send(api.resource.offline(name))
    world.send(api.resource.delete(name))
    world.deploy(api.deployment.apply({"groups": {OWN: {"Resources": {name: app()}}}}))

    events = world.ci(api.event_stream.newest(500))["events"]

    assert "resource.created" in [event["name"] for event in events if event["object"] == name]
    assert "zz_other_value" not in json.dumps(events)


def test_a_long_poll_passes_over_the_events_of_other_groups(world):
    cursor = world.ci(api.event_stream.newest(1))["cursor"]
    cursor = world.ci(api.event_stream.poll(cursor, 500, 0))["cursor"]
    world.send(api.group.offline(OTHER))
    skipped = world.ci(api.event_stream.poll(cursor, 1, 0))
    assert (skipped["events"], skipped["lost"]) == ([], False)
    assert skipped["cursor"] > cursor

    change = threading.Thread(target=world.send, args=(api.group.offline(OWN),))
    change.start()
    page = world.ci(api.event_stream.poll(cursor, 1, 30_000))
    change.join()

    assert [event["object"] for event in page["events"]] == [OWN]


def test_a_token_is_denied_what_is_not_limited_to_its_groups(world):
    access = TokenAccess(world.access, Caller(who="ci", role=Role.READ_ONLY, deploys=frozenset()))

    world.denied(api.cluster.any_node_may_fail())
    with pytest.raises(ClusterError, match="may not"):
        access.inquire({"topic": "log"})
    with pytest.raises(ClusterError, match="may not"):
        access.backup()
    with pytest.raises(Failed) as refused:
        world.ci(api.group.health(OTHER))
    assert refused.value.code == "group-not-found"
