"""Lint for Generic Scripts: finds typical mistakes without calling any entry point.

Most of these mistakes fail silently, or only on a path that a resource test does not take. A function that the script
itself refers to counts as a helper, whatever its name.
"""

from __future__ import annotations

import ast
import builtins
import difflib
import dis
import functools
import inspect
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import PurePath
from types import CodeType
from typing import Any, Final

from clussvc.plugin.sdk.signatures import OPTIONAL_FUNCTIONS
from clussvc.resources.types.script.loader import BASIC_ENTRY_POINTS, COMPILED_MAX, Script, folded

HEALTH_CHECKS: Final = ("looks_alive", "is_alive")
_PARAMETERS: Final = {**dict.fromkeys(BASIC_ENTRY_POINTS, ("resource",)), **OPTIONAL_FUNCTIONS}
_SYNONYMS: Final = {"start": "online", "stop": "offline", "kill": "terminate"}
_PAIRS: Final = (("promote", "demote"), ("observe_replicas", "set_commit_rule"))
_LOGGING: Final = ("print", "log_information", "log_warning", "log_error")
_STATUS_CALLS: Final = ("os.system", "subprocess.call", "subprocess.check_call")
_OBJECT_CALLS: Final = (
    *("Path", "pathlib.Path", "resource.path_on_disk", "resource.folder_on_disk", "resource.runtime_folder"),
    *("resource.run", "resource.start_process", "subprocess.run", "subprocess.Popen"),
)
_Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True, slots=True)
class _Subject:
    """A script as a cache key, because thousands of resources may share one. Its names can depend on its imports."""

    path: str
    text: bytes
    names: tuple[tuple[str, type], ...]
    methods: frozenset[str]
    script: Script = field(compare=False)


def find_mistakes(script: Script, methods: Collection[str]) -> list[str]:
    """Return all findings, each with its remedy. ``methods`` are the names that a script may call on its resource."""
    names = tuple((name, type(value)) for name, value in script.names.items())
    return list(_mistakes(_Subject(script.path, script.text, names, frozenset(methods), script)))


@functools.lru_cache(maxsize=COMPILED_MAX)
def _mistakes(subject: _Subject) -> tuple[str, ...]:
    script = subject.script
    tree = _parse(script.text)
    finders = (_never_called, _misplaced, _bad_definitions, _useless_health_checks, _hidden_open, _undefined_names)
    found = [text for finder in (*finders, _bad_suspension) for text in finder(script, tree)]
    return tuple(dict.fromkeys([*found, *_unknown_methods(tree, sorted(subject.methods))]))


def fatal_mistakes(script: Script) -> list[str]:
    """Return the findings that prevent a start: with ``Online`` for ``online``, nothing would be started."""
    if "online" in script.functions or all(folded(name) != "online" for name in script.names):
        return []
    return [_misspelled(name, "online") for name in _unused(script, _parse(script.text)) if folded(name) == "online"]


def checks_nothing(function: Callable[..., object]) -> bool:
    """Return whether a function examines nothing, such as one that only returns True."""
    code = getattr(function, "__code__", None)
    return code is not None and not code.co_names and not code.co_freevars


def does_nothing(script: Script, name: str) -> bool:
    """Return whether an entry point is missing, or only logs and returns a constant."""
    function = script.functions.get(name)
    if function is None or checks_nothing(function):
        return True
    definition = _definition(script, _parse(script.text), name)
    return definition is not None and all(map(_has_no_effect, definition.body))


def _has_no_effect(statement: ast.stmt) -> bool:
    match statement:
        case ast.Pass() | ast.Expr(ast.Constant()) | ast.Return(None | ast.Constant()):
            return True
        case ast.Expr(ast.Call(ast.Attribute(attr=called) | ast.Name(id=called))):
            calls = [node for node in ast.walk(statement) if isinstance(node, ast.Call)]
            return called in _LOGGING and len(calls) == 1
    return False


def uses_name(script: Script, names: Collection[str]) -> bool:
    """Return whether the script refers to a variable or an attribute with one of these names."""
    for node in ast.walk(_parse(script.text)):
        match node:
            case ast.Attribute(attr=name) | ast.Name(id=name) if name in names:
                return True
    return False


def returns_exit_status(script: Script, name: str) -> bool:
    """Return whether an entry point returns the raw exit status of a command from ``os`` or ``subprocess``."""
    return any(
        (isinstance(value, ast.Attribute) and value.attr == "returncode")
        or (isinstance(value, ast.Call) and ast.unparse(value.func) in _STATUS_CALLS)
        for value in _returned(_definition(script, _parse(script.text), name))
    )


