"""The configuration as a document: there and back, in parts, and while others change it."""

from __future__ import annotations

from typing import Any

import pytest

from clussvc.admin.client import ClusterClient, CommandRefused
from clussvc.global_update.forms import form_of
from tests.adapters.admin.conftest import Place
from tests.cli.fake_access import FakeAccess, marker


def assigned(**values: object) -> list[dict[str, Any]]:
    return [{"name": name, "text": str(value), "parts": [str(value)], "format": None} for name, value in values.items()]


@pytest.fixture
def cluster(place: Place, local: ClusterClient) -> ClusterClient:
    """With all that a document can say."""
    place.access.packages.append(marker("Marker", "a-package"))
    local.change("ResourceType", "create", "Marker", 30)
    local.change("Group", "create", "WEB")
    local.change("Group", "set_private", "WEB", [{"name": "Rack", "text": "7", "parts": ["7"], "format": "dword"}], [])
    local.change("Group", "set_private", "WEB", assigned(Room="7"), [])
    for name, path in (("A", "/a"), ("B", "/b")):
        private = assigned(Path=path, Password="hunter2")
        local.change("Resource", "create", name, "Marker", "WEB", False, assigned(RestartPeriod=5), private)
    local.change("Resource", "add_dependency", "B", "A")
    local.change("Resource", "remove_owner", "B", "NODE3")
    local.change("Resource", "add_checkpoints", "A", ["/etc/a"], False)
    local.change("Group", "set_owners", "WEB", ["NODE2"])
    local.change("Group", "create", "ALL")
    local.change("Group", "set_properties", "ALL", assigned(GroupType="parallel"), [])
    local.change("Network", "set_properties", "Cluster Network 1", assigned(Description="x"), [])
    local.change("Group", "online", "WEB")
    return local


def apply(cluster: ClusterClient, document: dict[str, Any], *, prune: bool = False) -> dict[str, Any]:
    found = cluster.call("Configuration", "compare", document, prune)
    if found["changed"]:
        cluster.change("Configuration", "apply", document, found["digest"], prune)
    return dict(found)


