"""Every query declares its result, and the real handlers give what is declared."""

import json
import re
import subprocess
import sys
from collections import Counter
from dataclasses import is_dataclass
from typing import Any, get_args, get_type_hints, is_typeddict

import msgspec
import pytest

from clussvc import api
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.api.requests import Plain, QueryType, declaration_of, plain
from clussvc.api.support.signatures import argument_types, type_hints
from clussvc.plugin.app_backup import requests as application_requests
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.service.workers.sampler import Sampler
from tests.cli.declared_results import validate
from tests.cli.fake_access import FakeAccess
from tests.cli.test_screens import play

QUERIES = [declaration for declaration in PACKAGES.declarations() if isinstance(declaration, QueryType)]
QUERIES = [query for query in QUERIES if query not in (api.patch.job, api.patch.report)]  # They need a patch run.
QUERIES.remove(api.patch.continuation)  # It needs a failed one.
QUERIES.remove(api.deployment.start_hook)  # Only an operation may call it.
QUERIES.remove(application_requests.start_job)  # Likewise.

OPEN_RESULTS = {
    "Configuration.export": "a configuration document",
    "Configuration.schema": "a JSON Schema",
    **dict.fromkeys(("PostgreSQL.start_job", "PostgreSQL.job", "FileServer.start_job", "FileServer.job"), "a job"),
    **dict.fromkeys(("Resource.start_job", "Resource.job", "Volume.start_discard"), "a job"),
}

SETUP = """\
$ cluster group SQL /create /template:postgresql-ha address=192.0.2.50/24
$ cluster group SQL /online
% in-step "SQL Primary" NODE1 NODE2
$ cluster mirror create FILES NODE1=/dev/sdb,NODE2=/dev/sdc
$ cluster res Samba /create /group:FILES /type:"File Server"
$ nlb create FARM /ip:10.0.0.200 /mask:24 /hosts:NODE1,NODE2 /rule:"All 80 TCP Multiple Single"
$ cluster group FARM /online
% balancing converged
$ cluster group create WEB --node NODE1 Uses=slots=1
$ cluster resource create App --group WEB --type "Generic Application" CommandLine=/bin/true
$ cluster resource create Job --group WEB --type "Generic Application" CommandLine=/bin/false
$ cluster resource create Nightly --group WEB --type "Scheduled Task" CommandLine=/bin/true Schedule=@daily
$ cluster resource create Saves --group WEB --type "Application Backup" Repository=/mnt/saves Password=pass-phrase
$ cluster res App /adddep:Job
$ cluster res App /addcheckpoints:/etc/shop.conf
$ cluster group add-dependency WEB SQL
$ cluster node set NODE1 Limits=slots=2
$ cluster node NODE1 /setattribute:rack=7
$ cluster fence PDU /create /node:NODE2 /agent:fence_apc /priv ip=192.0.2.99 plug=7
$ cluster /priv NotifyProgram=/bin/true
% failing Job
$ cluster group WEB /online
$ cluster group WEB /prop Description=Shop
"""

