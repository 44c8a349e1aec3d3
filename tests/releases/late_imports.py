"""Runs inside a release: loads a program, replaces its files, and prints each late import that then fails.

Usage: late_imports.py LINK NEW_DIRECTORY MODULE... LINK is on the import path, and points to the release.
"""

import ast
import importlib
import re
import sys
from pathlib import Path

PACKAGES = ("clussvc", "cluster_cli")
LEVEL_4 = ("clussvc.metrics.recovery", "clussvc.metrics.farms")
"""Modules that are imported only at a functional level which the release cannot have."""


def imports_in_functions(seen):
    """Return the project's import statements in the functions of the modules that were loaded since the last call."""
    statements = set()
    for name in [name for name in sys.modules if name.startswith(PACKAGES) and name not in seen]:
        seen.add(name)
        path = Path(sys.modules[name].__file__)
        source = path.read_text() if path.suffix == ".py" and path.exists() else ""
        if not re.search(r"^ +from clus", source, re.MULTILINE):
            continue
        functions = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.FunctionDef)]
        for node in (node for function in functions for node in ast.walk(function)):
            if isinstance(node, ast.ImportFrom) and node.module.startswith(PACKAGES) and node.module not in LEVEL_4:
                statements.add(ast.unparse(node))
    return sorted(statements)


def imports_by_name():
    """Return statements that load the resource types and, in a service, the handlers and the kinds of operations."""
    catalogue = sys.modules["clussvc.resources.types.catalogue"]
    statements = [f"clussvc.resources.types.catalogue.built_in_type({name!r})" for name in catalogue.BUILT_IN]
    if "clussvc.service.daemon" in sys.modules:
        statements += [f"load_object({name!r})" for name in sys.modules["clussvc.api.requests"].MODULES]
    return statements


def load_object(name):
    from clussvc.admin.handlers.registry import HANDLERS
    from clussvc.api.requests import DECLARED, StartType
    from clussvc.operations.kind import kind_of

    assert HANDLERS[name]
    for declared in list(DECLARED[name].values()):
        if isinstance(declared, StartType):
            kind_of(declared)


def main(link, new_directory, *modules):
    for module in modules:
        importlib.import_module(module)
    assert sys.modules["clussvc"].__file__.startswith(link)
    seen = set()
    statements = imports_in_functions(seen) + imports_by_name()
    Path(link).unlink()
    Path(link).symlink_to(new_directory)
    importlib.invalidate_caches()
    while statements:
        for statement in statements:
            try:
                exec(statement, {"clussvc": sys.modules["clussvc"], "load_object": load_object})
            except Exception as error:  # noqa: BLE001
                print(f"{statement}: {error!r}")
        statements = imports_in_functions(seen)


if __name__ == "__main__":
    main(*sys.argv[1:])
