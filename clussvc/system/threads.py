"""Calls that may hang, for example on a dead disk or file server."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future


def in_thread[T](name: str, function: Callable[[], T]) -> Future[T]:
    """Call a function in a new thread. Unlike that of an executor, it does not keep the process from exiting."""
    outcome: Future[T] = Future()

    def run() -> None:
        try:
            outcome.set_result(function())
        except BaseException as error:  # noqa: BLE001 -- the caller gets it
            outcome.set_exception(error)

    threading.Thread(target=run, name=name, daemon=True).start()
    return outcome
