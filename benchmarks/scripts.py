"""Many scripts in one monitor, each with a process: ``python -m benchmarks.scripts [--resources 500]``.

A cluster of one node, with the default intervals of polls. An end is noticed when the monitor calls ``terminate`` of
the script, so after the service has heard of it and has decided. Needs root.
"""

from __future__ import annotations

import argparse
import os
import signal
import statistics
import tempfile
import time
from pathlib import Path

from benchmarks import bulk
from laboratory.formation import Cluster
from laboratory.lab import Lab, eventually

SCRIPT = """
import pathlib, time
started = []

def online(resource):
    started.append(resource.start_process(["sleep", "infinity"]))
    pathlib.Path(resource.StateFolder, resource.node_name, resource.name).touch()

def terminate(resource):
    pathlib.Path(resource.StateFolder, "noticed").write_text(str(time.monotonic()))

def is_alive(resource):
    return any(each.ended is None for each in started)

looks_alive = is_alive
"""


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure many scripts on one node.")
    parser.add_argument("--resources", type=int, default=500)
    count = parser.parse_args().resources
    with tempfile.TemporaryDirectory(prefix="lab-") as name, Lab(folder=Path(name), nodes=1) as lab:
        (cluster := Cluster(lab)).create("lan", "local")
        (script := lab.folder / "script.py").write_text(SCRIPT)
        many = bulk.Bulk(cluster, lab.folder / "state", groups=count // 5, resources=count)
        (many.folder / lab[1].name).mkdir()
        many.create(script)
        many.online()
        many.idle("idle")
        noticed, delays_ms = many.folder / "noticed", []
        for process in [each for each in lab[1].processes() if each.words[0].endswith("sleep")][:20]:
            noticed.write_text("")
            killed_s = time.monotonic()
            os.kill(process.pid, signal.SIGKILL)
            eventually(noticed.read_text, "it is noticed")
            delays_ms.append(1000 * (float(noticed.read_text()) - killed_s))
            time.sleep(0.3)
    idle = many.result["idle"][lab[1].name]
    print(f"all online after {many.result['online']['online_s']} s")
    print(
        f"the monitor: {idle['pss_mib_by_kind']['monitor']} MiB, {idle['cpu_percent_by_kind']['monitor']} % of a core"
    )
    print(f"an end is noticed after {statistics.median(delays_ms):.1f} ms (median), at most {max(delays_ms):.1f} ms")


if __name__ == "__main__":
    main()
