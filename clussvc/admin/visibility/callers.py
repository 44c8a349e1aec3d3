"""Chooses the access for a caller's request, and cleans the answers that needed the whole cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import cast

from clussvc.admin.access import ClusterAccess
from clussvc.admin.roles import LOG_READER, Caller
from clussvc.admin.visibility.limited import is_limited, unlimited
from clussvc.api.requests import Declaration, Plain, QueryType


def is_limited_caller(caller: Caller) -> bool:
    """Return whether the caller may see only a part of the cluster."""
    return caller.role is not None and caller.role < LOG_READER


def access_for(access: ClusterAccess, caller: Caller, declared: Declaration) -> ClusterAccess:
    """Return the access for a request of a limited caller. A change is judged on the whole cluster."""
    if is_limited(access) or not isinstance(declared, QueryType) or declared.method == "fingerprint":
        return access
    if caller.deploys is None:
        from clussvc.admin.visibility.output import AccessWithoutOutput

        return cast(ClusterAccess, AccessWithoutOutput(access))
    from clussvc.admin.visibility.token_access import TokenAccess

    return cast(ClusterAccess, TokenAccess(access, caller))


def visible_answer(
    access: ClusterAccess, caller: Caller, declared: Declaration, arguments: object, answer: Plain
) -> Plain:
    """Return the answer without what a token's change or preview has found out about other groups."""
    if caller.deploys is None or (isinstance(declared, QueryType) and declared.name != "Operation.preview"):
        return answer
    from clussvc.admin.visibility.scope import scope_of

    scope = scope_of(unlimited(access).config(), caller.deploys)
    concealed: Plain = scope.concealed(answer, frozenset(_given(arguments)))
    if "report" in answer and concealed != answer:
        concealed["report"].pop("parts", None)  # A sentence is cut as a whole, and not in each of its parts.
    return concealed


def _given(arguments: object) -> Iterator[str]:
    pending = [arguments]
    while pending:
        value = pending.pop()
        if isinstance(value, str):
            yield value
        elif isinstance(value, Mapping):
            pending += (*value.keys(), *value.values())
        elif isinstance(value, list | tuple):
            pending += value
