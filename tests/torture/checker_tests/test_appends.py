"""The append checker finds lost, duplicate and phantom entries, and allows unknown ones to be present or absent."""

from __future__ import annotations

from tests.torture.appends import AppendVerdict, check_appends
from tests.torture.history import Kind, Operation, Outcome


def append(entry: str, outcome: Outcome = Outcome.ACKNOWLEDGED) -> Operation:
    return Operation(
        number=0, client=0, kind=Kind.APPEND, key="l", outcome=outcome, begun_ns=0, ended_ns=1, value="", entry=entry
    )


def test_acknowledged_entries_that_appear_once_pass() -> None:
    operations = [append("a"), append("b"), append("c", Outcome.UNKNOWN), append("d", Outcome.UNKNOWN)]
    operations += [append("e", Outcome.DIFFERENT), append("f", Outcome.FAILED)]
    found = check_appends(operations, {"l/1": "a c", "l/2": "b", "l/3": None})
    assert AppendVerdict(acknowledged=2, lost=(), twice=(), phantoms=()) == found
    assert found.good


def test_a_lost_entry_is_found() -> None:
    found = check_appends([append("a"), append("b")], {"l/1": "b"})
    assert ("a",) == found.lost
    assert not found.good


def test_duplicate_entry_is_found() -> None:
    """The duplicate may be in one list or in two, and its outcome may be unknown."""
    operations = [append("a"), append("b"), append("c", Outcome.UNKNOWN)]
    found = check_appends(operations, {"l/1": "a b a", "l/2": "c", "l/3": "c"})
    assert ({"a", "c"}, ()) == (set(found.twice), found.lost)
    assert not found.good


def test_phantom_entry_is_found() -> None:
    """A phantom entry was refused, failed, or was never sent."""
    operations = [append("a", Outcome.DIFFERENT), append("b", Outcome.FAILED)]
    found = check_appends(operations, {"l/1": "a b z"})
    assert {"a", "b", "z"} == set(found.phantoms)
    assert not found.good
