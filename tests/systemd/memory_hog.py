"""Memory hog for out-of-memory tests: allocates memory, up to a bound, while a trigger file exists.

Started as ``memory_hog.py FILE [LOG]``. With LOG, it takes a second to handle SIGTERM and then appends a line to LOG.
"""

import signal
import sys
import time
from pathlib import Path

STEP = 8 << 20
TAKEN_MAX = 320 << 20


def on_sigterm(number, frame):
    """Exit slowly, and record the exit."""
    time.sleep(1)
    with open(sys.argv[2], "a") as diary:
        diary.write("the application\n")
    sys.exit(0)


if len(sys.argv) > 2:
    signal.signal(signal.SIGTERM, on_sigterm)
taken = []
while True:
    time.sleep(0.05)
    if Path(sys.argv[1]).exists() and len(taken) * STEP < TAKEN_MAX:
        taken.append(b"x" * STEP)
