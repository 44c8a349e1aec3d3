"""Evidence for the service log of why a resource monitor has exited or was killed."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from clussvc.system.process.procfs import describe_state
from clussvc.system.process.threads import ThreadSamples, used_between

OUTPUT_BYTES_MAX: Final = 1 << 18
LINES_MAX: Final = 20
LINE_LENGTH_MAX: Final = 300
_OTHER_THREAD: Final = re.compile(r"^Thread 0x.*\n(?: .*\n)*", re.MULTILINE)
"""The stack that faulthandler prints for a thread that has not crashed."""
_WITHOUT_SECRETS: Final = re.compile(
    r'File ".*", line \d+.*|Fatal Python error: .*|[\w.]+(?:Error|Exception)(?=:|$)'
    r"|the resource monitor .*|everything was terminated, .*"
)


def last_output(log: Path, start: int) -> list[str]:
    """Return the end of what a monitor has printed from offset ``start`` on: stack frames and its own messages.

    Exceptions are reduced to their class, because their text might quote a resource's secrets.
    """
    try:
        with open(log, "rb") as file:
            file.seek(max(start, file.seek(0, os.SEEK_END) - OUTPUT_BYTES_MAX))
            text = file.read(OUTPUT_BYTES_MAX).decode(errors="replace")
    except OSError:
        return []
    matches = (_WITHOUT_SECRETS.match(line.strip()) for line in _OTHER_THREAD.sub("", text).splitlines())
    return [match[0][:LINE_LENGTH_MAX] for match in matches if match][-LINES_MAX:]


def describe_hang(pid: int, before: ThreadSamples, now: ThreadSamples) -> str:
    """Describe a silent monitor by the times of its threads, which show whether it was blocked or starved."""
    used = used_between(before, now)
    queued_s = sum(thread.queued_ms for thread in used.values()) / 1000
    used_s = {key: thread.computed_ms / 1000 for key, thread in used.items()}
    main_s = used_s.pop(pid, 0.0)
    return (
        f"its main thread is {describe_state(pid)} and used {main_s:.2f} s of CPU time since its last reply;"
        f" {len(used_s)} other threads used {sum(used_s.values()):.2f} s, the busiest"
        f" {max(used_s.values(), default=0):.2f} s; all waited {queued_s:.2f} s for a processor;"
        f" the load average is {os.getloadavg()[0]:.1f}"
    )
