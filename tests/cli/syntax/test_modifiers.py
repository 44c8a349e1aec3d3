"""No part of a command is silently ignored: it is honoured, refused, or reported in a warning."""

from __future__ import annotations

import json
import shlex

import pytest

from clussvc.admin.server import AdminServer
from cluster_cli import nlb_main
from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.cluster_exe.spec import ANY_ACTION, ANY_CHANGE
from cluster_cli.main import execute
from tests.cli.fake_access import FakeAccess, marker

APPLICATION = '/type:"Generic Application" /priv CommandLine=/bin/true'


@pytest.fixture
def run(tmp_path, capsys):
    """Run a command line against a cluster with WEB on NODE1, DB on NODE2 and the parallel PAR on two nodes."""
    socket = str(tmp_path / "admin.sock")

    def typed(line, *, data=False):
        program, *words = shlex.split(line)
        code = (nlb_main.execute if program == "nlb" else execute)(tuple(words), json=data, socket_path=socket)
        out, err = capsys.readouterr()
        return code, json.loads(out) if data else out, err

    access = FakeAccess()
    access.package_types.append(marker("Marker File", "marker-file"))
    with AdminServer(access, socket):
        for line in (
            "cluster group WEB /create /node:NODE1",
            "cluster group DB /create /node:NODE2",
            "cluster group PAR /create /prop GroupType=Parallel MaxInstances=2",
            *(f"cluster res {name}App /create /group:{name} {APPLICATION}" for name in ("WEB", "DB", "PAR")),
            "cluster group * /online",
        ):
            assert typed(line)[0] == 0
        yield typed


def online(run):
    groups = run("cluster group", data=True)[1]
    rows = [row for group in groups for row in group["instances"] or [group]]
    return {(row["name"].partition("#")[0], row["node"]) for row in rows if row["state"] == "Online"}


@pytest.mark.parametrize("spec", OBJECTS.values(), ids=lambda spec: spec.name)
def test_every_modifier_declares_its_actions(spec):
    known = {spec.default, *(option.name for option in spec.options)}
    for option in spec.options:
        if option.modifier and not option.windows_only and option.actions not in (ANY_ACTION, ANY_CHANGE):
            assert option.actions, f'/{option.name} needs .of("ACTION", ...) in cluster_cli/cluster_exe/objects/'
            assert {
                *option.actions,
                *option.confirms,
                *option.needs.values(),
                *option.excludes,
            } <= known


