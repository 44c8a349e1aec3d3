"""The note by which a monitor reports the directories of its node to which a program writes."""

from __future__ import annotations

from typing import Final

LOCAL_WRITES: Final = "(local-writes)"
"""The key of the note among the resource's warnings. It has no event, and is shown only as the problem
``local-data`` and as a data location, because the directories may be copied or accepted.
"""
LOCAL_WRITES_LEVEL: Final = 5
