"""Changes of the property Access that would admit clients that they do not name."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.security.access_lists import mistyped_network
from clussvc.resources.hooks.results import Verdict
from clussvc.resources.sdk.change_checks import lifted_restriction, opening
from clussvc.resources.sdk.server import Values, items

_LAX_METHODS: Final = frozenset(("trust", "password", "md5", "scram-sha-256"))
_FALLBACK: Final = "pg_hba.conf, which by default admits every role with its password from the nodes' networks"


def hba_openings(old: Values, new: Values) -> Iterator[Verdict]:
    """Yield mistyped networks, and the clients that a change leaves to ``pg_hba.conf``."""
    before, after = _rules(old), _rules(new)
    if not after and any("reject" in rule for rule in before):
        remedy = "keep those rules, or first replace them with rules that admit these clients"
        yield opening("Access", f"without it, pg_hba.conf could admit the clients that it rejects; {remedy}")
    for word in sorted({word for rule in after for word in rule}.difference(*before)):
        if problem := mistyped_network(word):
            yield opening("Access", problem)
    named = {_clients(rule) for rule in after}
    lifted = [repr(_clients(rule)) for rule in before if _restricts(rule) and _clients(rule) not in named]
    if lifted:
        reason = f"the clients of {', '.join(lifted)} are now left to the other rules and to {_FALLBACK}"
        drops_rejection = any("reject" in rule and _clients(rule) not in named for rule in before)
        added = named - {_clients(rule) for rule in before}
        yield lifted_restriction("Access", reason, adds_entries=drops_rejection and bool(added))
    elif old and after and not before and not any("reject" in rule for rule in after):
        reason = f"clients that match no rule are left to {_FALLBACK}"
        yield opening("Access", f"{reason}; to keep them out, end the list with a reject rule", refused=False)


def _rules(values: Values) -> list[list[str]]:
    return [words for rule in items(values, "Access") if (words := rule.partition("#")[0].split())]


def _clients(rule: list[str]) -> str:
    """Return the fields before the method. The options after it may hold a password."""
    return " ".join(rule[: 3 if rule[0] == "local" else 4])


def _restricts(rule: list[str]) -> bool:
    """Return whether the role's password is not enough for the rule."""
    return _LAX_METHODS.isdisjoint(rule) or any(word.startswith("clientcert=") for word in rule)
