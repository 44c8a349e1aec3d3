"""The files that each release has kept beside data and in the run directory still have their meaning."""

import getpass
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from clussvc.model.monitor_messages import CheckpointSpec
from clussvc.model.resources.replicas import WalHistory
from clussvc.monitor.checkpoints import CheckpointManager
from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
from clussvc.monitor.failsafe.fence_record import last_self_fence
from clussvc.monitor.failsafe.undo_log import UndoLog
from clussvc.plugin.types.base import Copies
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.mariadb.backup.files import read_stream
from clussvc.resources.types.mariadb.backup.options import Options
from clussvc.resources.types.mariadb.backup.repository import Repository
from clussvc.resources.types.mariadb.integrity import lineage
from clussvc.resources.types.mariadb.integrity.crash_check import OTHER_LINEAGE, CrashCheck
from clussvc.resources.types.mariadb.jobs import check_folders
from clussvc.resources.types.mariadb.server.layout import Layout
from clussvc.resources.types.mirror.backing_disk import DiskRecord, Trust
from clussvc.resources.types.nlb.nic import sysctl
from clussvc.resources.types.postgresql.backup import kept_data
from clussvc.resources.types.postgresql.operations.restore_undo import _last_kept
from clussvc.resources.types.postgresql.replication.promotion import next_timeline
from clussvc.resources.types.postgresql.server import origin
from clussvc.resources.types.postgresql.server.layout import ReplicaLayout
from clussvc.resources.types.postgresql.server.origin import Origin
from clussvc.resources.types.shares.domain import membership
from clussvc.resources.types.shares.nfs.export_ids import ExportIds
from clussvc.system.guarded import GuardedPath
from clussvc.system.process.procfs import boot_id
from tests.stored_data.resources.frozen import HERE, cases, thaw

CASES = {path.name: cases(path.name) for path in sorted(HERE.glob("[0-9]*"))}
ARP_IGNORE = "proc/ipv4/conf/eth0/arp_ignore"


def stored(case, *, rebooted=False):
    """Run a test on the files of this case from each release that has them."""
    given = [pytest.param((every[case], rebooted), id=version) for version, every in CASES.items() if case in every]
    assert given
    return pytest.mark.parametrize("derived", given, indirect=True)


@pytest.fixture
def derived(request, tmp_path):
    """Create the files in ``tmp_path``, and return the values that their release derived."""
    case, rebooted = request.param
    thaw(case["files"], tmp_path, "an-earlier-boot" if rebooted else boot_id())
    return case["derived"]


def postgresql(directory):
    return ReplicaLayout.of({"Folder": directory, "Port": 5432, "User": getpass.getuser()})


def mariadb(directory):
    return Layout.of({"Folder": str(directory), "User": getpass.getuser(), "Password": "secret"})


@stored("monitors")
def test_monitors_of_this_boot_are_dirty(derived, tmp_path):
    assert ("", "separate") == dirty_monitors(tmp_path)


@stored("monitors", rebooted=True)
def test_after_a_power_loss_no_monitor_is_dirty_and_its_records_can_be_undone(derived, tmp_path):
    record = UndoLog(tmp_path / "default").read("web/ip#1")

    assert not dirty_monitors(tmp_path)
    assert [record] == list(UndoLog(tmp_path / "default").all())
    assert ("IP Address", "192.0.2.50") == (record.type, record.made["address"])
    installed_types().clean(record.type, record.made)


@stored("self_fence", rebooted=True)
def test_the_reason_of_a_self_fence_is_read(derived, tmp_path):
    assert "a disk did not stop" == last_self_fence(tmp_path).reason


@stored("checkpoints")
@pytest.mark.parametrize(("version", "expected"), [(3, "newer"), (4, "saved")])
def test_a_checkpoint_is_restored_only_in_a_new_version(derived, tmp_path, version, expected):
    file = tmp_path / "application.conf"
    checkpoint = CheckpointSpec(id="app:1", path=str(file), version=version, **derived)
    slot = SimpleNamespace(spec=SimpleNamespace(checkpoints=[checkpoint]), handle=Mock())

    CheckpointManager(tmp_path, Mock(), list).restore(slot)

    assert expected == file.read_text()


@stored("kernel_settings")
def test_the_last_holder_restores_a_kernel_setting(derived, tmp_path, monkeypatch):
    monkeypatch.setattr(sysctl, "_PROC", tmp_path / "proc")

    sysctl.release_settings(tmp_path, "one")
    assert "1" == (tmp_path / ARP_IGNORE).read_text()
    sysctl.release_settings(tmp_path, "two")
    assert "0" == (tmp_path / ARP_IGNORE).read_text()


@stored("kernel_settings", rebooted=True)
def test_kernel_settings_of_an_earlier_boot_are_not_restored(derived, tmp_path, monkeypatch):
    monkeypatch.setattr(sysctl, "_PROC", tmp_path / "proc")

    for holder in ("one", "two"):
        sysctl.release_settings(tmp_path, holder)

    assert "1" == (tmp_path / ARP_IGNORE).read_text()


