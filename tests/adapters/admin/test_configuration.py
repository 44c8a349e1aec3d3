"""Export, apply and restore: round trips, partial documents and concurrent changes."""

from __future__ import annotations

from typing import Any

import pytest

from clussvc.admin.client import ClusterClient, CommandRefused
from tests.adapters.admin.conftest import AdminFixture
from tests.cli.fake_access import marker


def assigned(**values: object) -> list[dict[str, Any]]:
    return [{"name": name, "text": str(value), "parts": [str(value)], "format": None} for name, value in values.items()]


@pytest.fixture
def cluster(place: AdminFixture, local: ClusterClient) -> ClusterClient:
    """A client of a cluster that uses every part of the document format."""
    place.access.package_types.append(marker("Marker", "a-package"))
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
        cluster.change("Configuration", "apply", document, found["digest"], prune, accept=["deletes-running"])
    return dict(found)


def test_an_export_does_not_differ_from_the_cluster(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")

    assert "hunter2" not in repr(document)
    assert document["groups"]["WEB"]["Resources"]["A"]["SecretsLeftOut"] == ["Password"]
    assert document["groups"]["WEB"]["Parameters"] == {"Rack": 7, "Room": "7"}
    for prune in (False, True):
        assert not cluster.call("Configuration", "compare", document, prune)["changed"]


def test_applying_an_export_recreates_deleted_objects(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")
    for name in ("B", "A"):
        cluster.change("Resource", "delete", name, accept=["stops-service"])
    cluster.change("Group", "delete", "WEB")
    cluster.change("Network", "set_properties", "Cluster Network 1", assigned(Description="y"), [])
    cluster.change("ResourceType", "set_properties", "Marker", assigned(LooksAlivePollInterval=77), [])

    apply(cluster, document)

    again = cluster.call("Configuration", "export")
    for resource in document["groups"]["WEB"]["Resources"].values():
        del resource["SecretsLeftOut"]
        # It stays offline because its secret is missing.
        resource["PersistentState"] = 0
    assert again == document


def test_a_partial_document_changes_only_what_it_specifies(cluster: ClusterClient) -> None:
    members = {"b": {"Dependencies": [], "RestartPeriod": None}}
    part = {"groups": {"web": {"FailoverThreshold": 2, "Resources": members}}}
    values = apply(cluster, part)["values"]

    assert [(each["object"], each["name"], each["new"]) for each in values] == [
        ("WEB", "FailoverThreshold", 2),
        ("B", "RestartPeriod", 900_000),
        ("B", "Dependencies", []),
    ]
    assert not apply(cluster, part)["changed"]


def test_prune_deletes_unlisted_objects(cluster: ClusterClient) -> None:
    apply(cluster, {"groups": {"WEB": {"Resources": {"A": {"Parameters": {"Path": "/a"}}}}}}, prune=True)

    groups = cluster.call("Configuration", "export")["groups"]
    assert [*groups] == ["Cluster Group", "WEB"]
    assert [*groups["WEB"]["Resources"]] == ["A"]
    assert groups["WEB"]["Resources"]["A"]["SecretsLeftOut"] == ["Password"]


def test_a_concurrent_change_is_detected(cluster: ClusterClient) -> None:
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
        ({"groups": ["WEB"]}, "must list objects"),
        ({"groups": {"WEB": "x"}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Resources": {"A": 5}}}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Resources": ["A"]}}}, "'NAME: VALUE' lines"),
        ({"groups": {"WEB": {"Colour": "red"}}}, "Colour"),
        ({"groups": {"WEB": {"FailoverThreshold": "no"}}}, "FailoverThreshold"),
        ({"groups": {"WEB": {"FailoverThreshold": {"a": 1}}}}, "a single value is expected"),
        ({"groups": {"WEB": {"PreferredOwners": ["NODE9"]}}}, "NODE9"),
        ({"groups": {"WEB": {"Resources": {"A": {"Type": "IP Address"}}}}}, "is of type Marker"),
        ({"groups": {"WEB": {"Resources": {"C": {}}}}}, "has no Type"),
        ({"nodes": {"NODE9": {}}}, "cannot create one"),
        ({"fence devices": {"F": {}}}, "needs a Node"),
        ({"cluster": {"FailoverThreshold": 1}}, "FailoverThreshold"),
    ],
)
def test_invalid_documents_are_refused(cluster: ClusterClient, document: dict[str, Any], words: str) -> None:
    before = cluster.call("Configuration", "export")
    with pytest.raises(CommandRefused) as refused:
        apply(cluster, document)
    assert words in refused.value.report.message
    assert cluster.call("Configuration", "export") == before


