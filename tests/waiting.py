"""Waiting for what another thread or process is about to do: never for a time, always for a condition with a limit."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator
from pathlib import Path

LIMIT_S = 60.0
"""On a machine that is busy with other tests everything takes long; whoever waits in vain has failed anyway."""


def wait_until(holds: Callable[[], object], what: str = "it happens", *, limit_s: float = LIMIT_S) -> None:
    """Look again and again until it holds. Fails with the words when it does not in time."""
    deadline_s, asked_s = time.monotonic() + limit_s, time.monotonic()
    while not holds():
        assert time.monotonic() < deadline_s, f"waited in vain for {limit_s:g} s: {what}"
        time.sleep(min(max(0.01, 3 * (time.monotonic() - asked_s)), 0.3))  # What costs much is asked seldom.
        asked_s = time.monotonic()


@contextlib.contextmanager
def ahead_of_other_tests(pid: int | str = "self") -> Iterator[None]:
    """For what has a deadline of the product: Linux shares the processor among sessions first, whatever their
    processes' priority, and the parts of script/test are sessions."""
    share = Path(f"/proc/{pid}/autogroup")
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, IndexError):
            before = share.read_text().split()[-1]
            share.write_text("-10")
            stack.callback(share.write_text, before)
        yield
