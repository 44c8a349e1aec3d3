"""Measurements that need no lab. The worker process imports them, so this module imports little."""

import os
import subprocess
import tempfile
import time
from pathlib import Path


def crashes(rounds, calls):
    with open(calls, "a") as file:
        file.write("x")
    for _ in range(rounds):
        yield {"fault": "crash", "outage_s": 0.5}


def fails_and_litters(rounds):
    sleeper = subprocess.Popen(["sleep", "60"], start_new_session=True)
    yield {"fault": "crash", "outage_s": 7, "pid": sleeper.pid, "directory": tempfile.mkdtemp()}
    os._exit(1)


def hangs(rounds):
    yield {"fault": "crash", "outage_s": 7}
    time.sleep(60)


def edits(rounds, path):
    Path(path).write_text("changed")
    yield {"fault": "crash", "outage_s": 0.5}


def meets(rounds, own, other):
    Path(own).touch()
    while not Path(other).exists():
        time.sleep(0.01)
    yield {"fault": "crash", "outage_s": 0.5}
