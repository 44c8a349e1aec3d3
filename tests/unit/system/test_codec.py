"""Tests of the codec: values round-trip exactly, and any other input raises only ClusterError."""

from __future__ import annotations

import json
import tracemalloc
from dataclasses import dataclass, fields
from functools import partial
from types import ModuleType
from typing import Any, get_args

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import ClusterId, GroupId, NodeId, RequestId
from clussvc.model.monitor_messages import (
    LeaseExtended,
    MonitorCommand,
    MonitorReport,
    PropertyValue,
    TakeOffline,
    TerminateEverything,
)
from clussvc.model.objects.nodes import Node
from clussvc.model.records import Author, HistoryEntry, Record
from clussvc.model.tags import tagged
from clussvc.state import updates
from clussvc.state.updates import (
    Batch,
    CreateGroup,
    DeleteGroup,
    ExpectValue,
    Proposal,
    SetGroupProperties,
    Update,
)
from clussvc.system import codec
from tests.adapters.consensus.database.values import configs

st.register_type_strategy(int, st.integers(-(2**63) + 1, 2**63 - 1))
st.register_type_strategy(str, st.text(st.characters(codec="utf-8"), max_size=8))
NUMBERS = st.integers(-(2**63) + 1, 2**63 - 1)
TEXTS = st.text(st.characters(codec="utf-8"), max_size=8)


def whole(cls: type[Any]) -> st.SearchStrategy[Any]:
    """Return a strategy that draws every field of a dataclass, including those with defaults."""
    return st.builds(cls, **{each.name: ... for each in fields(cls)})


SIMPLE_UPDATES = [cls for cls in get_args(Update) if cls is not Batch]
simple_updates = st.one_of([whole(cls) for cls in SIMPLE_UPDATES])
all_updates = st.recursive(
    simple_updates,
    lambda inner: st.builds(Batch, updates=st.lists(inner, max_size=3).map(tuple), whole=st.booleans()),
    max_leaves=4,
)
proposals = st.builds(
    Proposal,
    request=TEXTS.map(RequestId),
    proposer=st.integers(1, 64).map(NodeId),
    at_ms=NUMBERS,
    update=all_updates,
    author=whole(Author),
)


def batch_depth(update: Update) -> int:
    return 1 + max(map(batch_depth, update.updates), default=0) if isinstance(update, Batch) else 0


def a_proposal(update: Update) -> Proposal:
    return Proposal(request=RequestId("r"), proposer=NodeId(1), at_ms=7, update=update)


def decoding_fails(data: bytes) -> ClusterError:
    with pytest.raises(ClusterError) as caught:
        codec.decode_proposal(data)
    assert caught.value.remote
    return caught.value


# --- round trips ------------------------------------------------------------------------------------------------------


@given(proposals.filter(lambda each: batch_depth(each.update) <= codec.BATCH_DEPTH_MAX))
@settings(max_examples=50, deadline=None)
def test_proposal_round_trip(proposal: Proposal) -> None:
    data = codec.encode_proposal(proposal)
    again = codec.decode_proposal(data)
    assert again == proposal
    assert type(again.update) is type(proposal.update)
    assert codec.encode_proposal(again) == data


@pytest.mark.parametrize("cls", SIMPLE_UPDATES, ids=lambda cls: cls.__name__)
def test_every_update_type_round_trips(cls: type[Any]) -> None:
    @given(whole(cls))
    @settings(max_examples=5, deadline=None)
    def check(update: Update) -> None:
        assert codec.decode_proposal(codec.encode_proposal(a_proposal(update))) == a_proposal(update)

    check()


def test_no_update_is_missing_from_the_union() -> None:
    """An update class that is not in the union could never be proposed."""
    modules = [updates, *(each for each in vars(updates).values() if isinstance(each, ModuleType))]
    classes = (each for module in modules for each in vars(module).values() if isinstance(each, type))
    own = {cls for cls in classes if cls.__module__.startswith(updates.__name__)}
    assert own - set(get_args(Update)) == {
        updates.GroupRun,
        updates.ServingGap,
        updates.Proposal,
        updates.ResourceFailure,
        updates.ResourceStatus,
        updates.EndedSuspension,
        updates.suspension.Overlap,
    }


@given(configs())
@settings(max_examples=50, deadline=None)
def test_configuration_round_trip(config: Config) -> None:
    data = codec.encode_config(config)
    again = codec.decode_config(data)
    assert again == config
    assert list(again.recent) == list(config.recent)
    assert list(again.resources) == list(config.resources)
    assert codec.encode_config(again) == data
    assert codec.config_digest(again) == codec.config_digest(config)


def test_the_order_of_remembered_requests_is_part_of_the_value() -> None:
    first = Config(cluster=ClusterId("c"), name="c", recent={RequestId("a"): None, RequestId("b"): None})
    second = Config(cluster=ClusterId("c"), name="c", recent={RequestId("b"): None, RequestId("a"): None})
    assert codec.encode_config(first) != codec.encode_config(second)


