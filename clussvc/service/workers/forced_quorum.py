"""Adds a forced quorum to the event history. It happens before the service starts, and leaves a note for it."""

from __future__ import annotations

import contextlib
import threading
from typing import Final

from clussvc.model.facts.alerts import QuorumForced
from clussvc.model.ids import RequestId
from clussvc.model.states import NodePhase
from clussvc.service.runtime import Runtime
from clussvc.setup.forced_note import ForcedNote, read_note, remove_note
from clussvc.setup.node_config import NodeConfig
from clussvc.state.updates import RecordAudit

RETRY_S: Final = 0.25


class ForcedQuorumRecorder:
    """Has a thread only while the data directory has a note."""

    def __init__(self, file: NodeConfig, runtime: Runtime) -> None:
        self._node_config = file
        self._runtime = runtime
        self._stopping = threading.Event()

    def start(self) -> None:
        """Record the note, if there is one, as soon as this node is a member."""
        note = read_note(self._node_config)
        if note is not None:
            threading.Thread(target=self._run, args=(note,), name="forced-quorum", daemon=True).start()

    def stop(self) -> None:
        """Leave the note to the next start."""
        self._stopping.set()

    def _run(self, note: ForcedNote) -> None:
        runtime = self._runtime
        message = QuorumForced(nodes=note.nodes)
        update = RecordAudit(action="force_quorum", message=message, node=runtime.node_id(), warning=True)
        # All listed nodes have the note. The same request id makes one event of it.
        request = RequestId(f"forced-quorum-{note.generation}")
        while not self._stopping.wait(RETRY_S):
            if runtime.core.phase is not NodePhase.MEMBER:
                continue
            has_happened = runtime.config().quorum.generation >= note.generation
            if not has_happened or runtime.execute(update, request=request) is None:
                with contextlib.suppress(OSError):
                    remove_note(self._node_config)
                return
