"""The picture of the floors, from the list that the test of layers checks."""

from __future__ import annotations

import ast
import textwrap

from tests.test_layers import FLOORS, MODULES, Floor

NAME_WIDTH = 21
SUMMARY_WIDTH = 76


def _rows(floor: Floor) -> list[str]:
    docstring = ast.get_docstring(ast.parse(MODULES[floor.package].read_text())) or ""
    summary = docstring.partition("\n\n")[0].replace("``", "")
    lines = textwrap.wrap(summary, SUMMARY_WIDTH)
    names = [f"{floor.package.replace('.', '/')}/", *[""] * (len(lines) - 1)]
    return [f"| {name:<{NAME_WIDTH}}{line:<{SUMMARY_WIDTH}} |" for name, line in zip(names, lines, strict=True)]


def _rule(label: str) -> str:
    return f"+-{label:-<{NAME_WIDTH + SUMMARY_WIDTH}}-+"


def floors() -> str:
    """Draw each floor with the summary of its package."""
    lines = []
    for is_pure, label in (
        (False, " may reach the outside world "),
        (True, " pure: no clock, thread, socket or file "),
    ):
        lines.append(_rule(label))
        lines += [row for floor in FLOORS if floor.is_pure is is_pure for row in _rows(floor)]
    return "\n".join(["```text", *lines, _rule(""), "```"])


PARTS = {"floors": floors}
