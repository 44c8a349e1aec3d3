"""Every request declares its risks, and every front end gets the same verdict from the service."""

import contextlib
import json
import shlex
import uuid
from dataclasses import replace
from typing import get_origin

import pytest

from clussvc import api
from clussvc.admin import guard
from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.roles import Role
from clussvc.api.requests import ChangeType, QueryType, Start, StartType
from clussvc.api.support.arguments import assigned
from clussvc.api.support.signatures import argument_types
from clussvc.model.security.risks import RiskKind
from clussvc.plugin.commands.session import ACCEPTED_BY_WINDOWS
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.postgresql.config.openings import hba_openings
from clussvc.state.updates import StopNode
from cluster_cli.http_api.routes import routes
from cluster_cli.main import execute
from cluster_cli.routing import run_linux_style
from tests.cli.console_server.test_commands import Page, call
from tests.cli.http_api.support import served_api

pytestmark = pytest.mark.suite("loopback")

NEEDS_FORCE, CANCELLED = 7, 1223 & 0xFF
CHANGING = [declared for declared in PACKAGES.declarations() if isinstance(declared, ChangeType | StartType)]
NAME_OF = {"Group": "DB", "Resource": "DATA", "Node": "NODE2", "Fence": "power", "Deployment": "DB", "Patch": "NODE2"}
VALUE_OF = {"node": "NODE1", "to": "NODE2", "provider": "IDLE", "group": "IDLE", "new_name": "OTHER", "kind": "group"}
PROGRAM = "CommandLine=/bin/true User=nobody"
WITHOUT_DB = {"groups": {"DB": {"Resources": {"DATA": {"PersistentState": 0}}}}}

COMMANDS = {
    "Cluster.shut_down": ("stop --all", "/shutdown", call("stop", all=True)),
    "Node.stop": ("node stop NODE2", "node NODE2 /stop", call("node stop", node="NODE2")),
    "Node.fence": ("node fence NODE2", "node NODE2 /fence", call("node fence", node="NODE2")),
    "Node.confirm_down": (
        "node confirm-down NODE2",
        "node NODE2 /confirmdown",
        call("node confirm-down", node="NODE2"),
    ),
    "Group.offline": ("group stop DB", "group DB /offline", call("group stop", group="DB")),
    "Group.add_dependency": (
        "group add-dependency DB IDLE",
        "group DB /adddependency:IDLE",
        call("group add-dependency", group="DB", provider="IDLE"),
    ),
    "Resource.move": (
        "resource move DATA IDLE",
        "res DATA /moveto:IDLE",
        call("resource move", resource="DATA", group="IDLE"),
    ),
    "Resource.offline": ("resource stop DATA", "res DATA /offline", call("resource stop", resource="DATA")),
    "Resource.disable": ("resource disable DATA", "res DATA /disable", call("resource disable", resource="DATA")),
    "Resource.delete": ("resource delete DATA", "res DATA /delete", call("resource delete", resource="DATA")),
    "Upkeep.revoke": ("certificate revoke DB", "admincert DB /revoke", call("certificate revoke", name="DB")),
}
"""The command of each request that is risky in the fixture: in both syntaxes, and as the console sends it."""
NOT_IN_WINDOWS = {"Resource.disable", "Group.add_dependency"}
WITHOUT_COMMAND = {"Node.stop_avoiding"}
"""Variants that a command chooses by itself."""


