"""House rules as ordinary tests: format, lint and types are clean in a whole clone."""

from __future__ import annotations

import ast
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent


@pytest.mark.parametrize(
    "words",
    [("ruff", "format", "--check", "."), ("ruff", "check", "."), ("mypy",)],
    ids=["format", "lint", "types"],
)
def test_the_house_is_clean(words: tuple[str, ...]) -> None:
    """The same tools and settings as script/check."""
    done = subprocess.run([sys.executable, "-m", *words], cwd=ROOT, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout + done.stderr


def test_a_function_fits_one_screen() -> None:
    """But for three that are lists: of tables, of parameters and of columns."""
    long = {
        each.name
        for room in ("clussvc", "cluster_cli", "laboratory", "resource_scripts")
        for path in (ROOT / room).rglob("*.py")
        for each in ast.walk(ast.parse(path.read_bytes()))
        if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef) and each.end_lineno - each.lineno >= 60
    }

    assert long == {"upgrade", "read_parameters", "parse_rule"}
