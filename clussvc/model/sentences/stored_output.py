"""Cuts program output from stored events and statuses, whose formats have no field for it."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.facts.replicas.statuses import IsPrimary
from clussvc.model.records import Record
from clussvc.model.resources.failures import naming_node, root_cause
from clussvc.model.security.quoted_output import without_output

UNREADY_EVENT: Final = "node.unready"
_PLACEMENT_EVENTS: Final = ("group.placed", "group.moved")


def stored_text_without_output(text: str) -> str:
    """Cut a text of the configuration. The status of a primary has marks, but only the cluster's words."""
    return text if IsPrimary.occurs_in(text) else without_output(text)


def event_without_output(record: Record) -> Record:
    """Return the event without quoted output."""
    if not _may_quote(record):
        return record
    because = without_output(record.because)
    if record.name == "resource.failed":  # Its message has lost the words before the root cause, with their marks.
        subject, _, cause = record.message.removesuffix(".").partition(": ")
        if cause not in because:
            cause = naming_node(root_cause(because), record.node)
        return replace(record, message=f"{subject}: {cause}.", because=because)
    return replace(record, message=without_output(record.message, _start_of_reason(record)), because=because)


def _start_of_reason(record: Record) -> int:
    """Return where the reason begins in the message if only the cluster's own words precede it, and otherwise 0."""
    start = max(record.message.find(record.because.rstrip(".")), 0)
    subject = record.message[:start].removesuffix(": ")
    return start if record.name == "group.failover_wanted" or without_output(subject) == subject else 0


def _may_quote(record: Record) -> bool:
    if record.name.startswith("operation.") or record.name in (UNREADY_EVENT, *_PLACEMENT_EVENTS):
        return True
    is_change = bool(record.author.who) or record.name.endswith((".properties", ".moved"))
    return record.kind in ("group", "resource") and not is_change and not record.name.startswith("history.")
