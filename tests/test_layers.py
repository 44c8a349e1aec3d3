"""The floors of the product: a package imports only those below it. See docs/architecture.md."""

from __future__ import annotations

import ast
import functools
import graphlib
import re
import sys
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
    "importlib", "pkgutil", "graphlib", "posixpath", "base64",
}  # fmt: skip
"""The only modules outside the project that a pure package may import."""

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
        elif isinstance(node, ast.If) and ast.unparse(node.test).endswith("TYPE_CHECKING"):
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


def is_allowed(module: str, imported: str) -> bool:
    floor = floor_of(module)
    if is_within(imported, *PROJECT):
        return FLOORS.index(floor_of(imported)) >= FLOORS.index(floor)
    return not floor.is_pure or imported in PURE_STANDARD_LIBRARY


def named_modules(text: str) -> set[str]:
    """Return the modules whose names begin a string. Programs are left out, because they are started, not imported."""
    names = set(re.findall(r"""["']((?:clussvc|cluster_cli)(?:\.\w+)+)""", text)) & MODULES.keys()
    names.discard("clussvc.service")  # That is also the systemd unit.
    return {name for name in names if 'if __name__ == "__main__":' not in MODULES[name].read_text()}


def test_packages_import_only_those_below_them():
    forbidden = []
    for module, path in MODULES.items():
        at_run_time, for_types = imports(path)
        of_project = {name for name in for_types if is_within(name, *PROJECT)}
        needed = at_run_time | of_project | named_modules(path.read_text())
        forbidden += [f"{module} needs {name}" for name in sorted(needed) if not is_allowed(module, name)]

    assert not forbidden, "\n".join(forbidden)


def test_the_pure_floors_are_the_lowest():
    """Otherwise a pure package could reach a clock or a file through one below it."""
    purities = [floor.is_pure for floor in FLOORS]

    assert sorted(purities) == purities


@pytest.mark.parametrize(
    ("module", "imported"),
    [
        ("clussvc.core.node", "time"),
        ("clussvc.groups.progress", "clussvc.system.files"),
        ("clussvc.model.levels", "clussvc.groups.progress"),
        ("clussvc.plugin.jobs", "clussvc.resources.catalogue"),
        ("clussvc.service.main", "cluster_cli.lab.demo"),
    ],
)
def test_the_rule_refuses_a_wrong_import(module, imported):
    assert not is_allowed(module, imported)


def test_a_name_in_a_string_counts_unless_it_is_a_program():
    text = 'import_module("clussvc.service.daemon"); run("-m", "clussvc.service.monitor_main")'

    assert {"clussvc.service.daemon"} == named_modules(text)


def test_the_product_cannot_import_a_package_outside_the_list():
    with pytest.raises(AssertionError, match="on no floor"):
        is_allowed("clussvc.service.main", "tests.lab.browser")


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
