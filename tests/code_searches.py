"""Finds the codes and the event names that the source can print, for the test of ``cluster lookup``.

A *sink* is a function or a dataclass that takes a code, a log method, or a function that passes one of its own
parameters on to a sink. Sinks are matched by name, so the search may find too much, but needs no list of them.
It follows constants, local variables, conditions and f-strings, but not attributes of objects.
"""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from tests import syntax_trees

CODE = re.compile(r"[a-z{][a-z0-9{}]*([-._][a-z0-9{}]+)*")
"""Braces stand for the computed part of a composed code."""
CODE_PARAMETERS = ("code", "force_code", "own_code")
LOG_METHODS = ("debug", "info", "warning", "error", "critical", "exception")
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


class Use(NamedTuple):
    kind: str
    code: str
    place: str


class Sink(NamedTuple):
    kind: str
    path: str
    position: int | None
    keyword: str
    owner: str = ""
    """The class of a class method."""


def last_name(node: ast.expr) -> str:
    """Return the name in which an expression such as ``self._log`` or ``get_logger()`` ends."""
    if isinstance(node, ast.Call):
        return last_name(node.func)
    return getattr(node, "attr", None) or getattr(node, "id", "")


def positional(function: ast.FunctionDef) -> list[str]:
    names = [argument.arg for argument in (*function.args.posonlyargs, *function.args.args)]
    return names[1:] if names[:1] in (["self"], ["cls"]) else names


def defaults(function: ast.FunctionDef) -> dict[str, ast.expr | None]:
    """Return every parameter with its default."""
    arguments = [*function.args.posonlyargs, *function.args.args]
    padded = [None] * (len(arguments) - len(function.args.defaults)) + function.args.defaults
    pairs = zip([*arguments, *function.args.kwonlyargs], [*padded, *function.args.kw_defaults], strict=True)
    return {argument.arg: default for argument, default in pairs}


def assignments(nodes) -> Iterator[tuple[str, ast.expr]]:
    """Yield the names that these statements bind, each with the expression of a value."""
    for node in nodes:
        if isinstance(node, ast.Assign):
            for target in node.targets:
                yield from _bound(target, node.value)
        elif isinstance(node, (ast.AnnAssign, ast.NamedExpr)) and node.value is not None:
            yield from _bound(node.target, node.value)
        elif isinstance(node, ast.For) and isinstance(node.iter, (ast.Name, ast.Attribute)):
            yield from _bound(node.target, node.iter)
        elif isinstance(node, (ast.For, ast.comprehension)) and isinstance(node.iter, (ast.Tuple, ast.List)):
            for item in node.iter.elts:
                yield from _bound(node.target, item)


def _bound(target: ast.expr, value: ast.expr) -> Iterator[tuple[str, ast.expr]]:
    if isinstance(target, ast.Name):
        yield target.id, value
    elif isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
        for name, item in zip(target.elts, value.elts, strict=False):
            yield from _bound(name, item)
    elif isinstance(target, ast.Tuple) and isinstance(value, ast.IfExp):
        yield from _bound(target, value.body)
        yield from _bound(target, value.orelse)


class Scope(NamedTuple):
    path: str
    function: ast.FunctionDef | None = None
    owner: ast.ClassDef | None = None
    outermost: ast.FunctionDef | None = None

    @property
    def name(self) -> str:
        """The name by which the function is called."""
        return self.owner.name if self.function.name == "__init__" else self.function.name