REFUSED = {
    "cluster group PAR /offline /from:NODE1": "is parallel",
    "cluster group * /offline /from:NODE1": "/from belongs to /moveto, not to /offline",
    "cluster group WEB /offline /from:NODE2": "has the node 'NODE1', not 'NODE2'",
    "cluster group WEB /moveto /node:NODE1": "/node belongs to",
    "cluster restype 'IP Address' /delete /type:Other": "/type belongs to",
    "cluster group PAR /moveto:NODE3 /node:NODE1": "is parallel",
    "cluster group PAR /hold /node:NODE1": "is parallel",
    "cluster group PAR /prop Description=x /node:NODE1": "is parallel",
    "cluster res PARApp /delete /node:NODE1": "is parallel",
    "cluster res WEBApp /offline /group:DB": "has the group 'WEB', not 'DB'",
    'cluster res WEBApp /delete /type:"IP Address"': "has the type 'Generic Application'",
    "cluster group WEB /moveto:": "/moveto: has an empty value",
    "cluster group WEB /moveto: /wait": "/moveto: has an empty value",
    "cluster group WEB --moveto ''": "--moveto: has an empty value",
    "cluster group WEB '/moveto:\"\"'": "/moveto: has an empty value",
    "cluster group PAR /offline '/node: '": "/node needs an argument",
    "cluster group WEB /online:": "/online: has an empty value",
    "cluster group WEB /rename:SHOP /wait": "/wait belongs to",
    "cluster '' node /status": "name of the cluster is empty",
    "cluster group /reason:because": "/status changes nothing",
    "cluster group DB /prop /whatif": "/properties changes nothing",
    "cluster group WEB /offline /wait:": "/wait: has an empty value",
    "cluster group WEB /templates": "lists all templates",
    "nlb addhost FARM NODE3 /local": "the hosts that it names",
    "cluster group WEB /hold:": "/hold: has an empty value",
    "cluster admincert ann /revoke:": "/revoke: has an empty value",
    "cluster admincert ann /revoke /role:operator": "/role belongs to /create",
    "cluster node NODE1 /status /drain": "/drain belongs to",
    "cluster node NODE1 /evict /drain": "/drain belongs to",
    "cluster /status /hold:5m": "/hold belongs to",
    "cluster /witness:/srv/w": "/witness belongs to /quorumresource",
    "cluster X /create /ipaddr:192.0.2.1 /path:/dev/sdb": "/path belongs to /quorumresource",
    "cluster X /create /ipaddr:192.0.2.1 /prop Description=x": "does not take /properties",
    "cluster /addnodes:N4 /port:1": "only together with /nodes",
    "cluster log /level:5 /node:NODE2": "/node belongs to",
    "cluster log /gen /level:5": "/level belongs to",
    "cluster stress WEB /minutes:1 /seconds:1": "cannot be combined with /seconds",
    "cluster validate WEB /nodes:a": "takes no names of groups",
    "cluster simulate node NODE1 down NODE2 /simulate": "Unexpected argument",
    "cluster group WEB /prop Description=a description=b": "given twice",
    "cluster A group WEB /offline /cluster:B": "Two clusters were named",
    "nlb rule FARM add 'All 80 TCP Single' /local": "for all hosts",
    "nlb rule FARM remove 'All 80 TCP Single' /resource:Web": "/resource belongs to",
    "nlb addhost FARM NODE3 /priority:": "/priority has an empty value",
    "cluster res WEBApp /priv CommandLine=": "required while the resource is online",
    "cluster res PARApp /priv:CommandLine /usedefault": "required while the resource is online",
    "nlb stop all global /cluster:": "/cluster has an empty value",
}


def test_a_part_that_would_be_ignored_is_refused(run):
    before = online(run), run("cluster /export")[1]

    for line, message in REFUSED.items():
        code, _, err = run(line)
        assert code == 87 and message in err, line

    assert (online(run), run("cluster /export")[1]) == before


def test_any_change_takes_yes(run):
    assert run("cluster res DBApp /offline /yes")[0] == 0
    assert run("cluster res DBApp /online /yes")[0] == 0


def test_a_selection_that_matches_the_named_object_is_accepted(run):
    assert run("cluster fence F /create /node:NODE1 /agent:fence_ipmilan /priv ip=192.0.2.9")[0] == 0
    assert run("cluster fence F /delete /node:NODE2")[0] == 87
    assert run("cluster fence F /delete /agent:other")[0] == 87

    for line in (
        "cluster resourcetype 'Marker File' /create",
        "cluster resourcetype 'Marker File' /delete /type",
        "cluster resourcetype 'Marker File' /create",
        "cluster resourcetype 'Marker File' /delete '/type:marker file'",
        "cluster fence F /delete /node:node1 /agent:fence_ipmilan",
        f"cluster res New /create /group:WEB /node:NODE1 {APPLICATION}",
        "cluster res New /delete /node:NODE1",
        "cluster group WEB /prop Description=x /node:NODE1",
        "cluster group WEB /moveto:NODE3 /node:NODE1",
        "cluster group DB /offline /from:NODE2",
    ):
        code, _, err = run(line)
        assert code == 0, (line, err)

    assert "Marker File" not in run("cluster resourcetype")[1]
    assert {("WEB", "NODE3")} == {each for each in online(run) if each[0] != "PAR"}


