"""Writes the files of resources and monitors with the code of the release on PYTHONPATH; see ``generate.py``.

Each function fills one directory, and may return what that release derived. No server runs, so a data directory has
only the files by which the cluster recognises it.
"""

import base64
import hashlib
import importlib
import json
import sys
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

VERSION, ROOT = sys.argv[1], Path(sys.argv[2])
TYPES = "clussvc.resources.types"
CASES = {}


def since(first):
    """Register a function for the releases that have its files."""
    return lambda write: CASES.setdefault(write.__name__, write) if first <= VERSION else write


def load(*names):
    """Import a module under the first of its names that this release has."""
    for name in names[:-1]:
        if Path(*name.split(".")).with_suffix(".py").exists():
            return importlib.import_module(name)
    return importlib.import_module(names[-1])


def monitor_module(name, *older):
    return load(f"clussvc.monitor.{name}", f"clussvc.resources.monitor.{name}", *older)


def guarded(path):
    return load("clussvc.linux.guarded").GuardedPath(path) if VERSION >= "0.5.0" else path


@since("0.1.0")
def monitors(directory):
    """Two monitors that were running at a power loss, one of them with an address."""
    markers = monitor_module(
        "failsafe.dirty_marker", "clussvc.resources.monitor.leftovers", "clussvc.service.leftovers"
    )
    records = monitor_module("failsafe.undo_log", "clussvc.resources.monitor.records")
    is_old = VERSION < "0.3.0"
    for name in ("", "separate"):
        (markers.note_occupied if is_old else markers.mark_dirty)(directory, name)
    log, record = (records.RecordBook, records.Record) if is_old else (records.UndoLog, records.UndoRecord)
    made = {"interface": "gone0", "address": "192.0.2.50", "prefix": 24}
    log(directory / "default").write(record(resource="web/ip#1", type="IP Address", made=made))


@since("0.4.0")
def self_fence(directory):
    (directory / "default").mkdir()
    recorder = monitor_module("failsafe.fence_record").FenceRecorder(directory / "default")
    recorder.begin("a disk did not stop")
    recorder.flush()


@since("0.2.0")
def checkpoints(directory):
    """A checkpoint that was restored, and whose file has changed since."""
    file = directory / "application.conf"
    file.write_text("saved")
    content = base64.b64encode(load("clussvc.linux.archives").pack(file)).decode()
    file.unlink()
    saved = hashlib.sha256(content.encode()).hexdigest()
    spec = SimpleNamespace(id="app:1", path=str(file), secret=False, content=content, version=3, saved=saved)
    module = monitor_module("checkpoints")
    manager = module.CheckpointManager if VERSION >= "0.3.0" else module.Checkpoints
    slot = SimpleNamespace(spec=SimpleNamespace(checkpoints=[spec]), handle=Mock())
    manager(directory, Mock(), list).restore(slot)
    file.write_text("newer")
    return {"content": content, "saved": saved}


@since("0.2.0")
def kernel_settings(directory):
    """The ledger of two NLB clusters, with the directory ``proc`` in place of the kernel's settings."""
    module = load("clussvc.nlb.nic.sysctl", "clussvc.nlb.card.settings")
    module._PROC = directory / "proc"
    setting = module._PROC / "ipv4/conf/eth0/arp_ignore"
    setting.parent.mkdir(parents=True)
    setting.write_text("0")
    for holder in ("one", "two"):
        acquire = module.acquire_settings if VERSION >= "0.3.0" else module.hold
        acquire(directory, holder, {"ipv4/conf/eth0/arp_ignore": "1"})


@since("0.2.0")
def nfs_exports(directory):
    state, shares = directory / "state", {name: directory / name for name in ("home", "projects")}
    state.mkdir()
    if VERSION == "0.2.0":
        values = {"GracePeriod": 10, "AllowRootAccess": 0}
        lines = load(f"{TYPES}.nfs_share")._settings("192.0.2.50", "files", state, shares, values)
        (state / "ganesha.conf").write_text("\n".join(lines))
        return
    ids = load(f"{TYPES}.shares.nfs.export_ids").ExportIds(guarded(state))
    ids.assign(shares)
    ids.save()


@since("0.3.0")
def domain_membership(directory):
    module = load(f"{TYPES}.shares.domain.membership")
    mapping = module.IdMapping(backend="rid", ids="100000-999999", other_ids="3000-7999")
    module.Membership(domain="ad.example.com", workgroup="AD", computer="FILES", mapping=mapping).save(directory)


