"""Checks a caller's role, and that its certificate, token or session is still valid."""

from __future__ import annotations

from clussvc.admin.access import ClusterAccess
from clussvc.admin.roles import Caller, Role, find_role
from clussvc.model import reports
from clussvc.model.config import Config
from clussvc.model.facts.changes.audit_entries import TokenRefused
from clussvc.model.messages import Message, Suggestion
from clussvc.model.records import Author
from clussvc.model.reports import Report
from clussvc.model.security.api_tokens import find_token
from clussvc.model.security.certificate_expiry import has_expired
from clussvc.model.service_log.lines import stamp
from clussvc.model.win32 import Win32
from clussvc.state.apply.credentials.certificates import is_revoked

CLOCKS_AGE_MS, CLOCKS_RECENT_MS = 60_000, 2_000
"""Maximum age of the readings of the nodes' clocks, which decide whether a certificate has expired.

The shorter age applies once any clock shows the certificate as expired.
"""


def access_refusal(access: ClusterAccess, caller: Caller, role: Role, *, in_batch: bool) -> Report | None:
    """Refuse a caller that has a lower role or whose certificate, token or session is no longer valid.

    The changes ``in_batch`` are not checked for expiry, because their request was.
    """
    if caller.token and (refusal := _token_refusal(access, caller, in_batch=in_batch)) is not None:
        return refusal
    if caller.key and is_locked_out(access.config(), caller):
        message = Message(
            "This certificate of {who} was revoked. Run '{command}' on a node to create a new one.",
            who=caller.who,
            command=Suggestion("certificate create"),
        )
        return Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message)
    if caller.session and caller.role is None:
        return Report(code="session-ended", status=Win32.ACCESS_DENIED, message="Your session has ended.")
    if caller.role is None or caller.role < role:
        credential = "token" if caller.token else "certificate"
        return reports.access_denied(caller.who, role.word, credential)
    if caller.ends_ms and not caller.token and not in_batch:
        return expiry_refusal(access, caller, nodes=len(access.config().nodes))
    return None


def expiry_refusal(access: ClusterAccess, caller: Caller, *, nodes: int) -> Report | None:
    """Refuse a certificate that has expired by the nodes' clocks. If ``nodes`` is 1, one known clock is enough."""
    if not _has_expired(access, caller.ends_ms, nodes):
        return None
    message = Message(
        "The certificate of {who} expired on {date} according to the clocks of most nodes. Run '{command}' on"
        " a node to create a new one.",
        who=caller.who,
        date=stamp(caller.ends_ms)[:10],
        command=Suggestion("certificate create"),
    )
    return Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message)


def is_locked_out(config: Config, caller: Caller) -> bool:
    """Return whether the caller's certificate is revoked, or claims a higher role than the cluster recorded for it."""
    noted = (find_role(each.role) for each in config.certificates if each.key == caller.key)
    claims_more = any(role is not None and caller.role is not None and role < caller.role for role in noted)
    return claims_more or is_revoked(config, caller.who, caller.key)


def _token_refusal(access: ClusterAccess, caller: Caller, *, in_batch: bool) -> Report | None:
    """Refuse an unknown or expired token, and record that in the audit trail."""
    token = find_token(access.config().api_tokens, caller.token)
    if token is None:
        message = Message("The API token is unknown or was revoked. Ask an administrator for a new one.")
    elif not in_batch and _has_expired(access, token.expires_ms, nodes=1):
        template = "The API token {token} expired on {date}. Ask an administrator for a new one."
        message = Message(template, token=token.name, date=stamp(token.expires_ms)[:10])
    else:
        return None
    event = TokenRefused(address=caller.address, expired=token.name if token else "")
    access.audit("token_refused", event, Author(place=caller.address), warning=True)
    return Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message)


def _has_expired(access: ClusterAccess, ends_ms: int, nodes: int) -> bool:
    if all(clock_ms <= ends_ms for clock_ms in access.clocks_ms(CLOCKS_AGE_MS)):
        return False
    return has_expired(ends_ms, access.clocks_ms(CLOCKS_RECENT_MS), nodes)
