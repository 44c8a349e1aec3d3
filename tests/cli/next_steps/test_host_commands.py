"""Control commands on a host without quorum: the real commands, handler and keeper on simulated nodes."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from clussvc import api
from clussvc.admin.client import connect as connect_client
from clussvc.admin.handlers.nlb import NlbHandler
from clussvc.admin.roles import Caller, Role
from clussvc.groups.autonomy.permits import PeersConsulted, Permit, permit_for, roster_for
from clussvc.service.workers.host_commands import HostCommandKeeper
from clussvc.service.workers.permits import PermitKeeper
from cluster_cli.console import nlb_control
from cluster_cli.console.session import PageSession
from cluster_cli.session import ProgramSession
from tests.cli.fake_nlb_host import BALANCING
from tests.cli.next_steps.simulated import SimulatedAccess
from tests.cli.next_steps.user import NOT_CONFIRMED

NO_QUORUM = 186


class Keeping(SimulatedAccess):
    """Simulated nodes, of which n1 has a keeper of host commands."""

    permit = Permit()
    keeper = None

    def boot(self, path, *, is_reverted=False):
        self.keeper = HostCommandKeeper(self, path, lambda: self.permit, is_reverted=is_reverted)

    def view(self):
        view = super().view()
        return replace(view, host_states=self.keeper.states(view)) if self.keeper and self.here == "n1" else view

    def keep_host_command(self, farm, command, author):
        self.keeper.keep(farm, command, author)

    def settle_host_commands(self):
        self.keeper.settle()


@pytest.fixture(autouse=True)
def service_log():
    """The lines of the service, which would otherwise be mixed into the commands' output."""
    with capture_logs() as lines:
        yield lines


@pytest.fixture
def path(tmp_path):
    return tmp_path / "host-commands.json"


@pytest.fixture
def user(simulate, monkeypatch, path):
    """The user of a farm on n1 and n2."""
    monkeypatch.setattr("tests.cli.next_steps.conftest.SimulatedAccess", Keeping)
    user = simulate()
    user.access.boot(path)
    rules = "--rule 'All 80 TCP Multiple Single' --rule 'All 443 TCP Multiple Single'"
    user.run(f"cluster nlb create F --address 10.0.0.200/24 --hosts n1,n2 {rules}", "cluster group start F")
    user.access.balancer = BALANCING["converged"]
    user.view = "cluster nlb status F"
    return user


def cut_off(user):
    user.world.partition({"n1"}, {"n2", "n3"})
    user.wait()


def reconnect(user):
    user.world.heal()
    user.wait(10_000)
    user.access.settle_host_commands()


def on_majority(user, *lines):
    user.access.here = "n2"
    user.run(*lines)
    user.access.here = "n1"


def desired(user):
    return [host["desired"] for host in json.loads(user.run("nlb health --output json", exits=None))[0]["hosts"]]


def logged(user):
    return user.world.node("n2").core.config.resource_named("F").private.get("HostStates", ())


def test_commands_survive_a_reboot_and_reach_the_log(user, path):
    cut_off(user)
    user.run("nlb disable 443", "nlb suspend")
    user.access.boot(path)
    user.run("nlb start", exits=(245,))
    assert (desired(user), logged(user)) == (["suspended", "started"], ())

    reconnect(user)

    assert logged(user) == ("n1 suspend", "n1 disable 'All 443-443 TCP'")
    assert not path.exists()
    assert "given on n1 without quorum" in " ".join(user.run("cluster events").split())


def test_a_command_with_quorum_is_not_overwritten_by_a_stored_one(user):
    cut_off(user)
    user.run("nlb stop")
    user.world.heal()
    user.wait(10_000)

    user.run("nlb start")
    user.access.settle_host_commands()

    assert desired(user) == ["started", "started"]


def test_a_suspension_by_the_majority_wins_over_a_start(user, service_log):
    user.run("nlb stop")
    cut_off(user)
    user.run("nlb start")
    on_majority(user, "nlb suspend F:n1")

    reconnect(user)

    assert desired(user) == ["suspended", "started"]
    assert "balancer.command-overruled" in [line["event"] for line in service_log]


def test_other_hosts_are_not_changed(user):
    cut_off(user)
    user.run("nlb stop F:n2", exits=(NO_QUORUM,))
    assert desired(user) == ["started", "started"]

    answer = json.loads(user.run("nlb stop F --output json", exits=(NO_QUORUM,)))

    assert [host["status"] for host in answer[0]["hosts"]] == [1000, 5050]
    assert desired(user) == ["stopped", "started"]


@pytest.mark.parametrize("view", ["cluster nlb status F", "cluster status --full"])
def test_the_last_host_needs_consent_to_stop_and_status_says_how_to_start_it(user, view):
    cut_off(user)
    user.run("cluster nlb stop F n1", exits=(NOT_CONFIRMED,))
    assert "would accept no new clients" in user.run("cluster nlb stop F n1 --dry-run")
    assert desired(user)[0] == "started"
    user.run("cluster nlb stop F n1 --force")

    user.view = view
    user.fix("nlb-host-stopped", node="n1")


class LocalPageSession(PageSession):
    """The session of a page that needs no sign-in."""

    client = ProgramSession.client


def test_the_console_previews_and_accepts_the_same_risk(user, tmp_path):
    cut_off(user)

    def post(**request):
        session = LocalPageSession(str(tmp_path / "s"), "", "")
        try:
            return nlb_control.run(session, "stop", "F", "n1", request)
        finally:
            session.close()

    risks = post(whatif=True)["risks"]
    post(accept=[risk["id"] for risk in risks])

    assert [risk["code"] for risk in risks] == ["nlb-serves-nobody"]
    assert desired(user)[0] == "stopped"
    assert json.loads(user.run("nlb health --output json", exits=None))[0]["controls"] == ["n1"]


