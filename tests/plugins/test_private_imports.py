"""The contract's check that a plug-in imports only the public interface."""

import sys

import pytest

from clussvc.plugin.testing import private_imports


@pytest.mark.parametrize(
    ("line", "is_public"),
    [
        ("from clussvc.plugin.types import ResourceType", True),
        ("from clussvc.plugin import API_VERSION, masking", True),
        ("import clussvc.plugin.commands", True),
        ("from clussvc.plugin.types.base import ResourceType", False),
        ("from clussvc.plugin.jobs import find_job", False),
        ("from clussvc.plugin import sdk", False),
        ("from clussvc.model.errors import ClusterError", False),
    ],
)
def test_only_documented_names_are_public(line, is_public, tmp_path, monkeypatch):
    (tmp_path / "checked_plugin.py").write_text(line)
    monkeypatch.syspath_prepend(tmp_path)
    try:
        assert is_public == (private_imports("checked_plugin") == [])
    finally:
        del sys.modules["checked_plugin"]
