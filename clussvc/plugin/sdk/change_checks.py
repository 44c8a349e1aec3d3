"""Parts of ``check_change`` that several types share."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace

from clussvc.model.security.risks import RiskKind
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, Values


def opening(name: str, reason: str, *, refused: bool = True) -> Verdict:
    """Describe how a change admits someone whom it does not name. If that is not ``refused``, it is a risk."""
    if refused:
        return replace(Verdict.refusal(name, reason), risk_kind=RiskKind.WIDENS_ACCESS.value)
    return Verdict.risk(name, reason, RiskKind.WIDENS_ACCESS, code="access-widened")


def lifted_restriction(name: str, effect: str, *, adds_entries: bool) -> Verdict:
    """Describe a list that leaves out a restricting entry.

    Only removing it is deliberate. Whoever adds other entries may not know that the new list replaces the old one.
    """
    remedy = ", or remove them in a change that adds nothing" if adds_entries else ""
    return opening(name, f"{effect}; repeat the entries to keep{remedy}", refused=adds_entries)


def access_verdicts(change: Change, find: Callable[[Values, Values], Iterable[Verdict]]) -> list[Verdict]:
    """Return the openings between the old and the new properties. Invalid ones are left to ``check``."""
    try:
        return [] if change.is_validation else list(find(change.old_stored, change.new.stored))
    except ValueError:
        return []


def command_line_verdicts(change: Change) -> Iterator[Verdict]:
    """Refuse a CommandLine that cannot run as it was meant."""
    from clussvc.model.user_input.known_settings import command_line_problem  # Monitors do not need its imports.

    line = change.new.text("CommandLine")
    if line and (reason := command_line_problem(line)):
        yield Verdict.refusal("CommandLine", reason)
