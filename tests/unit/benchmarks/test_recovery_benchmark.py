"""The checks of the PostgreSQL recovery benchmark, which would otherwise be seen only when they pass."""

from benchmarks.support.wal_archive import Archive, needed_files


def test_a_recovery_needs_each_segment_from_the_timeline_that_completed_it():
    """Timeline 2 ends in the segment in which it began, 3 was abandoned, and 4 ends at a segment boundary."""
    history = "1\t0/FFC00100\treason\n\n2\t0/FFC00200\treason\n\n4\t1/400000\treason\n"

    assert list(needed_files("0000000100000000000003FE", "000000050000000100000001", history, 4 << 20)) == [
        *(f"0000000{timeline}.history" for timeline in (2, 3, 4, 5)),
        "0000000100000000000003FE",
        "0000000400000000000003FF",
        "000000040000000100000000",
        "000000050000000100000001",
    ]


def test_partial_and_unfinished_files_do_not_count_as_segments(tmp_path):
    directory = tmp_path / "archive/SQL/15-1/0000000100000000"
    directory.mkdir(parents=True)
    for name in ("1-ab.lz4", "2-ab.lz4.pgbackrest.tmp", "3.partial-ab.lz4"):
        (directory / f"{directory.name}0000000{name}").touch()

    assert Archive(tmp_path).files() == {"000000010000000000000001", "000000010000000000000003.partial"}
