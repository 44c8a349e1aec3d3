"""Takes the machine's memory until only the given number of MiB is available, and keeps it until it is killed."""

import signal
import sys
from pathlib import Path


def available_mb():
    return int(Path("/proc/meminfo").read_text().partition("MemAvailable:")[2].split()[0]) >> 10


if __name__ == "__main__":
    Path("/proc/self/oom_score_adj").write_text("1000")
    chunks = []
    while available_mb() > int(sys.argv[1]):
        chunks.append(b"x" * (4 << 20))
    Path("/run/memory-taken").touch()
    signal.pause()
