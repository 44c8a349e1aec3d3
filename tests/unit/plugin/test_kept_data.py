"""The bound on kept data."""

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.volumes.data_volume import kept_data_problem
from clussvc.plugin.replication.kept_data import (
    RESERVE_BYTES,
    KeptData,
    is_expendable,
    kept_path,
    list_kept,
    make_room,
    new_label,
)
from clussvc.system.guarded import GuardedPath

MIB = 1 << 20
PROTECTED = "diverged-20250101T000000"
OLD, NEWER, NEWEST = (
    "uncertain-20260101T000000.expendable",
    "diverged-20260102T000000.expendable",
    "diverged-20260102T000000-2.expendable",
)


@pytest.fixture
def data(tmp_path, monkeypatch):
    """A data directory with four kept sets of 1 MiB, on a disk with 1 MiB beyond the reserve."""
    monkeypatch.setattr(GuardedPath, "free_bytes", lambda _: RESERVE_BYTES + MIB)
    for label in (PROTECTED, OLD, NEWER, NEWEST):
        kept_path(tmp_path / "data", label).mkdir()
        (kept_path(tmp_path / "data", label) / "file").write_bytes(b"x" * MIB)
    return tmp_path / "data"


def test_only_the_newest_expendable_sets_stay(data):
    assert [OLD] == make_room(data)
    assert {PROTECTED, NEWER, NEWEST} == {kept.label for kept in list_kept(data)}


def test_expendable_sets_yield_to_a_copy(data):
    assert [OLD, NEWER] == make_room(data, 3 * MIB)


def test_a_copy_that_cannot_fit_is_refused_and_deletes_nothing(data):
    with pytest.raises(ClusterError) as refusal:
        make_room(data, 5 * MIB)

    assert "disk-full" == refusal.value.code
    assert 4 == len(list_kept(data))


def test_data_are_expendable_only_on_request(tmp_path):
    assert not is_expendable(new_label(tmp_path / "data", "diverged"))
    assert is_expendable(new_label(tmp_path / "data", "diverged", expendable=True))


@pytest.mark.parametrize(
    ("label", "is_reported"),
    [
        ("diverged-20270101T000000", True),
        ("transactions-20270101T000000", True),
        ("transactions-20270101T000000.expendable", False),
        ("before-restore", False),
    ],
)
def test_a_single_small_set_is_a_problem_only_if_the_primary_lacks_its_commits(label, is_reported):
    kept = KeptData(label=label, path="", size_bytes=1)
    assert is_reported == bool(kept_data_problem([kept], free_bytes=100))