@stored("nfs_exports")
def test_exports_keep_their_ids(derived, tmp_path):
    shares = {name: tmp_path / name for name in ("added", "projects", "home")}
    for _ in range(2):
        ids = ExportIds(GuardedPath(tmp_path / "state"))

        assert [3, 2, 1] == [export.id for export in ids.assign(shares)]
        ids.save()


@stored("domain_membership")
def test_a_file_server_stays_joined(derived, tmp_path):
    record = membership.load(tmp_path)

    assert record.joined
    assert ("files.ad.example.com", "AD") == (record.host_name, record.workgroup)
    assert "IdMapping=rid IdRange=100000-999999 OtherIdRange=3000-7999" == str(record.mapping)


@stored("mirror_disk")
def test_a_failed_or_replaced_disk_of_a_mirror_is_not_trusted(derived, tmp_path):
    record = DiskRecord("0000ABCD", tmp_path)

    assert Trust.FAILED is record.trust(0xABCD_0000_0001)
    assert Trust.REPLACED is record.trust(0xABCD_0000_0002)


@stored("postgresql_made")
def test_data_that_the_cluster_made_may_be_replaced(derived, tmp_path):
    layout = postgresql(tmp_path)

    assert "se:cret" == layout.password
    assert layout.has_data and not layout.was_promoted
    assert derived.get("discard_code", "") == origin.discard_code(layout)
    assert Origin.MADE is origin.settle_origin(layout)
    assert origin.may_delete(layout)


@stored("postgresql_made")
def test_a_new_record_of_the_origin_replaces_the_file_made(derived, tmp_path):
    layout = postgresql(tmp_path)

    origin.record_origin(layout, Origin.MADE)

    assert not (tmp_path / "made").exists()
    assert Origin.MADE is origin.origin_of(layout)


@stored("postgresql_made")
def test_a_backup_that_was_restored_over_them_is_foreign(derived, tmp_path):
    (tmp_path / "data/backup_label").write_text("START TIMELINE: 1\n")

    assert Origin.FOREIGN is origin.origin_of(postgresql(tmp_path))


@stored("postgresql_adopted")
def test_adopted_data_are_never_deleted(derived, tmp_path):
    layout = postgresql(tmp_path)

    assert not layout.was_promoted
    assert Origin.ADOPTED is origin.settle_origin(layout)
    assert not origin.may_delete(layout)


@stored("postgresql_promoted_by_hand")
def test_a_promotion_outside_the_cluster_is_noticed(derived, tmp_path):
    assert postgresql(tmp_path).was_promoted


@stored("postgresql_adopted")
def test_without_a_recorded_history_timelines_continue_after_those_of_all_terms(derived, tmp_path):
    """Below functional level 2, a primary took the timeline ``Timeline`` + term, and the Raft log recorded none."""
    resource = SimpleNamespace(properties={"Timeline": 4})
    copies = Copies(nodes=frozenset("AB"), term=6, history=WalHistory())

    assert 10 == next_timeline(resource, postgresql(tmp_path), copies, first=False)


@stored("postgresql_kept")
def test_data_that_a_restore_kept_can_be_used_to_undo_it(derived, tmp_path):
    """The property State.Restore is empty, as release 0.3.0 left it."""
    layout = postgresql(tmp_path)
    states = {"NODE1": {"sets": kept_data.kept_labels(layout)}}

    label = _last_kept(SimpleNamespace(states=states, database=SimpleNamespace(properties=dict)))

    assert "before-restore-1" == label
    expected = {"origin": "made", "usable": True, "in_sync": True, "primary": True}
    assert expected == kept_data.read_record(layout, label)


@stored("mariadb_primary")
def test_a_mariadb_primary_keeps_its_marks_and_passwords(derived, tmp_path):
    layout = mariadb(tmp_path)

    assert layout.has_data and layout.primary_mark.exists() and layout.forced_mark.exists()
    assert "0-1-5" == layout.reset_mark.read_text()
    assert derived["password"] == layout.password("replication")
    assert ("", "", "") == (layout.era, lineage.read(layout.data), CrashCheck(layout).doubt)


@stored("mariadb_primary")
def test_a_template_finds_the_directory_of_a_mariadb_replica(derived, tmp_path):
    assert [str(tmp_path)] == check_folders(None, [str(tmp_path), str(tmp_path / "unused")])


@stored("mariadb_in_doubt")
def test_mariadb_data_stay_in_doubt(derived, tmp_path):
    layout = mariadb(tmp_path)

    assert "0123456789abcdef" == lineage.read(layout.data)
    assert OTHER_LINEAGE == CrashCheck(layout).doubt


@stored("mariadb_repository")
def test_an_encrypted_mariadb_archive_is_read(derived, tmp_path):
    options = Options(path=str(tmp_path), stanza="db", keep=2, archive_interval_s=60, passphrase="secret")
    repository = Repository(options)

    (segment,) = repository.segments_after(SimpleNamespace(timeline=1, segment=0))

    assert ["0-7-9"] == [timeline.history for timeline in repository.timelines()]
    assert [b"events"] == list(read_stream(repository.segment_path(1, 1), segment.stream, repository.key))