def test_multi_strings_stay_tuples_and_numbers_stay_numbers() -> None:
    update = SetGroupProperties(group=GroupId("g"), private={"m": ("a", "b"), "n": 1, "s": "1", "gone": None, "e": ()})
    again = codec.decode_proposal(codec.encode_proposal(a_proposal(update))).update
    assert isinstance(again, SetGroupProperties)
    assert [type(each) for each in again.private.values()] == [tuple, int, str, type(None), tuple]


@given(st.one_of([whole(cls) for cls in (*get_args(MonitorCommand), *get_args(MonitorReport))]))
@settings(max_examples=50, deadline=None)
def test_monitor_messages_round_trip(value: Any) -> None:
    assert codec.decode_one_of(MonitorCommand | MonitorReport, codec.encode_value(value)) == value
    assert codec.decode_value(type(value), codec.encode_value(value)) == value
    json.dumps(codec.to_plain(value))
    assert codec.from_plain(type(value), codec.to_plain(value)) == value


def test_a_class_is_encoded_by_its_tag_and_not_by_its_name() -> None:
    @tagged("Greeting")
    @dataclass(frozen=True)
    class Before:
        text: str

    @tagged("Greeting")
    @dataclass(frozen=True)
    class Renamed:
        text: str

    assert codec.decode_value(Renamed, codec.encode_value(Before("hello"))) == Renamed("hello")


def test_history_entry_round_trip() -> None:
    record = Record(name="group.moved", message="Group g moved.", kind="group", object="g", because="ordered")
    entry = HistoryEntry(cursor=12_001, at_ms=1, record=record)
    assert codec.decode_value(HistoryEntry, codec.encode_value(entry)) == entry


def test_configuration_round_trips_through_json() -> None:
    config = Config(
        cluster=ClusterId("c"),
        name="c",
        nodes={NodeId(7): Node(id=NodeId(7), name="n7", addresses=("10.0.0.7",), port=1, private={"p": ("x",)})},
    )
    assert codec.from_plain(Config, json.loads(json.dumps(codec.to_plain(config)))) == config


# --- invalid input ----------------------------------------------------------------------------------------------------


@given(st.binary(max_size=300))
@settings(max_examples=50, deadline=None)
def test_random_bytes_are_refused(data: bytes) -> None:
    for decode in (codec.decode_proposal, codec.decode_config, partial(codec.decode_value, HistoryEntry)):
        for form in (data, bytes([codec.FORMAT_VERSION]) + data):
            caught = None
            try:
                decode(form)
            except ClusterError as error:
                caught = error
            assert caught is None or (caught.remote and caught.message)


@given(proposals.filter(lambda each: batch_depth(each.update) <= codec.BATCH_DEPTH_MAX), st.data())
@settings(max_examples=50, deadline=None)
def test_a_corrupted_proposal_is_refused_or_decodes_consistently(proposal: Proposal, data: st.DataObject) -> None:
    good = bytearray(codec.encode_proposal(proposal))
    for _ in range(data.draw(st.integers(1, 3))):
        place = data.draw(st.integers(0, len(good) - 1))
        good[place] ^= data.draw(st.integers(1, 255))
    try:
        other = codec.decode_proposal(bytes(good))
    except ClusterError:
        return
    assert codec.decode_proposal(codec.encode_proposal(other)) == other


@given(proposals.filter(lambda each: batch_depth(each.update) <= codec.BATCH_DEPTH_MAX))
@settings(max_examples=30, deadline=None)
def test_every_truncation_is_detected(proposal: Proposal) -> None:
    data = codec.encode_proposal(proposal)
    for length in range(len(data)):
        assert decoding_fails(data[:length]).code in ("malformed-proposal", "unknown-form")


def test_trailing_bytes_are_refused() -> None:
    data = codec.encode_proposal(a_proposal(DeleteGroup(group=GroupId("g"))))
    assert decoding_fails(data + b"\x00").code == "malformed-proposal"


def test_an_unknown_format_version_is_refused_with_a_remedy() -> None:
    data = codec.encode_proposal(a_proposal(DeleteGroup(group=GroupId("g"))))
    error = decoding_fails(bytes([codec.PROPOSAL_VERSION_MAX + 1]) + data[1:])
    assert error.code == "unknown-form"
    assert "newest release" in error.message


EXPECTING = SetGroupProperties(group=GroupId("g"), private={"p": "new"}, expected_private={"p": None})


def test_an_update_without_new_fields_is_written_and_read_as_stored_journals_have_it() -> None:
    update = SetGroupProperties(group=GroupId("g"), common={"Description": "d"}, private={"p": 1})
    old = b"\x01\x95\xa1r\x01\x07\xb2SetGroupProperties"
    old += b"\x83\xa5group\xa1g\xa6common\x81\xabDescription\xa1d\xa7private\x81\xa1p\x01"
    assert b"\x10" + old[1:] == codec.encode_proposal(a_proposal(update))
    for version in range(1, codec.PROPOSAL_VERSION_MAX + 1):
        assert a_proposal(update) == codec.decode_proposal(bytes([version]) + old[1:])


