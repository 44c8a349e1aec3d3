"""The next steps for load-balanced clusters."""

from __future__ import annotations

import json
import shlex

import pytest

from clussvc.groups.autonomy.permits import PeersConsulted, Permit, permit_for
from clussvc.nlb import host_warnings
from tests.cli.fake_nlb_host import BALANCING
from tests.cli.next_steps.user import APP, covers

HOST = f"{APP}#2"


@pytest.fixture
def user(user):
    """The user of a farm on n1 and n2."""
    rules = "--rule 'All 80 TCP Multiple Single' --rule 'All 443 TCP Multiple Single'"
    user.run(f"cluster nlb create {{app}} --address 10.0.0.200/24 --hosts n1,n2 {rules}", "cluster group start {app}")
    user.access.balancer = BALANCING["converged"]
    user.view = "cluster nlb status {app}"
    return user


@covers("nlb-host-stopped")
@pytest.mark.parametrize("verb", ["stop", "drainstop", "suspend"])
def test_a_stopped_host(user, verb):
    user.run(f"nlb {verb} {{app}}:n2")
    if verb == "suspend":
        user.paste(user.suggestion("nlb-host-stopped", "nlb resume"))
    user.fix("nlb-host-stopped")


@covers("nlb-serves-nobody")
def test_all_hosts_stopped(user):
    user.run("nlb stop {app}")
    user.fix("nlb-serves-nobody")


def test_the_outage_of_a_farm_whose_servers_ran_is_blamed_on_its_load_balancer(user):
    user.run("nlb stop {app}")
    user.wait()

    assert f"The load balancer of {APP}" in " ".join(user.run("cluster explain {app} --last").split())


@covers("nlb-rule-stopped", "nlb-rule-unserved")
def test_a_disabled_rule(user):
    user.run("nlb disable 443 {app}")
    user.inspect("nlb-rule-unserved", "is disabled on n2")
    user.fix("nlb-rule-stopped", "nlb ", node="n2")


@covers("nlb-host-offline")
@pytest.mark.parametrize("line", ["cluster group stop {app} --node n2", "cluster node drain n2"])
def test_an_offline_host(user, line):
    user.run(line)
    user.fix("nlb-host-offline")


@covers("nlb-host-failed")
def test_a_failed_host(user):
    user.run("cluster resource set {app} RestartThreshold=0")
    user.break_on("n1", "n2", name=HOST)
    user.world.fail_resource(HOST)
    user.wait(8_000)
    user.break_on(name=HOST)
    user.fix("nlb-host-failed")


@covers("nlb-host-pending")
def test_a_starting_host(user):
    user.world.behaviour.start_ms = (9_000, 9_000)
    user.world.fail_resource(HOST)
    user.wait()
    user.inspect("nlb-host-pending", "SIGKILL")


@covers("nlb-host-down")
def test_a_crashed_host(user):
    user.access.balancer = {"status": {**user.access.balancer["status"], "rules": []}}
    user.world.crash("n2")
    user.wait()
    user.inspect("nlb-host-down", "no heartbeat")


@covers("nlb-not-converged")
def test_a_host_that_does_not_converge(user):
    user.access.balancer = BALANCING["converging"]
    user.access.warn(HOST, host_warnings.CONVERGENCE, "It does not converge.")
    user.inspect("nlb-not-converged", "another number of port rules")


@covers("nlb-settings-differ")
def test_a_host_with_other_settings(user):
    user.access.warn(HOST, host_warnings.SETTINGS, "It runs with other settings.")
    user.fix("nlb-settings-differ")


@covers("nlb-team-incomplete")
def test_a_stopped_member_of_a_team(user):
    user.run(
        "cluster nlb create {other} --group {app} --address 10.2.0.200/24 --hosts n1,n2",
        "cluster resource set {app} TeamID=wall Master=1",
        "cluster resource set {other} TeamID=wall ReverseHash=1 --force",
        "cluster group start {app}",
        "nlb stop {other}:n2",
    )
    user.fix("nlb-team-incomplete")


@covers("nlb-server-offline")
def test_a_rule_whose_server_is_offline(user):
    user.create(group="{other}", resource="Web", start=False)
    user.run("cluster nlb add-rule {app} 'All 8080 TCP Multiple Single resource=Web'")
    user.inspect("nlb-server-offline", "offline")