class World:
    """WEB needs DB, and both run. NODE3 is down, so quorum needs both other nodes."""

    def __init__(self, server, capsys):
        self.server, self.access, self.socket, self.capsys = server, server.access, server.fake.socket, capsys
        self.access.planned = True
        for group, resource in (("DB", "DATA"), ("WEB", "APP"), ("IDLE", "SPARE")):
            self.must(f"group create {group} --node NODE1")
            self.must(f"resource create {resource} --group {group} --type 'Generic Application' {PROGRAM}")
        self.must("group add-dependency WEB DB")
        self.must("fence create power --node NODE2 --agent fence_ipmilan ip=192.0.2.2")
        self.must("group start DB")
        self.must("group start WEB")
        self.access.kill("NODE3")
        self.http, self.page = server.with_token(), Page(self.access, self.socket)
        self.start = self.access.config()

    def reset(self):
        self.access._config = replace(self.start, operations=())

    @property
    def is_unchanged(self):
        config = self.access.config()
        return (config.groups, config.resources, config.nodes, config.certificates) == (
            self.start.groups,
            self.start.resources,
            self.start.nodes,
            self.start.certificates,
        )

    def must(self, line):
        status, data = self.linux(line)
        assert status == 0, data

    def linux(self, line):
        status = run_linux_style([*shlex.split(line), "--socket", self.socket, "--output", "json"])
        return status, json.loads(self.capsys.readouterr().out or "null")

    def pyro(self, request, **options):
        """Return the risks for which a program's request is refused."""
        with connect(socket_path=self.socket) as client:
            try:
                client.send(request, **options)
            except CommandRefused as refused:
                report = refused.report
            else:
                return []
        assert report.code != "internal-error", request
        return report.fields["risks"] if report.code == "needs-force" else []

    def preview(self, request):
        with connect(socket_path=self.socket, plain=True) as client, contextlib.suppress(CommandRefused):
            if isinstance(request, Start):
                return client.send(api.operation.preview(request))["risk_details"]
            changes = request.argument("changes") if request.is_a(api.cluster.change_many) else [request]
            return client.send(api.configuration.suppose(changes))["impact"]["risks"]
        return []

    def post(self, declared, body):
        (route,) = (route for route in routes().values() if route.declaration is declared)
        reply = self.http.post(route.name, body)
        return reply.body["fields"]["risks"] if reply.error == (409, "needs-force") else []


@pytest.fixture
def world(capsys):
    with served_api() as server:
        yield World(server, capsys)


def sample_arguments(declared):
    """Return plausible required arguments, which aim at the objects of the fixture."""
    arguments = {}
    for name, hint in argument_types(declared).items():
        if name == "name":
            arguments[name] = NAME_OF.get(declared.object, "DB")
        elif name in VALUE_OF:
            arguments[name] = VALUE_OF[name]
        elif name not in declared.defaults:
            kind = get_origin(hint) or hint
            arguments[name] = kind() if kind in (str, int, bool, list, dict) else None
    return arguments


def ids(risks):
    return sorted(risk["id"] for risk in risks)


def test_every_request_with_a_side_effect_declares_its_risks():
    acting = [one for one in PACKAGES.declarations() if not isinstance(one, QueryType) or one.nature != "read"]
    assert len(acting) > 100
    assert [declared.name for declared in acting if declared.risks is None] == []


def test_all_requests_get_one_verdict_from_all_front_ends(world):
    risky = {}
    for declared in CHANGING:
        arguments = sample_arguments(declared)
        request = declared(**arguments)
        world.reset()
        predicted = world.preview(request)
        risks = world.pyro(request)
        assert not risks or world.is_unchanged, declared.name
        assert {risk["kind"] for risk in risks} <= set(declared.risks), declared.name
        assert ids(predicted) == ids(risks), declared.name
        world.reset()
        assert ids(world.post(declared, arguments)) == ids(risks), declared.name
        if risks:
            risky[declared.name] = request, risks
    assert risky.keys() == COMMANDS.keys() | WITHOUT_COMMAND

    for name, (linux, windows, page) in COMMANDS.items():
        request, risks = risky[name]
        world.reset()
        status, data = world.linux(linux)
        assert (status, ids(data["error"]["fields"]["risks"])) == (NEEDS_FORCE, ids(risks)), name
        assert ids(world.linux(f"{linux} --dry-run")[1]["impact"]["risks"]) == ids(risks), name
        assert ids(world.page.run(page, whatif=True)["risks"]) == ids(risks), name
        assert ids(world.page.refusal(page).fields["risks"]) == ids(risks), name
        if name != "Node.fence":  # It cannot be part of a batch.
            assert ids(world.pyro(api.cluster.change_many([request]))) == ids(risks), name
        assert world.is_unchanged, name

        status = execute(tuple(shlex.split(windows)), json=False, socket_path=world.socket)
        output = "".join(world.capsys.readouterr())
        assert all(risk["text"] in output for risk in risks), output
        goes_on = {risk["kind"] for risk in risks} <= ACCEPTED_BY_WINDOWS and name not in NOT_IN_WINDOWS
        assert (status != CANCELLED) == goes_on == (not world.is_unchanged), name


