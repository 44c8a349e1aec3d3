"""The sentences of release 0.5.0 about groups and changes, as that release wrote them."""

from __future__ import annotations

import pytest

from clussvc.migrations.sentences.secrets import read_masked_event
from clussvc.migrations.sentences.translation import read_event, read_text, write_text
from clussvc.model.facts.changes.audit import Signed, undone_change
from clussvc.model.facts.changes.objects import GroupRenamed, NodeMaintenanceSet
from clussvc.model.facts.changes.resources import (
    ResourceCreated,
    ResourceDeleted,
    ResourcesMoved,
    ResourceWantedOffline,
)
from clussvc.model.facts.groups.candidates import CandidateLostNetwork
from clussvc.model.facts.groups.constraints import ConditionUnmet, ProviderPartlyOffline, ProviderUnavailable
from clussvc.model.facts.groups.events import FailoverWanted, GroupCreated, GroupMoved, GroupMoving, GroupWantedOnline
from clussvc.model.facts.groups.reasons import (
    BecomingParallel,
    ClusterIsNew,
    Explained,
    FailingBack,
    GroupIsNew,
    InstanceIsNew,
    InstancesReduced,
    IsParallel,
    MoveCancelled,
    MovedBy,
    OwnerRuledOut,
    OwnerWentDown,
    PreferredSiteChanged,
    QuorumNeedChanged,
    StartedOn,
)
from clussvc.model.facts.texts import facts_of
from clussvc.model.records import Author, Record

ALICE = Author(who="alice", why="CHG-17")


@pytest.mark.parametrize(
    ("text", "fact"),
    [
        ("the cluster was created", ClusterIsNew()),
        ("the group was created", GroupIsNew()),
        ("the group was created on N1", GroupIsNew(node="N1")),
        ("the instance was added", InstanceIsNew()),
        ("My Web is becoming a parallel group", BecomingParallel(group="My Web")),
        ("it is a parallel group", IsParallel()),
        ("WEB was reduced to 0 instances", InstancesReduced(group="WEB", instances=0)),
        ("WEB was reduced to 1 instances", InstancesReduced(group="WEB", instances=1)),
        ("WEB now needs quorum", QuorumNeedChanged(group="WEB", needs_quorum=True)),
        ("WEB no longer needs quorum", QuorumNeedChanged(group="WEB", needs_quorum=False)),
        ("an administrator started it on N1", StartedOn(node="N1")),
        ("resource APP#2 may no longer run on N1", OwnerRuledOut(resource="APP#2", node="N1")),
        ("its preferred site is now east", PreferredSiteChanged(site="east")),
        ("its move was cancelled, because x; y", MoveCancelled(because="x; y")),
        ("it depends on DB, which has lost its node", ProviderUnavailable(provider="DB", state="lost-node")),
        ("it depends on DB, which is moving", ProviderUnavailable(provider="DB", state="leaving")),
        ("it depends on DB, which does not run on N1", ProviderUnavailable(provider="DB", state="absent", node="N1")),
        ("it depends on DB, whose resource IP is set to offline", ProviderPartlyOffline(provider="DB", resource="IP")),
        (
            "N1 does not meet the condition a>0 (a is not set)",
            ConditionUnmet(node="N1", condition="a>0", attribute="a"),
        ),
        (
            "N1 does not meet the condition a>0 (a is 0)",
            ConditionUnmet(node="N1", condition="a>0", attribute="a", value="0"),
        ),
        ("alice moved it", MovedBy(who="alice")),
        ("alice moved it (disk; fan)", MovedBy(who="alice", why="disk; fan")),
        ("failback: a; b", FailingBack(because="a; b")),
        ("N1 has lost Public (no carrier)", CandidateLostNetwork(node="N1", network="Public", because="no carrier")),
        ("N1 went down; a; b", Explained(clauses=(OwnerWentDown(node="N1"), "a; b"))),
    ],
)
def test_a_reason_is_read_and_written(text, fact):
    assert write_text(fact) == text
    assert read_text(text, "Move.because") == fact.with_text(text)


def stored(name, subject, message, **fields):
    return Record(name=name, message=message, kind=name.partition(".")[0], object=subject, **fields)


@pytest.mark.parametrize(
    ("name", "subject", "message", "fact"),
    [
        (
            "group.moved",
            "A B",
            "Group A B moved from N1 to N2: x.",
            GroupMoved(group="A B", source="N1", target="N2", because="x"),
        ),
        (
            "group.moving",
            "A",
            "Group A is moving from N1 to the best possible node: x.",
            GroupMoving(group="A", source="N1", because="x"),
        ),
        (
            "group.wanted_online",
            "A",
            "Group A was requested to come online on N1.",
            GroupWantedOnline(group="A", node="N1"),
        ),
        (
            "group.wanted_online",
            "A",
            "Group A was requested to come online on 3 nodes, except for #2.",
            GroupWantedOnline(group="A", instances=3, excepted=("A#2",)),
        ),
        (
            "group.failover_wanted",
            "A",
            "Group A requests a failover from N1: resource R: x: y.",
            FailoverWanted(group="A", node="N1", resource="R"),
        ),
        ("group.renamed", "B", "The group A was renamed to B.", GroupRenamed(old="A", new="B")),
        (
            "node.hold",
            "N1",
            "The node N1 is no longer in maintenance mode.",
            NodeMaintenanceSet(object="N1", has_ended=True),
        ),
        (
            "resource.created",
            "R",
            "Resource R of type IP Address was created in group A.",
            ResourceCreated(resource="R", type="IP Address", group="A"),
        ),
        ("resource.deleted", "R", "Resource R was deleted from group A.", ResourceDeleted(resource="R", group="A")),
        (
            "resource.moved",
            "R",
            "Moved from group A to group B: R, S.",
            ResourcesMoved(resources=("R", "S"), source="A", target="B"),
        ),
        (
            "resource.wanted_offline",
            "R",
            "Resource R was requested to go offline, with its dependents (S, T).",
            ResourceWantedOffline(resource="R", dependents=("S", "T")),
        ),
    ],
)
def test_an_event_is_read_with_and_without_a_signature(name, subject, message, fact):
    signed = f"{message[:-1]} (alice: CHG-17)."
    read = read_event(stored(name, subject, signed, node="N1", author=ALICE))

    assert read_event(stored(name, subject, message, node="N1")).message == fact.with_text(message)
    assert read.message == Signed(event=fact.with_text(message), who="alice", why="CHG-17").with_text(signed)


def test_an_undo_is_recognised_by_its_cause():
    message = "Group A was created (alice undid change 7000: CHG-17)."
    read = read_event(stored("group.created", "A", message, because="undo of change 7000", author=ALICE))

    assert (undone_change(read), read.message.undone) == (7000, 7000)
    assert GroupCreated.occurs_in(read.message)


@pytest.mark.parametrize("convert", [lambda record: record, read_event], ids=["as stored", "converted"])
def test_a_stored_secret_is_masked(convert):
    message = "Properties of resource R were set: Password from 'a' to 'hunter' (alice: CHG-17)."
    read = read_masked_event(convert(stored("resource.properties", "R", message, author=ALICE)))

    assert "hunter" not in repr((read.message, facts_of(read)))