def always_true_checks(script: Script) -> list[str]:
    """Return a finding for each health check whose source shows that it returns an object instead of a truth value."""
    tree = _parse(script.text)
    definitions = filter(None, (_definition(script, tree, name) for name in HEALTH_CHECKS))
    findings = [
        f"{definition.name} of the script returns an object in line {value.lineno}, which is always true; return True"
        " or False"
        for definition in definitions
        for value in _returned(definition)
        if _is_object(script, value) and _is_own_return(definition, value)
    ]
    return list(dict.fromkeys(findings))


def _is_object(script: Script, value: ast.expr) -> bool:
    match value:
        case ast.Tuple(elts=[_, *_]):
            return True
        case ast.Call():
            return ast.unparse(value.func) in _OBJECT_CALLS
        case ast.Name():
            return isinstance(script.names.get(value.id), PurePath)
        case ast.BinOp(op=ast.Div()):
            return _is_object(script, value.left)
        case ast.IfExp():
            return _is_object(script, value.body) or _is_object(script, value.orelse)
    return False


def _is_own_return(definition: _Function, value: ast.expr) -> bool:
    """Return whether the function itself returns the value, and not a helper that is defined in it."""
    helpers = (function for function in _functions(definition) if function is not definition)
    return not any(value in _returned(helper) for helper in helpers)


def imported_modules(script: Script) -> set[str]:
    """Return the top-level packages that the script imports anywhere."""
    return _imports(script.text)


@functools.lru_cache(maxsize=COMPILED_MAX)
def _imports(text: bytes) -> set[str]:
    names: list[str] = []
    for node in ast.walk(_parse(text)):
        if isinstance(node, ast.Import):
            names += [each.name for each in node.names]
        elif isinstance(node, ast.ImportFrom):
            names.append(node.module or "")
    return {name.partition(".")[0] for name in names}


@functools.lru_cache(maxsize=COMPILED_MAX)
def _parse(text: bytes) -> ast.Module:
    return ast.parse(text)


def _functions(tree: ast.AST) -> Iterator[_Function]:
    return (node for node in ast.walk(tree) if isinstance(node, _Function))


def _definition(script: Script, tree: ast.Module, name: str) -> _Function | None:
    """Return the ``def`` of an entry point; None for a lambda or a decorated or imported function."""
    code = getattr(script.functions.get(name), "__code__", None)
    if code is None or code.co_filename != script.path:
        return None
    return next((each for each in _functions(tree) if each.lineno == code.co_firstlineno), None)


def _returned(function: _Function | None) -> list[ast.expr]:
    nodes = ast.walk(function) if function is not None else ()
    return [node.value for node in nodes if isinstance(node, ast.Return) and node.value is not None]


def _signature(name: str) -> str:
    return f"{name}({', '.join(_PARAMETERS[name])})"


def _misspelled(name: str, meant: str) -> str:
    return f"the function {name} is never called; the entry point must be spelled {_signature(meant)}"


def _unused(script: Script, tree: ast.Module) -> Iterator[str]:
    """Yield the public functions of the script that are not entry points and that nothing refers to."""
    used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Load)}
    for name, value in script.names.items():
        own = inspect.isfunction(value) and value.__code__.co_filename == script.path
        if own and name not in used and name not in script.functions and not name.startswith("_"):
            yield name


def _never_called(script: Script, tree: ast.Module) -> Iterator[str]:
    """Report unused functions that resemble a missing entry point."""
    known = {folded(name): name for name in _PARAMETERS}
    for name in _unused(script, tree):
        for close in difflib.get_close_matches(_SYNONYMS.get(folded(name), folded(name)), known, n=1, cutoff=0.8):
            if known[close] not in script.functions:
                yield _misspelled(name, known[close])


def _misplaced(script: Script, tree: ast.Module) -> Iterator[str]:
    """Report entry points that are hidden in a class, a function or a main block, or are defined twice."""
    seen: set[str] = set()
    for node in tree.body:
        if isinstance(node, _Function) and node.name in script.functions:
            if node.name in seen:
                yield f"{node.name} is defined again in line {node.lineno}, which replaces the first; remove one"
            seen.add(node.name)
    for each in _functions(tree):
        takes_resource = any(argument.arg == "resource" for argument in each.args.args)
        if each.name in ("online", "offline", "terminate") and each.name not in script.names and takes_resource:
            yield f"{each.name} in line {each.lineno} is never called; define it at the top level of the script"


