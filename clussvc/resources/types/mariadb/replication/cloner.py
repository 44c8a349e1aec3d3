"""A replica's clones: the attempts and their pauses, the exchange of the data, and the outcome of the first start."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from typing import Final

from clussvc.plugin.replication import delete_kept, make_room
from clussvc.plugin.types import ClusterError, Resource, error_text
from clussvc.resources.types.mariadb import facts
from clussvc.resources.types.mariadb.replication import clone, former_data
from clussvc.resources.types.mariadb.replication.follower import DIVERGED, ask_primary, connect
from clussvc.resources.types.mariadb.server.gtid import History
from clussvc.resources.types.mariadb.server.layout import Layout, sync_path
from clussvc.resources.types.mariadb.server.process import CLONED_HISTORY

RETRY_S: Final = (2.0, 10.0, 60.0, 300.0)
UNSTARTED: Final = "clussvc-unstarted"
"""The file in a clone whose server has never started. Such data have nothing that the primary lacks."""


class Cloner:
    """The clones in one run of the replica resource."""

    def __init__(self, resource: Resource) -> None:
        self._resource = resource
        self._failures = 0
        self._retry_at_s = 0.0
        self._superseded = ""
        """The label of former data that are deleted once the clone has started."""
        self._failover: tuple[str, History] | None = None

    def note_failover(self, era: str, history: History) -> None:
        """Note the history with which the server has crashed as a primary, and the era of its successor."""
        self._failover = era, history

    def fetch(self, layout: Layout, address: str, on_wait: Callable[[str], None]) -> bool:
        """Try to clone the primary into ``layout.incoming``, unless an attempt has failed a short while ago."""
        if time.monotonic() < self._retry_at_s:
            return False
        try:
            ask_primary(self._resource, layout, address)
        except OSError as error:
            self._retry_at_s = time.monotonic() + 0.3
            on_wait(f"the primary at port {layout.peer_port} of {address} ({error_text(error)})")
            return False
        try:
            with contextlib.closing(connect(self._resource, layout, address)) as channel:
                clone.fetch(self._resource, layout, channel, lambda text: on_wait(f"a clone: {text}"))
        except (OSError, ClusterError) as error:
            if isinstance(error, ClusterError) and error.code == "busy":
                self._retry_at_s = time.monotonic() + 0.3
            else:
                self._note_failure(f"the primary could not be cloned, which is tried again: {error_text(error)}")
            return False
        return True

    def install(self, layout: Layout, address: str, reason: str, cause: str) -> None:
        """Replace the data of the stopped server with the clone. ``reason`` begins the label of the kept data."""
        if layout.data.exists() and any(layout.data.iterdir()):
            kept = former_data.keep(
                layout, reason, _primary_history(self._resource, layout, address), self._failed_over(layout, address)
            )
            is_superseded = reason == DIVERGED and kept.is_expendable
            if is_superseded:
                self._superseded = kept.label
            self._resource.report_event(
                facts.Cloned(
                    cause=cause,
                    transactions_path=str(kept.transactions or ""),
                    kept_path="" if is_superseded else str(kept.path),
                )
            )
        layout.primary_mark.unlink(missing_ok=True)
        layout.write(layout.incoming / UNSTARTED, "")
        layout.incoming.rename(layout.data)
        sync_path(layout.folder)

    def _failed_over(self, layout: Layout, address: str) -> History | None:
        """Return the noted history, unless a promotion may have been forced since."""
        failover, self._failover = self._failover, None
        with contextlib.suppress(OSError):
            if failover is not None and ask_primary(self._resource, layout, address).get("era") == failover[0]:
                return failover[1]
        return None

    def finish(self, layout: Layout) -> None:
        """Note that the server has started, and delete the former data that are no longer needed."""
        self._resource.clear_warning("clone")
        mark = layout.data / UNSTARTED
        if not mark.exists():
            return
        mark.unlink()
        sync_path(layout.data)
        self._failures = 0
        superseded, self._superseded = self._superseded, ""
        try:
            if superseded:
                delete_kept(layout.data, superseded)
            clone.report_deleted(self._resource, make_room(layout.data))
        except OSError as error:
            self._resource.log_warning(f"former data could not be deleted: {error_text(error)}")

    def discard_if_unstarted(self, layout: Layout, problem: str) -> None:
        """Delete data on which the server has failed to start, if they are a new clone."""
        if not (layout.data / UNSTARTED).exists():
            return
        layout.incoming.remove_tree()
        layout.data.rename(layout.incoming)
        layout.incoming.remove_tree()
        self._note_failure(f"the clone did not start, so the primary is cloned again: {problem}")

    def _note_failure(self, problem: str) -> None:
        self._retry_at_s = time.monotonic() + RETRY_S[min(self._failures, len(RETRY_S) - 1)]
        self._failures += 1
        self._resource.raise_warning("clone", problem)


def _primary_history(resource: Resource, layout: Layout, address: str) -> History:
    """Return the clone's history, and what the primary has added since, if it answers."""
    cloned = History.parse((layout.incoming / CLONED_HISTORY).read_text(encoding="ascii"))
    try:
        current = History.parse(ask_primary(resource, layout, address)["history"])
    except OSError:
        return cloned
    return current if current.contains(cloned) else cloned
