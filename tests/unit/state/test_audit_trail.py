"""Audit trail: the author, reason and changed values in events, and their encoding."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.migrations.sentences.secrets import without_quoted_secrets
from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import RequestedBy, Signed
from clussvc.model.facts.changes.objects import GroupRenamed, ValueSet
from clussvc.model.facts.groups.events import GroupMoving
from clussvc.model.facts.groups.reasons import MovedBy
from clussvc.model.facts.texts import facts_of
from clussvc.model.ids import GroupId, NetworkId, NodeId, RequestId
from clussvc.model.records import NOBODY, Author, ValueChange
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration
from clussvc.model.security.redaction import Redactor
from clussvc.model.security.secrets import MASK
from clussvc.model.states import MoveCause
from clussvc.state.apply.entry import Applied, apply
from clussvc.state.audit_trail import value_change
from clussvc.state.secret_events import redacted
from clussvc.state.updates import (
    Batch,
    CreateGroup,
    CreateResource,
    DeleteResource,
    MoveGroup,
    Proposal,
    Rename,
    SetNetworkProperties,
    SetResourceProperties,
    Update,
)
from clussvc.system import codec
from tests.unit.state.world import APP, CREATE_CLUSTER, SQL, World

ALICE = Author(who="alice", place="192.0.2.9", why="CHG-17")
SHOP = TypeDeclaration(
    name="Shop",
    description="",
    private=(
        PropertyInfo(name="Path", kind="S"),
        PropertyInfo(name="Password", kind="S", secret=True),
        PropertyInfo(name="Seat", kind="D", maximum=9_999),
    ),
)


def cluster() -> Config:
    """Return a cluster with a group and a resource that has a secret."""
    world = World().do(replace(CREATE_CLUSTER, types=(SHOP,)))
    world.do(CreateGroup(group=SQL, name="SQL"))
    private = {"Path": "/a", "Password": "hunter1"}
    world.do(CreateResource(resource=APP, name="APP", type="Shop", group=SQL, private=private))
    assert world.config is not None
    return world.config


def asked(config: Config, update: Update, author: Author = ALICE) -> Applied:
    return apply(config, proposal(update, author))


def proposal(update: Update, author: Author = ALICE) -> Proposal:
    return Proposal(request=RequestId("of-alice"), proposer=NodeId(1), at_ms=5, update=update, author=author)


def test_event_has_author_reason_and_values() -> None:
    update = SetResourceProperties(resource=APP, common={"RestartThreshold": 0}, private={"Path": "/b"})
    (record,) = asked(cluster(), update).records

    assert record.author == ALICE
    assert record.because == "alice asked for it: CHG-17"
    assert record.message == (
        "Properties of resource APP were set: RestartThreshold from 3 to 0, Path from '/a' to '/b' (alice: CHG-17)."
    )
    assert record.changes == (
        ValueChange(kind="resource", object="APP", name="RestartThreshold", old=3, new=0),
        ValueChange(kind="resource", object="APP", name="Parameters/Path", old="/a", new="/b"),
    )


def test_secrets_are_masked_and_long_texts_truncated() -> None:
    update = SetResourceProperties(resource=APP, private={"Password": "hunter2", "Path": "x" * 50_000})
    (record,) = asked(cluster(), update).records

    path, password = record.changes
    assert (MASK, MASK, True) == (password.old, password.new, password.partial)
    assert path.partial
    assert len(str(path.new)) < 5_000
    assert "hunter" not in repr(record)


def test_deletion_records_all_former_values() -> None:
    (record,) = asked(cluster(), DeleteResource(resource=APP)).records

    former = {each.name: each.old for each in record.changes}
    assert {"Group": "SQL", "Type": "Shop", "Parameters/Path": "/a"}.items() <= former.items()
    assert {each.new for each in record.changes} == {None}


def test_first_change_of_a_default_network_is_recorded() -> None:
    update = SetNetworkProperties(network=NetworkId("network-1"), common={"Description": "for clients"})
    (record,) = asked(cluster(), update).records

    assert [(each.name, each.old, each.new) for each in record.changes] == [("Description", "", "for clients")]


def test_a_resource_that_sets_its_own_values_has_no_author() -> None:
    update = SetResourceProperties(resource=APP, private={"Path": "/c"}, because="it moved")
    (record,) = asked(cluster(), update, NOBODY).records

    assert record.author == NOBODY
    assert record.because == "it moved"
    assert [each.new for each in record.changes] == ["/c"]


def test_atomic_batch_is_applied_only_if_nothing_is_refused() -> None:
    config = cluster()
    good = Rename(kind="group", id=SQL, name="DB")
    bad = Rename(kind="group", id=GroupId("nothing"), name="X")

    refused = asked(config, Batch(updates=(good, bad), whole=True))
    assert refused.refusal is not None
    assert refused.records == ()
    assert refused.config.groups is config.groups

    # A plain batch keeps the accepted updates.
    assert asked(config, Batch(updates=(good, bad))).config.groups[SQL].name == "DB"


def test_the_author_is_encoded() -> None:
    authored = proposal(Rename(kind="group", id=SQL, name="DB"))

    assert codec.decode_proposal(codec.encode_proposal(authored)) == authored


def test_the_signature_wraps_the_event() -> None:
    (record,) = asked(cluster(), Rename(kind="group", id=SQL, name="DB")).records

    assert record.message == Signed(event=GroupRenamed(old="SQL", new="DB"), who="alice", why="CHG-17")
    assert record.because == RequestedBy(who="alice", why="CHG-17")


def test_an_event_that_names_its_author_is_not_signed_again() -> None:
    move = MoveGroup(group=SQL, to=None, cause=MoveCause.ADMIN, because=MovedBy(who="alice", why="CHG-17"))
    (record,) = asked(cluster(), move).records

    assert isinstance(record.message, GroupMoving)


@pytest.mark.parametrize(("name", "value"), [("Path", "zq"), ("Seat", 4711)])
def test_a_value_that_is_marked_secret_later_leaves_the_fields_too(name, value) -> None:
    (record,) = asked(cluster(), SetResourceProperties(resource=APP, private={name: value})).records
    hidden = redacted(record, Redactor(), frozenset({("resource", "APP", name.casefold())}))

    assert str(value) in repr(facts_of(record))
    assert str(value) not in repr((hidden, facts_of(hidden)))
    assert ValueSet.within(hidden.message).new == MASK


@pytest.mark.parametrize(
    ("update", "secret"),
    [
        (
            SetResourceProperties(resource=APP, private={"Path": "/b"}, expected_private={"Password": "hunter2"}),
            "hunter",
        ),
        (SetResourceProperties(resource=APP, private={"Password": 4711}), "4711"),
        (SetResourceProperties(resource=APP, common={"SecretProperties": ("Seat",)}, private={"Seat": 47110}), "47110"),
    ],
)
def test_a_refusal_quotes_no_secret(update, secret) -> None:
    refusal = asked(cluster(), update).refusal

    assert MASK in refusal.message
    assert secret not in repr(refusal.to_plain())


def test_secret_files_are_compared_by_their_paths() -> None:
    old = ("/etc/a\nhunter1", "/etc/b\nhunter2", "/etc/c\nhunter3")
    new = ("/etc/a\nhunter4", "/etc/b\nhunter2", "/etc/d\nhunter5")
    change = value_change("resource", "APP", "Parameters/SecretConfigFiles", old, new, secret=True, to_show=True)

    assert change.old == MASK
    assert change.new == ("/etc/a changed (secret)", "/etc/c removed (secret)", "/etc/d added (secret)")


def test_the_log_line_of_an_event_can_be_masked_later() -> None:
    (record,) = asked(cluster(), SetResourceProperties(resource=APP, private={"Path": "zq"})).records

    assert "zq" not in without_quoted_secrets(str(record.message), {"path"})
