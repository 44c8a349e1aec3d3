"""Python searches for garbage when the core has time, and not while thousands of resources are changed."""

from __future__ import annotations

import gc
import subprocess
import sys

CODE = """
import gc
from dataclasses import replace
from benchmarks.core import bring_online, created
from clussvc.service.spare_time import PATIENCE_MS, PAUSE_MS, SpareTime
full = 0
def note(phase, info):
    global full
    full += phase == "start" and info["generation"] == 2
gc.callbacks.append(note)
bring_online(created(200, 2_000), 200, 2_000)
by_python, spare_time = full, SpareTime()
spare_time.begin(0)
full = 0
bring_online(created(200, 2_000), 200, 2_000)
print(by_python > 0, full)
print([spare_time.use(at, idle=idle) for at, idle in (
    (PAUSE_MS - 1, True), (PAUSE_MS, False), (PAUSE_MS, True), (PATIENCE_MS, False), (PAUSE_MS + PATIENCE_MS, False))])
print(full)
"""


def test_full_searches_wait_for_spare_time() -> None:
    """In a process of its own, since it changes how Python works. Otherwise they would come in the middle."""
    done = subprocess.run([sys.executable, "-c", CODE], capture_output=True, text=True, check=True)

    assert done.stdout.split("\n")[:3] == ["True 0", "[False, False, True, False, True]", "2"]
    assert gc.isenabled()
