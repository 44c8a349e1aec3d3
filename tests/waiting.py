"""Helpers for waiting on another thread or process: always for a condition with a timeout, never for a fixed time."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster_cli.lab.lab import WaitTimeout

LIMIT_S = 60.0
"""Default timeout. It is generous because the host may be busy, and it only expires in a test that fails anyway."""


def wait_until(holds: Callable[[], object], what: str = "the condition is true", *, limit_s: float = LIMIT_S) -> None:
    """Poll until the condition is true. On timeout, fail with the description ``what``."""
    deadline_s, polled_s = time.monotonic() + limit_s, time.monotonic()
    while not holds():
        if time.monotonic() > deadline_s:
            raise WaitTimeout(f"timed out after {limit_s:g} s waiting until {what}")
        time.sleep(min(max(0.01, 3 * (time.monotonic() - polled_s)), 0.3))  # Poll costly conditions less often.
        polled_s = time.monotonic()


@contextlib.contextmanager
def ahead_of_other_tests(pid: int | str = "self") -> Iterator[None]:
    """Raise the scheduling priority of a process's session, for work that must meet a deadline of the product.

    Linux divides processor time among sessions before it considers process priorities, and each worker of script/test
    is a session.
    """
    share = Path(f"/proc/{pid}/autogroup")
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, IndexError):
            before = share.read_text().split()[-1]
            share.write_text("-10")
            stack.callback(share.write_text, before)
        yield
