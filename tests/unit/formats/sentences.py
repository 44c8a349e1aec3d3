"""Finds the sentence templates in source files. A field appears as ``{}`` or ``{!r}``, whatever its name."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import clussvc

ROOT = Path(clussvc.__file__).parent


def without_names(template):
    return re.sub(r"\{\w+(!r)?(:[^}]*)?\}", r"{\1}", template)


def template_of(node):
    """The template of a string or an f-string; None for any other node."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        return without_names(node.value)
    if not isinstance(node, ast.JoinedStr):
        return None
    conversions = {ord("r"): "{!r}"}
    return "".join(
        part.value if isinstance(part, ast.Constant) else conversions.get(part.conversion, "{}") for part in node.values
    )


def templates_in(path):
    return {template_of(node) for node in ast.walk(ast.parse((ROOT / path).read_text()))} - {None}