def test_a_local_report_may_name_only_the_answering_host(run):
    assert run("nlb create FARM /ip:10.0.0.200 /mask:255.255.255.0 /hosts:NODE1,NODE2 /fullname:")[0] == 0

    for command in ("connections", "history", "params", "display", "reload"):
        assert run(f"nlb {command} FARM:NODE1")[0] == run(f"nlb {command} FARM")[0] != 87
        code, _, err = run(f"nlb {command} FARM:NODE2")
        assert code == 87 and "cannot select the host" in err


def test_correct_commands_cause_no_warning(run):
    for line in (
        "cluster group WEB /moveto:NODE3 /wait:5 /reason:test",
        "cluster group WEB /setowners:",
        "cluster res WEBApp /offline /group:web",
        "cluster node NODE3 /drain /wait:5",
        "cluster /hold:5m /reason:test",
        "cluster /quorum /witness:none /whatif",
        "cluster log /level:2 /size:9 /reason:test",
    ):
        assert "Warning" not in run(line)[2], line


def test_node_limits_all_groups_to_one_node(run):
    before = online(run)

    assert run("cluster group * /offline /node:NODE2")[0] == 0

    assert ("DB", "NODE2") in before
    assert online(run) == {(name, node) for name, node in before if node != "NODE2"}


def test_filters_narrow_listings(run):
    assert [row["name"] for row in run("cluster res /group:web", data=True)[1]] == ["WEBApp"]
    assert run('cluster res /type:"IP Address"', data=True)[1] == []
    assert {row["object"] for row in run("cluster res /priv /group:DB", data=True)[1]} == {"DBApp"}
    assert "WEB" not in {row["object"] for row in run("cluster group /prop /node:NODE2", data=True)[1]}
    assert run("cluster res /group:NONE")[0] == 5013 & 0xFF


def test_the_local_host_does_not_stand_in_for_the_target(run):
    assert run("nlb create FARM /ip:10.0.0.200 /mask:255.255.255.0 /hosts:NODE1,NODE2")[0] == 0

    code, _, err = run("nlb stop /cluster:NODE2")

    assert code == 87 and "NODE2 cannot be reached" in err
    assert "(NODE2) stopped" in run("nlb stop FARM:NODE2 /cluster:NODE2")[1]


def test_the_restart_delay_of_windows_is_ignored_with_a_note(run):
    code, _, err = run("cluster res DBApp /prop RestartDelay=500 Description=kept")

    assert code == 0 and "RestartDelay has no meaning here" in err
    assert "kept" in run("cluster res DBApp /prop")[1]


def test_local_does_not_redirect_a_command_for_another_host(run):
    assert run("nlb create FARM /ip:10.0.0.200 /mask:255.255.255.0 /hosts:NODE1,NODE2")[0] == 0
    before = run("cluster res FARM /priv")[1]

    code, _, err = run("nlb stop FARM:NODE2 /local")

    assert code == 87 and "/local means NODE1" in err
    assert run("cluster res FARM /priv")[1] == before
    assert "(NODE1) stopped" in run("nlb stop FARM:NODE1 /local")[1]


def test_dest_limits_a_command_to_one_host(run):
    assert run("nlb create FARM /ip:10.0.0.200 /mask:255.255.255.0 /hosts:NODE1,NODE2")[0] == 0

    assert run("nlb stop FARM /dest:10.9.9.9")[0] != 0
    assert [host["node"] for host in run("nlb stop FARM /dest:NODE2", data=True)[1][0]["hosts"]] == ["NODE2"]


def test_ending_maintenance_mode_that_is_not_on_is_reported(run):
    run("cluster group WEB /hold")

    assert "is not in maintenance mode itself" in run("cluster /hold:off")[1]
    assert "Maintenance mode has ended" in run("cluster group WEB /hold:off")[1]


def test_a_reason_does_not_reveal_the_secret_that_the_same_command_sets(run):
    assert run("cluster group WEB /priv Password=hunter22 Url=db://a:p@ss/hunter33@h/x '/reason:now hunter22'")[0] == 0

    assert "hunter" not in str(run("cluster events", data=True)[1]) + run("cluster group WEB /priv")[1]
