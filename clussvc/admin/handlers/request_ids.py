"""Request ids (idempotency keys): binds each id to the change that it was first used for.

From functional level 2 on, the id in the Raft log is the client's id followed by a digest of the method and its
arguments. So every node can distinguish a retry, which gets the first outcome, from a different change, which is
refused. Below that level the id is stored unchanged, because a retry may reach an older node.

This deduplication makes changes idempotent: a client retry takes effect exactly once.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any, Final

from clussvc.codec import to_plain
from clussvc.model.config import Config
from clussvc.model.ids import RequestId
from clussvc.model.reports import Report

_SEPARATOR: Final = "§"
"""Separates the client's id from the digest. It is not ASCII, so no client's id contains it."""


def find_request(config: Config, request: RequestId) -> RequestId | None:
    """Return the id under which the cluster remembers a client's request, or None."""
    if request in config.recent:
        return request
    prefix = request + _SEPARATOR
    return next((each for each in config.recent if each.startswith(prefix)), None)


def bind_request(config: Config, request: RequestId, method: str, arguments: Mapping[str, Any]) -> RequestId | Report:
    """Return the id for the Raft log, or a refusal if the client's id was used for another change."""
    if config.level < 2 or request in config.recent:
        return request
    text = json.dumps([request, method, to_plain(dict(arguments))], sort_keys=True)
    bound = RequestId(f"{request}{_SEPARATOR}{hashlib.sha256(text.encode()).hexdigest()[:12]}")
    if bound in config.recent or find_request(config, request) is None:
        return bound
    return Report(
        code="request-id-reused",
        status=87,
        message=f"The request id {request!r} was already used for a different change, so nothing was changed."
        " Use a new id for each change, and repeat an id only with the same method and arguments.",
    )
