"""The floors of the product: a package imports only those below it. See docs/architecture.md."""

from __future__ import annotations

import ast
import functools
import graphlib
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests import syntax_trees

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent


class Floor(NamedTuple):
    package: str
    is_pure: bool = False
    """A pure package has no clock, thread, socket or file, so that it also runs in the simulator."""


FLOORS = (
    Floor("cluster_cli"),
    Floor("clussvc.service"),
    Floor("clussvc.migrations"),
    Floor("clussvc.setup"),
    Floor("clussvc.rollouts"),
    Floor("clussvc.monitor"),
    Floor("clussvc.resources"),
    Floor("clussvc.plugin"),
    Floor("clussvc.admin"),
    Floor("clussvc.consensus"),
    Floor("clussvc.system"),
    Floor("clussvc.diagnostics", is_pure=True),
    Floor("clussvc.api", is_pure=True),
    Floor("clussvc.core", is_pure=True),
    Floor("clussvc.groups", is_pure=True),
    Floor("clussvc.quorum", is_pure=True),
    Floor("clussvc.state", is_pure=True),
    Floor("clussvc.nlb", is_pure=True),
    Floor("clussvc.model", is_pure=True),
)
"""From the top to the ground. After a change, regenerate the references, which redraws the picture."""

PURE_STANDARD_LIBRARY = {
    "__future__", "abc", "ast", "bisect", "collections", "collections.abc", "dataclasses", "datetime", "enum",
    "functools", "hashlib", "heapq", "hmac", "ipaddress", "itertools", "math", "operator", "re", "shlex", "string",
    "struct", "typing", "types", "unicodedata", "zlib", "zoneinfo", "contextlib", "json", "urllib.parse",
    "importlib", "pkgutil", "graphlib", "posixpath", "base64", "copy",
}  # fmt: skip
"""The only modules outside the project that a pure package may import."""

IMPURE_CALLS = re.compile(
    r"open|input|print|.*\b(?:datetime|date)\.(?:now|utcnow|today)|posixpath\.(?:exists|realpath)"
)
"""The ways in which a pure package could reach the outside world without another import."""
IMPORTERS = ("import_module", "resolve_name", "__import__")

MODULES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for package in ("clussvc", "cluster_cli")
    for path in sorted((ROOT / package).rglob("*.py"))
}
PROJECT = ("clussvc", "cluster_cli", "tests", "benchmarks", "resource_scripts", "examples")


class Imports(NamedTuple):
    at_run_time: set[str]
    """Also those inside functions."""
    for_types: set[str]
    """The modules imported under ``TYPE_CHECKING``."""


def _is_for_type_checker(node: ast.AST) -> bool:
    return isinstance(node, ast.If) and ast.unparse(node.test) in ("TYPE_CHECKING", "typing.TYPE_CHECKING")


@functools.cache
def imports(path: Path) -> Imports:
    """Return every module that the file imports anywhere."""
    found = Imports(set(), set())
    pending = [(syntax_trees.parse(path.read_text()), found.at_run_time)]
    while pending:
        node, modules = pending.pop()
        if isinstance(node, ast.Import):
            modules.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            assert node.level == 0, f"{path}: relative import"
            names = [f"{node.module}.{alias.name}" for alias in node.names]
            modules.update(name if name in MODULES else node.module for name in names)
        elif _is_for_type_checker(node):
            pending += [(child, found.for_types) for child in node.body]
            pending += [(child, modules) for child in node.orelse]
        elif not isinstance(node, ast.expr):
            pending += [(child, modules) for child in ast.iter_child_nodes(node)]
    return found


def is_within(module: str, *packages: str) -> bool:
    return any(f"{module}.".startswith(f"{package}.") for package in packages)


def floor_of(module: str) -> Floor:
    if module == "clussvc":  # It has only the version.
        return FLOORS[-1]
    floors = [floor for floor in FLOORS if is_within(module, floor.package)]
    assert floors, f"{module} is on no floor: move it into a package of FLOORS, or do not import it from the product"
    return floors[0]


def objection(module: str, imported: str) -> str:
    """Return why the module may not import the other one, or an empty string."""
    floor = floor_of(module)
    if not is_within(imported, *PROJECT):
        if floor.is_pure and imported not in PURE_STANDARD_LIBRARY:
            return f"{floor.package} is pure. If that module is pure too, add it to PURE_STANDARD_LIBRARY"
        return ""
    other = floor_of(imported)
    if FLOORS.index(other) < FLOORS.index(floor):
        return f"{other.package} is above {floor.package}. See docs/architecture.md#the-floors"
    return ""


def _module_named_by(text: str) -> str:
    """Return the module of the product with whose name a string begins, or an empty string."""
    name = re.match(r"[\w.]*", text)[0]
    while "." in name and name not in MODULES:
        name = name.rpartition(".")[0]
    return name if "." in name else ""


