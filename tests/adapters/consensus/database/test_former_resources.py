"""The outages of a finished period stay as they are, whatever happens to the resources later."""

from dataclasses import replace

import pytest

from clussvc.diagnostics.history import event_index, states
from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.model.records import Author, Record
from clussvc.model.sentences.resource_events import group_left
from tests.adapters.consensus.database.test_outage_history import Node, rename


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path / "db")
    node.create()
    yield node
    node.store.close()


def fail(node, name="app", times=1):
    node.log(*[("resource.failed", name, "NODE1"), ("resource.online", name, "NODE1")] * times)


def put(node, group, name="app"):
    resource = replace(node.config.resources["BUSY"], id="APP", name=name, group=group)
    node.config = replace(node.config, resources={**node.config.resources, "APP": resource})


def delete(node, name="app"):
    node.config = replace(node.config, resources={"BUSY": node.config.resources["BUSY"]})
    node.log(("resource.deleted", name, "", f"Resource {name} was deleted from group APP."))


def move(node):
    put(node, "BUSY")
    node.log(("resource.moved", "app", "", "Moved from group APP to group BUSY: app."))


def substitute(node):
    delete(node)
    put(node, "APP", "new")
    node.log(("resource.online", "new", "NODE1"))


def reuse(node):
    delete(node)
    put(node, "BUSY")
    node.log(("resource.online", "app", "NODE1"))
    fail(node)


def rename_and_delete(node):
    rename(node, "resource", "shop")
    delete(node, "shop")


def delete_in_a_gap(node):
    node.log(("node.up", "NODE3", "NODE3"))
    node.config = replace(node.config, resources={"BUSY": node.config.resources["BUSY"]})
    node.index += 50
    node.install_snapshot()


def report(node, until_ms, groups=("APP", "BUSY")):
    rows = [node.evidence.availability([node.config.groups[name]], 1, until_ms)["groups"] for name in groups]
    gaps = [(row.name, gap) for row in node.evidence.timeline(0) for gap in row.gaps if gap.began_ms < until_ms]
    return rows, gaps, node.evidence.explain_group(node.config.groups["APP"], 0)[0][1][:3]


@pytest.mark.parametrize("change", [delete, move, substitute, reuse, rename_and_delete, delete_in_a_gap])
def test_a_finished_period_does_not_change(node, change):
    fail(node)
    until_ms = node.now_ms
    before = report(node, until_ms)
    assert 1 == node.figures()["outages"]
    change(node)
    assert before == report(node, until_ms)
    node.changes()
    assert before == report(node, until_ms)


@pytest.mark.parametrize("change", [move, reuse])
def test_the_next_group_trims_only_its_own_events(node, change):
    fail(node)
    change(node)
    for _ in range(12):
        fail(node, times=50)
    assert "too many events" in node.figures("BUSY")["notes"]
    assert 1 == node.figures()["outages"]


def test_deleted_groups_do_not_evict_a_deleted_resource(node):
    fail(node)
    delete(node)
    for _ in range(12):
        node.log(*[("group.created", "X", ""), ("group.deleted", "X", "")] * 50)
    assert 1 == node.figures()["outages"]


def test_a_running_resource_counts_for_its_new_group(node):
    move(node)
    node.log(("resource.offline", "app", "NODE1"), ("resource.online", "app", "NODE1"))
    node.log(("node.down", "NODE1", "NODE1"), ("node.up", "NODE1", "NODE1"))
    assert (0, 2) == (node.figures()["outages"], node.figures("BUSY")["outages"])


def test_an_instance_keeps_the_outage_that_the_deletion_of_its_resource_ended(node):
    instance = replace(node.config.groups["APP"], id="APP#1", name="APP#1", instance_of="APP", instance=1)
    node.config = replace(node.config, groups={**node.config.groups, "APP#1": instance})
    node.log(("group.instance_added", "APP#1", ""), ("resource.online", "app#1", "NODE1"))
    node.log(("resource.failed", "app#1", "NODE1"))
    delete(node)
    rename(node, "group", "SHOP")
    node.config = replace(node.config, groups={**node.config.groups, "APP#1": replace(instance, name="SHOP#1")})
    node.changes()
    assert 1_000 == node.figures()["unplanned_ms"] == node.figures("APP#1")["unplanned_ms"]


@pytest.mark.parametrize(("kind", "name"), [("group", "APP"), ("resource", "app")])
def test_a_parallel_group_that_is_taken_offline_has_no_outage(node, kind, name):
    instance = replace(node.config.groups["APP"], id="APP#1", name="APP#1", instance_of="APP", instance=1)
    node.config = replace(node.config, groups={**node.config.groups, "APP#1": instance})
    resource = replace(node.config.resources["APP"], id="APP#1", name="app#1", group="APP#1")
    node.config = replace(node.config, resources={**node.config.resources, "APP#1": resource})
    node.log(("group.instance_added", "APP#1", ""), ("resource.online", "app#1", "NODE1"))
    node.log((f"{kind}.wanted_offline", name, ""), ("resource.offline", "app#1", "NODE1"))
    node.log((f"{kind}.wanted_online", name, ""), ("resource.online", "app#1", "NODE1"))
    assert 0 == node.figures()["outages"] == node.figures("APP#1")["outages"]
    assert not node.evidence.explain_group(instance, 0)[1:]
    fail(node, "app#1")
    assert 1 == node.figures()["outages"] == node.figures("APP#1")["outages"]


def test_a_deleted_address_keeps_the_outage_of_its_network(node, monkeypatch):
    network = next(iter(node.config.all_networks))
    for module in (event_index, states):
        monkeypatch.setattr(module, "client_network_of", lambda *_: network)
    node.log(("resource.online", "app", "NODE1"))
    node.log((CUT_OFF, network.name, "NODE1"), (RECONNECTED, network.name, "NODE1"))
    until_ms = node.now_ms
    before = report(node, until_ms)
    delete(node)
    assert 1 == node.figures()["outages"]
    assert before == report(node, until_ms)


@pytest.mark.parametrize("signature", ["bob", "bob: old (bob)", "bob undid change 4"])
def test_the_author_is_not_part_of_the_name_of_the_group(signature):
    message = f"Resource r was deleted from group SQL (bobs) ({signature})."
    record = Record(name="resource.deleted", message=message, kind="resource", object="r", author=Author(who="bob"))
    assert "SQL (bobs)" == group_left(record)