@pytest.mark.parametrize("key", ["kind", "code", "id"])
def test_a_request_goes_through_once_each_risk_is_accepted(world, key):
    request = api.resource.delete("DATA")
    first, second = world.pyro(request)
    assert world.pyro(request, accept=[first["id"], "loses-quorum"]) == [second]
    assert world.is_unchanged

    assert world.post(api.resource.delete, {"name": "DATA", "accept": [first[key], second[key]]}) == []
    assert world.access.config().resource_named("DATA") is None


def test_a_refused_request_can_be_repeated_with_its_id(world):
    request_id = uuid.uuid4().hex
    assert world.pyro(api.group.offline("DB"), request_id=request_id)
    assert not world.pyro(api.group.offline("DB"), request_id=request_id, accept=["all"])
    assert not world.is_unchanged


def test_consent_lasts_for_one_request_of_a_connection(world):
    with connect(socket_path=world.socket, plain=True) as client:
        client.send(api.group.offline("IDLE"), accept=["all"])
        with pytest.raises(CommandRefused, match=r'accept=\["stops-service"\]'):
            client.send(api.group.offline("DB"))


@pytest.mark.parametrize("accept", [True, 1, {"all": True}, [None]])
def test_accept_must_be_a_list_of_texts(world, accept):
    with connect(socket_path=world.socket, plain=True) as client, pytest.raises(CommandRefused, match="list of texts"):
        client.change("Group", "offline", "DB", accept=accept)


def test_the_console_accepts_only_what_it_has_shown(world):
    deletion = call("resource delete", resource="SPARE")
    assert world.page.run(deletion, whatif=True)["risks"] == []
    world.must("group start IDLE")

    (risk,) = world.page.refusal(deletion, accept=[]).fields["risks"]
    world.page.run(deletion, accept=[risk["id"]])
    assert world.access.config().resource_named("SPARE") is None


@pytest.mark.parametrize("declared", [api.configuration.apply, api.configuration.apply_in_steps])
def test_a_document_that_stops_a_group_is_refused(world, declared):
    difference = world.server.send(api.configuration.compare(WITHOUT_DB))
    risks = world.pyro(declared(WITHOUT_DB, difference["digest"]))
    assert ids(risks) == ids(difference["impact"]["risks"]) != []
    assert world.is_unchanged


def test_an_undo_that_stops_a_group_is_refused(world):
    world.must("group start IDLE")
    cursor = world.server.send(api.configuration.last_change())
    digest = world.server.send(api.configuration.compare_undo(cursor))["digest"]
    for declared in (api.configuration.undo, api.configuration.undo_in_steps):
        assert [risk["code"] for risk in world.pyro(declared(cursor, digest))] == ["stops-running"]


def test_an_operation_does_not_start_with_a_risk_that_was_not_accepted(world):
    start = api.group.delete_with_resources("WEB")
    assert [risk["code"] for risk in world.pyro(start)] == ["deletes-running"]
    assert not world.access.config().operations

    assert world.pyro(start, accept=[RiskKind.STOPS_SERVICE]) == []
    assert world.access.config().group_named("WEB") is None


def test_a_property_that_stops_a_group_is_refused(world):
    change = api.group.set_properties("WEB", [assigned("NodeConditions", "gpu=yes")], [])
    assert [risk["kind"] for risk in world.pyro(change)] == ["stops-service"]