ARGUMENTS = {
    **dict.fromkeys(("Cluster.next_page", "Cluster.next_status"), (0, True)),
    **dict.fromkeys(("Group.health", "Group.owners", "Group.explain", "Group.dependencies"), ("SQL",)),
    **dict.fromkeys(
        ("Resource.dependencies", "Resource.dependents", "Resource.owners", "Resource.checkpoints"), ("App",)
    ),
    **dict.fromkeys(("Insight.shutdown_check", "Upkeep.restart"), ("NODE2",)),
    **dict.fromkeys(("PostgreSQL.job", "FileServer.job", "Resource.job"), ("NODE1", "0" * 8)),
    **dict.fromkeys(("Application.describe", "Application.backups"), ("WEB",)),
    "Cluster.progress": ("group online", ["WEB"]),
    "Cluster.force_quorum": ("NODE1",),
    "Upkeep.backup": (0, "", True),
    "Cluster.check_quorum_disk": ("/dev/sdq",),
    "Cluster.make_join_token": ("NODE4", 60),
    "Cluster.make_admin_certificate": ("alice", "operator"),
    "Cluster.what_if": ("node", "down", "NODE1"),
    "Cluster.any_may_fail": ("node",),
    "Node.best_target": ("WEB",),
    "Group.instance": ("FARM", "NODE1"),
    "Group.restart_steps": ("FARM",),
    "Group.restart_steps_of": (["FARM"],),
    "Group.firm_dependents": (["SQL"],),
    "Resource.logs": ("App",),
    "Resource.instance": ("FARM", "NODE1"),
    "ResourceType.owners": ("IP Address",),
    "Fence.agent": ("fence_apc",),
    "Fence.test": ("PDU",),
    "Configuration.check_values": ([{"kind": "cluster", "name": "Parameters/Unset"}],),
    "Configuration.secret_fingerprints": ("resource", "App"),
    "Configuration.secret_names": ("resource", "App"),
    "Configuration.suppose": ([api.group.offline("SQL")],),
    "EventStream.poll": (0, 500, 0),
    "EventStream.newest": (100,),
    "Insight.missing_agents": (["ocf:heartbeat:Dummy"],),
    "Insight.log": ("NODE1", 0, 1),
    "Insight.without_secrets": ("text",),
    "Upkeep.outcome": ("0" * 8,),
    "Upkeep.rotate_keys": (True,),
    "Upkeep.sign_in": ("192.0.2.9", "", "bob", "operator"),
    "Upkeep.sign_in_refused": ("192.0.2.9",),
    "Upkeep.end_sessions": ("bob",),
    "Nlb.judge": ("FARM", "stop", "", "all"),
    "Nlb.port_status": ("FARM", "80"),
    "Nlb.explain": ("FARM", "tcp", "10.0.0.99:40001", "10.0.0.200:80"),
    "Resource.start_job": ("Samba", "NODE1", "0" * 8, "check"),
    "Resource.metrics": ("Samba",),
    "PostgreSQL.describe": ("SQL",),
    "Replica.describe": ("SQL",),
    "Replica.authority": ("SQL",),
    "PostgreSQL.start_job": ("SQL", "NODE1", "0" * 8, "backup.check", "{}"),
    "FileServer.start_job": ("Samba", "NODE1", "0" * 8, "check", "{}"),
    "FileServer.hold_password": ("NODE1", "0" * 8, ""),
    "Deployment.check": (["WEB"], "ticket"),
    "Deployment.start_command": ("App", ["true"], "0" * 8),
    "Deployment.command_state": ("NODE1", "0" * 8),
    "Deployment.history": ("WEB",),
    "Deployment.compare": ({"resource": "App", "common": [{"name": "Description", "text": "new"}]},),
    "Deployment.server_restarts": ("WEB",),
    "Deployment.preflight": ({"resource": "App"}, []),
    "Patch.outlook": ({}, None, True),
    "Patch.differences": (["NODE1"],),
    **dict.fromkeys(("Patch.obstacles", "Patch.node_state", "Patch.failbacks", "Patch.readiness"), ("NODE1",)),
    "Operation.show": (1,),
    "Operation.leftovers": (1,),
    "Operation.wait": (1,),
    "Operation.preview": (api.node.restart_service("NODE3"),),
    "Token.create": ("deploy", "operator"),
    "Mirror.check_disk": ("NODE1", "/dev/sdd"),
    "Volume.kept": ("NODE1",),
    "Volume.start_discard": ("0123abcd", "NODE1", "0" * 8),
}
"""For the queries that need arguments. The other NLB queries get the farm's name."""


class Cluster(FakeAccess):
    """Gives exact replies to the node queries that handlers pass on."""

    is_set_up = False

    def inquire(self, question, nodes=()):
        sampler = Sampler({"usage_percent": lambda: {"cpu": 1.5}})
        sampler.take(1)
        exact = {
            "samples": sampler.answer(question),
            "log": {"lines": ["text"], "more": False, "redacted": True},
            "command": {"phase": "running"},
            "restart": {"process": "1", "never": "", "waits": "", "incarnation": 1, "certain": True},
            "mirror": {"problems": [], "size_bytes": 1 << 30, "address": "10.0.1.1", "has_data": False},
        }
        replies = super().inquire(question, nodes)
        if question.get("package") == "volume" and question["start"]["job"] == "inspect_storage":
            kept = {"id": "0123abcd", "name": "", "size_bytes": 1, "location": "/dev/vg0/clussvc-0123abcd"}
            return {node: {"state": {"result": [kept]}} for node in replies}
        if (question.get("start") or {}).get("job") == "inspect_backups":
            backup = {"id": "20270108-020000", "occasion": "", "taken_s": 1, "parts": [], "snapshot": "0123abcd"}
            return {node: {"state": {"result": [backup]}} for node in replies}
        if (topic := "mirror" if "mirror_id" in question and self.is_set_up else question.get("topic")) not in exact:
            return replies
        return {node: exact[topic] | {"ahead_ms": 0, "came_ms": 1, "left_ms": 1} for node in replies}