@covers("nlb-unknown")
def test_a_node_without_quorum(user):
    user.access.here = "n3"
    user.world.partition({"n1", "n2"}, {"n3"})
    user.wait()
    line = user.suggestion("nlb-unknown", "cluster ")
    user.access.here = "n1"
    assert "serves on 2 of 2 hosts" in user.paste(line)


@covers("nlb-host-silent")
def test_a_silent_host(user):
    user.view = "cluster validate {app}"
    user.access.balancer = {}
    user.inspect("nlb-host-silent", "not online on", "nlb ")


@covers("nlb-hosts-mismatch")
@pytest.mark.parametrize("line", ["add-owner {app} n3", "remove-owner {app} n2 --force"])
def test_hosts_that_are_not_the_possible_owners(user, line):
    user.view = "cluster validate {app}"
    user.run(f"cluster resource {line}")
    user.fix("nlb-hosts-mismatch")


@covers("nlb-interface-taken")
def test_a_second_farm_on_the_same_interface(user):
    user.run("cluster nlb create OTHER --address 10.0.0.201/24 --hosts n1,n2")
    user.create(group="API", resource="'API Program'", start=False)

    user.view = "cluster validate OTHER"
    line = user.suggestion("nlb-interface-taken", "cluster nlb add-rule")
    user.paste(line.replace("PORT", "8081").replace("PROGRAM", "API Program"))

    assert "API Program" in user.run("cluster nlb rules {app}")
    assert "nlb-interface-taken" not in user.run("cluster validate {app} -o json", exits=None)


def test_nlb_diagnose_suggests_the_same_command(user):
    user.run("nlb stop {app}:n2")
    line = user.suggestion("nlb-host-stopped", "cluster ")
    assert line in user.run("nlb diagnose {app}", exits=None)
    user.paste(line)
    assert line not in user.run("nlb diagnose {app}", exits=None)


@covers("nlb-needs-quorum")
def test_a_farm_that_needs_quorum(user):
    user.run("cluster group set {app} QuorumRequired=1")
    user.world.crash("n3")
    user.view = "cluster validate {app}"
    user.fix("nlb-needs-quorum")


@covers("nlb-without-quorum")
def test_a_farm_that_serves_without_quorum(user):
    user.world.crash("n2", "n3")
    user.wait()
    user.inspect("nlb-without-quorum", "has no quorum and runs only", exits=None)


@covers("failed-without-quorum")
def test_the_last_host_fails(user):
    user.world.crash("n2", "n3")
    user.wait()
    user.break_on("n1", name=f"{APP}#1")
    user.world.node("n1").monitors["autonomous"].fail(user.world.resource(f"{APP}#1"))
    user.wait(600_000)
    assert user.steps("failed-without-quorum")
    user.view = "cluster status"
    user.world.behaviour.fails.clear()

    user.paste(user.suggestion("failed-without-quorum", "systemctl"), on="n1")
    user.wait()
    user.world.post(user.world.node("n1"), PeersConsulted(permit=Permit(), may_start=True))
    user.wait()

    assert user.online_on(f"{APP}#1") == "n1"
    assert not user.steps("failed-without-quorum")


@covers("nlb-host-unmanaged")
def test_a_host_that_serves_while_its_node_is_cut_off(user):
    user.world.partition({"n2"}, {"n1", "n3"})
    user.wait()
    assert "serves on 2 of 2" in user.run(user.view, exits=None)

    output = user.paste(user.suggestion("nlb-host-unmanaged", "cluster "))

    assert "may go on running" in " ".join(output.split())
    assert not permit_for(user.world.config, 0, user.world.node("n2").id).resources


def test_the_last_host_reports_that_it_serves(user):
    user.world.crash("n2", "n3")
    user.wait()

    assert "does not run" not in user.run("cluster explain {app}", exits=None)
    row = json.loads(user.run("cluster availability show {app} --output json"))["groups"][0]
    assert (row["percent"], row["down_now"]) == (100, False)


def test_a_change_that_restarts_all_hosts_says_so(user):
    assert "restart at once" in " ".join(
        user.paste(shlex.join(("cluster", "group", "set", APP, "QuorumRequired=1"))).split()
    )


@covers("nlb-single-host")
def test_a_farm_with_one_instance(user):
    user.run("cluster group set {app} MaxInstances=1 --force")
    user.fix("nlb-single-host")
