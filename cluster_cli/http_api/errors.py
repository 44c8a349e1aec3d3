"""Errors as JSON, and the HTTP status of each error code."""

from __future__ import annotations

from typing import Any, Final, TypedDict

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.model.messages import fields_of
from clussvc.plugin.commands.session import CommandFailed

STATUSES: Final = {
    400: "The request is malformed, or an argument is invalid.",
    401: "The token or certificate is missing, unknown, revoked or expired.",
    403: "The caller may not make this request.",
    404: "The route or the named object does not exist.",
    405: "The route does not support this method.",
    409: "The cluster refuses the request in its present state.",
    413: "The request is too large.",
    415: "The body is not declared as application/json.",
    422: "The Idempotency-Key was used for a different request.",
    429: "Too many requests are in progress on this node.",
    503: "This node cannot serve the request now. Try another node.",
    504: "The outcome is unknown. Repeat the request with the same Idempotency-Key.",
}

_STATUS_OF_CODE: Final = {
    "ambiguous-name": 400,
    "not-encodable": 400,
    "read-only-property": 400,
    "unknown-property": 400,
    "access-denied": 403,
    "too-large": 413,
    "request-id-reused": 422,
    "too-many-requests": 429,
    "internal-error": 500,
    "cannot-connect": 503,
    "no-quorum": 503,
    "service-not-running": 503,
    "connection-lost": 504,
    "outcome-unknown": 504,
}


class Error(TypedDict):
    """A refusal. ``code`` and ``fields`` are for programs, and the wording of ``message`` may change."""

    code: str
    message: str
    fields: dict[str, Any]


class ApiError(Exception):
    """Raised to answer a request with an error."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status = status
        self.body = Error(code=code, message=str(message), fields=fields_of(message))


def bad_argument(message: str) -> ApiError:
    """Return the error for a request that does not match its declaration."""
    return ApiError(400, "bad-argument", message)


def from_service(problem: CommandRefused | CommandFailed | ClusterError) -> ApiError:
    """Return the error for a refusal of the service, or for a failure to reach it."""
    report = problem if isinstance(problem, ClusterError) else problem.report
    return ApiError(_status_of(report.code), report.code, report.message)


def _status_of(code: str) -> int:
    if code.endswith("-not-found"):
        return 404
    if code.startswith(("bad-", "malformed-")):
        return 400
    return _STATUS_OF_CODE.get(code, 409)
