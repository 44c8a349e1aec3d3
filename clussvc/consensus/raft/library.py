"""PySyncObj integration: the pinned version, and replacements for its clock, random numbers, journal and node class.

The library looks up ``monotonicTime``, ``random``, ``createJournal``, ``createPoller`` and ``open`` as module globals.
They are replaced once with functions that dispatch to the node running on the current thread. Several nodes can thus
run in one process, each with its own clock. Outside a node, the functions behave as before. No private name of the
library is used.
"""

from __future__ import annotations

import builtins
import io
import random
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import IO, Any, cast

import pysyncobj
import pysyncobj.serializer as library_serializer
import pysyncobj.syncobj as library
from pysyncobj.node import Node
from pysyncobj.version import VERSION

from clussvc.consensus.raft.persistence.journal import Journal
from clussvc.model.errors import ClusterError

LIBRARY_VERSION = "0.3.17"


@dataclass(frozen=True, slots=True, kw_only=True)
class LibraryContext:
    """The clock, random number generator and journal that the library uses while one node runs."""

    now_s: Callable[[], float]
    rng: random.Random
    journal: Journal


class _Current(threading.local):
    context: LibraryContext | None = None


_current = _Current()
_install_lock = threading.Lock()
_installed = False


class RaftPeer(Node):  # type: ignore[misc]  # The library has no types.
    """A node as the library sees it. It hashes to its number, so that set order is the same in every process."""

    def __init__(self, node_id: int) -> None:
        super().__init__(str(node_id))
        self.number = node_id

    def __hash__(self) -> int:
        return self.number

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        # Membership entries then contain a plain string, which the library converts back through our node factory.
        return str, (str(self.id),)


class node_context:
    """Context manager that runs library code in the context of one node."""

    __slots__ = ("_before", "_context")

    def __init__(self, context: LibraryContext) -> None:
        self._context = context

    def __enter__(self) -> None:
        self._before, _current.context = _current.context, self._context

    def __exit__(self, *_: object) -> None:
        _current.context = self._before


def install() -> None:
    """Install the replacements (idempotent). Raises ClusterError ``pysyncobj-version`` for any other library
    version.
    """
    global _installed
    if VERSION != LIBRARY_VERSION:
        raise ClusterError(
            "pysyncobj-version",
            f"PySyncObj {VERSION} is installed, but clussvc is only verified with {LIBRARY_VERSION}. Install it with: "
            f"pip install pysyncobj=={LIBRARY_VERSION}",
        )
    with _install_lock:
        if _installed:
            return
        create_journal, create_poller = library.createJournal, library.createPoller

        def journal_of_current_node(path: str | None = None) -> Any:
            found = _current.context
            return found.journal if found is not None else create_journal(path)

        library.createJournal = journal_of_current_node
        library.createPoller = lambda kind: _NoPoller() if _current.context is not None else create_poller(kind)
        library.monotonicTime = _now_s
        library.random = _NodeRandom()
        library_serializer.open = _open
        # Nothing waits in the library's poller, so its wake-up pipe would only cost two descriptors and one write per
        # command.
        library.PIPE_NOTIFIER_ENABLED = False
        _installed = True


def _now_s() -> float:
    found = _current.context
    return found.now_s() if found is not None else time.monotonic()


def _open(path: str, mode: str) -> IO[bytes]:
    """Replace the library's ``open`` for snapshots that it sends (``rb``) or has received (``wb``).

    The guard sends snapshots itself and only needs to learn that one is wanted. The library would open the file for
    each peer and never close it, so our nodes give it an empty file.
    """
    if _current.context is not None and mode == "rb":
        return io.BytesIO()
    return cast("IO[bytes]", builtins.open(path, mode))


class _NoPoller:
    """Replaces the library's poller, which has no descriptors but would make a system call in every tick."""

    def poll(self, timeout_s: float) -> None:
        """Return at once."""


class _NodeRandom:
    """Replaces the ``random`` module, of which the library uses one function."""

    def random(self) -> float:
        """Return a number in [0, 1) from the current node's generator."""
        found = _current.context
        return found.rng.random() if found is not None else random.random()  # noqa: S311 (election timing, no secret)


SyncObj = pysyncobj.SyncObj
SyncObjConf = pysyncobj.SyncObjConf
FAIL_REASON = pysyncobj.FAIL_REASON
replicated = pysyncobj.replicated