class Codes:
    """The codes in some sources, which are given by path.

    ``kinds`` has the kind of the sinks that a path defines; the default is ``error``, and None means that its
    parameter ``code`` is something else. ``named`` has the sinks whose parameter has another name.
    """

    def __init__(self, sources: Mapping[str, str], kinds: Mapping[str, str | None], named: Mapping[str, Sink]) -> None:
        self._kinds = kinds
        self._sinks: dict[str, set[Sink]] = defaultdict(set, {name: {sink} for name, sink in named.items()})
        self._constants: dict[str, dict[str, ast.expr]] = {}
        self._imports: dict[str, dict[str, str]] = defaultdict(dict)
        self._defined: dict[str, set[str]] = defaultdict(set)
        self._functions: dict[tuple[str, str], Scope] = {}
        self._scopes: list[Scope] = []
        self._classes: list[ast.ClassDef] = []
        self._calls: list[tuple[ast.Call, Scope]] = []
        self.uses: set[Use] = set()
        for path, source in sources.items():
            tree = syntax_trees.parse(source)
            self._constants[path] = dict(assignments(tree.body))
            self._collect(tree, Scope(path))
        for function in self._scopes:
            for name in defaults(function.function).keys() & CODE_PARAMETERS:
                self._add_sink(self._kind(f"{function.path}:{function.name}"), name, function)
        self._inherit()
        examined: set[tuple[str, Sink]] = set()
        calls = self._calls
        while calls:
            examined |= {(name, sink) for name, sinks in self._sinks.items() for sink in sinks}
            for call, scope in calls:
                self._examine(call, scope)
            new = {name for name, sinks in self._sinks.items() for sink in sinks if (name, sink) not in examined}
            calls = [(call, scope) for call, scope in self._calls if last_name(call) in new]

    def _kind(self, path: str) -> str | None:
        return next((kind for part, kind in self._kinds.items() if part in path), "error")

    def _collect(self, parent: ast.AST, scope: Scope) -> None:
        for node in ast.iter_child_nodes(parent):
            inner = scope
            if isinstance(node, ast.Call):
                self._calls.append((node, scope))
            elif isinstance(node, ast.ImportFrom):
                module = (node.module or "").replace(".", "/")
                self._imports[scope.path] |= {alias.asname or alias.name: module for alias in node.names}
            elif isinstance(node, ast.Dict):
                self._note_key(node, scope)
            elif isinstance(node, ast.ClassDef):
                inner = Scope(scope.path, None, node)
                self._note_class(node, inner)
            elif isinstance(node, FUNCTIONS):
                inner = Scope(scope.path, node, scope.owner, scope.outermost or node)
                self._defined[scope.path].add(node.name)
                self._functions[scope.path, node.name] = inner
                self._scopes.append(inner)
            self._collect(node, inner)

    def _note_key(self, mapping: ast.Dict, scope: Scope) -> None:
        for key, value in zip(mapping.keys, mapping.values, strict=True):
            if getattr(key, "value", None) == "code":
                call = ast.Call(ast.Name("dict"), [], [ast.keyword("code", value)], lineno=value.lineno)
                self._calls.append((call, scope))

    def _note_class(self, node: ast.ClassDef, scope: Scope) -> None:
        self._classes.append(node)
        self._defined[scope.path].add(node.name)
        for keyword in node.keywords:
            if keyword.arg == "code":
                self.uses.add(Use("fact", keyword.value.value, f"{scope.path}:{node.lineno}"))
        fields = {item.target.id: item.value for item in node.body if isinstance(item, ast.AnnAssign)}
        kind = self._kind(f"{scope.path}:{node.name}")
        for name in fields.keys() & CODE_PARAMETERS if kind else ():
            self._sinks[node.name].add(Sink(kind, scope.path, list(fields).index(name), name))
            if isinstance(fields[name], ast.Constant):
                self._note(kind, fields[name], scope)

    def _add_sink(self, kind: str | None, parameter: str, scope: Scope) -> None:
        names = positional(scope.function)
        if kind:
            position = names.index(parameter) if parameter in names else None
            is_class_method = "classmethod" in map(last_name, scope.function.decorator_list)
            owner = scope.owner.name if is_class_method else ""
            self._sinks[scope.name].add(Sink(kind, scope.path, position, parameter, owner))
            default = defaults(scope.function)[parameter]
            if default is not None:
                self._note(kind, default, Scope(scope.path))

    def _inherit(self) -> None:
        """Give an exception without a constructor the one of its base class, and an alias that of its class."""
        for constants in self._constants.values():
            for name, value in constants.items():
                if isinstance(value, ast.Name):
                    self._sinks[name] |= self._sinks[value.id]
        for node in self._classes * 2:
            if all(getattr(item, "name", "") != "__init__" for item in node.body):
                for base in node.bases:
                    self._sinks[node.name] |= self._sinks[last_name(base)]

    def _sinks_of(self, call: ast.Call, scope: Scope) -> set[Sink]:
        name = last_name(call)
        receiver = last_name(call.func.value) if isinstance(call.func, ast.Attribute) else ""
        if name in (*LOG_METHODS, "log") and receiver.lower().endswith(("log", "logger")):
            return {Sink("event", "", int(name == "log"), "event")}
        if isinstance(call.func, ast.Call) and last_name(call.func) == "getattr":
            return {Sink("event", "", 0, "event")} if last_name(call.func.args[0]).endswith("log") else set()
        if name == "__init__" and scope.owner and scope.owner.bases:
            return self._sinks[last_name(scope.owner.bases[0])]
        if name == "cls" and scope.owner:
            return self._sinks[scope.owner.name]
        sinks = {sink for sink in self._sinks[name] if not sink.owner or receiver in (sink.owner, "cls")}
        if name in self._defined[scope.path] and receiver in ("", "self"):
            sinks = {sink for sink in sinks if sink.path in ("", scope.path)} or (sinks if name[0].isupper() else set())
        elif module := self._imports[scope.path].get(receiver or name):
            sinks = {sink for sink in sinks if sink.path.startswith(module) or not sink.path or name[0].isupper()}
        elif name.startswith("_") and receiver != "self":
            sinks = set()
        if receiver not in ("", "self", *self._imports[scope.path]):  # The name of a method says little.
            sinks = {sink for sink in sinks if sink.keyword in CODE_PARAMETERS or not sink.path}
        if not sinks and any(keyword.arg == "code" for keyword in call.keywords):
            kind = self._kind(f"{scope.path}:{name}")
            return {Sink(kind, scope.path, None, "code")} if kind else set()
        return sinks

    def _examine(self, call: ast.Call, scope: Scope) -> None:
        for sink in list(self._sinks_of(call, scope)):
            given = [keyword.value for keyword in call.keywords if keyword.arg == sink.keyword]
            if sink.position is not None:
                given += call.args[sink.position : sink.position + 1]
            for expression in given:
                self._note(sink.kind, expression, scope)

    def _note(self, kind: str, expression: ast.expr, scope: Scope) -> None:
        for text in self._values(kind, expression, scope):
            code = text.partition(":")[0].partition(" ")[0] if kind == "warning" else text
            if CODE.fullmatch(code) and ("." in code) == (kind == "event"):
                self.uses.add(Use(kind, code, f"{scope.path}:{expression.lineno}"))

    def _values(self, kind: str | None, node: ast.expr, scope: Scope, depth: int = 0) -> list[str]:
        """Return the strings that an expression can have. A parameter makes its function a sink of that kind."""

        def of(*parts: ast.expr, within: Scope = scope) -> list[str]:
            return [text for part in parts for text in self._values(kind, part, within, depth + 1)]

        match node:
            case _ if depth > 6:
                return []
            case ast.Constant(value=str(text)):
                return [text]
            case ast.IfExp():
                return of(node.body, node.orelse)
            case ast.BoolOp() | ast.Dict():
                return of(*node.values)
            case ast.Tuple():
                return of(*node.elts)
            case ast.Subscript():
                return of(node.value)
            case ast.Call(func=ast.Attribute(attr="get" | "format")):
                return of(node.func.value, *node.args[1:])
            case ast.Call(func=ast.Name(id=name)) if name.endswith(("_key", "_warning")) and name != "notice_key":
                path = f"{self._imports[scope.path][name]}.py" if name in self._imports[scope.path] else scope.path
                called = self._functions.get((path, name))
                returns = [item for item in called.function.body if isinstance(item, ast.Return)] if called else []
                return [text for item in returns for text in self._values(None, item.value, called, depth + 1)]
            case ast.BinOp(op=ast.Add()):
                return self._composed([node.left, node.right], scope, depth)
            case ast.JoinedStr():
                return self._composed(
                    [
                        getattr(part, "value", part) if isinstance(part, ast.FormattedValue) else part
                        for part in node.values
                    ],
                    scope,
                    depth,
                )
            case ast.Attribute(value=ast.Name(id=module)) if module in self._imports[scope.path]:
                path = f"{self._imports[scope.path][module]}/{module}.py"
                return of(ast.Name(node.attr), within=Scope(path)) if path in self._constants else []
            case ast.Name(id=name):
                local = assignments(syntax_trees.nodes_of(scope.outermost)) if scope.outermost else ()
                values = [value for target, value in local if target == name]
                if scope.function and name in defaults(scope.function):
                    is_new = all((sink.keyword, sink.path) != (name, scope.path) for sink in self._sinks[scope.name])
                    if is_new and not depth and (kind != "error" or "code" in name):
                        self._add_sink(kind, name, scope)
                    return of(*values) if kind else ["{}"]
                if values:
                    return of(*values)
                if name in self._constants[scope.path]:
                    return of(self._constants[scope.path][name], within=Scope(scope.path))
                path = f"{self._imports[scope.path].get(name)}.py"
                if path in self._constants:
                    return of(node, within=Scope(path))
        return []

    def _composed(self, parts: list[ast.expr], scope: Scope, depth: int) -> list[str]:
        texts = [""]
        for part in parts:
            values = self._values(None, part, scope, depth + 1) or ["{}"]
            texts = [text + value for text in texts for value in values]
        return texts
