"""When the owner tells an address with a probe port that its group serves."""

from dataclasses import replace

import pytest

from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.model.monitor_messages import BringOnline, ResourceReported
from clussvc.model.objects.groups import Move
from clussvc.model.states import MoveCause, ResourceState
from tests.unit.groups.samples import N1, N2, cluster, group, resource

IP = replace(resource("ip", "WEB"), type="IP Address", private={"Address": "192.0.2.50", "ProbePort": 9000})
SERVER = resource("server", "WEB", depends_on=("ip",))


class Owner:
    """The owner of the group WEB, and what it has last told the address."""

    def __init__(self, *resources, stuck=()):
        self.config = cluster(group("WEB", 1), *resources)
        self.groups = OwnedGroups(N1, FailureQueue())
        self.groups.update_config(self.config)
        self.serves = False
        while starts := [each for each in self.step() if isinstance(each, BringOnline) and each.resource not in stuck]:
            assert not self.serves or all(each.resource == "other" for each in starts)
            for each in starts:
                self.report(each.resource, ResourceState.ONLINE)

    def step(self):
        result = self.groups.step(1_000, ready=lambda _: True)
        if "ip" in result.respecified:
            self.serves = self.groups.spec("ip").group_serves
        return result.commands

    def report(self, name, state):
        self.groups.handle_report(ResourceReported(resource=name, epoch=1, state=state), 1_000)

    def change(self, **fields):
        self.config = replace(self.config, **fields)
        self.groups.update_config(self.config)
        return [each.resource for each in self.step()]


def test_the_group_serves_only_once_its_server_is_online():
    assert not Owner(IP, SERVER, stuck=["server"]).serves
    assert Owner(IP, SERVER).serves


def test_the_address_is_told_in_the_step_that_begins_a_move():
    owner = Owner(IP, SERVER)
    moving = replace(owner.config.groups["WEB"], move=Move(to=N2, cause=MoveCause.ADMIN, because="a test"))

    assert owner.change(groups={"WEB": moving}) == ["server"]
    assert not owner.serves


def test_a_server_that_is_taken_offline_ends_the_service():
    owner = Owner(IP, SERVER)

    assert owner.change(resources={"ip": IP, "server": replace(SERVER, persistent_state=False)}) == ["server"]
    assert not owner.serves


@pytest.mark.parametrize("restart_action", [0, 2])
def test_a_failed_server_ends_the_service(restart_action):
    owner = Owner(IP, replace(SERVER, restart_action=restart_action))
    owner.report("server", ResourceState.FAILED)
    owner.step()

    assert not owner.serves


@pytest.mark.parametrize(
    ("fields", "serves"),
    [
        ({}, False),
        ({"restart_action": 1}, True),
        ({"restart_action": 1, "depends_on": ("ip",)}, False),
        ({"type": "Network Name", "depends_on": ("ip",)}, True),
        ({"enabled": False, "persistent_state": False}, True),
        ({"unproven": 5, "persistent_state": False}, True),
    ],
)
def test_which_other_resources_the_clients_need(fields, serves):
    assert Owner(IP, SERVER, replace(resource("other", "WEB"), **fields), stuck=["other"]).serves == serves