def test_nothing_differs_from_what_was_exported(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")

    assert "hunter2" not in repr(document)
    assert document["groups"]["WEB"]["Resources"]["A"]["SecretsLeftOut"] == ["Password"]
    assert document["groups"]["WEB"]["Parameters"] == {"Rack": 7, "Room": "7"}
    for prune in (False, True):
        assert not cluster.call("Configuration", "compare", document, prune)["changed"]


def test_what_was_destroyed_comes_back(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")
    for name in ("B", "A"):
        cluster.change("Resource", "delete", name)
    cluster.change("Group", "delete", "WEB")
    cluster.change("Network", "set_properties", "Cluster Network 1", assigned(Description="y"), [])
    cluster.change("ResourceType", "set_properties", "Marker", assigned(LooksAlivePollInterval=77), [])

    apply(cluster, document)

    again = cluster.call("Configuration", "export")
    for resource in document["groups"]["WEB"]["Resources"].values():
        del resource["SecretsLeftOut"]
        # Without its secret it waits for somebody.
        resource["PersistentState"] = 0
    assert again == document


def test_a_part_changes_only_what_it_says(cluster: ClusterClient) -> None:
    members = {"b": {"Dependencies": [], "RestartPeriod": None}}
    part = {"groups": {"web": {"FailoverThreshold": 2, "Resources": members}}}
    values = apply(cluster, part)["values"]

    assert [(each["object"], each["name"], each["new"]) for each in values] == [
        ("WEB", "FailoverThreshold", 2),
        ("B", "RestartPeriod", 900_000),
        ("B", "Dependencies", []),
    ]
    assert not apply(cluster, part)["changed"]


def test_prune_deletes_what_is_not_named(cluster: ClusterClient) -> None:
    apply(cluster, {"groups": {"WEB": {"Resources": {"A": {"Parameters": {"Path": "/a"}}}}}}, prune=True)

    groups = cluster.call("Configuration", "export")["groups"]
    assert [*groups] == ["Cluster Group", "WEB"]
    assert [*groups["WEB"]["Resources"]] == ["A"]
    assert groups["WEB"]["Resources"]["A"]["SecretsLeftOut"] == ["Password"]


def test_another_change_meanwhile_is_noticed(cluster: ClusterClient) -> None:
    document = {"groups": {"WEB": {"FailoverThreshold": 2}}}
    found = cluster.call("Configuration", "compare", document, False)
    cluster.change("Group", "set_properties", "WEB", assigned(FailoverThreshold=3), [])

    with pytest.raises(CommandRefused) as refused:
        cluster.change("Configuration", "apply", document, found["digest"], False)
    assert refused.value.report.code == "configuration-changed"
    lines = cluster.call("Group", "properties", "WEB")
    assert {each["name"]: each["value"] for each in lines}["FailoverThreshold"] == 3


@pytest.mark.parametrize(
    ("document", "words"),
    [
        ({"group": {}}, "the sections are"),
        ({"groups": ["WEB"]}, "names no objects"),
        ({"groups": {"WEB": "x"}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Resources": {"A": 5}}}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Resources": ["A"]}}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Colour": "red"}}}, "Colour"),
        ({"groups": {"WEB": {"FailoverThreshold": "no"}}}, "FailoverThreshold"),
        ({"groups": {"WEB": {"FailoverThreshold": {"a": 1}}}}, "one value is expected"),
        ({"groups": {"WEB": {"PreferredOwners": ["NODE9"]}}}, "NODE9"),
        ({"groups": {"WEB": {"Resources": {"A": {"Type": "IP Address"}}}}}, "is of type Marker"),
        ({"groups": {"WEB": {"Resources": {"C": {}}}}}, "has no Type"),
        ({"nodes": {"NODE9": {}}}, "cannot make one"),
        ({"fence devices": {"F": {}}}, "needs a Node"),
        ({"cluster": {"FailoverThreshold": 1}}, "FailoverThreshold"),
    ],
)
def test_what_no_document_says_is_refused(cluster: ClusterClient, document: dict[str, Any], words: str) -> None:
    before = cluster.call("Configuration", "export")
    with pytest.raises(CommandRefused) as refused:
        apply(cluster, document)
    assert words in refused.value.report.message
    assert cluster.call("Configuration", "export") == before


def test_nothing_is_done_in_thought(place: Place, cluster: ClusterClient) -> None:
    """Some commands act before they propose anything: choosing a disk, switching a machine off."""
    made = len(place.access.executed)
    for change in (
        ["Cluster", "set_quorum", ["quorum disk", 0, 0, "/dev/sdx"], {}],
        ["Cluster", "set_witness", ["/mnt/w"], {}],
    ):
        with pytest.raises(CommandRefused) as refused:
            cluster.call("Configuration", "suppose", [change])
        assert "does not support /whatif" in refused.value.report.message
    assert (made, [], []) == (len(place.access.executed), place.access.witnesses, place.access.switched)


def test_more_than_one_step_holds_is_shown_as_a_whole(cluster: ClusterClient) -> None:
    """Each step is one entry of the log, and what is left is found by comparing again."""
    document = {"groups": {f"G{number}": {"FailoverThreshold": 2} for number in range(300)}}
    found = cluster.call("Configuration", "compare", document, False)
    assert (2, 300) == (found["steps"], len({each["object"] for each in found["values"]}))

    assert apply(cluster, document)["steps"] == 2
    assert apply(cluster, document)["steps"] == 1
    assert not apply(cluster, document)["changed"]


def test_a_secret_that_is_written_into_the_file_brings_the_resource_online(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")
    cluster.change("Resource", "delete", "B")
    document["groups"]["WEB"]["Resources"]["B"]["Parameters"]["Password"] = "hunter3"
    apply(cluster, document)

    assert [each["state"] for each in cluster.call("Resource", "status", "B")] == ["Online"]


def restored(cluster: ClusterClient, cursor: int) -> list[str]:
    """Go back; what should be known of it."""
    found = cluster.call("Configuration", "compare", {}, False, cursor)
    if found["changed"]:
        cluster.change("Configuration", "apply", {}, found["digest"], False, cursor)
    return list(found["notes"])


def newest(cluster: ClusterClient) -> int:
    return int(cluster.call("EventStream", "newest", 1)["cursor"])


def test_the_way_back_undoes_all_that_was_changed(cluster: ClusterClient) -> None:
    """Values, names, links, what was made and what was deleted; and from there the way forth again."""
    cluster.change("Group", "offline", "WEB")
    then, before = newest(cluster), cluster.call("Configuration", "export")
    cluster.change("Group", "rename", "WEB", "SHOP")
    cluster.change("Group", "set_properties", "SHOP", assigned(FailoverThreshold=1), [])
    cluster.change("Group", "set_private", "SHOP", assigned(Floor="3"), ["Room"])
    cluster.change("Resource", "remove_dependency", "B", "A")
    cluster.change("Resource", "rename", "A", "C")
    cluster.change("Resource", "set_private", "C", assigned(Path="/c"), [])
    cluster.change("Resource", "create", "D", "Generic Application", "SHOP")
    cluster.change("Resource", "add_dependency", "B", "D")
    cluster.change("Resource", "add_owner", "B", "NODE3")
    cluster.change("Resource", "remove_checkpoints", "C", ["/etc/a"])
    cluster.change("Group", "set_owners", "SHOP", [])
    cluster.change("Group", "delete", "ALL")
    cluster.change("Group", "create", "NEW")
    cluster.change("Network", "set_properties", "Cluster Network 1", assigned(Role=1), [])
    cluster.change("ResourceType", "set_properties", "Marker", assigned(LooksAlivePollInterval=77), [])
    later, after = newest(cluster), cluster.call("Configuration", "export")

    assert restored(cluster, then) == []
    assert cluster.call("Configuration", "export") == before
    assert not cluster.call("Configuration", "compare", {}, False, then)["changed"]

    restored(cluster, later)
    assert cluster.call("Configuration", "export") == after


def test_what_was_deleted_comes_back_without_its_secret(cluster: ClusterClient) -> None:
    then = newest(cluster)
    cluster.change("Resource", "delete", "B")
    cluster.change("Resource", "create", "B", "Generic Application", "ALL")
    cluster.change("Resource", "delete", "B")

    note, *_ = restored(cluster, then)
    assert "Password of B" in note
    resource = cluster.call("Configuration", "export")["groups"]["WEB"]["Resources"]["B"]
    assert (resource["Parameters"], resource["Dependencies"]) == ({"Path": "/b"}, ["A"])
    assert resource["PersistentState"] == 0


def test_back_over_a_group_that_was_made_anew_and_renamed(cluster: ClusterClient) -> None:
    def make() -> None:
        cluster.change("Group", "create", "OLD")
        cluster.change("Resource", "create", "R", "Generic Application", "OLD")

    make()
    then, before = newest(cluster), cluster.call("Configuration", "export")
    cluster.change("Resource", "delete", "R")
    cluster.change("Group", "delete", "OLD")
    make()
    cluster.change("Group", "set_properties", "OLD", assigned(FailoverThreshold=0), [])
    cluster.change("Group", "rename", "OLD", "OOPS")

    restored(cluster, then)
    assert cluster.call("Configuration", "export") == before


def test_there_is_no_way_back_over_a_gap(place: Place, cluster: ClusterClient) -> None:
    """As on a node that was away while something was changed."""
    then = newest(cluster)
    for threshold in (1, 2, 3):
        cluster.change("Group", "set_properties", "WEB", assigned(FailoverThreshold=threshold), [])
    changed = [entry for entry in place.access._history if entry.cursor > then]
    for missing in changed:
        place.access._history.remove(missing)
        with pytest.raises(CommandRefused, match="does not hold all"):
            restored(cluster, then)
        place.access._history.append(missing)
        place.access._history.sort(key=lambda each: each.cursor)
    restored(cluster, then)


@pytest.fixture
def older(monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster has nodes of the first release still."""
    monkeypatch.setattr("tests.cli.fake_access.LEVEL_MAX", 0)
    monkeypatch.setattr("tests.adapters.admin.conftest.FakeAccess", lambda: FakeAccess(types=()))


@pytest.mark.usefixtures("older")
def test_beside_nodes_of_the_first_release(place: Place, local: ClusterClient) -> None:
    """Files can be used; nothing is told of which the others know nothing, so there is no way back."""
    local.change("Group", "create", "WEB", reason="CHG-17")
    then = newest(local)
    local.change("Resource", "create", "A", "Generic Application", "WEB", False, [], assigned(CommandLine="/bin/true"))
    document = local.call("Configuration", "export")
    assert not apply(local, document)["changed"]
    local.change("Resource", "delete", "A")
    apply(local, document, prune=True)
    assert local.call("Configuration", "export") == document

    assert {form_of(update) for update, _ in place.access.executed} <= {*range(13)}
    events = local.call("EventStream", "newest", 100)["events"]
    assert {(each["who"], each["reason"], len(each["changes"])) for each in events} == {("", "", 0)}
    with pytest.raises(CommandRefused, match="no way back"):
        restored(local, then)
