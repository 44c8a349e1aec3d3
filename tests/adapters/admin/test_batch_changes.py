"""Batches: many changes in one request and one log entry, applied atomically."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.admin.wire import CHANGES_MAX
from clussvc.model.errors import ClusterError
from clussvc.state.updates import Batch
from clussvc.system.codec import PROPOSAL_BYTES_MAX
from tests.adapters.admin.conftest import AdminFixture

Remote = Callable[[Path], ClusterClient]
SCRIPT = {"name": "ScriptFilepath", "text": "/opt/dummy.py", "parts": ["/opt/dummy.py"], "format": None}


def bulk(groups: int, resources: int) -> list[tuple[Any, ...]]:
    """Return changes that create groups, create resources in them, and bring them all online."""
    return [
        *(("Group", "create", f"G{number}") for number in range(groups)),
        *(
            ("Resource", "create", f"R{number}", "Generic Script", f"G{number % groups}", {"private": [SCRIPT]})
            for number in range(resources)
        ),
        *(("Group", "online", f"G{number}") for number in range(groups)),
    ]


def test_a_batch_is_one_log_entry(place: AdminFixture, local: ClusterClient) -> None:
    """Later changes refer to objects that earlier ones create."""
    local.change_many(bulk(groups=20, resources=60))

    config = place.access.config()
    assert 61 == len(config.resources) + len([1 for group in config.groups.values() if group.name == "Cluster Group"])
    assert all(resource.persistent_state for resource in config.resources.values())
    (proposed,) = [update for update, _ in place.access.executed if isinstance(update, Batch)]
    assert 100 == len(proposed.updates)


def test_one_refused_change_refuses_the_batch(place: AdminFixture, local: ClusterClient) -> None:
    """The refusal is that of the single change, with its position in the list, and nothing is proposed."""
    before = place.access.config()
    with pytest.raises(CommandRefused, match="'R1'") as refused:
        local.change_many([*bulk(groups=19, resources=2)[:21], ("Resource", "create", "R1", "Generic Script", "G1")])

    assert "object-exists" == refused.value.report.code
    assert 22 == refused.value.report.fields["position"] and "22" not in str(refused.value)
    assert [] == place.access.executed
    assert before is place.access.config()


def test_a_retried_batch_takes_effect_once(place: AdminFixture, local: ClusterClient) -> None:
    local.change_many(bulk(groups=2, resources=4), request="request-of-a-test")
    before = place.access.config()
    local.change_many(bulk(groups=2, resources=4), request="request-of-a-test")

    assert before is place.access.config()


def test_each_change_needs_its_role(place: AdminFixture, remote: Remote) -> None:
    """An operator can bring many groups online, but cannot create one in a batch."""
    client = remote(place.administrator("operator"))
    client.change_many([("Group", "online", "Cluster Group"), ("Group", "offline", "Cluster Group")])
    with pytest.raises(CommandRefused, match="Cannot create group 'WEB': ") as refused:
        client.change_many([("Group", "online", "Cluster Group"), ("Group", "create", "WEB")])

    assert "access-denied" == refused.value.report.code
    assert 2 == refused.value.report.fields["position"]


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ([], "1 to 500 changes at once, not 0"),
        ([("Group", "online", "Cluster Group")] * (CHANGES_MAX + 1), "not 501"),
        ([("Group", "status")], "there is no change Group.status"),
        ([("Cluster", "change_many", [])], "there is no change Cluster.change_many"),
        ([("Group", "__class__")], "there is no change Group.__class__"),
        ([("Printer", "online", "X")], "there is no change Printer.online"),
        ([("Group", "create", 7)], "argument name"),
        ([("Group", "create")], "missing a required argument"),
    ],
)
def test_queries_unknown_methods_and_bad_arguments_are_refused(
    place: AdminFixture, local: ClusterClient, changes: list[Any], message: str
) -> None:
    with pytest.raises(CommandRefused) as refused:
        local.change_many(changes)

    assert message in refused.value.report.message
    assert [] == place.access.executed


def test_a_batch_too_large_for_a_log_entry_is_refused_before_it_is_proposed(
    place: AdminFixture, local: ClusterClient
) -> None:
    long = "x" * (PROPOSAL_BYTES_MAX // 200)
    batch: list[tuple[Any, ...]] = [("Group", "create", f"G{number}") for number in range(225)]
    batch += [
        (
            "Group",
            "set_properties",
            f"G{n}",
            [{"name": "Description", "text": long, "parts": [long], "format": None}],
            [],
        )
        for n in range(225)
    ]
    with pytest.raises((CommandRefused, ClusterError), match="at most 524288 are allowed"):
        local.change_many(batch)

    assert [] == place.access.executed


DOUBTFUL = ("Group", "set_properties", "Cluster Group", [{"name": "FailbackWindowStart", "text": "3"}], [])


def test_a_batch_has_the_notes_of_its_changes(local: ClusterClient) -> None:
    local.change(*DOUBTFUL)
    (note,) = local.notes
    local.notes.clear()

    local.change_many([DOUBTFUL, ("Group", "create", "WEB")])

    assert "no effect until FailbackWindowEnd is set" in note
    assert [note] == local.notes


def test_a_refused_batch_leaves_no_notes_for_the_next_one(local: ClusterClient) -> None:
    with pytest.raises(CommandRefused):
        local.change_many([DOUBTFUL, ("Group", "delete", "WEB")])
    local.change_many([("Group", "create", "WEB")])

    assert [] == local.notes


def test_an_argument_is_data_even_if_it_looks_like_a_serialized_object(place: AdminFixture) -> None:
    with connect(socket_path=place.socket) as client:
        client.change("Node", "set_attributes", "NODE1", {"__class__": "Pyro5.core.URI"})

    assert {"__class__": "Pyro5.core.URI"} == place.access.config().node_named("NODE1").attributes