def test_a_harmless_change_is_not_simulated(world, monkeypatch):
    monkeypatch.setattr("clussvc.admin.guard.consequences", None)
    world.server.send(api.resource.set_properties("APP", [assigned("Description", "shop")], []))
    assert world.access.config().resource_named("APP").description == "shop"


def test_a_role_is_checked_before_the_risks(world):
    world.http = world.server.with_token(Role.READ_ONLY.word)
    assert world.http.post("node/stop", {"name": "NODE2"}).error == (403, "access-denied")


@pytest.mark.parametrize("line", ["node stop NODE2", "node confirm-down NODE2", "group delete WEB"])
def test_a_command_stands_in_for_the_guard_that_the_previous_release_lacks(world, monkeypatch, line):
    monkeypatch.setattr("clussvc.admin.handlers.base.Handler.guard_refusal", lambda handler, update: None)
    monkeypatch.setattr("clussvc.admin.handlers.cluster.LEVEL_MAX", 4)
    assert world.linux(line)[0] == NEEDS_FORCE
    assert world.is_unchanged


def test_removing_the_mark_of_a_secret_is_refused(world):
    world.must("group set WEB --private Customer=ACME-4711 --secret Customer")
    (risk,) = world.pyro(api.group.set_properties("WEB", [], ["SecretProperties"]))
    assert (risk["kind"], "ACME" in risk["text"]) == ("widens-access", False)


def test_an_undo_that_opens_a_share_is_refused(world):
    world.must("resource create DOCS --group IDLE --type 'File Share' ShareName=docs Path=/srv/docs")
    world.must("resource set DOCS Security=ann,grant,C")
    status, data = world.linux("config undo last")
    assert (status, {risk["kind"] for risk in data["error"]["fields"]["risks"]}) == (NEEDS_FORCE, {"widens-access"})
    world.must("config undo last --force")


def test_a_stop_is_refused_if_another_node_begins_to_stop_after_its_assessment(monkeypatch):
    with served_api() as server:
        assess = guard.risks_of

        def assess_and_lose_a_node(*arguments, **options):
            risks = assess(*arguments, **options)
            server.access.hold = True
            server.access.execute(StopNode(node=3))  # As a request to another node would.
            return risks

        monkeypatch.setattr(guard, "risks_of", assess_and_lose_a_node)
        with pytest.raises(CommandRefused, match="NODE3 has begun to stop"):
            server.send(api.node.stop("NODE2"))
        assert not server.access.config().node_named("NODE2").stopping


@pytest.mark.parametrize(
    ("creation", "change"),
    [
        ("'NFS Share' ShareName=a Path=/srv/a Access=192.0.2.7,grant,R", "ShareAccess='a 192.0.2.7(ro) *(rw)'"),
        ("'NFS Share' ShareName=a Path=/srv/a Access=192.0.2.7,grant,C", "Access=Everyone,grant,C"),
        ("'NFS Share' ShareName=a Path=/srv/a Access=192.0.2.7,grant,C", "Access=0.0.0.0/0,grant,C"),
        ("'File Share' ShareName=a Path=/srv/a Security=ann,grant,C", "Security=Everyone,grant,C"),
    ],
)
def test_opening_a_share_to_everyone_is_refused(world, creation, change):
    world.must(f"resource create DOCS --group IDLE --type {creation}")
    _, data = world.linux(f"resource set DOCS {change}")
    assert {risk["kind"] for risk in data["error"]["fields"]["risks"]} == {"widens-access"}


@pytest.mark.parametrize(
    ("rules", "kinds"),
    [
        (("host all all 0.0.0.0/0 trust", "host all shop all reject"), ["risk"]),
        (("hostssl shop shop 192.0.2.7/32 scram-sha-256", "host all all all reject"), ["risk"]),
        (("hostssl shop shop 192.0.2.7/32 scram-sha-256", "host all shop all reject"), []),
    ],
)
def test_a_database_rule_without_a_password_or_a_replaced_rejection_can_be_accepted(rules, kinds):
    verdicts = hba_openings({"Access": ("host all shop all reject",)}, {"Access": rules})
    assert [verdict.kind for verdict in verdicts] == kinds
