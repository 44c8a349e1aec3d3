"""A program that takes ever more memory once the file exists that it is given; up to a bound, if nobody ends it.

``greedy.py FILE [DIARY]``: asked to end, it takes a second, and then writes that into the diary.
"""

import signal
import sys
import time
from pathlib import Path

STEP = 8 << 20
TAKEN_MAX = 320 << 20


def end(number, frame):
    """Slowly."""
    time.sleep(1)
    with open(sys.argv[2], "a") as diary:
        diary.write("the application\n")
    sys.exit(0)


if len(sys.argv) > 2:
    signal.signal(signal.SIGTERM, end)
taken = []
while True:
    time.sleep(0.05)
    if Path(sys.argv[1]).exists() and len(taken) * STEP < TAKEN_MAX:
        taken.append(b"x" * STEP)
