"""The health of a farm in ``nlb health`` and in the event history, on the fake cluster."""

from __future__ import annotations

import json
import re
import shlex

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.model.reports import Severity
from clussvc.state.updates import SetResourceWarning
from cluster_cli import nlb_main
from cluster_cli.main import execute
from cluster_cli.routing import is_linux_style, run_linux_style
from tests.cli.fake_access import FakeAccess
from tests.cli.fake_nlb_host import BALANCING

RULES = '/rule:"All 80 TCP Multiple None probe=tcp" /rule:"All 443 TCP Multiple None"'


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path, capsys):
    """Run a command line against a cluster in which FARM is online on NODE1 and NODE2."""
    socket = str(tmp_path / "admin.sock")

    def typed(line, *, data=False):
        program, *words = shlex.split(line)
        if program == "cluster" and not data and (words[0] == "nlb" or is_linux_style(words)):
            return run_linux_style([*words, "--socket", socket]), "".join(capsys.readouterr())
        code = (nlb_main.execute if program == "nlb" else execute)(tuple(words), json=data, socket_path=socket)
        out, err = capsys.readouterr()
        return code, json.loads(out) if data else out + err

    with AdminServer(access, socket):
        assert typed(f"nlb create FARM /ip:10.0.0.200 /mask:24 /hosts:NODE1,NODE2 {RULES}")[0] == 0
        assert typed("cluster group FARM /online")[0] == 0
        yield typed


def events(access):
    records = (each.record for each in access.history(after=0, limit=1_000))
    return [(each.severity, each.message) for each in records if each.name == "nlb.health"]


def test_the_history_warns_only_when_a_farm_becomes_worse(run, access):
    run("cluster res FARM /priv DrainSeconds=5")
    assert events(access) == []

    for line in ("nlb stop FARM:NODE1", "nlb drainstop FARM:NODE2", "nlb start FARM:NODE1", "nlb start FARM"):
        assert run(line)[0] == 0

    stopped, failed, partly, recovered = events(access)
    assert stopped == (Severity.WARNING, "FARM serves on 1 of 2 hosts. The host NODE1 of FARM is stopped (root).")
    assert failed[0] is Severity.ERROR and failed[1].startswith("FARM accepts no new clients")
    assert partly[0] is Severity.INFORMATION
    assert recovered == (Severity.INFORMATION, "FARM serves on 2 of 2 hosts (root).")


def test_a_probe_that_fails_on_the_last_host_is_an_error(run, access):
    config = access.config()
    for each in (each for each in config.resources.values() if each.instance_of is not None):
        node = config.groups[each.group].owned
        access.execute(SetResourceWarning(resource=each.id, node=node, key="probe All 80-80 TCP", text="Refused."))

    first, last = events(access)
    assert first[0] is Severity.WARNING
    assert last[0] is Severity.ERROR and "No host of FARM accepts new clients for port rule 'All 80-80" in last[1]


def test_only_the_last_host_of_a_farm_or_rule_causes_a_warning(run):
    assert "Warning" not in run("nlb stop FARM:NODE1")[1]
    assert "Warning: No host of FARM would accept new clients for port rule" in run("nlb drain 443 FARM:NODE2")[1]
    assert "FARM would accept no new clients" in run("cluster group FARM /offline /node:NODE2 /whatif")[1]
    assert "accept no new clients" not in run("cluster group FARM /offline /whatif")[1]
    code, text = run("nlb drainstop FARM:NODE2")
    assert code == 0 and "Warning: FARM would accept no new clients" in text


def test_hosts_of_an_offline_farm_cause_no_event(run, access):
    run("cluster group FARM /offline")
    assert run("nlb stop FARM")[0] == 0
    assert events(access) == []
    assert run("nlb health")[0] == 0


def test_a_node_without_quorum_does_not_claim_that_hosts_serve(run, access):
    access.quorum = False

    code, text = run("nlb health")
    assert code == 3
    assert "Unknown. NODE1 does not know which hosts of FARM serve." in text
    (farm,) = run("nlb health", data=True)[1]
    assert [("unknown", False)] * 2 == [(each["state"], each["serving"]) for each in farm["hosts"]]


@pytest.mark.parametrize("command", ["display", "params", "reload"])
def test_local_queries_accept_all_local(run, access, command):
    def shown(target):
        code, text = run(f"nlb {command} {target}")
        return code, re.sub(r"(Current time +=) .*", r"\1 NOW", text)

    access.balancer = BALANCING["converged"]
    assert shown("all local") == shown("FARM")
    assert "'nlb health' shows all hosts" in run(f"nlb {command} all global")[1]


def test_delete_is_refused_until_the_hosts_have_stopped(run, access):
    code, text = run("nlb delete FARM")
    assert code == 1223 & 0xFF and "nlb drainstop FARM /wait" in text
    assert access.config().resource_named("FARM")

    run("nlb stop FARM")
    assert "The group FARM was deleted" in run("nlb delete FARM")[1]
    assert access.config().group_named("FARM") is None


def test_a_drained_instance_waits_for_its_node_to_be_resumed(run):
    run("cluster node NODE2 /pause /drain")

    text = run("cluster explain FARM")[1]

    assert "is moving" not in text
    assert "An instance of FARM has no node to run on" in text and "cluster node resume NODE2" in text


