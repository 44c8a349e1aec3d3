"""Measures the local server, and publishes the result together with the figures of the other workers."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.metrics import publish
from clussvc.resources.types.postgresql.monitoring.lag import SERVER_STATE, LagMeter, ServerState
from clussvc.resources.types.postgresql.server.connection import REFUSALS, SqlSession
from clussvc.resources.types.postgresql.server.worker import LocalServer, Worker
from clussvc.system.syscalls import boottime_s

MEASURE_EVERY_S: Final = 1.0


def figure_file(run: Path, port: int) -> Path:
    """Return the file of the replica with this port, where a reader finds it. ``run`` is the node's run directory."""
    return run / f"postgresql-{port}.figures"


class FigureWorker(Worker):
    """Measures once a second, and after a change of role. It keeps its session, as clients may use all connections."""

    interval_s = 0.25

    def __init__(self, server: LocalServer) -> None:
        super().__init__(server)
        self._meter = LagMeter()
        self._session: SqlSession | None = None
        self._role = (False, False)
        self._due_s = 0.0

    @property
    def session(self) -> SqlSession | None:
        """The open session, which other workers may share for quick queries."""
        return self._session

    def poll(self) -> None:
        """Publish the figures, also while there is no server."""
        server, now_s = self.server, boottime_s()
        role = server.is_primary, server.is_streaming
        if now_s < self._due_s and role == self._role:
            return
        self._due_s, self._role = now_s + MEASURE_EVERY_S, role
        figures = self._measure(now_s) | server.figures
        publish(figure_file(server.resource.run_folder.parent, server.layout.port), server.resource.id, figures, now_s)

    def _measure(self, now_s: float) -> dict[str, int]:
        try:
            if self._session is None:
                self._session = self.server.layout.connect()
                self._session.query(f"prepare figures as {SERVER_STATE}")
            (row,) = self._session.query("execute figures")
        except ClusterError as error:
            if self._session is not None:
                self._session.close()
            self._session = None
            self._meter.interrupt()
            return {"in_recovery": 0} if error.code in REFUSALS and self.server.is_primary else {}
        state = ServerState.of(row)
        # A diverged standby streams for a moment at each attempt, which the follower thread does not count.
        steady = state.streaming and self.server.is_streaming
        return self._meter.measure(replace(state, streaming=steady), round(1000 * now_s))
