"""Divergence detection: compares a configuration with a log by request ids.

Every log entry has a unique request id, and the configuration keeps the newest ones in order. They identify the history
that led to a configuration, even after a restart, without any additional stored state.
"""

from __future__ import annotations

import hashlib
import itertools
from typing import Final

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.system import codec

MARK_REQUESTS: Final = 8
"""Number of request ids in a history mark. One is not enough, because a client may repeat a request on both sides of a
split.
"""


def mark_of(config: Config | None) -> str:
    """Return the history mark: a short hash of the newest request ids, equal on all nodes with the same entries."""
    newest = itertools.islice(reversed(config.recent.keys()), MARK_REQUESTS) if config is not None else ()  # type: ignore[call-overload]  # a dict
    return hashlib.blake2b("\n".join(newest).encode(), digest_size=8).hexdigest()


def has_applied(config: Config | None, command: bytes) -> bool:
    """Whether the command is among the newest that led to the configuration; true if that cannot be decided."""
    try:
        return config is None or codec.decode_proposal(command).request in config.recent
    except ClusterError:
        return True


def precedes(config: Config | None, image: bytes) -> bool:
    """Return whether the encoded configuration ``image`` still lists the newest request id of ``config``.

    The bytes are searched instead of decoded: decoding a large configuration would delay a takeover.
    """
    if config is None or not config.recent:
        return True
    newest: str = next(reversed(config.recent.keys()))  # type: ignore[call-overload]  # a dict
    return newest.encode() in image
