"""The floors of the console's JavaScript: no module imports from a floor above it, and there is no cycle."""

import graphlib
import posixpath
import re

import pytest

from cluster_cli.console.main import PAGES

FLOORS = ("app.js", "shell", "registry.js", "views", "forms", "widgets", "core")
"""The files and directories of ``pages/``, from the top to the ground."""

STATIC_IMPORT = re.compile(r"""^\s*(?:import|(?:import|export)\b[\w\s$,*{}]*\bfrom)\s*["']([^"']+)["']""", re.MULTILINE)
DYNAMIC_IMPORT = re.compile(r"\bimport\s*\(")

SOURCES = {str(path.relative_to(PAGES)): path.read_text() for path in sorted(PAGES.rglob("*.js"))}


def imports(module: str, source: str) -> set[str]:
    """Return the modules that the source imports or re-exports. All paths are relative to ``pages/``."""
    directory = posixpath.dirname(module)
    return {posixpath.normpath(posixpath.join(directory, target)) for target in STATIC_IMPORT.findall(source)}


GRAPH = {module: imports(module, source) for module, source in SOURCES.items()}


def floor_of(module: str) -> int:
    top = module.partition("/")[0]
    assert top in FLOORS, f"{module} is on no floor: move it into a directory of FLOORS"
    return FLOORS.index(top)


def test_there_is_no_import_cycle():
    graphlib.TopologicalSorter(GRAPH).prepare()


def test_no_module_imports_from_a_floor_above_it():
    upward = [
        f"{module} imports {imported}"
        for module in GRAPH
        for imported in sorted(GRAPH[module])
        if floor_of(imported) < floor_of(module)
    ]

    assert not upward, "\n".join(upward)


def test_no_module_is_imported_dynamically():
    """The graph would lack that edge."""
    assert [] == [module for module, source in SOURCES.items() if DYNAMIC_IMPORT.search(source)]


def test_the_imported_modules_are_exactly_those_that_exist():
    """One missing module keeps the whole console from loading. This also shows that the graph is complete."""
    imported = set().union(*GRAPH.values())

    assert SOURCES.keys() - {"app.js"} == imported


@pytest.mark.parametrize(
    "source",
    [
        'import { h } from "../core/dom.js";',
        'import {\n  fill,\n  h as element,\n} from "../core/dom.js";',
        "import * as dom from '../core/dom.js';",
        'import "../core/dom.js";',
        'export * from "../core/dom.js";',
        'export { h } from "../core/dom.js";',
    ],
)
def test_every_kind_of_static_import_counts(source):
    assert {"core/dom.js"} == imports("widgets/text.js", source)
