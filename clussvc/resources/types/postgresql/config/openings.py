"""Changes of the property Access that would admit clients that they do not name, or reject all clients."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.security.access_lists import mistyped_network
from clussvc.plugin.sdk.change_checks import lifted_restriction, opening
from clussvc.plugin.sdk.server import Values, items
from clussvc.state.hooks.results import Verdict

_LAX_METHODS: Final = frozenset(("trust", "password", "md5", "scram-sha-256"))
_ALL_ADDRESSES: Final = ("all", "0.0.0.0/0")
_FALLBACK: Final = "pg_hba.conf, which by default admits every role with its password from the nodes' networks"


def hba_openings(old: Values, new: Values) -> Iterator[Verdict]:
    """Yield mistyped networks, a rejection of everyone, and the clients that a change leaves to ``pg_hba.conf``."""
    before, after = _rules(old), _rules(new)
    if after != before and (rejection := _total_rejection(after)):
        reason = f"{rejection!r} rejects every client that connects over the network"
        yield Verdict.doubt("Access", f"{reason}; put rules that admit your clients first, or clear it with 'Access='")
    if not after and any("reject" in rule for rule in before) and not _total_rejection(before):
        remedy = "keep those rules, or first change 'reject' in them to 'scram-sha-256' and then remove them"
        yield opening("Access", f"without it, pg_hba.conf could admit the clients that it rejects; {remedy}")
    for word in sorted({word for rule in after for word in rule}.difference(*before)):
        if problem := mistyped_network(word):
            yield opening("Access", problem)
    for rule in after:
        if rule[0] != "local" and "trust" in rule[4:] and rule not in before:
            yield opening("Access", f"the clients of {_clients(rule)!r} could log in without a password", refused=False)
    named = {_clients(rule) for rule in after}
    rejects_the_rest = any(_total_rejection([rule]) for rule in after)
    lifted = [repr(_clients(rule)) for rule in before if _restricts(rule) and _clients(rule) not in named]
    rejections = (rule[: rule.index("reject") + 1] for rule in before if "reject" in rule)
    dropped = [" ".join(rule) for rule in rejections if _clients(rule) not in named]
    added = named - {_clients(rule) for rule in before}
    if dropped and added and not rejects_the_rest:
        reason = f"the list replaces the old one, so clients that are rejected now would be left to {_FALLBACK}"
        remedy = f"end the list with {','.join(dropped)!r}, or with 'scram-sha-256' for 'reject' to admit them"
        yield opening("Access", f"{reason}; {remedy}")
    elif lifted:
        fallback = "" if rejects_the_rest else f" and to {_FALLBACK}"
        reason = f"the clients of {', '.join(lifted)} are now left to the other rules{fallback}"
        yield lifted_restriction("Access", reason, adds_entries=False)
    elif old and after and not before and not any("reject" in rule for rule in after):
        reason = f"clients that match no rule are left to {_FALLBACK}"
        yield Verdict.doubt("Access", f"{reason}; to keep them out, end the list with a reject rule")


def _rules(values: Values) -> list[list[str]]:
    return [words for rule in items(values, "Access") if (words := rule.partition("#")[0].split())]


def _total_rejection(rules: list[list[str]]) -> str:
    """Return the rule that rejects all network clients before any is admitted; empty if there is none."""
    for rule in rules:
        if rule[0] != "local" and "reject" not in rule:
            return ""
        if any(rule == ["host", "all", "all", address, "reject"] for address in _ALL_ADDRESSES):
            return " ".join(rule)
    return ""


def _clients(rule: list[str]) -> str:
    """Return the fields before the method. The options after it may hold a password."""
    return " ".join(rule[: 3 if rule[0] == "local" else 4])


def _restricts(rule: list[str]) -> bool:
    """Return whether the role's password is not enough for the rule."""
    return _LAX_METHODS.isdisjoint(rule) or any(word.startswith("clientcert=") for word in rule)
