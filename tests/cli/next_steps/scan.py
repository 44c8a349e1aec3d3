"""Finds the problem codes that may suggest a command, by reading the source.

The search starts at each expression that pairs a code with its texts, and follows variables, constants and the results
of functions. A remedy that is passed on from elsewhere counts as a command, so the search errs towards too many codes.
"""

from __future__ import annotations

import ast
import functools
import importlib
import re
from collections.abc import Iterator
from pathlib import Path

import clussvc
from clussvc.diagnostics import problem_codes
from clussvc.diagnostics.history.patterns import KNOWN_PATTERNS, PROBLEM_CODES

ROOT = Path(clussvc.__file__).parents[1]
CODES = frozenset(code for entry in problem_codes.ALL for code in entry.split())
COMMAND = re.compile(r"(^|: |['`(])(cluster|nlb|clussvc run|systemctl|ip|ping) [a-z-]|\b([Rr]un|with): ")
_BUILDERS = {"advice", "command", "restart_advice", "Suggestion"}
_REPORTS_PROBLEMS = re.compile(r"model\.problems import|ResourceProblem\(|Verdict\.warning\(")


class Module:
    """A parsed source file."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.tree = ast.parse(path.read_text())
        self.parents = {child: node for node in ast.walk(self.tree) for child in ast.iter_child_nodes(node)}

    def definitions(self, name: str, use: ast.AST) -> Iterator[tuple[Module, ast.AST]]:
        """Yield the expressions from which a name can have its value at this place."""
        while use in self.parents:
            loops = [use] if isinstance(use, ast.For) else getattr(use, "generators", ())
            yield from ((self, loop.iter) for loop in loops if _binds(loop.target, name))
            if isinstance(use, ast.If):
                yield from ((self, value) for value in _assigned(use.test, name))
            if isinstance(use, ast.stmt) and self.parents[use] is not self.tree:
                block = self.block_of(use)
                for statement in reversed(block[: block.index(use)]):
                    values = list(_assigned(statement, name))
                    yield from ((self, value) for value in values)
                    if values and isinstance(statement, ast.Assign):
                        return
            use = self.parents[use]
        yield from self.globals(name)

    def globals(self, name: str) -> Iterator[tuple[Module, ast.AST]]:
        """Yield the value of a constant or the results of a function, which may be imported."""
        for statement in self.tree.body:
            if isinstance(statement, ast.FunctionDef) and statement.name == name:
                yield from ((self, node) for node in ast.walk(statement) if isinstance(node, ast.Return | ast.Yield))
            elif isinstance(statement, ast.Assign | ast.AnnAssign):
                yield from ((self, value) for value in _assigned(statement, name))
            elif isinstance(statement, ast.ImportFrom) and any(alias.name == name for alias in statement.names):
                path = ROOT / f"{statement.module.replace('.', '/')}.py"
                if path.exists():
                    yield from _module(path).globals(name)

    def block_of(self, statement: ast.AST) -> list[ast.stmt]:
        """Return the list of statements that contains this one."""
        fields = (value for _, value in ast.iter_fields(self.parents[statement]))
        return next(value for value in fields if isinstance(value, list) and statement in value)

    def companions(self, code: ast.AST) -> list[ast.AST]:
        """Return the expressions that hold the texts for this mention of a code."""
        parent = self.parents[code]
        if isinstance(parent, ast.Compare | ast.Subscript) and not isinstance(self.parents[parent], ast.comprehension):
            return []
        if isinstance(parent, ast.Dict):
            return [parent.values[parent.keys.index(code)]] if code in parent.keys else [parent]
        if isinstance(parent, ast.Assign | ast.AnnAssign):
            return [] if self.parents[parent] is self.tree else self.block_of(parent)
        is_row = isinstance(parent, ast.Tuple) and not isinstance(self.parents[parent], ast.Assign)
        if is_row or isinstance(parent, ast.stmt):
            return [parent]
        if isinstance(parent, ast.Call):
            function = ast.unparse(parent.func)
            if function == "partial":
                return self.companions(parent)
            if function != "next":
                steps = [keyword for keyword in parent.keywords if keyword.arg in ("next_step", "remedy")]
                return steps or parent.args
        return self.companions(parent)


_module = functools.cache(Module)


def _binds(target: ast.AST, name: str) -> bool:
    return any(isinstance(node, ast.Name) and node.id == name for node in ast.walk(target))


def _assigned(statement: ast.AST, name: str) -> Iterator[ast.AST]:
    for node in ast.walk(statement):
        if isinstance(node, ast.Assign | ast.AnnAssign | ast.AugAssign | ast.NamedExpr) and node.value:
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            pairs = [(target, node.value)]
            if isinstance(target, ast.Tuple) and isinstance(node.value, ast.Tuple):
                pairs = zip(target.elts, node.value.elts, strict=False)
            yield from (value for part, value in pairs if _binds(part, name))
        elif isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "append" and _binds(node.func, name):
            yield from node.args


def _reachable(module: Module, expression: ast.AST, seen: set[ast.AST]) -> Iterator[ast.AST]:
    if expression in seen:
        return
    seen.add(expression)
    nodes = list(ast.walk(expression))
    yield from nodes
    for node in nodes:
        is_read = isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load)
        if is_read and not isinstance(module.parents[node], ast.Attribute):
            for source, value in module.definitions(node.id, node):
                yield from _reachable(source, value, seen)


def _is_command(node: ast.AST) -> bool:
    if isinstance(node, ast.Constant):
        return isinstance(node.value, str) and bool(COMMAND.search(node.value))
    if isinstance(node, ast.Attribute):
        return node.attr in ("remedy", "next_step", "host_warnings", *_BUILDERS)
    return isinstance(node, ast.Name) and node.id in _BUILDERS


def _codes_in(module: Module, node: ast.AST) -> set[str]:
    """Return the codes that a literal or the name of a constant stands for."""
    if isinstance(node, ast.Constant):
        return {node.value} & CODES
    if isinstance(node, ast.Name) and node.id.isupper() and isinstance(node.ctx, ast.Load):
        name = ".".join(module.path.relative_to(ROOT).with_suffix("").parts)
        value = getattr(importlib.import_module(name), node.id, None)
        values = value if isinstance(value, tuple) else [value]
        return {code for code in values if isinstance(code, str)} & CODES
    return set()


def suggesting_codes_of(path: Path) -> set[str]:
    """Return the codes for which one file may suggest a command."""
    module = _module(path)
    suggesting = set()
    for node in module.parents:
        codes = _codes_in(module, node) - suggesting
        for expression in module.companions(node) if codes else ():
            if any(map(_is_command, _reachable(module, expression, set()))):
                suggesting |= codes
    return suggesting


def suggesting_codes() -> set[str]:
    """Return the codes for which the product may suggest a command."""
    codes = {PROBLEM_CODES[event] for event, (_, _, remedy) in KNOWN_PATTERNS.items() if COMMAND.search(remedy)}
    for path in (ROOT / "clussvc").rglob("*.py"):
        if _REPORTS_PROBLEMS.search(path.read_text()):
            codes |= suggesting_codes_of(path)
    return codes
