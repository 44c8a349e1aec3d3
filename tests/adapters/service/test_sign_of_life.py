"""The last sign of life, written by the health probe and read by the next service process."""

import errno
import os
from types import SimpleNamespace

import pytest

from clussvc.model.facts.nodes.outages import PowerLoss, ServiceExit, WatchdogReset
from clussvc.model.facts.nodes.phases import ResourcesLeft
from clussvc.model.facts.nodes.releasing import VotesMissing
from clussvc.model.outages.node import OpenOutage
from clussvc.monitor.failsafe import fence_record
from clussvc.service.workers.health_probe import MEMBER_BYTES, try_to_write
from clussvc.service.workers.sign_of_life import SignOfLife, earlier_outage


def clock(wall_s):
    return SimpleNamespace(now_ms=lambda: 1_000, wall_ms=lambda: 1_000 * wall_s)


def write(directory, wall_s, outage=None, fence=""):
    sign = SignOfLife(clock(wall_s), 3, lambda: outage, lambda: True)
    sign.self_fence_reason = fence
    assert not try_to_write(directory, MEMBER_BYTES, sign.compose())


def read(directory, wall_s=160, machine_up_ms=9_000, boot=3):
    return earlier_outage(
        directory, clock(wall_s), admitted_boot=boot, machine_up_ms=machine_up_ms, watchdogs=directory
    )


@pytest.mark.parametrize(
    ("machine_up_ms", "status", "because"),
    [(9_000, 0, PowerLoss()), (9_000, 32, WatchdogReset()), (99_000, 32, ServiceExit())],
)
def test_the_outage_begins_at_the_newest_record(tmp_path, machine_up_ms, status, because):
    for wall_s in (90, 95, 100):
        write(tmp_path, wall_s)
    assert len(list(tmp_path.iterdir())) == 1
    (tmp_path / "watchdog0").mkdir()
    (tmp_path / "watchdog0" / "bootstatus").write_text(f"{status}\n")
    assert read(tmp_path, machine_up_ms=machine_up_ms) == OpenOutage(
        began_ms=-59_000, uncertainty_ms=5_000, because=because, crashed=True
    )


def test_a_loss_of_quorum_and_self_fencing_survive_the_reset(tmp_path):
    write(tmp_path, 100, OpenOutage(began_ms=0, because="quorum was lost"), fence="DB hangs")
    assert read(tmp_path) == OpenOutage(
        began_ms=-60_000, because="quorum was lost; then it self-fenced, because DB hangs", crashed=True
    )


@pytest.mark.parametrize(
    ("fenced_s", "content", "machine_up_ms", "because"),
    [
        (101, b"DB hangs", 9_000, "it self-fenced, because DB hangs"),
        (101, b"\0\0", 9_000, f"it self-fenced, because {fence_record.LOST_REASON}"),
        (99, b"of an earlier outage", 9_000, PowerLoss()),
        (101, b"the method had no effect", 99_000, ServiceExit()),
    ],
)
def test_self_fencing_by_a_monitor_survives_the_reset(tmp_path, fenced_s, content, machine_up_ms, because):
    write(tmp_path, 100)
    path = tmp_path / "default" / fence_record.FILE_NAME
    path.parent.mkdir()
    path.write_bytes(content)
    os.utime(path, (fenced_s, fenced_s))

    assert because == read(tmp_path, machine_up_ms=machine_up_ms).because


def test_torn_outdated_and_future_records_are_ignored(tmp_path):
    write(tmp_path, 100)
    (tmp_path / "probe.2").write_bytes(b'{"boot": 3, "writ\xff')
    assert read(tmp_path).began_ms == -59_000
    assert read(tmp_path, boot=4) is None
    assert read(tmp_path, wall_s=50) is None


def failing(number):
    def fail(*_):
        raise OSError(number, os.strerror(number))

    return fail


def test_the_record_stays_current_on_a_full_disk(tmp_path, monkeypatch):
    write(tmp_path, 100)
    withdrawn = SignOfLife(clock(130), 3, lambda: OpenOutage(began_ms=1_000, because="it withdrew"), lambda: True)
    monkeypatch.setattr(os, "write", failing(errno.ENOSPC))

    assert try_to_write(tmp_path, MEMBER_BYTES, withdrawn.compose())

    assert OpenOutage(began_ms=-29_000, because="it withdrew") == read(tmp_path, machine_up_ms=99_000)


def test_a_record_that_cannot_be_replaced_is_removed(tmp_path, monkeypatch):
    write(tmp_path, 100)
    monkeypatch.setattr(os, "fdatasync", failing(errno.EIO))

    assert try_to_write(tmp_path, MEMBER_BYTES, SignOfLife(clock(130), 3, lambda: None, lambda: True).compose())

    assert read(tmp_path) is None


def test_the_reason_keeps_its_fields(tmp_path):
    lost = VotesMissing(silent_ms=(("NODE2", 512),))
    write(tmp_path, 100, OpenOutage(began_ms=0, because=lost), fence=ResourcesLeft(resources=("DB",)))

    because = read(tmp_path).because

    assert VotesMissing.within(because).silent_ms == (("NODE2", 512),)
    assert ResourcesLeft.within(because).resources == ("DB",)


def test_a_record_of_the_previous_release_gets_its_fact(tmp_path):
    record = (
        b'{"boot": 3, "written_ms": 100000, "began_ms": 99000, "uncertainty_ms": 0, "planned": false, "self_fence": "",'
        b' "because": "quorum was lost: NODE2 had not answered for 0.5 s"}\n'
    )
    assert not try_to_write(tmp_path, MEMBER_BYTES, record)

    assert VotesMissing.within(read(tmp_path).because).silent_ms == (("NODE2", 500),)