@since("0.3.0")
def mirror_disk(directory):
    record = load(f"{TYPES}.mirror.backing_disk").DiskRecord("0000ABCD", directory)
    record.note_in_sync(0xABCD_0000_0001)
    record.note_failure()


def postgresql_standby(directory, *, is_made):
    """Prepare a standby as a replica resource does, and return its layout."""
    values = {"Folder": str(directory), "Port": 5432, "User": "root"}
    if VERSION == "0.2.0":
        layout = load(f"{TYPES}.postgresql_home").Home.of(values)
    else:
        layout = load(f"{TYPES}.postgresql.server.layout").ReplicaLayout.of(values)
    layout.prepare("se:cret", ["host all all 192.0.2.0/24 scram-sha-256"], readable=False)
    layout.write("settings.conf", "")
    layout.data.mkdir()
    layout.write("data/PG_VERSION", "15\n")
    conninfo = f"host='192.0.2.50' passfile='{directory / 'password'}'"
    if VERSION == "0.2.0":
        if is_made:
            layout.mark_made(layout.data)
        layout.make_copy(conninfo)
        return layout
    origin = load(f"{TYPES}.postgresql.server.origin")
    origin.record_origin(layout, origin.Origin.MADE if is_made else origin.Origin.ADOPTED)
    layout.configure_standby(conninfo)
    return layout


@since("0.2.0")
def postgresql_made(directory):
    layout = postgresql_standby(directory, is_made=True)
    if VERSION == "0.2.0":
        return {}
    return {"discard_code": load(f"{TYPES}.postgresql.server.origin").discard_code(layout)}


@since("0.2.0")
def postgresql_adopted(directory):
    """A primary on data that an administrator has provided."""
    layout = postgresql_standby(directory, is_made=False)
    (layout.cease_to_follow if VERSION == "0.2.0" else layout.clear_standby_mark)()
    (layout.data / "standby.signal").unlink()


@since("0.2.0")
def postgresql_promoted_by_hand(directory):
    layout = postgresql_standby(directory, is_made=True)
    (layout.data / "standby.signal").unlink()


@since("0.3.0")
def postgresql_kept(directory):
    """The former primary's data, which a restore has set aside."""
    job = SimpleNamespace(layout=postgresql_standby(directory, is_made=True), node="NODE1")
    journal = {"keep_as": "before-restore-1", "in_sync": ["NODE1"], "owner": "NODE1"}
    load(f"{TYPES}.postgresql.jobs.restore")._exchange(job, "", journal)


def mariadb_layout(directory):
    values = {"Folder": str(directory), "User": "root", "Password": "secret"}
    layout = load(f"{TYPES}.mariadb.server.layout").Layout.of(values)
    layout.prepare()
    (layout.data / "mysql").mkdir(parents=True)
    return layout


@since("0.4.0")
def mariadb_primary(directory):
    """A primary whose promotion was forced, on data whose history was erased."""
    layout = mariadb_layout(directory)
    layout.primary_mark.touch()
    layout.forced_mark.touch()
    layout.write(layout.reset_mark, "0-1-5")
    return {"password": layout.password("replication")}


@since("0.5.0")
def mariadb_in_doubt(directory):
    layout, crash_check = mariadb_layout(directory), load(f"{TYPES}.mariadb.integrity.crash_check")
    layout.write(layout.data / crash_check.lineage.FILE, "0123456789abcdef")
    crash_check.CrashCheck(layout).compare_lineage("")


@since("0.5.0")
def mariadb_repository(directory):
    """An encrypted stanza with one archived segment."""
    module, records = load(f"{TYPES}.mariadb.backup.repository"), load(f"{TYPES}.mariadb.backup.records")
    options = module.Options(path=str(directory), stanza="db", keep=2, archive_interval_s=60, passphrase="secret")
    module.create_stanza(options)
    repository = module.Repository(options)
    repository.add_timeline(records.Timeline(number=1, server=7, history="0-7-9", floor="0-7-1", segments=1))
    stream = load(f"{TYPES}.mariadb.backup.files").write_stream(
        repository.segment_path(1, 1), [b"events"], repository.key
    )
    contents = {"before": "0-7-1", "contents": "0-7-9", "newest_s": 1, "events": ()}
    repository.add_segment(records.Segment(timeline=1, number=1, stream=stream, **contents))


if __name__ == "__main__":
    derived = {}
    for case, write in CASES.items():
        (ROOT / case).mkdir()
        derived[case] = write(ROOT / case) or {}
    print(json.dumps(derived))
