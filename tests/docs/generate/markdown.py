"""Conversion of help texts and docstrings to Markdown."""

from __future__ import annotations

import ast
import inspect
import itertools
import re
from collections.abc import Iterable, Sequence


def table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a table."""
    lines = [" | ".join(str(cell).replace("|", r"\|") for cell in row) for row in (header, *rows)]
    first, *others = (f"| {line} |\n" for line in lines)
    return "".join([first, "|---" * len(header) + "|\n", *others])


def section(title: str, *blocks: str, depth: int = 3) -> str:
    """Return a heading with those of its paragraphs, lists and tables that are not empty."""
    return "".join(f"{block.strip()}\n\n" for block in (f"{'#' * depth} {title}", *blocks) if block)


def code(*names: object) -> str:
    """Return the names that are not empty as inline code, separated by commas."""
    return ", ".join(f"`{name}`" for name in names if name != "")


def from_help(help_: str) -> str:
    """Return a help text as one line, with its options and quoted commands as code."""
    line = " ".join(help_.split())
    return re.sub(r"(?<!\w)'([^']+)'|(?<![\w-])(--[a-z-]+)", lambda quoted: code(quoted[1] or quoted[2]), line)


def from_docstring(docstring: str) -> str:
    """Return a docstring as one line, without sentences that refer to private functions."""
    line = re.sub(r":\w+:|`(?=`)|~", "", " ".join(docstring.split()))
    return " ".join(sentence for sentence in re.split(r"(?<=\.) ", line) if not re.search(r"[`.]_\w", sentence))


def field_docstrings(declared: type) -> dict[str, str]:
    """Return the docstring of each field of a class. Python keeps them only in the source."""
    statements = ast.parse(inspect.getsource(declared)).body[0].body
    return {
        field.target.id: following.value.value
        for field, following in itertools.pairwise(statements)
        if isinstance(field, ast.AnnAssign) and isinstance(following, ast.Expr)
    }
