"""The ports, files and users that the resources on one node share: placement, refusals and validation."""

import json
import random
from dataclasses import replace

import pytest

from clussvc.admin.server import AdminServer
from clussvc.diagnostics.validate.claims import sharing_findings
from clussvc.groups.providers import readiness_values
from clussvc.model.programs.system_users import SystemUser, default_id
from clussvc.model.resources.config_check import SYSTEM_USERS
from clussvc.model.user_input.config_files import ConfigFile, files_in
from clussvc.rollouts.deployment.handler.access.changes import denied_changes
from clussvc.state.constraints.capacity import needs_permission
from clussvc.state.resources.later_properties import level_mistakes
from clussvc.state.result import with_resources
from clussvc.state.sharing.group_index import GroupIndex
from clussvc.state.sharing.ports import local_ports
from clussvc.state.sharing.users import created_users, users_needed_by
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import Releases

__all__ = ["cluster"]

CHECK = "http://127.0.0.1:3000/health"


def program(**parameters):
    return {"Type": "Generic Application", "Parameters": {"CommandLine": "/v1", "User": "nobody", **parameters}}


def document(**groups):
    return json.dumps({"groups": {name: {"MinHealthyTime": 0, "Resources": one} for name, one in groups.items()}})


def apply(cluster, status=0, **groups):
    return linux_style(cluster, f"config apply {cluster.file(document(**groups))} --force", status)


def codes(cluster):
    return [finding.code for finding in sharing_findings(cluster.access.config())]


def owner(cluster, group):
    return cluster.access.config().node_name(cluster.group(group).owned)


@pytest.fixture
def deploy(tmp_path):
    def run(*words, **groups):
        (tmp_path / "file.yaml").write_text(document(**groups))
        return run_command(tmp_path, "deploy", str(tmp_path / "file.yaml"), *words)

    with AdminServer(Releases(), tmp_path / "s"):
        yield run


@pytest.fixture
def rivals(cluster):
    """GIT and DASH both check port 3000, and both prefer NODE1, then NODE2."""
    cluster.access.planned = True
    cluster("group GIT /create /node:NODE1", "group DASH /create /node:NODE1")
    apply(cluster, GIT={"git": program(ReadinessCheck=CHECK)}, DASH={"dash": program(LivenessCheck="tcp://:3000")})
    for group in ("GIT", "DASH"):
        cluster(f"group {group} /setowners:NODE1,NODE2,NODE3", f"group {group} /online")
    return cluster


def test_groups_with_one_port_start_and_fail_over_apart(rivals):
    assert ["NODE1", "NODE2"] == [owner(rivals, "GIT"), owner(rivals, "DASH")]
    assert ["port-conflict"] * 2 == codes(rivals)
    assert "NODE2 hosts DASH, which uses the same local port 3000" in linux_style(rivals, "explain GIT")
    assert "port 3000" in linux_style(rivals, "simulate node NODE1 down")
    assert "port 3000" in rivals("group GIT /move:NODE2", status=5071 & 0xFF)

    rivals.access.kill("NODE1")
    assert ["NODE3", "NODE2"] == [owner(rivals, "GIT"), owner(rivals, "DASH")]


def test_only_a_contested_port_at_level_5_makes_a_start_wait(rivals):
    config = rivals.access.config()
    assert needs_permission(config, rivals.group("GIT"))
    assert not needs_permission(replace(config, level=4), rivals.group("GIT"))

    linux_style(rivals, "resource set dash SharedPort=1")
    assert not needs_permission(rivals.access.config(), rivals.group("GIT"))
    assert not codes(rivals)


def health_check(kind, target, *dependencies):
    return {"Type": "Health Check", "Dependencies": dependencies, "Parameters": {"Kind": kind, "Target": target}}


@pytest.mark.parametrize(
    ("resources", "ports"),
    [
        ({"a": program(ReadinessCheck="HTTPS://localhost", LivenessCheck="tcp://8000")}, {"443", "8000"}),
        ({"a": program(ReadinessCheck="http://[::1]:81?a", LivenessCheck="http://127.0.0.2/")}, {"81", "127.0.0.2:80"}),
        ({"a": program(ReadinessCheck="http://10.0.0.200:3000/", LivenessCheck="curl http://localhost")}, set()),
        ({"a": program(), "b": health_check("tcp", "82", "a"), "c": health_check("http", CHECK)}, {"82"}),
        ({"a": {"Type": "Container", "Parameters": {"Image": "x", "Port": 83}}}, {"83"}),
    ],
)
def test_the_local_ports_of_a_group(cluster, resources, ports):
    apply(cluster, GIT=resources)
    assert ports == local_ports(cluster.access.config(), cluster.group("GIT").id)


def test_deploy_reports_a_contested_port_once(deploy):
    assert "port 3000" not in deploy(GIT={"git": program(ReadinessCheck=CHECK)}).output
    planned = deploy("--dry-run", DASH={"dash": program(ReadinessCheck=CHECK)})
    assert 1 == planned.output.count("'DASH' uses the same local port 3000 as GIT")


def test_a_deploy_token_cannot_take_the_port_of_another_group(cluster):
    apply(cluster, GIT={"git": program(ReadinessCheck=CHECK)}, DASH={"dash": program()})
    before = cluster.access.config()
    linux_style(cluster, f"resource set dash ReadinessCheck={CHECK}")
    after, dash, git = cluster.access.config(), cluster.group("DASH").id, cluster.group("GIT").id

    assert list(denied_changes(before, after, [dash]))
    assert not list(denied_changes(before, after, [dash, git]))


