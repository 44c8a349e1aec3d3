"""Synced writes and throughput of a volume, against a mirrored disk on a plain device of the same kind.

Run it on the node that has both mounted: python -m benchmarks.volumes VOLUME_DIRECTORY MIRROR_DIRECTORY
"""

from __future__ import annotations

import argparse
import os
import statistics
import time
from pathlib import Path

RECORD = b"x" * 4096
CHUNK = b"x" * (1 << 20)


def synced_writes_per_s(path: Path, count: int) -> float:
    """Append records to a new file, and sync each."""
    with path.open("xb", buffering=0) as file:
        started_s = time.monotonic()
        for _ in range(count):
            file.write(RECORD)
            os.fsync(file.fileno())
        return count / (time.monotonic() - started_s)


def throughput_mb_per_s(path: Path, size_mb: int) -> float:
    """Write a new file, and sync it once."""
    with path.open("xb", buffering=0) as file:
        started_s = time.monotonic()
        for _ in range(size_mb):
            file.write(CHUNK)
        os.fsync(file.fileno())
        return size_mb / (time.monotonic() - started_s)


def main() -> None:
    """Alternate between the directories, and print the medians and the ratios of the rounds."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("volume", type=Path)
    parser.add_argument("mirror", type=Path)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--writes", type=int, default=300)
    parser.add_argument("--size-mb", type=int, default=64)
    options = parser.parse_args()
    for title, measure, amount in (
        ("synced 4 KiB appends per second", synced_writes_per_s, options.writes),
        ("sequential MiB per second", throughput_mb_per_s, options.size_mb),
    ):
        of_volume: list[float] = []
        of_mirror: list[float] = []
        for _ in range(options.rounds):
            for directory, results in ((options.volume, of_volume), (options.mirror, of_mirror)):
                path = directory / f"benchmark-{os.getpid()}"
                results.append(measure(path, amount))
                path.unlink()
                os.sync()
        ratios = [volume / mirror for volume, mirror in zip(of_volume, of_mirror, strict=True)]
        print(
            f"{title}: volume {statistics.median(of_volume):.0f}, mirror {statistics.median(of_mirror):.0f},"
            f" ratio {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        )


if __name__ == "__main__":
    main()
