"""Every problem code in the diagnostics package is in the reference. ``test_reference`` checks the other direction."""

import ast
import re

from clussvc.diagnostics.history.patterns import KNOWN_PATTERNS, PROBLEM_CODES
from tests.docs.pages import DOCS, ROOT, code_spans, table_rows

SOURCES = [*(ROOT / "clussvc/diagnostics").rglob("*.py"), ROOT / "clussvc/nlb/farm_state.py"]
CODE_ARGUMENT = {"passed": 0, "warning": 0, "failure": 0, "result": 1, "_problem": 1}


def code_expressions(tree):
    """Yield the arguments that are codes, and the values that are assigned to a variable ``code``."""
    for node in ast.walk(tree):
        if isinstance(node, ast.keyword) and node.arg == "code":
            yield node.value
        elif isinstance(node, ast.Call):
            position = CODE_ARGUMENT.get(ast.unparse(node.func).rpartition(".")[2])
            yield from () if position is None else node.args[position : position + 1]
        elif isinstance(node, ast.Assign) and ast.unparse(node.targets[0]).startswith("(code,"):
            yield from getattr(node.value, "elts", ())[:1]


def test_every_code_is_documented():
    codes = {*PROBLEM_CODES.values()}
    for path in SOURCES:
        for expression in code_expressions(ast.parse(path.read_text())):
            values = [expression.body, expression.orelse] if isinstance(expression, ast.IfExp) else [expression]
            codes |= {value.value for value in values if isinstance(value, ast.Constant)}
    documented = {code for row in table_rows(DOCS / "reference/problems.md", "code") for code in code_spans(row[0])}

    assert {"no-quorum", "node-down", "clock-offset", "nlb-probe-failed"} <= codes
    assert codes - documented == set()
    assert all(re.fullmatch("[a-z]+(-[a-z]+)*", code) for code in documented)


def test_every_pattern_has_a_code():
    assert KNOWN_PATTERNS.keys() <= PROBLEM_CODES.keys()
