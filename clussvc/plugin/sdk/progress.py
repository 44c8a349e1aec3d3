"""Progress reports for a step that has a timeout of its own."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator

from clussvc.plugin.types.base import Resource
from clussvc.system.syscalls import monotonic_ms


@contextlib.contextmanager
def reporting_progress(resource: Resource) -> Iterator[None]:
    """Report progress while the block runs, so that the pending timeout does not expire."""
    finished = threading.Event()

    def report() -> None:
        while not finished.wait(resource.pending_timeout_ms / 4000):
            resource.report_progress(monotonic_ms())

    thread = threading.Thread(target=report, name="ocf-progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        finished.set()
        thread.join()
