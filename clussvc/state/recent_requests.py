"""The form in which ``Config.recent`` keeps refusals for a retry. See docs/decisions/interfaces.md.

The configuration digest covers only the code and the status. The message and its fields are kept beside them, and may
differ between nodes.
"""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import RequestId
from clussvc.model.messages import Message, message_from_plain, message_to_plain
from clussvc.model.reports import Report

_JSON_FOLLOWS: Final = "\x1e"
"""Marks a stored message that has fields. No sentence begins with it, since names have no control characters."""


def stored_refusal(refusal: Report) -> Report:
    """Return what ``Config.recent`` keeps of a refusal."""
    if not isinstance(refusal.message, Message):
        return refusal
    return replace(refusal, message=_JSON_FOLLOWS + json.dumps(message_to_plain(refusal.message)))


def recent_refusal(config: Config, request: RequestId) -> Report | None:
    """Return the refusal of a request in ``Config.recent``, or None if it was accepted."""
    stored = config.recent[request]
    if stored is None or stored.message[:1] != _JSON_FOLLOWS:
        return stored
    return replace(stored, message=message_from_plain(json.loads(stored.message[1:])))


def without_prose(config: Config) -> Config:
    """Return the part of the configuration that must be equal on all nodes."""
    recent = {request: refusal and replace(refusal, message="") for request, refusal in config.recent.items()}
    return replace(config, recent=recent)
