"""``cluster /undo``: one change is reverted, later ones stay, and conflicts are refused."""

from __future__ import annotations

import pytest

from clussvc.admin.client import connect
from clussvc.admin.document import document_of
from clussvc.admin.restore import steps
from clussvc.model.records import Author, Selection
from clussvc.state.updates import SetResourceProperties
from tests.cli.configuration.test_restore import APPLICATION, cluster

__all__ = ["cluster"]

CONFLICT = 5023 & 0xFF
CANCELLED = 1223 & 0xFF


def made(cluster, line):
    """Run a command, and return the cursor of its last event with changes."""
    cluster(line)
    return cluster.access.history(after=0, limit=1, only=Selection(numbered=True, newest=True))[0].cursor


@pytest.fixture
def shop(cluster):
    cluster(f"res DISK /create /group:WEB {APPLICATION}", f"res IP /create /group:WEB {APPLICATION}")
    cluster("res APP /adddep:DISK", "group SPARE /create /node:NODE1", "group WEB /online")
    return cluster


def test_every_kind_of_change_is_undone_exactly(shop):
    shop("res IP /removeowner:NODE3")
    before = document_of(shop.access.config())
    for line in (
        "res APP /prop RestartThreshold=0 Description=till SeparateMonitor=1",
        "res APP /priv CommandLine=/bin/false CurrentDirectory=/tmp",
        "res APP /adddep:IP",
        "res APP /removedep:DISK",
        'res APP /setdependency:"[DISK] or [IP]"',
        "res IP /removeowner:NODE2",
        "res IP /addowner:NODE3",
        "res IP /addowner:*",
        "res APP /removeowner:NODE2",
        "res APP /addcheckpoints:/srv/shop.conf",
        "res DISK /rename:STORE",
        "res DISK /moveto:SPARE",
        "res APP /delete",
        "res DISK /offline",
        f"res NEW /create /group:WEB {APPLICATION}",
        "group WEB /offline",
        "group WEB /setowners:NODE2,NODE1",
        "group WEB /rename:SHOP",
        "group SPARE /delete",
        "group SQL /create /template:postgresql-ha address=10.0.0.60/24",
        "node NODE2 /priv Site=north",
        'network "Cluster Network 1" /rename:LAN',
        "fence IPMI /create /node:NODE2 /agent:fence_ipmilan /priv ip=10.0.0.9",
        "/prop Description=shop",
        "/rename:OTHER",
    ):
        event = made(shop, line)
        assert "Nothing was changed." in shop(f"/undo:{event} /whatif")
        shop(f"/undo:{event} /yes")
        assert before == document_of(shop.access.config()), line
        assert shop.access.config().name == "DEMO"


def test_later_changes_stay_and_renamed_objects_are_followed(shop):
    command, dependency = made(shop, "res APP /priv CommandLine=/bin/false"), made(shop, "res APP /removedep:DISK")
    owner = made(shop, "res APP /removeowner:NODE2")
    shop("res APP /prop RestartThreshold=7", "res APP /adddep:IP", "res APP /removeowner:NODE3")
    shop("res APP /rename:TILL", "res DISK /rename:APP", "group LATER /create")

    assert f"Undo: cluster config undo {command}\n" in shop("explain /changes")
    assert "because a later change has excluded a node" in shop(
        f"/undo:{command}", f"/undo:{dependency}", f"/undo:{owner}"
    )

    till = shop.resource("TILL")
    assert ("/bin/true", 7) == (till.private["CommandLine"], till.restart_threshold)
    assert {shop.resource("APP").id, shop.resource("IP").id} == {*till.depends_on}
    assert {1, 2} == {*till.possible_owners}
    assert shop.group("LATER")
    shop(f"/undo:{command}", status=3)


