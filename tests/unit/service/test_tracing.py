"""Tracing selects events and actions by class name, so the names must exist."""

from __future__ import annotations

import re
from pathlib import Path

import clussvc
from clussvc.model.service_log.tracing import COMPONENTS


def test_every_traced_name_is_a_class() -> None:
    sources = (path.read_text() for path in Path(clussvc.__file__).parent.rglob("*.py"))
    classes = {name for text in sources for name in re.findall(r"^class (\w+)", text, re.MULTILINE)}
    traced = {name for names in COMPONENTS.values() for name in names.split()}

    assert traced - classes == set()