def _is_program(module: str) -> bool:
    is_systemd_unit = module == "clussvc.service"
    return is_systemd_unit or 'if __name__ == "__main__":' in MODULES[module].read_text()


def needs_of(source: str) -> Iterator[tuple[int, str]]:
    """Yield each module that the source imports or names in a string, with the line. A program may be named."""
    for node in syntax_trees.nodes_of(syntax_trees.parse(source)):
        match node:
            case ast.Import(names):
                yield from ((node.lineno, alias.name) for alias in names)
            case ast.ImportFrom(module, names):
                for name in (f"{module}.{alias.name}" for alias in names):
                    yield node.lineno, name if name in MODULES or name in PURE_STANDARD_LIBRARY else module
            case ast.Call(function, [ast.Constant(str(name)), *_]) if ast.unparse(function).endswith(IMPORTERS):
                yield node.lineno, name.partition(":")[0]
            case ast.Constant(str(text)) if text.startswith(("clussvc.", "cluster_cli.")):
                module = _module_named_by(text)
                if module and not _is_program(module):
                    yield node.lineno, module


def violations(module: str, source: str) -> list[str]:
    """Return a sentence for each line that the module's floor forbids."""
    is_pure = floor_of(module).is_pure
    guards = (node for node in syntax_trees.parse(source).body if _is_for_type_checker(node))
    lines_for_types = {line for guard in guards for line in range(guard.lineno, guard.body[-1].end_lineno + 1)}
    sentences = []
    for line, name in sorted(set(needs_of(source))):
        if line in lines_for_types and not is_within(name, *PROJECT):
            continue  # A pure package may be given a value of any type, such as a seeded random.Random.
        if reason := objection(module, name):
            sentences.append(f"{module}, line {line}, needs {name}, but {reason}.")
    for node in syntax_trees.nodes_of(syntax_trees.parse(source)) if is_pure else ():
        if isinstance(node, ast.Call) and IMPURE_CALLS.fullmatch(called := ast.unparse(node.func)):
            sentences.append(
                f"{module}, line {node.lineno}, is pure, but calls {called}. Take the result as an argument."
            )
    return sentences


def test_packages_import_only_those_below_them():
    forbidden = [sentence for module, path in MODULES.items() for sentence in violations(module, path.read_text())]

    assert not forbidden, "\n".join(forbidden)


def test_the_pure_floors_are_the_lowest():
    """Otherwise a pure package could reach a clock or a file through one below it."""
    purities = [floor.is_pure for floor in FLOORS]

    assert sorted(purities) == purities


@pytest.mark.parametrize(
    ("module", "source"),
    [
        ("clussvc.core.node", "import time"),
        ("clussvc.core.node", "import_module('time')"),
        ("clussvc.core.node", "datetime.datetime.now()"),
        ("clussvc.core.node", "open('x')"),
        ("clussvc.groups.progress", "def late():\n    from clussvc.system import files"),
        ("clussvc.model.levels", "if TYPE_CHECKING:\n    import clussvc.groups.progress"),
        ("clussvc.plugin.jobs", "TARGET = 'clussvc.resources.catalogue:BUILT_IN'"),
        ("clussvc.plugin.jobs", "importlib.import_module('clussvc.service.main')"),
        ("clussvc.service.main", "import_module('cluster_cli')"),
    ],
)
def test_the_rule_refuses(module, source):
    assert len(violations(module, source)) == 1


def test_a_program_of_a_higher_floor_can_be_started():
    assert [] == violations("clussvc.plugin.jobs", "run('-m', 'clussvc.service.monitor_main')")


@pytest.mark.parametrize(("module", "source"), [("clussvc.service.main", "import tests.lab"), ("clussvc.helpers", "")])
def test_a_module_outside_the_list_is_refused(module, source):
    with pytest.raises(AssertionError, match="on no floor"):
        violations(module, source)


def test_there_is_no_import_cycle():
    """Importing a module also runs the ``__init__`` of each package around it that is not the importer's own.

    Imports for type annotations count, except where a package declares the modules that it loads on demand.
    """
    graph = {}
    for module, path in MODULES.items():
        at_run_time, for_types = imports(path)
        loads_on_demand = path.name == "__init__.py" and "def __getattr__(" in path.read_text()
        direct = (at_run_time if loads_on_demand else at_run_time | for_types) & MODULES.keys()
        packages = {name.rsplit(".", depth)[0] for name in direct for depth in range(1, name.count(".") + 1)}
        graph[module] = (direct - {module}) | {name for name in packages if not is_within(module, name)}

    graphlib.TopologicalSorter(graph).prepare()


def test_resource_scripts_import_only_the_standard_library():
    """Scripts are copied to other machines, so they need only the public interface."""
    for path in sorted((ROOT / "resource_scripts").glob("*.py")):
        for module in imports(path).at_run_time:
            is_public = is_within(module, "clussvc.plugin")
            assert is_public or module.partition(".")[0] in sys.stdlib_module_names, f"{path.name} imports {module}"
