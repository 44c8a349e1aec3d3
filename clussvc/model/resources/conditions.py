"""What a health check can find besides a healthy server, and the warnings that report it."""

from __future__ import annotations

from enum import StrEnum
from typing import Final


class Condition(StrEnum):
    """The state that a health check passes to ``Resource.report_health``."""

    DEAD = "dead"
    BUSY = "busy"
    """The server works, but has no capacity for the check."""
    LOADING = "loading"
    """The server is reading or recovering its data, which a restart would begin again."""
    LOCKED_OUT = "locked-out"
    """The server answers, but refuses the cluster's login."""

    @property
    def code(self) -> str:
        """The key of the warning, which is also the code of its problem."""
        return f"server-{self.value}"


DURABILITY: Final = "durability"
"""The code of a setting that voids durability. The key of its warning is ``durability:SETTING``."""
NOT_READY: Final = "server-not-ready"
"""The key and code of the warning of an online program whose readiness check fails."""
FAILED_ATTEMPT: Final = "(failed attempt)"
"""The code of a note that the last attempt of a check has failed, which does not fail the check yet. A rollout waits
for the next attempts, and nothing else shows it.
"""
RELOAD_DUE: Final = "(reload due)"
"""The code of a note that a resource has not carried out a requested reload yet. The request sets it from
RELOAD_DUE_LEVEL on, and the monitor clears it after a success. Only the wait for the reload shows it.
"""
RELOAD_DUE_LEVEL: Final = 5
CONDITION_CODES: Final = (DURABILITY, NOT_READY, Condition.BUSY.code, Condition.LOADING.code, Condition.LOCKED_OUT.code)


def reload_due_key(request: object) -> str:
    """Return the key of the note for the reload with this number."""
    return f"{RELOAD_DUE}:{request}"


def code_in(key: str) -> str:
    """Return the part of a warning's key that may be a problem code."""
    return key.partition(":")[0]
