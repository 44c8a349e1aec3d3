"""Freezes databases of release 0.5.0 after simulated faults, with the availability that it reports for them.

Run it in a checkout of that release, which must be in PYTHONPATH. The argument is the archive to write.
"""

import contextlib
import io
import json
import sys
import tarfile
import tempfile
from pathlib import Path

from clussvc.admin.handlers.support.evidence import EvidenceCollector
from clussvc.configdb.store import SqliteConfigStore
from clussvc.model.records import HistoryEntry
from tests.cli.fake_access import FakeAccess
from tests.simulation import run, status_checker

SEEDS = (60_000_001, 60_000_002, 60_000_003, 60_000_004)
START_MS = 1_800_000_000_000


def simulate(seed):
    """Return the time, the events and the resulting configuration of each log entry."""
    log = []
    committed = status_checker.StatusChecker.committed

    def record(checker, proposal, records):
        committed(checker, proposal, records)
        if records:
            log.append((START_MS + checker.events[-1].at_ms, records, checker._world.config))

    status_checker.StatusChecker.committed = record
    assert not run.run_scenario(run.draw_scenario(seed, nodes=3, log="ordered")).rule
    status_checker.StatusChecker.committed = committed
    return log


def freeze(log, path):
    """Write a database whose event history is full, and return the release's answers."""
    access = FakeAccess()
    with contextlib.closing(SqliteConfigStore(path, events_max=100)) as store:
        for index, (at_ms, records, config) in enumerate(log, 1):
            cursors = enumerate(records, 1_000 * index)
            store.save(index, config, [HistoryEntry(cursor=n, at_ms=at_ms, record=record) for n, record in cursors])
        access.history = store.history
        access.config = lambda: config
        now_ms = max(at_ms for at_ms, _, _ in log) + 10_000
        evidence = EvidenceCollector(access, now_ms)
        report = evidence.availability([*config.groups.values()], 1, now_ms)
        rows = [
            [row.kind, row.name, [[gap.began_ms, gap.ended_ms, gap.planned] for gap in row.gaps]]
            for row in evidence.timeline(0)
        ]
    return {"now_ms": now_ms, "groups": report["groups"], "timeline": rows}


def main():
    with tempfile.TemporaryDirectory() as scratch, tarfile.open(sys.argv[1], "w:xz") as archive:

        def add(name, content):
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))

        for seed in SEEDS:
            log = simulate(seed)
            ends = [end for end, (_, records, _) in enumerate(log, 1) if records[0].name == "node.down"]
            for name, end in ((f"{seed}-settled", len(log)), (f"{seed}-down", ends[len(ends) // 2] if ends else 0)):
                if end:
                    path = Path(scratch, name)
                    add(f"{name}.json", json.dumps(freeze(log[:end], path)).encode())
                    add(f"{name}.db", path.read_bytes())


main()
