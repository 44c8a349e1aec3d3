"""Descriptions of Python classes, functions and constants, from their signatures and docstrings."""

from __future__ import annotations

import ast
import dataclasses
import enum
import functools
import inspect
import itertools
import re
import sys
from collections.abc import Callable
from types import ModuleType

from tests.docs.generate.markdown import from_docstring

_NO_DEFAULT = inspect.Parameter.empty


def described(docstring: str) -> str:
    """Return a docstring as one line, without its references to internal modules."""
    return from_docstring(re.sub(r"\s\(:mod:`[^`]*`\)", "", docstring))


def _literal(value: object) -> str:
    if isinstance(value, enum.Enum):
        return f"{type(value).__name__}.{value.name}"
    return repr(value).replace("'", '"') if isinstance(value, str | int | float | tuple | None) else "..."


def signature(name: str, function: Callable[..., object]) -> str:
    """Return a call of the function with its parameters and their defaults."""
    words = []
    for parameter in inspect.signature(function).parameters.values():
        if parameter.kind is parameter.KEYWORD_ONLY and not any(word.startswith("*") for word in words):
            words.append("*")
        stars = {parameter.VAR_POSITIONAL: "*", parameter.VAR_KEYWORD: "**"}.get(parameter.kind, "")
        default = "" if parameter.default is _NO_DEFAULT else f"={_literal(parameter.default)}"
        if parameter.name != "self":
            words.append(f"{stars}{parameter.name}{default}")
    return f"{name}({', '.join(words)})"


@functools.cache
def statements(owner: type | ModuleType) -> list[ast.stmt]:
    """Return the statements in the body of a module, or of a class at the top level of its module."""
    if isinstance(owner, ModuleType):
        return ast.parse(inspect.getsource(owner)).body
    in_module = statements(sys.modules[owner.__module__])
    return next(node.body for node in in_module if isinstance(node, ast.ClassDef) and node.name == owner.__name__)


def _docstrings(owner: type | ModuleType) -> dict[str, str]:
    """Return the public names that a class or module defines, in their order, each with its docstring or ""."""
    docstrings = {}
    for statement, following in itertools.pairwise([*statements(owner), None]):
        match statement:
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                docstrings[name] = ast.get_docstring(statement) or ""
            case ast.AnnAssign(target=ast.Name(id=name)) | ast.Assign(targets=[ast.Name(id=name)]):
                docstrings[name] = following.value.value if isinstance(following, ast.Expr) else ""
    return {name: docstring for name, docstring in docstrings.items() if not name.startswith("_")}


def _default(owner: type | ModuleType, name: str) -> str:
    """Return a remark on the default of a field or class attribute, unless that is empty, false or 0."""
    if isinstance(owner, ModuleType) or issubclass(owner, enum.Enum):
        return ""
    if dataclasses.is_dataclass(owner):
        value = {field.name: field.default for field in dataclasses.fields(owner)}.get(name)
    else:
        value = getattr(owner, "_field_defaults", vars(owner)).get(name)
    return f" (default `{_literal(value)}`)" if value and isinstance(value, str | int) else ""


def _title(owner: type | ModuleType, name: str) -> str:
    member = getattr(owner, name, None)
    if inspect.isfunction(member) or inspect.ismethod(member) or inspect.isclass(member):
        remark = " (class method)" if inspect.ismethod(member) else ""
        return f"**`{signature(name, member)}`**{remark}"
    return f"**`{name}`**{_default(owner, name)}"


def members(owner: type | ModuleType, names: str | None = None) -> str:
    """Return a list of the members with these names, separated by spaces, or else of all public ones.

    A name that no longer exists raises KeyError. Adjacent members without a docstring share one item.
    """
    docstrings = _docstrings(owner)
    listed = list(docstrings) if names is None else names.split()
    items = []
    for docstring, neighbours in itertools.groupby(listed, docstrings.__getitem__):
        titles = ", ".join(_title(owner, name) for name in neighbours)
        items.append(f"- {titles}. {described(docstring)}".strip())
    return "".join(f"{item}\n" for item in items)
