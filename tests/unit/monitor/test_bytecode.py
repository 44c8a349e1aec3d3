"""What the monitor reads from bytecode agrees with the syntax tree. A new version of Python may break this."""

import ast
import dis
import importlib
from pathlib import Path
from types import CodeType, SimpleNamespace

import pytest

from clussvc.monitor.calls import bytecode


def codes_in(code):
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from codes_in(constant)


def raises_again(statement):
    if isinstance(statement, ast.If):
        return any(map(raises_again, statement.body + statement.orelse))
    return isinstance(statement, ast.Raise) and statement.exc is None


def cleanup_lines(tree):
    for node in ast.walk(tree):
        if isinstance(node, ast.Try):
            statements = list(node.finalbody)
            for handler in node.handlers[:1]:
                catches_all = handler.type is None or ast.unparse(handler.type) == "BaseException"
                if catches_all and not handler.name and any(map(raises_again, handler.body)):
                    statements += handler.body
            for statement in statements:
                yield from range(statement.lineno, statement.end_lineno + 1)


def disagreements(path):
    tree = ast.parse(path.read_bytes())
    cleanup = set(cleanup_lines(tree))
    for code in codes_in(compile(tree, path, "exec")):
        if code.co_name.startswith("<"):
            continue  # A lambda or a comprehension is cleanup code only through its caller.
        recent = []
        for instruction in dis.get_instructions(code):
            line = instruction.positions.lineno
            frame = SimpleNamespace(f_code=code, f_lasti=instruction.offset, f_lineno=line)
            if instruction.opname.startswith("CALL") and "INTRINSIC" not in instruction.opname:
                is_exit = recent[-3:] == ["None"] * 3 and is_with_line(tree, line)
                if bytecode.is_action(frame) == is_exit:
                    yield line, "action"
                if bytecode.is_in_cleanup_block(frame) != (line in cleanup):
                    yield line, "cleanup" if line in cleanup else "not cleanup"
            if instruction.opname not in ("PRECALL", "EXTENDED_ARG"):
                recent.append(instruction.argrepr)


def is_with_line(tree, line):
    blocks = (node for node in ast.walk(tree) if isinstance(node, ast.With | ast.AsyncWith))
    return any(block.lineno <= line <= block.items[-1].context_expr.end_lineno for block in blocks)


@pytest.mark.parametrize("module", ["subprocess", "tempfile", "clussvc.monitor.entry_points"])
def test_calls_and_cleanup_blocks_are_recognized(module):
    assert [] == list(disagreements(Path(importlib.import_module(module).__file__)))