@pytest.mark.parametrize("command", ["drainstop", "drain all"])
@pytest.mark.parametrize(("stopped", "other"), [("OUT", "IN"), ("IN", "OUT")])
def test_a_machine_serves_only_with_its_whole_team(run, command, stopped, other):
    for name, address, role in (("OUT", "10.1.0.200", "Master"), ("IN", "10.2.0.200", "ReverseHash")):
        run(f"nlb create {name} /group:WALL /ip:{address} /mask:24 /hosts:NODE1,NODE2")
        run(f"cluster res {name} /priv TeamID=wall {role}=1")
    run("cluster group WALL /online")
    assert "serves on 2 of 2" in run(f"nlb health {other}")[1]

    run(f"nlb {command} {stopped}:NODE2")

    (farm,) = run(f"nlb health {other}", data=True)[1]
    assert [host["serving"] for host in farm["hosts"]] == [True, False]
    assert farm["problems"][0]["code"] == "nlb-team-incomplete"
    assert f"its team member {stopped} does not serve there" in run("cluster /health")[1]


def test_a_team_needs_a_reversed_side(run):
    for name, address in (("OUT", "10.1.0.200"), ("IN", "10.2.0.200")):
        run(f"nlb create {name} /group:WALL /ip:{address} /mask:24 /hosts:NODE1,NODE2")
        run(f"cluster res {name} /priv TeamID=wall Master={int(name == 'OUT')}")
    assert "the same ReverseHash" in run("nlb diagnose OUT")[1]

    run("cluster res IN /priv ReverseHash=1")

    assert "the same ReverseHash" not in run("nlb diagnose OUT")[1]


@pytest.mark.parametrize(
    ("change", "order"), [("OperationMode=igmp", "together"), ("FilterMode=native", "one at a time")]
)
def test_a_change_and_its_restart_announce_the_same_order(run, access, change, order):
    assert f"restart {order}" in run(f"cluster res FARM /priv {change}")[1]
    config, text = access.config(), RestartPending(properties=(change.partition("=")[0],))
    for host in (each for each in config.resources.values() if each.instance_of is not None):
        node = config.groups[host.group].owned
        access.execute(SetResourceWarning(resource=host.id, node=node, key=RESTART_PENDING_KEY, text=text))

    for kind in ("res", "group"):
        assert f"restart {order}" in run(f"cluster {kind} FARM /restart /whatif")[1]


@pytest.mark.parametrize("kind", ["res", "group"])
def test_the_last_serving_host_restarts_last_and_with_a_warning(run, kind):
    line = f"cluster {kind} FARM /restart /whatif"
    assert "No other host" not in run(line)[1]
    run("nlb stop FARM:NODE2")

    text = run(line)[1]

    assert "one at a time: NODE2, NODE1" in text and "No other host of FARM can take over from NODE1" in text


def test_all_health_commands_say_how_many_failures_a_farm_survives(run):
    assert run("nlb addhost FARM NODE3")[0] == 0
    commands = ("nlb health", "nlb diagnose", "cluster nlb status FARM", "cluster nlb diagnose FARM")
    for command in commands:
        assert "FARM needs no quorum, and survives 2 node failures." in run(command)[1]

    assert run("cluster group set FARM QuorumRequired=yes")[0] == 0
    remedy = "cluster group set FARM QuorumRequired=0"
    for command in commands:
        assert re.search(f"FARM survives 1 node failure, because .* without quorum.*{remedy}", run(command)[1])

    assert run(remedy)[0] == 0
    assert run("nlb health", data=True)[1][0]["survives"] == 2


SHARED = [
    "cluster resource create Disk --group FARM --type 'Physical Disk'",
    "cluster resource create Address --group FARM --type 'IP Address'",
    "cluster resource create Replica --group FARM --type 'PostgreSQL Copy'",
    "cluster group set FARM 'FirmDependencies=Cluster Group' --force",
]


@pytest.mark.parametrize("change", SHARED)
def test_a_farm_that_shares_something_needs_quorum(run, access, change):
    assert run("cluster group set FARM QuorumRequired=0")[0] == 0
    assert "cannot have QuorumRequired=0" in run(change)[1]

    assert run("cluster group set FARM QuorumRequired=auto")[0] == 0
    assert run(change)[0] == 0

    assert not any(group.autonomous for group in access.config().groups.values() if group.parallel or group.owned)
    assert "no longer runs without quorum" in run("cluster events")[1]
    assert "cannot have QuorumRequired=0" in run("cluster group set FARM QuorumRequired=0")[1]


def test_a_failover_group_needs_quorum(run):
    assert "not a parallel group" in run("cluster group set 'Cluster Group' QuorumRequired=0")[1]


@pytest.mark.parametrize("affinity", ["ClassC", "class c 30", "'Class C'"])
def test_a_rule_can_be_written_as_in_windows_and_removed_as_it_was_added(run, affinity):
    assert "Network" in run(f'nlb rule FARM add "All 8080 TCP Multiple {affinity}"')[1]
    assert run('nlb rule FARM remove "all 8080 tcp"')[0] == 0