def test_the_index_follows_any_configuration_and_reads_only_changed_groups(cluster):
    apply(cluster, **{f"G{number}": {f"r{number}": program(ReadinessCheck=CHECK)} for number in range(6)})
    configs, chance, reads = [cluster.access.config()], random.Random(1), []
    index = GroupIndex(lambda config, group: reads.append(group) or local_ports(config, group))
    index.groups(configs[0])
    reads.clear()
    index.groups(with_resources(configs[0], [replace(cluster.resource("r1"), persistent_state=True)]))
    index.groups(with_resources(configs[0], [replace(cluster.resource("r2"), private={})]))
    assert [cluster.group("G2").id] == reads

    for _ in range(100):
        config = chance.choice(configs)
        one = chance.choice(list(config.resources.values()))
        private = {"ReadinessCheck": f"tcp://{chance.randrange(1, 4)}"}
        changed = replace(one, private=private, group=chance.choice(list(config.groups)))
        configs.append(with_resources(config, [changed]))
        assert GroupIndex(local_ports).groups(configs[-1]) == index.groups(configs[-1])


def with_file(content="one", **options):
    return program(CurrentDirectory="/srv", ConfigFiles={"app.ini": {"content": content, **options}})


@pytest.mark.parametrize(
    "difference", [{"content": "two"}, {"owner": "root"}, {"mode": "0600"}, {"create-only": "yes"}]
)
def test_two_declarations_of_one_path_are_refused(cluster, difference):
    same = program(ConfigFiles={"/srv/app.ini": {"content": "one", "owner": "nobody", "mode": "0644"}})
    apply(cluster, GIT={"git": with_file()}, JOBS={"job": same})

    refusal = apply(cluster, status=2, JOBS={"job": with_file(**difference)})
    assert f"/srv/app.ini with a different {min(difference)}" in refusal
    apply(cluster, GIT={"git": with_file(**difference)}, JOBS={"job": with_file(**difference)})
    assert not codes(cluster)


def test_resources_that_cannot_meet_may_differ(cluster):
    apply(cluster, A={"a": with_file("a") | {"PossibleOwners": ["NODE1"]}})
    apply(cluster, B={"b": with_file("b") | {"PossibleOwners": ["NODE2"]}})
    assert "/srv/app.ini" in cluster("res a /addowner:NODE2", status=87)

    apply(cluster, C={"c": {"Type": "Container", "Parameters": {"Image": "x", "ConfigFiles": {"/srv/app.ini": "c"}}}})
    cluster("group A /prop StrictAntiAffinity=x", "group B /prop StrictAntiAffinity=x", "res a /addowner:NODE2")
    cluster("group B /prop StrictAntiAffinity=y")
    assert ["file-conflict"] * 2 == codes(cluster)
    linux_style(cluster, "resource set a CommandLine=/v2")


def test_a_deployment_is_judged_by_its_outcome(deploy, tmp_path):
    assert 0 == deploy(GIT={"git": with_file()}, JOBS={"job": with_file()}).exit_code
    refused = deploy(GIT={"git": with_file("two")})
    assert refused.exit_code and "/srv/app.ini" in refused.stderr

    assert 0 == deploy("--prune", GIT={"renamed": with_file("two")}, JOBS={"job": with_file("two")}).exit_code
    rollback = run_command(tmp_path, "deploy", "rollback", "JOBS", "--force")
    assert (0, True) == (rollback.exit_code, "/srv/app.ini with a different content" in rollback.output)


def test_create_only_survives_new_content_and_an_export_and_needs_level_5(cluster):
    linux_style(cluster, f"resource add-file APP /etc/a {cluster.file('one')} --create-only")
    linux_style(cluster, f"resource add-file APP /etc/a {cluster.file('two')}")
    export = linux_style(cluster, "config export")
    linux_style(cluster, "resource remove-file APP /etc/a")
    linux_style(cluster, f"config apply {cluster.file(export)}")

    stored = [file for _, file in files_in(cluster.resource("APP").private)]
    assert [ConfigFile(path="/etc/a", content="two", create_only=True)] == stored
    assert list(level_mistakes(replace(cluster.access.config(), level=4), cluster.resource("APP")))


def test_the_default_id_never_changes():
    assert 84116 == default_id("git")


def test_one_resource_provides_a_user_to_all_that_name_it(cluster):
    resources = {"git": program(User="git", CreateUser="yes"), "other": program()}
    apply(cluster, GIT=resources, JOBS={"job": program(User="git"), "files": with_file(owner="git")})
    config, git = cluster.access.config(), SystemUser(name="git", uid=default_id("git"), gid=default_id("git"))
    disk = replace(cluster.resource("other"), private={"Owner": "git"})

    for resource in (*map(cluster.resource, ("git", "job", "files")), disk):
        assert (git,) == users_needed_by(config, resource)
    assert () == users_needed_by(config, cluster.resource("other"))
    assert (git.text,) == readiness_values(config, cluster.resource("job"), 2)[SYSTEM_USERS]

    linux_style(cluster, "resource set job CreateUser=yes UserId=998")
    assert {"git": replace(git, uid=998, gid=998)} == created_users(cluster.access.config())


@pytest.mark.parametrize(
    ("values", "remedy"),
    [
        ({"User": "git", "UserId": 997}, "Give the same UserId"),
        ({"User": "wiki", "UserId": 998}, "Set UserId"),
        ({"User": "wiki", "GroupId": 998}, "Set GroupId"),
        *(({"User": name}, "Set User to such a name") for name in ("root", "1000", "Domain User")),
    ],
)
def test_a_clash_of_users_is_refused(cluster, values, remedy):
    apply(cluster, GIT={"git": program(User="git", CreateUser=1, UserId=998)})
    assert remedy in apply(cluster, status=2, WIKI={"wiki": program(CreateUser=1, **values)})
