"""Reads facts out of the texts that nodes report about resources, witnesses and themselves.

These texts are stored or sent without fields, and nodes of other releases write and read them too.
"""

from __future__ import annotations

from typing import Final

LINK_RECOVERED: Final = "A link fault has ended"


def is_link_recovery(message: str) -> bool:
    """Return whether an event about a link fault reports its end."""
    return message.startswith(LINK_RECOVERED)