PRECONDITION = ExpectValue(kind="cluster", subject="", name="Description", digest="")


@pytest.mark.parametrize(
    "update", [PRECONDITION, Batch(updates=(Batch(updates=(PRECONDITION,)),))], ids=["alone", "in batches"]
)
def test_a_precondition_is_never_skipped_by_a_release_that_does_not_know_it(update: Update) -> None:
    """The proposal uses a newer format version, and is refused if it claims the older one."""
    data = codec.encode_proposal(a_proposal(update))
    assert 17 == data[0]
    assert a_proposal(update) == codec.decode_proposal(data)
    assert "format version 16 does not have" in decoding_fails(b"\x10" + data[1:]).message


def test_an_unknown_update_is_refused_by_name() -> None:
    data = codec.encode_proposal(a_proposal(DeleteGroup(group=GroupId("g"))))
    assert "DeleteGroop" in decoding_fails(data.replace(b"DeleteGroup", b"DeleteGroop")).message


def test_a_wrong_type_is_refused() -> None:
    data = codec.encode_proposal(a_proposal(CreateGroup(group=GroupId("g"), name="g")))
    wrong = data.replace(b"\xa4name\xa1g", b"\xa4name\x05")
    assert wrong != data
    assert decoding_fails(wrong).code == "malformed-proposal"


def test_another_class_is_refused() -> None:
    data = codec.encode_value(TerminateEverything(ticket=1, why="x"))
    with pytest.raises(ClusterError, match="TerminateEverything"):
        codec.decode_value(LeaseExtended, data)
    with pytest.raises(ClusterError, match="TerminateEverything"):
        codec.decode_one_of(LeaseExtended | TakeOffline, data)


def test_batch_nesting_is_limited_when_encoding_and_decoding() -> None:
    update: Update = DeleteGroup(group=GroupId("g"))
    for _ in range(codec.BATCH_DEPTH_MAX):
        update = Batch(updates=(update,))
    data = codec.encode_proposal(a_proposal(update))
    assert codec.decode_proposal(data) == a_proposal(update)
    with pytest.raises(ClusterError, match="nested"):
        codec.encode_proposal(a_proposal(Batch(updates=(update,))))
    inner = b"\x91\x92\xa5Batch"
    head = data[: data.index(inner)]
    assert "nested" in decoding_fails(head + inner * 50 + b"\x90").message


@pytest.mark.parametrize("nest", [b"\x91", b"\x81\xa1x", b"\x92\xa5Batch\x91"])
def test_endless_nesting_is_refused(nest: bytes) -> None:
    head = b"\x01\x95\xa1r\x01\x07\xb2SetGroupProperties"
    assert decoding_fails(head + nest * 20_000).code == "malformed-proposal"


@pytest.mark.parametrize("header", [b"\xdd\xff\xff\xff\xff", b"\xdf\xff\xff\xff\xff", b"\xdb\xff\xff\xff\xff"])
@pytest.mark.parametrize("filler", [b"", b"\xc0" * 10_000, b"\xa0" * 10_000])
def test_a_declared_length_allocates_no_memory(header: bytes, filler: bytes) -> None:
    tracemalloc.start()
    try:
        for tag in (b"\xa5Batch", b"\xb2SetGroupProperties"):
            decoding_fails(b"\x01\x95\xa1r\x01\x07" + tag + header + filler)
        with pytest.raises(ClusterError):
            codec.decode_config(b"\x01" + header + filler)
        assert tracemalloc.get_traced_memory()[1] < 8_000_000
    finally:
        tracemalloc.stop()


def test_sizes_are_limited_when_encoding_and_decoding() -> None:
    value = "x" * codec.PROPOSAL_BYTES_MAX
    with pytest.raises(ClusterError, match="at most") as caught:
        codec.encode_proposal(a_proposal(SetGroupProperties(group=GroupId("g"), private={"p": value})))
    assert caught.value.code == "too-large" and not caught.value.remote
    assert "at most" in decoding_fails(b"\x01" + b"\xc0" * codec.PROPOSAL_BYTES_MAX).message
    with pytest.raises(ClusterError, match="at most 10 "):
        codec.decode_value(LeaseExtended, codec.encode_value(LeaseExtended(until_ms=5)), 10)


@pytest.mark.parametrize("value", [2**63, 2**80, -(2**63), "\ud800", ("ok", "\udfff")])
def test_unencodable_values_are_refused_before_they_are_proposed(value: PropertyValue) -> None:
    with pytest.raises(ClusterError) as caught:
        codec.encode_proposal(a_proposal(SetGroupProperties(group=GroupId("g"), private={"p": value})))
    assert caught.value.code == "not-encodable"


def test_an_integer_too_large_for_the_database_is_refused_when_decoding() -> None:
    data = codec.encode_proposal(a_proposal(SetGroupProperties(group=GroupId("g"), private={"p": 2**63 - 1})))
    wrong = data.replace(b"\xcf\x7f" + b"\xff" * 7, b"\xcf" + b"\xff" * 8)
    assert wrong != data
    assert "63 bits" in decoding_fails(wrong).message