def test_a_preview_has_no_side_effects(place: AdminFixture, cluster: ClusterClient) -> None:
    """Some commands act before they propose anything, such as preparing a disk or a witness."""
    made = len(place.access.executed)
    for change in (
        ["Cluster", "set_quorum", ["quorum disk", 0, 0, "/dev/sdx"], {}],
        ["Cluster", "set_witness", ["/mnt/w"], {}],
    ):
        assert "A preview does not examine" in cluster.call("Configuration", "suppose", [change])["notes"][0]
    assert (made, [], []) == (len(place.access.executed), place.access.witnesses, place.access.switched)


def test_a_change_of_several_steps_is_previewed_as_a_whole(cluster: ClusterClient) -> None:
    """Each step is one log entry, and comparing again finds what is left."""
    document = {"groups": {f"G{number}": {"FailoverThreshold": 2} for number in range(300)}}
    found = cluster.call("Configuration", "compare", document, False)
    assert (2, 300) == (found["steps"], len({each["object"] for each in found["values"]}))

    assert apply(cluster, document)["steps"] == 2
    assert apply(cluster, document)["steps"] == 1
    assert not apply(cluster, document)["changed"]


def test_a_secret_that_is_written_into_the_file_brings_the_resource_online(cluster: ClusterClient) -> None:
    document = cluster.call("Configuration", "export")
    cluster.change("Resource", "delete", "B", accept=["stops-service"])
    document["groups"]["WEB"]["Resources"]["B"]["Parameters"]["Password"] = "hunter3"
    apply(cluster, document)

    assert [each["state"] for each in cluster.call("Resource", "status", "B")] == ["Online"]


def restored(cluster: ClusterClient, cursor: int) -> list[str]:
    """Restore to an event, and return the notes."""
    found = cluster.call("Configuration", "compare", {}, False, cursor)
    if found["changed"]:
        cluster.change("Configuration", "apply", {}, found["digest"], False, cursor)
    return list(found["notes"])


def newest(cluster: ClusterClient) -> int:
    return int(cluster.call("EventStream", "newest", 1)["cursor"])


def test_a_restore_undoes_every_kind_of_change(cluster: ClusterClient) -> None:
    """Values, names, links, creations and deletions are undone, and the restore itself can be undone."""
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


def test_a_deleted_resource_is_restored_without_its_secret(cluster: ClusterClient) -> None:
    then = newest(cluster)
    cluster.change("Resource", "delete", "B", accept=["stops-service"])
    cluster.change("Resource", "create", "B", "Generic Application", "ALL")
    cluster.change("Resource", "delete", "B", accept=["stops-service"])

    note, *_ = restored(cluster, then)
    assert "Password of B" in note
    resource = cluster.call("Configuration", "export")["groups"]["WEB"]["Resources"]["B"]
    assert (resource["Parameters"], resource["Dependencies"]) == ({"Path": "/b"}, ["A"])
    assert resource["PersistentState"] == 0


def test_a_restore_across_a_recreated_and_renamed_group(cluster: ClusterClient) -> None:
    def make() -> None:
        cluster.change("Group", "create", "OLD")
        cluster.change("Resource", "create", "R", "Generic Application", "OLD")

    make()
    then, before = newest(cluster), cluster.call("Configuration", "export")
    cluster.change("Resource", "delete", "R", accept=["stops-service"])
    cluster.change("Group", "delete", "OLD")
    make()
    cluster.change("Group", "set_properties", "OLD", assigned(FailoverThreshold=0), [])
    cluster.change("Group", "rename", "OLD", "OOPS")

    restored(cluster, then)
    assert cluster.call("Configuration", "export") == before


def test_a_restore_across_a_gap_in_the_history_is_refused(place: AdminFixture, cluster: ClusterClient) -> None:
    """A node has such a gap if it was down during a change."""
    then = newest(cluster)
    for threshold in (1, 2, 3):
        cluster.change("Group", "set_properties", "WEB", assigned(FailoverThreshold=threshold), [])
    changed = [entry for entry in place.access._history if entry.cursor > then]
    for missing in changed:
        place.access._history.remove(missing)
        with pytest.raises(CommandRefused, match="lacks some of the later changes"):
            restored(cluster, then)
        place.access._history.append(missing)
        place.access._history.sort(key=lambda each: each.cursor)
    restored(cluster, then)
