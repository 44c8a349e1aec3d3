"""What a node holds at the end of a round: memory, descriptors and files."""

from __future__ import annotations

import contextlib
import os
import re
import time
from collections import Counter
from pathlib import Path
from typing import Final

from benchmarks.support.usage import MONITOR, SERVICE
from cluster_cli.lab.lab import Node
from cluster_cli.lab.private_dirs import files_of

PROGRAMS: Final = {"service": SERVICE, "monitor": MONITOR, "console": "cluster_cli.console.main"}
SAMPLES: Final = 5
SAMPLE_INTERVAL_S: Final = 0.2


def _sample(node: Node) -> Counter[str]:
    sample: Counter[str] = Counter()
    for process in node.processes():
        for name, module in PROGRAMS.items():
            if not process.runs(module):
                continue
            with contextlib.suppress(OSError, IndexError):  # A forked helper has exited.
                status = Path(f"/proc/{process.pid}/status").read_text()
                sample[f"{name} KiB"] += int(re.findall(r"RssAnon:\s+(\d+)", status)[0])
                sample[f"{name} descriptors"] += len(os.listdir(f"/proc/{process.pid}/fd"))
    return sample


def process_usage(node: Node) -> dict[str, int]:
    """Return the anonymous memory and the descriptors of each program. The lowest sample leaves out health checks."""
    samples = []
    for _ in range(SAMPLES):
        samples.append(_sample(node))
        time.sleep(SAMPLE_INTERVAL_S)
    return {key: min(sample[key] for sample in samples) for key in samples[0]}


def _sizes(directory: Path, prefix: str) -> dict[str, int]:
    sizes = {}
    for parent, children, names in os.walk(directory):
        if "cgroup.procs" in names:  # These are the host's control groups.
            children.clear()
            continue
        for name in names:
            path = Path(parent, name)
            with contextlib.suppress(FileNotFoundError):
                sizes[f"{prefix}/{path.relative_to(directory)}"] = path.lstat().st_blocks * 512
    return sizes


def file_usage(node: Node) -> dict[str, int]:
    """Return the allocated bytes of each file that the machine has in its own directories and in the shared one."""
    assert node.holder is not None
    sizes = _sizes(files_of(node.directory), "")
    for directory in ("/run", "/dev/shm", "/srv/shared"):
        sizes |= _sizes(Path(f"/proc/{node.holder.pid}/root{directory}"), directory)
    return sizes
