"""What a crash would lose of each kind of data."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.diagnostics.data import locations
from clussvc.diagnostics.data.locations import DataMap
from clussvc.model.facts.replicas.statuses import FileCopy, IsPrimary
from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.objects.resources import Checkpoint
from clussvc.model.resources.clone_state import member_attribute
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from clussvc.model.resources.replicas import ReplicaStatus, WalHistory
from clussvc.model.resources.resource_type import RegisteredType, TypeDeclaration
from clussvc.model.resources.switchover import ReplicaReport, encode_record
from clussvc.model.states import ResourceState
from clussvc.model.user_input import units
from clussvc.state.resources.databases import DATABASE_KIND
from clussvc.state.result import with_node, with_resources
from tests.unit.diagnostics.samples import ISOLATED, report
from tests.unit.groups.samples import NOW_MS, cluster, group, resource

ALL = ("NODE1", "NODE2", "NODE3")
DISK = resource(
    "Disk", "APP", type="Physical Disk", fencing_required="0", private={"Disk": "/dev/sdb", "MountPoint": "/srv/app"}
)
FOLDER = resource("Folder", "APP", type="Generic Script", private={"Folder": "/srv/app/"}, in_step=(1, 2))


def replicated(*more, primary_type="Leadership", nodes=(1, 2, 3), values=None, **fields):
    """Return a service whose primary is on NODE1, with a replica on each of the nodes."""
    replica = resource("Replica", "COPIES", *nodes, type="Generic Script", private={})
    things = [group("COPIES", group_type="parallel"), replica]
    for number in nodes:
        things.append(group(f"COPIES#{number}", number, instance_of="COPIES", instance=number))
        name = f"Replica#{number}"
        things.append(replace(replica, id=name, name=name, group=f"COPIES#{number}", instance_of="Replica"))
    private = {"Of": "Replica", **(values or {})}
    primary = resource("Primary", "DB", type=primary_type, private=private, **{"in_step": nodes, **fields})
    return cluster(group("DB", 1), primary, *things, *more)


def changed(config, name, **fields):
    return with_resources(config, [replace(config.resources[name], **fields)])


def only(config, name="DB", **options):
    (location,) = DataMap(config, **options).used_by(config.groups[name])
    return location


def verdict(config, name="DB", **options):
    location = only(config, name, **options)
    return location.loss.value, location.nodes


def writing(*directories, **fields):
    note = WritesLocally(node="NODE1", directories=directories)
    return resource("Server", "APP", warnings={LOCAL_WRITES: note}, **fields)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, ("nothing", ALL)),
        ({"in_step": (1, 3)}, ("nothing", ("NODE1", "NODE3"))),
        ({"in_step": (1,)}, ("no-other-copy", ("NODE1",))),
        ({"in_step": (1,), "values": {"Strict": 1}}, ("no-other-copy", ("NODE1",))),
        ({"in_step": ()}, ("unknown", ALL)),
        ({"values": {"Asynchronous": 1}}, ("latest-writes", ALL)),
        ({"history": WalHistory(read_quorum=2)}, ("nothing", ALL)),
        ({"history": WalHistory(read_quorum=2), "in_step": (1, 2)}, ("no-other-copy", ALL[:2])),
        ({"warnings": {"durability:fsync": "fsync is off"}}, ("unknown", ALL)),
        ({"state": ResourceState.OFFLINE}, ("nothing", ALL)),
    ],
)
def test_a_database(options, expected):
    assert expected == verdict(replicated(**options))


def test_a_primary_that_has_not_applied_the_synchronous_mode_yet():
    status = ReplicaStatus(node="NODE1", fitness=0, words=IsPrimary(asynchronous=True))
    assert "latest-writes" == verdict(replicated(standings=(status,)))[0]


def test_the_lag_of_an_asynchronous_database_is_that_of_its_best_replica():
    offsets = {"NODE1": 9_000, "NODE2": 1_000, "NODE3": 8_900}
    standings = tuple(ReplicaStatus(node=node, fitness=offset, until_ms=1) for node, offset in offsets.items())
    config = replicated(values={"Asynchronous": 1}, standings=standings)
    assert f"lag {units.rounded(100, 'B')})" in only(config).effect


def test_a_replica_counts_only_while_it_could_take_over():
    config = replicated(in_step=(1, 2))
    node = config.nodes[2]
    restarted = {member_attribute("Primary"): encode_record(ReplicaReport(unproven="start"))}
    for weakened in (
        changed(config, "Replica#2", state=ResourceState.FAILED),
        changed(config, "Replica#2", state=ResourceState.UNKNOWN),
        with_node(config, replace(node, up=False)),
        with_node(config, replace(node, transient_attributes=restarted)),
    ):
        assert ("no-other-copy", ("NODE1",)) == verdict(weakened)


def test_the_warning_of_a_replica_withdraws_the_promise():
    config = changed(replicated(), "Replica#2", warnings={"durability:fsync": "fsync is off"})
    assert "unknown" == verdict(config)[0]


def test_nodes_that_fail_together():
    config = replicated(in_step=(1, 2))
    assert "nothing" == verdict(config, failed={1, 3})[0]
    assert "no-other-copy" == verdict(config, failed={1, 2})[0]


def test_a_node_without_quorum_knows_nothing():
    assert "unknown" == report(cluster(group("APP", 1), DISK), ISOLATED)["groups"][0]["crash_loss"]["loss"]


def test_an_application_and_the_replicas_show_the_database():
    config = replicated(group("APP", 2, firm_dependencies=("DB",)), resource("Server", "APP"))
    assert only(config) == only(config, "APP") == only(config, "COPIES")


@pytest.mark.parametrize(("server", "expected"), [("DB", ("nothing", ALL)), ("GONE", ("unknown", ()))])
def test_a_declared_database(server, expected):
    declaration = TypeDeclaration(name="Some Database", description="", stands_for=DATABASE_KIND)
    database = resource("Data", "APP", type=declaration.name, private={"Name": "gitea", "Server": server})
    config = replicated(group("APP", 2, soft_dependencies=(server,)), database)
    config = replace(config, types={**config.types, "some database": RegisteredType(declaration=declaration)})

    assert ("gitea", expected) == (only(config, "APP").place, verdict(config, "APP"))


def test_a_mirrored_disk():
    config = replicated(primary_type="Mirrored Disk", nodes=(1, 2), values={"MountPoint": "/srv/git"})
    assert ("mirrored-disk", "/srv/git") == (only(config).kind.value, only(config).place)
    assert ("nothing", ALL[:2]) == verdict(config)
    assert ("no-other-copy", ALL[:1]) == verdict(changed(config, "Primary", in_step=(1,)))


@pytest.mark.parametrize(
    ("member", "kind", "expected"),
    [
        (DISK, "shared-disk", ("nothing", ALL)),
        (replace(DISK, possible_owners=(1,)), "shared-disk", ("no-other-copy", ALL[:1])),
        (FOLDER, "synced-folder", ("latest-writes", ALL[:2])),
        (replace(FOLDER, in_step=(1,)), "synced-folder", ("no-other-copy", ALL[:1])),
        (replace(DISK, type="Generic Service", private={"ServiceName": "srv.mount"}), "file-system", ("unknown", ())),
        (replace(DISK, type="File Share", private={"Path": "/srv/x"}), "unmanaged-path", ("unknown", ())),
        (resource("S", "APP", warnings={"move-loses-data:x": "unsaved"}), "unsaved-data", ("latest-writes", ALL[:1])),
        (writing("/var/lib/app"), "local-files", ("everything", ALL[:1])),
        (writing("/var/lib/app", local_directories=("/var/lib",)), "local-files", ("accepted", ALL[:1])),
    ],
)
def test_other_kinds(member, kind, expected):
    config = cluster(group("APP", 1), member)
    assert (kind, expected) == (only(config, "APP").kind.value, verdict(config, "APP"))


def test_a_server_that_does_not_sync_loses_data_on_a_shared_disk():
    server = resource("Server", "APP", warnings={"durability:appendfsync": "appendfsync is no"})
    assert "unknown" == verdict(cluster(group("APP", 1), DISK, server), "APP")[0]


def test_a_synced_folder_has_the_time_of_its_copy():
    status = ReplicaStatus(node="NODE2", fitness=0, words=FileCopy(copied_ms=NOW_MS))
    assert "2026-01-01 12:00:00" in only(cluster(group("APP", 1), replace(FOLDER, standings=(status,))), "APP").effect


@pytest.mark.parametrize(
    ("content", "warnings", "expected"),
    [("eA==", {}, "latest-writes"), ("", {}, "unknown"), ("eA==", {"Server:1": "too large"}, "no-other-copy")],
)
def test_a_checkpoint(content, warnings, expected):
    checkpoint = Checkpoint(id="Server:1", resource="Server", path="/etc/app", content=content)
    config = cluster(group("APP", 1), resource("Server", "APP", warnings=warnings))
    assert expected == verdict(replace(config, checkpoints={checkpoint.id: checkpoint}), "APP")[0]


@pytest.mark.parametrize(
    ("members", "is_problem"),
    [
        ([writing("/srv/app/db")], True),
        ([writing("/srv/app/db"), DISK], False),
        ([writing("/srv/app/db"), FOLDER], False),
        ([writing("/srv/app/db", "/srv/application"), FOLDER], True),
        ([writing("/srv/app/db", local_directories=("/srv/app/",))], False),
        ([writing("/srv/app/db", local_directories=("/",))], False),
        ([writing("/srv/app/db", possible_owners=(1,))], False),
    ],
)
def test_local_files_are_a_problem_unless_they_move_or_are_accepted(members, is_problem):
    problems = report(cluster(group("APP", 1), *members))["problems"]
    assert ["local-data"] * is_problem == [problem["code"] for problem in problems]


def test_status_examines_a_database_once_for_all_its_users(monkeypatch):
    calls = []
    original = locations.replication_of
    monkeypatch.setattr(locations, "replication_of", lambda *arguments: calls.append(1) or original(*arguments))
    users = [group(f"G{number}", 2, firm_dependencies=("DB",)) for number in range(20)]

    rows = report(replicated(*users))["groups"]

    assert 21 == sum(row.get("crash_loss") == {"loss": "nothing", "kinds": ["database"]} for row in rows)
    assert 1 == len(calls)