def rich_cluster(directory):
    access = Cluster()
    access.runs_operations = False
    caller = Caller(who="root", role=Role.ADMINISTRATOR)
    assert "ok" in HANDLERS["Group"](access, caller, HANDLERS).rolling_restart("request-1", "Cluster Group")
    for number in (1, 2, 3):
        disk = {"size_bytes": 1 << 30, "address": f"10.0.1.{number}", "has_data": False}
        access.replies[f"NODE{number}"] = {**disk, "state": {"progress": ""}, "missing": ["ocf:heartbeat:Dummy"]}
    with AdminServer(access, directory / "admin.sock"):
        output = "\n".join(play(SETUP.splitlines(), access, directory / "admin.sock", directory))
    assert len(re.findall("^=> [^0]", output, re.MULTILINE)) <= 1, output  # WEB fails to start.
    access.is_set_up = True
    return access


def ask(access, query):
    caller = Caller(who="root", role=Role.ADMINISTRATOR, local=True, certificate="certificate")
    handler = HANDLERS[query.object](access, caller, HANDLERS)
    return json.loads(json.dumps(getattr(handler, query.method)(*plain(query.args), **query.kwargs)))


@pytest.mark.parametrize("state", ["healthy", "node down", "no quorum"])
def test_every_answer_has_the_declared_type(state, tmp_path):
    access = rich_cluster(tmp_path)
    cursor = ask(access, api.configuration.last_change())["ok"]
    document = ask(access, api.configuration.export())["ok"] | {"groups": {}}
    arguments = ARGUMENTS | {"Configuration.compare_undo": (cursor,), "Configuration.compare": (document,)}
    if state == "node down":
        access.kill("NODE2")
    access.quorum = state != "no quorum"
    queries = [api.group.health(group.name) for group in access.config().groups.values()]
    # Issuing a certificate would become the last change.
    for declaration in sorted(QUERIES, key=lambda query: query.object != "Configuration"):
        names_farm = declaration.object == "Nlb" and declaration.parameters
        queries.append(declaration(*arguments.get(declaration.name, ("FARM",) if names_farm else ())))

    refusals = {}
    for query in queries:
        access.read_only_switch = "fixquorum" if query.method == "force_quorum" and access.quorum else ""
        answer = ask(access, query._replace(kwargs={"accept": ["all"]}) if declaration_of(query).risks else query)
        if "report" in answer:
            refusals[declaration_of(query).name] = answer["report"]
        else:
            validate(declaration_of(query), answer["ok"])

    assert {} == {name: why for name, why in refusals.items() if state == "healthy" or why["code"] == "internal-error"}


@pytest.mark.parametrize("change", [{"more": 1}, {"index": "1"}, {"sha256": None}])
def test_validation_notices_a_wrong_answer(change):
    validate(api.cluster.fingerprint, {"index": 1, "sha256": ""})
    with pytest.raises(AssertionError):
        validate(api.cluster.fingerprint, {"index": 1, "sha256": ""} | change)


def test_only_open_results_are_undeclared():
    undeclared = (Any, Plain, list[Any], list[Plain])

    assert set(OPEN_RESULTS) == {query.name for query in QUERIES if type_hints(query)["return"] in undeclared}


def classes_in(hint, known):
    is_class = is_typeddict(hint) or is_dataclass(hint)
    if is_class and hint in known:
        return
    known.update([hint] if is_class else [])
    for inner in get_type_hints(hint).values() if is_class else get_args(hint):
        classes_in(inner, known)


def test_all_types_have_schemas_with_unique_names():
    hints = [hint for declaration in PACKAGES.declarations() for hint in type_hints(declaration).values()]
    _, components = msgspec.json.schema_components(hints)
    classes = set()
    for hint in hints:
        classes_in(hint, classes)

    assert [] == [name for name, count in Counter(known.__name__ for known in classes).items() if count > 1]
    assert {"name", "kind", "read_only", "value"} == set(components["PropertyRow"]["required"])
    for known in filter(is_typeddict, classes):
        # Postponed annotations would hide NotRequired.
        optional = {key for key, hint in get_type_hints(known, include_extras=True).items() if "NotReq" in str(hint)}
        assert optional.isdisjoint(components[known.__name__].get("required", ())), known


def test_argument_types_are_the_declared_ones():
    for declaration in PACKAGES.declarations():
        assert argument_types(declaration).items() < type_hints(declaration).items()


def test_neither_commands_nor_handlers_load_the_result_types():
    program = """
import sys, cluster_cli.main, clussvc.admin.server, clussvc.service.features as features
from clussvc.resources.manifests import PACKAGES
from clussvc.api.support import signatures
[features.HANDLERS[each.object] and signatures.argument_types(each) for each in PACKAGES.declarations()]
loaded = sys.modules.keys() - {"clussvc.api.results.operations"}  # Plug-ins name OperationRow.
print([name for name in loaded if name.startswith("clussvc.api.results.")])
"""

    assert "[]\n" == subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True).stdout