@pytest.mark.parametrize(("role", "state"), [(Role.READ_ONLY, "started"), (Role.OPERATOR, "stopped")])
def test_the_role_is_checked(user, role, state):
    cut_off(user)
    handler = NlbHandler(user.access, Caller(who="ann", role=role), {})

    handler.control("request-1", "F", "stop", "n1", "all", accept=["stops-service"])

    assert desired(user)[0] == state


def test_a_stop_that_only_a_peer_knows_is_shown_and_can_be_undone(user, tmp_path):
    cut_off(user)
    on_majority(user, "nlb drainstop F:n1")
    peer, node = user.world.node("n2").core, user.access.node_id()
    user.access.permit = permit_for(peer.config, peer.index, node)
    assert desired(user)[0] == "draining"

    user.run("nlb start")

    config, index, events = user.access.config(), user.access.view().index, []
    permits = PermitKeeper(
        node,
        tmp_path / "permit.json",
        tls=None,
        is_member=lambda: False,
        notify=events.append,
        started_farms=user.access.keeper.started_farms,
    )
    permits.update_config(index, config)
    permits._adopt(PeersConsulted(permit=user.access.permit, may_start=True))
    assert permits.permit().barred_farms(config, index, node)
    assert not events[0].permit.barred_farms(config, index, node)
    reconnect(user)
    assert desired(user)[0] == "started"


@pytest.mark.parametrize("source", ["permit", "roster"])
def test_a_host_that_may_have_been_evicted_cannot_be_started(user, source):
    cut_off(user)
    on_majority(user, "cluster nlb remove-host F n1")
    peer, node = user.world.node("n2").core, user.access.node_id()
    if source == "permit":
        user.access.permit = permit_for(peer.config, peer.index, node)
    else:
        roster = roster_for(peer.config, peer.index, peer.config.resource_named("F").id)
        user.access.permit = Permit().obeying(roster, user.access.config().resource_named("F#1").id, node)

    answer = json.loads(user.run("nlb start --output json", exits=(1,)))

    assert answer["error"]["code"] == "host-excluded"


def test_a_command_that_cannot_be_stored_is_refused(user, tmp_path):
    user.access.boot(tmp_path / "missing" / "file")
    cut_off(user)

    answer = json.loads(user.run("nlb stop --output json", exits=(1,)))

    assert (answer["error"]["code"], desired(user)[0]) == ("command-not-stored", "started")


def test_a_reverted_node_forgets_its_commands(user, path):
    cut_off(user)
    user.run("nlb stop")

    user.access.boot(path, is_reverted=True)
    user.access.boot(path)

    assert desired(user)[0] == "started"


def test_a_host_is_found_by_the_address_of_its_node(user, tmp_path):
    address = user.world.config.node_named("n2").addresses[0]
    with connect_client(socket_path=str(tmp_path / "s")) as client:
        assert [host["node"] for host in client.send(api.nlb.judge("F", "stop", address, "all"))] == ["n2"]
        assert [host["status"] for host in client.send(api.nlb.status("F"))["hosts"]] == [1008, 1007]

    assert "Host 2 converged" in user.run(f"nlb query 10.0.0.200:{address}")


def test_a_drainstop_of_a_drained_host_says_that_it_is_stopped(user):
    user.run("nlb drainstop")
    assert "already draining" in user.run("nlb drainstop")
    status = BALANCING["converged"]["status"]
    user.access.balancer = {"status": {**status, "hosts": [{**status["hosts"][0], "state": "stopped"}]}}

    assert "is stopped" in user.run("nlb drainstop")


def queried(user):
    answer = NlbHandler(user.access, Caller(who="root", role=Role.ADMINISTRATOR), {}).status("F")
    return [host["state"] for host in answer["ok"]["hosts"]]


@pytest.mark.parametrize(
    ("command", "applied", "state", "expected"),
    [
        ("start", "stop", "stopped", "converging"),
        ("start", "drainstop", "draining", "converging"),
        ("start", "start", "default", "default"),
        ("stop", "start", "default", "unknown"),
        ("stop", "drainstop", "stopped", "stopped"),
    ],
)
def test_a_query_does_not_contradict_a_command_that_the_host_has_yet_to_apply(user, command, applied, state, expected):
    cut_off(user)
    user.run("nlb stop", f"nlb {command}", exits=None)
    row = {"id": 1, "state": state, "members": [], "entered": 0, "because": ""}
    user.access.balancer = {"status": {"hosts": [row], "command": applied}}

    assert queried(user)[0] == expected


def test_started_hosts_are_not_called_stopped_because_of_an_outdated_log(user, monkeypatch):
    user.wait()
    cut_off(user)
    config = user.access.config()
    outdated = replace(config, nodes={key: replace(node, up=False) for key, node in config.nodes.items()})
    monkeypatch.setattr(user.access, "config", lambda: outdated)
    user.access.balancer = {}

    assert "stopped" not in queried(user)


def test_a_farm_that_cannot_be_stopped_is_not_deleted(user):
    user.wait()
    user.world.behaviour.unkillable.add(user.world.resource("F#2"))
    user.world.fail_resource("F#2")
    user.wait()

    user.run("cluster nlb delete F --force", exits=None)

    assert user.world.config.resource_named("F") is not None