@pytest.mark.parametrize(
    ("change", "later", "reason"),
    [
        (
            "res APP /prop RestartThreshold=1",
            "res APP /prop RestartThreshold=2",
            "RestartThreshold of resource APP was",
        ),
        ("res APP /prop RestartThreshold=1", "res APP /delete", "resource APP was deleted later"),
        ("res APP /rename:TILL", "res TILL /rename:DESK", "was renamed again"),
        ("res IP /delete", f"res IP /create /group:WEB {APPLICATION}", "resource IP exists again"),
        ("res APP /delete", "res DISK /delete", "Resource DISK, on which APP depended"),
        ("group NEW /create /node:NODE1", "res IP /moveto:NEW", "Resource IP was added to group NEW"),
        (f"res NEW /create /group:WEB {APPLICATION}", "res IP /adddep:NEW", "IP was made to depend on NEW"),
        (f"res NEW /create /group:WEB {APPLICATION}", "res NEW /prop Description=x", "Description of resource NEW"),
    ],
)
def test_a_conflict_is_refused_until_the_later_change_is_undone(shop, change, later, reason):
    shop("group WEB /offline")
    before = document_of(shop.access.config())
    first, second = made(shop, change), made(shop, later)
    now = shop.access.config()

    assert reason in shop(f"/undo:{first} /yes", status=CONFLICT)

    assert now is shop.access.config()
    shop(f"/undo:{second} /yes", f"/undo:{first} /yes")
    assert before == document_of(shop.access.config())


def test_an_undo_that_deletes_a_resource_needs_a_confirmation(shop):
    event = made(shop, f"res NEW /create /group:WEB {APPLICATION}")
    shop(f"/undo:{event}", status=CANCELLED)
    shop("res NEW /online")

    assert "NEW is running and would be stopped and deleted" in shop(f"/undo:{event}", status=CANCELLED)
    assert shop.resource("NEW")
    shop(f"/undo:{event} /yes")
    assert not shop.resource("NEW")


def test_an_undo_of_several_steps_does_not_conflict_with_itself(shop, monkeypatch):
    before = document_of(shop.access.config())
    event = made(shop, f"/apply:{shop.file('groups: {}')} /prune /yes")
    monkeypatch.setattr(steps, "CHANGES_MAX", 4)

    shop(f"/undo:{event} /yes")

    assert before == document_of(shop.access.config())
    assert shop("events /kind:cluster.undo").count("was undone") == 1


@pytest.mark.parametrize("reason", ["", "/reason:CHG-1"])
def test_undo_last_reverts_all_steps_of_an_apply(shop, monkeypatch, reason):
    shop(f"group SPARE /prop Description=earlier {reason}")
    before = document_of(shop.access.config())
    monkeypatch.setattr(steps, "CHANGES_MAX", 2)
    shop(f"/apply:{shop.file('groups: {}')} /prune /yes {reason}")
    assert shop.access.config().operations

    shop("/undo:last /yes")

    assert before == document_of(shop.access.config())
    assert "was an undo" in shop("/undo:last", status=CONFLICT)


def test_undoing_the_start_of_a_deletion_reverts_its_steps_and_no_later_change(shop):
    shop("group PAR /create /prop GroupType=parallel", f"res P /create /group:PAR {APPLICATION}", "group PAR /on")
    shop("group PAR /delete /withresources /yes /reason:CHG-1")
    start = shop.access.history(after=0, limit=1, only=Selection(kind="operation.started"))[0].cursor
    shop("group SPARE /prop Description=later /reason:CHG-1")

    shop(f"/undo:{start} /yes")

    assert shop.resource("P").group == shop.group("PAR").id
    assert shop.group("SPARE").description == "later"


def test_a_resource_without_its_secret_stays_offline_whatever_its_name(shop):
    made(shop, "res APP /priv CurrentDirectory=/first /secret:CurrentDirectory")
    made(shop, 'res APP /rename:"Copy of APP"')
    deleted = made(shop, 'res "Copy of APP" /delete')

    assert "the secret CurrentDirectory of Copy of APP" in shop(f"/undo:{deleted}")
    assert not shop.resource("Copy of APP").persistent_state


