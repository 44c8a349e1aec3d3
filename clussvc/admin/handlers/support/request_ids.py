"""Request ids (idempotency keys): binds each id to the change that it was first used for.

The id in the Raft log is the client's id followed by a digest of the method and its arguments. So every node can
distinguish a retry, which gets the first outcome, from a different change, which is refused.

This deduplication makes changes idempotent: a client retry takes effect exactly once.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from typing import Any, Final

from clussvc.api.support import json_steps
from clussvc.model.config import Config
from clussvc.model.ids import RequestId
from clussvc.model.reports import Report
from clussvc.model.settings import RECENT_REQUESTS_MAX
from clussvc.model.win32 import Win32
from clussvc.system.codec import to_plain

_SEPARATOR: Final = "§"
"""Separates the client's id from the digest. It is not ASCII, so no client's id contains it."""


class _BoundIds:
    """An index of the bound ids by the client's id, so that a change need not scan all recent requests.

    It is shared by the threads of all connections. An entry only says where to look in the configuration.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._bound: dict[str, list[RequestId]] = {}

    def candidates(self, config: Config, request: RequestId) -> list[RequestId]:
        """Return the ids that were bound to a client's id, including all that the configuration remembers."""
        with self._lock:
            if len(self._bound) > 4 * RECENT_REQUESTS_MAX:
                self._bound.clear()
            recent = config.recent if isinstance(config.recent, dict) else dict(config.recent)
            for each in reversed(recent):
                client, separator, _ = each.partition(_SEPARATOR)
                if separator:
                    known = self._bound.setdefault(client, [])
                    # The identical string comes from the same log entry, so all earlier ids are indexed too.
                    if any(one is each for one in known):
                        break
                    known[:] = [*(one for one in known if one != each), each]
            return list(self._bound.get(request, ()))


_BOUND_IDS: Final = _BoundIds()


def find_request(config: Config, request: RequestId) -> RequestId | None:
    """Return the id under which the cluster remembers a client's request, or None."""
    if request in config.recent:
        return request
    return next((each for each in _BOUND_IDS.candidates(config, request) if each in config.recent), None)


def bind_request(config: Config, request: RequestId, method: str, arguments: Mapping[str, Any]) -> RequestId | Report:
    """Return the id for the Raft log, or a refusal if the client's id was used for another change."""
    if request in config.recent:
        return request
    digest = json_steps.digest([request, method, to_plain(dict(arguments))])
    bound = RequestId(f"{request}{_SEPARATOR}{digest[:12]}")
    if bound in config.recent or find_request(config, request) is None:
        return bound
    return Report.of(
        "request-id-reused",
        Win32.INVALID_PARAMETER,
        "The request id {request!r} was already used for a different change, so nothing was changed. Use a new id for"
        " each change, and repeat an id only with the same method and arguments.",
        request=request,
    )
