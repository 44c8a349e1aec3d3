"""Thread supervision: each thread belongs to the monitor or to one resource, and its owner learns of its death.

A thread inherits the owner of the code that starts it. That covers the threads of scripts and libraries, and those
that are added to the monitor later, without any registration.
"""

from __future__ import annotations

import contextlib
import threading
import traceback
from collections.abc import Callable, Iterator
from typing import Final

from clussvc.model.ids import ResourceId
from clussvc.plugin.sdk.errors import describe_error

MONITOR: Final = ResourceId("")
"""The owner of the threads that all resources share."""

_OWNER: Final = "clussvc_owner"


def owner_of(thread: threading.Thread | None) -> ResourceId | None:
    """Return the owner of a thread; None if it is unknown, as for a thread that a C library has created."""
    return getattr(thread, _OWNER, MONITOR if thread is threading.main_thread() else None)


def assign(thread: threading.Thread, owner: ResourceId | None) -> None:
    """Give a thread an owner, unless it has one."""
    vars(thread).setdefault(_OWNER, owner)


def supervise(on_death: Callable[[ResourceId, str], None]) -> None:
    """Call ``on_death(owner, description)`` in every thread that an exception ends."""

    def hook(ended: threading.ExceptHookArgs) -> None:
        owner = owner_of(ended.thread)
        if ended.exc_type is SystemExit and owner != MONITOR:
            return  # That is an ordinary way to end one's own thread.
        try:
            traceback.print_exception(ended.exc_value)
        finally:
            if ended.thread is not None and owner is not None:
                on_death(owner, f"thread {ended.thread.name!r} ended with {describe_error(ended.exc_value)}")

    threading.excepthook = hook


@contextlib.contextmanager
def surviving() -> Iterator[None]:
    """Log an error in one round of a shared thread's periodic work, so that the next round still runs."""
    try:
        yield
    except Exception:  # noqa: BLE001 -- a resource may have caused it, for example by deleting a directory
        with contextlib.suppress(OSError, ValueError):  # The disk is full, or a script has closed the stream.
            traceback.print_exc()


@contextlib.contextmanager
def acting_for(resource: ResourceId, fail: Callable[[str], None]) -> Iterator[None]:
    """Run a resource's code in a shared thread. An error goes to ``fail``, and new threads belong to the resource."""
    thread = threading.current_thread()
    previous = owner_of(thread)
    setattr(thread, _OWNER, resource)
    try:
        yield
    except BaseException as error:  # noqa: BLE001 -- it is the failure of that resource
        fail(describe_error(error))
    finally:
        setattr(thread, _OWNER, previous)
