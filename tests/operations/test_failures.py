"""What the kinds of operations leave behind when a step fails."""

import pytest

from clussvc import api
from clussvc.api.engine.kinds import adoption as adoption_kind
from clussvc.api.support.arguments import assigned
from clussvc.resources.types.shares.operations.properties import uses_keytab_of
from clussvc.service.queries import held_passwords
from tests.operations.scenarios import adoption, configuration, deletion, domain_membership


@pytest.mark.parametrize("scenario", [domain_membership.Join, domain_membership.Leave])
def test_a_wrong_password_changes_nothing_and_leaves_no_problem(scenario):
    world = scenario()

    row = world.finish(world.send(world.start("wrong"))["number"])

    assert (row["error"]["status"], row["left_behind"]) == (1326, "")
    world.check(row)


def test_a_leave_whose_password_is_lost_starts_the_server_again():
    world = domain_membership.Leave()

    def restart_the_owner(driver, is_before):
        if not world.access.config().resource_named("FILES Server").persistent_state:
            held_passwords.hold(world.keys[0], "")

    row = world.finish(world.send(world.start())["number"], restart_the_owner)

    assert row["error"]["code"] == "password-lost"
    world.check(row)


def test_the_stored_request_id_does_not_depend_on_the_password():
    worlds = {password: domain_membership.Join() for password in ("one", "other")}

    for password, world in worlds.items():
        world.finish(world.send(world.start(password), request_id="request-1")["number"])

    assert len({world.access.config().operations[0].request for world in worlds.values()}) == 1


@pytest.mark.parametrize(
    ("keytab", "disk", "is_used"),
    [
        ("/srv/FILES/.samba/krb5.keytab", "Disk", True),
        (".samba/krb5.keytab", "Disk", True),
        (".samba/krb5.keytab", "Other Disk", False),
        ("other.keytab", "Disk", False),
        (None, "Disk", False),
    ],
)
def test_the_names_that_use_the_keytab_are_found(keytab, disk, is_used):
    server = {"disk": "Disk", "mount_point": "/srv/FILES", "keytab": "/srv/FILES/.samba/krb5.keytab"}

    assert uses_keytab_of(server, {"Keytab": keytab, "needs": ["IP", disk]}) == is_used


def test_an_adoption_withdraws_a_start_that_never_begins(monkeypatch):
    monkeypatch.setattr(adoption_kind, "SETTLE_S", 2)
    world = adoption.RunningService()
    world.access.wait_for_index = lambda index, timeout_ms: False

    row = world.finish(world.send(api.configuration.adopt(None, 2))["number"])

    assert (row["error"]["code"], row["left_behind"]) == ("not-adopted", "")
    assert (world.site().persistent_state, world.site().private) == (False, world.before)
    assert "keep running outside the cluster: Site" in row["progress"]


def test_an_apply_waits_for_instances_that_stop_slowly():
    world = configuration.Apply()
    number, world.access.hold = world.send(world.start())["number"], True

    def stop_after_20_s(driver, is_before):
        if driver.now_s() >= 20:
            world.access.settle()

    row = world.finish(number, stop_after_20_s)

    assert row["status"] == "succeeded"
    world.check(row)


def test_a_farm_that_cannot_be_deleted_is_started_again():
    world = deletion.Farm()
    number = world.send(world.start())["number"]
    command = [assigned("CommandLine", "/bin/true")]
    world.send(api.resource.create("App", "Generic Application", "FARM", False, [], command))
    world.send(api.resource.add_dependency("App", "FARM"))

    row = world.finish(number)

    assert (row["status"], row["left_behind"]) == ("rolled-back", "")
    assert world.send(api.resource.status("FARM"))[0]["state"] == "Online"
