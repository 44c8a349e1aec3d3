"""Trace formatting: the events of a run as readable lines. Frequent events are omitted."""

from __future__ import annotations

from clussvc.core.actions import (
    AddLogMember,
    CommandMonitor,
    FenceSelf,
    LogRecord,
    Propose,
    RemoveLogMember,
    Reply,
    StartMonitor,
)
from clussvc.core.events import (
    CommandArrived,
    Committed,
    ConfigInstalled,
    LeadershipChanged,
    MonitorReported,
    ProposalFailed,
)
from clussvc.model.monitor_messages import LeaseExtended, OpenResource
from clussvc.state.updates import Batch, Proposal

LINE_MAX = 400


def format_event(what: object) -> str:
    """Return one line for an event, or an empty string if it is not worth showing."""
    return _describe(what)[:LINE_MAX]


def _describe(what: object) -> str:
    match what:
        case str():
            return what
        case Committed():
            answer = f", refused: {what.refusal.message}" if what.refusal else ""
            return f"reads entry {what.index}: {_proposal(what.proposal)}{answer}"
        case ConfigInstalled():
            return f"installs the configuration of index {what.index}"
        case LeadershipChanged():
            return f"sees the leader {f'n{what.leader}' if what.leader else '(none)'}{' (itself)' * what.is_leader}"
        case ProposalFailed():
            return f"its proposal {what.request} failed: {what.fate.value} ({what.detail})"
        case MonitorReported():
            return f"monitor {what.monitor or '(default)'} reports {what.report}"
        case CommandArrived():
            return f"receives a command: {what.update}"
        case Propose():
            return f"proposes {_proposal(what.proposal)}"
        case CommandMonitor(command=LeaseExtended() | OpenResource()):
            return ""
        case CommandMonitor():
            return f"commands monitor {what.monitor or '(default)'}: {what.command}"
        case Reply():
            return f"answers {what.request}: {what.refusal.message if what.refusal else 'done'}"
        case FenceSelf():
            return f"fences itself: {what.reason}"
        case LogRecord():
            return what.record.message
        case StartMonitor() | AddLogMember() | RemoveLogMember():
            return str(what)
        case _:
            return ""


def _proposal(proposal: Proposal) -> str:
    update = proposal.update
    parts = update.updates if isinstance(update, Batch) else (update,)
    return f"{proposal.request} [{'; '.join(map(str, parts))}]"
