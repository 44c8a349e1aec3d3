"""Refusals of database servers in the output of an agent's monitor. OCF has no status for a server that is alive."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.resources.conditions import Condition
from clussvc.plugin import masking

_MYSQL: Final = {
    Condition.BUSY: r"ERROR (1040|1203|1226) \(.*",
    Condition.LOCKED_OUT: r"ERROR (1044|1045|1129|1130|1142|1698|1820|3118|4151) \(.*",
}
_POSTGRESQL: Final = {
    Condition.BUSY: r"FATAL: +(sorry, too many clients|too many connections|remaining connection slots).*",
    Condition.LOCKED_OUT: r"FATAL: +(\w+ authentication failed|no pg_hba.conf entry|pg_hba.conf rejects"
    r'|permission denied for database|role ".*" (is not permitted to log in|does not exist)).*|no password supplied',
}
"""psql does not show the SQLSTATE of a refused connection, so only English messages are recognised."""
_PATTERNS: Final = {"mysql": _MYSQL, "mariadb": _MYSQL, "pgsql": _POSTGRESQL}
_REMEDIES: Final = {
    Condition.BUSY: "Close connections, or raise the limit",
    Condition.LOCKED_OUT: "Restore the login that the agent's monitor uses",
}


def refusal_in(agent: str, output: str) -> tuple[Condition, str] | None:
    """Return the condition and the server's answer, if a failed monitor of a known agent has printed one."""
    for condition, pattern in _PATTERNS.get(agent, {}).items():
        if answer := re.search(pattern, output):
            return condition, f"{masking.head(answer[0].strip(), 300)}. {_REMEDIES[condition]}"
    return None
