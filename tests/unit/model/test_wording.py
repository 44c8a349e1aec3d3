"""Stored refusals keep their released text, and users get the plain wording."""

from __future__ import annotations

import ast
from functools import cache
from pathlib import Path

import pytest

import clussvc
from clussvc.global_update.updates import AddDependency, SetGroupProperties
from clussvc.model import wording
from clussvc.model.security.redaction import Redactor
from clussvc.model.wording import WORDING, plain_wording
from tests.unit.global_update.world import APP, DISK, SQL, three_nodes


@cache
def source_strings():
    """Return the string literals of the product, apart from the table itself."""
    paths = set(Path(clussvc.__file__).parent.rglob("*.py")) - {Path(wording.__file__)}
    nodes = (node for path in paths for node in ast.walk(ast.parse(path.read_text())))
    return "\0".join(node.value for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))


def test_every_stored_phrase_is_still_in_the_source():
    missing = [part for stored, _ in WORDING for part in stored.split("{}") if part not in source_strings()]

    assert missing == [], (
        "A stored refusal was reworded, which changes the digest. Change its entry in WORDING instead."
    )


def test_every_phrase_is_translated_once():
    for stored, plain in WORDING:
        before, after = (f"<{each.replace('{}', 'X')}>" * 2 for each in (stored, plain))

        assert all(stored.split("{}")), stored
        assert plain_wording(before) == after
        assert plain_wording(after) == after


def test_incomplete_phrase_is_left_alone():
    assert plain_wording("Who leads here?") == "Who leads here?"


@pytest.mark.parametrize("attempts", [1, 2])
def test_apply_stores_the_released_text_and_returns_the_plain_one(attempts):
    world = three_nodes()
    for _ in range(attempts):
        refusal = world.send(AddDependency(resource=DISK, provider=APP), request="cycle").refusal

    assert refusal.message.startswith("This dependency would create a cycle: ")
    assert world.config.recent["cycle"].message.startswith("This dependency would close a circle: ")


def test_secrets_are_still_found_in_the_plain_wording():
    world = three_nodes().do(SetGroupProperties(group=SQL, private={"Password": "hunter1"}))
    changed = world.send(SetGroupProperties(group=SQL, expected_private={"Password": "hunter2"})).refusal.message
    out_of_range = plain_wording("Property Pin of resource 'R': Pin is 4711; it must lie in 0..9.")

    assert "hunter1" in changed
    assert "hunter" not in Redactor().by_pattern(changed)
    assert "4711" not in Redactor().by_pattern(out_of_range)
