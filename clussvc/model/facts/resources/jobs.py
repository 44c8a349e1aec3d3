"""Why a job has failed, and how the state of a job carries such a fact."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from clussvc.model.facts.fact import Fact, Text, fact_from_plain, fact_to_plain


class JobFailed(Fact, code="job-failed"):
    """A job for a resource has failed."""

    resource: str
    error: Text

    def wording(self) -> str:
        return f"{self.resource}: {self.error}."


class DomainLoginRefused(Fact, code="domain-login-refused"):
    """A domain controller does not accept an administrator's login."""

    controller: str
    user: str
    is_blocked: bool

    def wording(self) -> str:
        refusal = f"{self.controller} does not accept {self.user}"
        if self.is_blocked:
            return f"{refusal}: the account is disabled, locked or expired; use another one"
        return f"{refusal}: the user name or the password is wrong; check both"


def error_state(code: str, message: str) -> dict[str, Any]:
    """Return the state of a failed job as JSON values."""
    state: dict[str, Any] = {"error": str(message), "code": code}
    if isinstance(message, Fact):
        state["fact"] = fact_to_plain(message)
    return state


def error_of(state: Mapping[str, Any]) -> str:
    """Return the message of a failed job, with its fact if it has one."""
    message: str = state["error"]
    return fact_from_plain(message, state["fact"]) if "fact" in state else message
