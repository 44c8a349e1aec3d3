"""Formats the states and the problems of a health report."""

from __future__ import annotations

import shlex
import textwrap
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.model.service_log.lines import format_age
from clussvc.model.user_input.phrases import failure_lines
from clussvc.model.user_input.text import width
from clussvc.plugin.commands.output.layout import Paint, cell, shortened

UNLIMITED: Final = 10**9


def state_of(one: Data) -> str:
    """Return the observed state of a group or resource, with its marks."""
    marks = [mark for mark in ("maintenance", "restart_pending", "disabled") if one.get(mark)]
    if one.get("awaits_turn"):
        marks.append("waiting to move")
    if disabled := one.get("disabled_resources"):
        marks.append(f"{len(disabled)} disabled")
    return str(one["observed"]) + (f" ({', '.join(marks).replace('_', ' ')})" if marks else "")


def problem_lines(problem: Data, now_ms: int, paint: Paint, columns: int | None) -> list[str]:
    """Format a problem: its object, node, age, cause and next step."""
    error = problem.get("error")  # A node of 0.5.0 gives only the cause.
    cause = f": {problem['cause']}" if problem["cause"] and not error else ""
    first, *rest = wrapped(cell(f"* {problem_title(problem, now_ms)}{cause}."), columns)
    for line in failure_lines(error, problem["output"], problem["result"]) if error else ():
        rest += wrapped(f"  {cell(line)}", columns)
    steps = _step_lines(problem, columns) if problem["next_step"] else []
    return [paint(first[:1], problem["health"]) + first[1:], *rest, *steps]


def _step_lines(problem: Data, columns: int | None) -> list[str]:
    """Wrap the next step so that its command can be pasted. The first part of a broken one would be another command."""
    lines = wrapped(f"  Next: {cell(problem['next_step'])}", columns)
    action = problem.get("next_action")
    if not action or columns is None or lines[-1].endswith(cell(action["line"])):
        return lines
    lines = [*wrapped(f"  Next: {cell(action['intro'])}", columns), " "]
    for word in map(shlex.quote, shlex.split(cell(action["line"]))):
        if lines[-1].strip() and width(f"{lines[-1]} {word} \\") > columns:
            lines[-1] += " \\"
            lines.append("   ")
        lines[-1] += f" {word}"
    return lines


def problem_section(problems: Sequence[Data], now_ms: int, paint: Paint) -> list[str]:
    """Format problems in full under a heading, after an empty line. Without problems there are no lines."""
    body = [line for each in problems for line in problem_lines(each, now_ms, paint, None)]
    return ["", paint("Problems:", "heading"), *body] if body else []


Data = Mapping[str, Any]


def problem_title(problem: Data, now_ms: int) -> str:
    return str(problem["summary"]) + (f" ({age_of(problem, now_ms)} ago)" if problem["since_ms"] else "")


def wrapped(text: str, columns: int | None, lines_max: int = UNLIMITED) -> list[str]:
    if columns is None:
        return [text]
    lines = [text]
    # textwrap counts characters, of which some take two columns.
    for room in range(columns, 2, -1):
        lines = textwrap.wrap(text, room, subsequent_indent="  ", break_on_hyphens=False)
        if all(width(line) <= columns for line in lines):
            break
    if lines[lines_max:]:
        lines[lines_max - 1 :] = [f"{lines[lines_max - 1]} {' '.join(each.strip() for each in lines[lines_max:])}"]
    return [shortened(line, columns) for line in lines]


def age_of(one: Data, now_ms: int) -> str:
    return format_age(now_ms - one["since_ms"])
