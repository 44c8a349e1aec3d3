"""How a resource that leads copies asks the log, and waits for its answer (:mod:`clussvc.resources.copies`)."""

from __future__ import annotations

import itertools
import queue
from collections.abc import Callable, Iterable
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import CopiesAnswered
from clussvc.resources.types.base import Copies

ANSWER_S: Final = 10.0
"""An election is over long before."""


class CopyWord:
    """Of one monitor. ``ask`` may be called from any thread but the main loop's, which gives the answers."""

    def __init__(self, tell: Callable[[ResourceId, int, int, tuple[str, ...] | None, int], None]) -> None:
        """``tell`` hands resource, ticket, term, nodes and timeline on to the service."""
        self._tell = tell
        self._tickets = itertools.count(1)
        self._waiting: dict[int, queue.SimpleQueue[CopiesAnswered]] = {}

    def ask(self, resource: ResourceId, term: int, nodes: Iterable[str] | None, timeline: int = 0) -> Copies:
        """See ``Resource.tell_copies``."""
        ticket, answers = next(self._tickets), queue.SimpleQueue[CopiesAnswered]()
        self._waiting[ticket] = answers
        self._tell(resource, ticket, term, None if nodes is None else tuple(sorted(nodes)), timeline)
        try:
            answer = answers.get(timeout=ANSWER_S)
        except queue.Empty:
            raise ClusterError(
                "outcome-unknown", f"the cluster's log has not answered for {ANSWER_S:.0f} s", retryable=True
            ) from None
        finally:
            del self._waiting[ticket]
        if answer.refusal:
            raise ClusterError("copies-refused", answer.refusal)
        return Copies(
            nodes=frozenset(answer.nodes), term=answer.term, down=frozenset(answer.down), history=answer.history
        )

    def answered(self, answer: CopiesAnswered) -> None:
        """The service has the log's answer."""
        waiting = self._waiting.get(answer.ticket)
        if waiting is not None:
            waiting.put(answer)
