"""Full garbage collections run when the core is idle, not while thousands of resources are being changed."""

from __future__ import annotations

import gc
import subprocess
import sys

CODE = """
import gc
from dataclasses import replace
from benchmarks.core import bring_online, created
from clussvc.service.gc_scheduler import BUSY_INTERVAL_MS, IDLE_INTERVAL_MS, GcScheduler
full = 0
def note(phase, info):
    global full
    full += phase == "start" and info["generation"] == 2
gc.callbacks.append(note)
gc.freeze()
gc.collect()
gc.set_threshold(100, 2, 2)  # Make full collections likely, whatever the defaults of this version of Python are.
bring_online(created(200, 2_000), 200, 2_000)
by_python, scheduler = full, GcScheduler()
scheduler.begin(0)
full = 0
bring_online(created(200, 2_000), 200, 2_000)
print(by_python > 0, full)
print([scheduler.collect_if_due(at, idle=idle) for at, idle in (
    (IDLE_INTERVAL_MS - 1, True), (IDLE_INTERVAL_MS, False), (IDLE_INTERVAL_MS, True),
    (BUSY_INTERVAL_MS, False), (IDLE_INTERVAL_MS + BUSY_INTERVAL_MS, False))])
print(full)
print([scheduler.collect_if_due(at, idle=True, postponed=True) for at in (3_000_000, 5_000_000)])
"""


def test_full_collections_wait_for_idle_time() -> None:
    """Runs in a separate process, since it changes the interpreter's GC settings."""
    done = subprocess.run([sys.executable, "-c", CODE], capture_output=True, text=True, check=True)

    assert done.stdout.split("\n")[:4] == ["True 0", "[False, False, True, False, True]", "2", "[False, True]"]
    assert gc.isenabled()
