"""The texts of exceptions."""

import ast
import errno
import os
from pathlib import Path

import pytest

import clussvc
from clussvc.model.errors import ClusterError, error_text, exception_text
from clussvc.plugin.sdk.errors import describe_error
from clussvc.system.space_reserve import NoSpace

FULL = os.strerror(errno.ENOSPC)


@pytest.mark.parametrize("describe", [error_text, exception_text, describe_error])
def test_a_failure_of_the_outside_world_has_neither_a_class_nor_a_number(describe):
    assert f"{FULL}: '/db/password'" == describe(NoSpace(errno.ENOSPC, FULL, "/db/password"))
    assert FULL == describe(OSError(errno.ENOSPC, FULL))
    assert "it is gone" == describe(ClusterError("gone", "it is gone"))


@pytest.mark.parametrize("describe", [exception_text, describe_error])
def test_a_possible_bug_keeps_its_class(describe):
    assert "KeyError" in describe(KeyError("port"))


def test_no_handler_of_an_os_error_formats_it_directly():
    """That would show ``[Errno 28]``. Programs that run outside the package only write to their own logs."""
    standalone = ("namespace.py", "rpc_services.py", "rpc_services_main.py", "trigger_main.py")
    raw = []
    for path in sorted(Path(clussvc.__file__).parent.rglob("*.py")):
        source = path.read_text()
        if "OSError" not in source or path.name in standalone:
            continue
        for handler in ast.walk(ast.parse(source)):
            if isinstance(handler, ast.ExceptHandler) and handler.type and "OSError" in ast.unparse(handler.type):
                fields = (node for node in ast.walk(handler) if isinstance(node, ast.FormattedValue))
                raw += [f"{path}:{field.lineno}" for field in fields if ast.unparse(field.value) == handler.name]

    assert [] == raw
