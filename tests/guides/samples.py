"""Comparison of the output that a page shows with the whole output of a command."""

from __future__ import annotations

import difflib
import re

_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?")
_DURATION = re.compile(r"\b\d+(\.\d+)? ?(ms|s|min|m)\b")
_RANGE = re.compile(r"\b(between ([\d.]+|DURATION) and|about|up to) DURATION")
"""The bounds of a downtime are shown only if they differ notably."""
_FAILOVER_DELAY = re.compile(r"failover delay DURATION,\s+")
"""A prediction has this part only if the program has started slowly."""
_PROCESS = re.compile(r"\bprocess \d+")
_SLOW_HOST = (
    # A deployment's preflight has timed out.
    r"^Warning: \w+ was not checked: it cannot answer .*no reply within.*",
    # The group's measured start was slow enough to make it wait for its owner.
    r"; it has waited [\d.]+ s for \w+ \(FailoverDelay\)",
    # The lease is several times the default.
    r"^\w+ was declared down at .* after its last sign of life\.$",
    # A node has logged a stall or the like during an outage. The cluster's own steps in the timeline are compared.
    r"^ *[+-][\d.]+ s  NODE\d: .*",
    # The previous step of the page has ended just before an outage.
    r"^ *-[\d.]+ s  cluster: .*",
)
"""Remarks that depend on the load of the host or the length of the lease, and are not compared."""


def difference(shown: str, printed: str) -> str:
    """Return a diff of the sample and the output, or an empty string if they have the same lines in the same order.

    Times, durations, process ids and the amount of white space may differ, and the sample may wrap a long line.
    """
    actual = _lines(printed)
    expected = _unwrapped(_lines(shown), actual)
    return "\n".join(difflib.unified_diff(expected, actual, "shown", "printed", lineterm=""))


def _lines(text: str) -> list[str]:
    for remark in _SLOW_HOST:
        text = re.sub(remark, "", text, flags=re.MULTILINE)
    text = _TIME.sub("TIME", text)
    text = _DURATION.sub("DURATION", text)
    text = _RANGE.sub("DURATION", text)
    text = _FAILOVER_DELAY.sub("", text)
    text = _PROCESS.sub("process ID", text)
    return [" ".join(line.split()) for line in text.splitlines() if line.strip()]


def _unwrapped(shown: list[str], printed: list[str]) -> list[str]:
    """Join the lines of a sample that are one line of the output."""
    lines: list[str] = []
    for line in shown:
        if lines and any(whole.startswith(f"{lines[-1]} {line}") for whole in printed):
            lines[-1] += f" {line}"
        else:
            lines.append(line)
    return lines