def test_secrets_are_neither_guessed_nor_revealed(shop):
    marked = made(shop, "res APP /priv CurrentDirectory=/first /secret:CurrentDirectory")
    changed = made(shop, "res APP /priv CurrentDirectory=/second")
    assert "does not store the earlier value of the secret CurrentDirectory" in shop(
        f"/undo:{changed}", status=CONFLICT
    )
    assert "CurrentDirectory of resource APP was changed later" in shop(f"/undo:{marked}", status=CONFLICT)

    shop(f"/undo:{made(shop, 'res APP /priv /secret:CommandLine')}", status=3)
    deleted = made(shop, "res APP /delete")
    assert "does not store the secret" in shop(f"/undo:{deleted}")
    assert not shop.resource("APP").persistent_state


def test_only_events_that_changed_the_configuration_can_be_undone(shop):
    shop("node NODE2 /pause")
    paused = shop.access.history(after=0, limit=1, only=Selection(newest=True))[0].cursor
    assert "It changed nothing that an export contains: Node NODE2 is paused" in shop(
        f"/undo:{paused}", status=CONFLICT
    )
    for cursor in (0, paused + 7, 10**17):
        assert "no such event" in shop(f"/undo:{cursor}", status=CONFLICT)
    assert "is not an event" in shop("/undo:yesterday", status=87)


def test_a_list_of_all_nodes_differs_from_no_list(shop):
    shop("res APP /removeowner:NODE2", "res APP /addowner:NODE2")
    opened = made(shop, "res APP /addowner:*")
    assert shop.resource("APP").possible_owners is None

    assert "PossibleOwners: all nodes -> NODE1, NODE2, NODE3" in shop(f"/undo:{opened}")

    assert shop.resource("APP").possible_owners == (1, 2, 3)


def newest_events(cluster):
    with connect(socket_path=cluster.socket, plain=True) as client:
        return {each["cursor"]: each for each in client.call("EventStream", "newest", 50)["events"]}


def test_the_history_links_an_undo_and_the_undone_change(shop):
    change = made(shop, "res APP /prop RestartThreshold=1")
    undo = made(shop, f"/undo:{change} /reason:mistake")

    events = newest_events(shop)
    assert events[undo]["message"].endswith(f" undid change {change}: mistake).")
    assert (events[undo]["undoes"], events[undo]["undone_by"]) == (change, 0)
    assert events[events[change]["undone_by"]]["message"].startswith(f"Change {change} was undone")
    listed = shop("explain APP /changes")
    assert f"which undid change {change}: mistake." in listed
    assert f"config undo {change}" not in listed

    shop(f"/undo:{undo}")
    assert not newest_events(shop)[change]["undone_by"]

    imitation = made(shop, f"res APP /prop RestartThreshold=2 /reason:'undo of change {change}'")
    assert not newest_events(shop)[imitation]["undoes"]


def test_undo_last_never_reaches_beyond_the_last_command(shop):
    shop("res APP /prop RestartThreshold=1", "res APP /prop RestartThreshold=2", "/undo:last")
    assert shop.resource("APP").restart_threshold == 1
    assert "was an undo" in shop("/undo:last", status=CONFLICT)

    shop("res APP /prop RestartThreshold=5", "node NODE2 /pause")
    assert "is not one that can be undone: Node NODE2 is paused" in shop("/undo:last", status=CONFLICT)

    shop("res APP /prop RestartThreshold=6")
    update = SetResourceProperties(resource=shop.resource("APP").id, common={"Description": "theirs"})
    shop.access.execute(update, author=Author(who="somebody else"))
    shop("/undo:last")
    assert (shop.resource("APP").restart_threshold, shop.resource("APP").description) == (5, "theirs")


def test_a_refusal_names_the_event_that_was_given(shop):
    cursor = made(shop, "group NEW /create /template:checked-address address=10.0.0.60/24 check=tcp target=80")
    shop("group NEW /prop Description=later")
    assert f"Event {cursor} cannot be undone" in shop(f"/undo:{cursor} /yes", status=CONFLICT)