def _bad_definitions(script: Script, _tree: ast.Module) -> Iterator[str]:
    for name in BASIC_ENTRY_POINTS:
        if name in script.names and script.names[name] is not None and name not in script.functions:
            yield f"{name} is not a function, so it is ignored; define {_signature(name)}"
    for name, function in script.functions.items():
        if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
            yield f"{name} is defined with async, so its body never runs; remove async, and use asyncio.run inside"
        elif inspect.isgeneratorfunction(function) and name not in ("check", "ready", "claims", "check_config"):
            yield f"{name} contains yield, so its body never runs; use return"
        elif not _accepts(function, len(_PARAMETERS[name])):
            yield f"{name} has the wrong parameters; define it as {_signature(name)}"
    for name, other in (*_PAIRS, *(pair[::-1] for pair in _PAIRS)):
        if name in script.functions and other not in script.functions:
            yield f"{name} is defined without {other}, so no replica can be promoted; define {_signature(other)}"


def _bad_suspension(script: Script, _tree: ast.Module) -> Iterator[str]:
    """Report mistakes in a script that declares SUSPENDABLE. Other scripts may use these names as they like."""
    if script.names.get("SUSPENDABLE") is not True:
        return
    for name, other in (("suspend", "resume"), ("resume", "suspend")):
        function = script.names.get(name)
        if callable(function) and not callable(script.names.get(other)):
            yield f"{name} is defined without {other}; define {other}(resource)"
        elif callable(function) and not _accepts(function, 1):
            yield f"{name} has the wrong parameters; define it as {name}(resource)"
        elif inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):
            yield f"{name} is defined with async or contains yield, so its body never runs; make it a plain function"


def _accepts(function: Callable[..., object], count: int) -> bool:
    try:
        inspect.signature(function, follow_wrapped=False).bind(*[None] * count)
    except TypeError:
        return False
    except ValueError:
        pass  # Some built-in functions have no signature.
    return True


def _useless_health_checks(script: Script, tree: ast.Module) -> Iterator[str]:
    for name in HEALTH_CHECKS:
        definition = _definition(script, tree, name)
        if definition is not None and not _returned(definition):
            yield f"{definition.name} returns nothing, which counts as not alive; return True or False"
        elif returns_exit_status(script, name):
            yield f"{name} returns an exit status, so success (0) counts as not alive; compare it with 0"
    if checks_nothing(script.functions["is_alive"]) and not checks_nothing(script.functions["looks_alive"]):
        yield (
            "is_alive examines nothing, but it alone decides whether the resource has failed, so what looks_alive"
            " finds is ignored; write is_alive = looks_alive"
        )


def _hidden_open(script: Script, tree: ast.Module) -> Iterator[str]:
    """Report calls that are meant for Python's ``open`` but reach the script's entry point of that name."""
    definition = _definition(script, tree, "open")
    if definition is None:
        return
    own = {"resource", *(argument.arg for argument in definition.args.args)}
    for call in (node for function in _functions(tree) for node in ast.walk(function) if isinstance(node, ast.Call)):
        arguments = [ast.unparse(each) for each in (*call.args, *call.keywords)]
        if ast.unparse(call.func) == "open" and not (len(arguments) == 1 and arguments[0] in own):
            yield (
                f"open() in line {call.lineno} calls the entry point open of the script, which hides Python's own;"
                " use io.open or pathlib.Path.open"
            )


def _undefined_names(script: Script, _tree: ast.Module) -> Iterator[str]:
    """Report global names that nothing defines, usually because of a missing import."""
    steps = [(code, step) for code in _codes(script.code) for step in dis.get_instructions(code)]
    stored = {step.argval for _, step in steps if step.opname in ("STORE_GLOBAL", "STORE_NAME")}
    known: Mapping[str, Any] = {**vars(builtins), **script.names}
    for code, step in steps:
        if step.opname == "LOAD_GLOBAL" and step.argval not in known and step.argval not in stored:
            yield f"{code.co_name} uses the name {step.argval}, which is not defined; import it or correct its spelling"


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes(constant)


def _unknown_methods(tree: ast.Module, methods: Collection[str]) -> Iterator[str]:
    """Report calls of unknown methods, such as the MSCS spelling ``resource.LogInformation(...)``."""
    for function in (each for each in _functions(tree) if any(one.arg == "resource" for one in each.args.args)):
        for node in ast.walk(function):
            match node:
                case ast.Call(func=ast.Attribute(value=ast.Name(id="resource"), attr=name)) if name not in methods:
                    close = difflib.get_close_matches(name.casefold(), methods, n=1)
                    remedy = f"use resource.{close[0]}" if close else "see the manual for its methods"
                    yield f"the resource has no method {name} (line {node.lineno}); {remedy}"
