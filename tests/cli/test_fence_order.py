"""Fence devices with the same Order: validation and the upgrade ask what is meant, until that is answered."""

from __future__ import annotations

import re

import pytest

from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.state.nodes.fence_levels import fence_levels
from tests.cli import fake_access
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.cli.risks.test_confirmations import CANCELLED, answer

__all__ = ["answer", "cluster"]

QUESTION = "have the same Order"
CREATE = "/create /node:NODE2 /agent:fence_ipmilan /priv ip=192.0.2.9"


@pytest.fixture(autouse=True)
def _previous_level(monkeypatch):
    monkeypatch.setattr(fake_access, "LEVEL_MAX", LEVEL_MIN)


@pytest.fixture
def shared(cluster):
    cluster.access.replies = {node: {"runs": "1", "installed": "1"} for node in fake_access.NODES}
    cluster(f"fence A {CREATE}", f"fence 'PDU, left' {CREATE}")
    return cluster


def level_sizes(cluster):
    return [len(level) for level in fence_levels(cluster.access.config(), 2)]


def confirm(cluster):
    linux_style(cluster, re.search(r"cluster (node set NODE2 .*)", cluster("/update"))[1])


def test_a_script_is_warned_and_the_upgrade_keeps_the_meaning(shared):
    for command in ("validate", "/update", "/upgrade", "validate"):
        assert QUESTION in shared(command), command
    assert LEVEL_MAX == shared.access.config().level
    assert [2] == level_sizes(shared)


def test_a_terminal_is_asked(shared, answer):
    answer("n\n")
    assert "Continue?" in shared("/upgrade", status=CANCELLED)
    assert "Continue?" not in shared("/upgrade /whatif")
    assert shared.access.config().level < LEVEL_MAX
    assert "/yes" not in shared("/upgrade /yes")


@pytest.mark.parametrize("together", [True, False])
def test_either_answer_ends_the_question(shared, together):
    if together:
        confirm(shared)
    else:
        shared("fence A /prop Order=50")
    exported = shared.file(shared("/export"))
    if together:
        shared("node NODE2 /priv FenceTogether /usedefault")
    shared("fence A /delete", f"/apply:{exported} /yes")

    for command in ("validate", "/update", "/upgrade", "validate"):
        assert QUESTION not in shared(command), command
    assert ([2] if together else [1, 1]) == level_sizes(shared)


def test_a_further_device_is_asked_about(shared):
    confirm(shared)
    shared(f"fence C {CREATE}")
    assert QUESTION in shared("validate")


def test_an_earlier_export_does_not_join_fallbacks_silently(shared):
    exported = shared.file(shared("/export"))
    shared("fence A /prop Order=50")
    assert "the same Order" in shared(f"/apply:{exported} /yes")
    shared("fence A /delete", "fence 'PDU, left' /delete")
    assert "the same Order" in shared(f"/apply:{exported} /yes")
    assert QUESTION in shared("validate")
