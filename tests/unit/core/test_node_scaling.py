"""Tests that the core's work per event does not grow with the number of resources, measured in function calls."""

from __future__ import annotations

import sys
from dataclasses import dataclass, replace
from types import FrameType
from typing import Any

import pytest

from benchmarks.core import bring_online, created
from clussvc.core.events import ConfigInstalled, Event
from clussvc.core.node import NodeCore

pytestmark = pytest.mark.suite("exhaustive")


@dataclass
class Effort:
    """Counts of function calls, including built-in ones, and of actions."""

    calls: int = 0
    longest_turn: int = 0
    most_actions: int = 0


def effort_of(groups: int, resources: int, monkeypatch, work=bring_online) -> Effort:
    """Measure the effort to bring all resources online, or to do ``work``."""
    bench, effort = created(groups, resources), Effort()
    handle = NodeCore.handle

    def counted(core: NodeCore, event: Event, **times: int) -> Any:
        calls = 0

        def note(_frame: FrameType, what: str, _argument: Any) -> None:
            nonlocal calls
            if what in ("call", "c_call"):
                calls += 1

        sys.setprofile(note)
        try:
            actions = handle(core, event, **times)
        finally:
            sys.setprofile(None)
        effort.calls += calls
        effort.longest_turn = max(effort.longest_turn, calls)
        effort.most_actions = max(effort.most_actions, len(actions))
        return actions

    monkeypatch.setattr(NodeCore, "handle", counted)
    work(bench, groups, resources)
    monkeypatch.undo()
    return effort


def test_work_per_resource_is_constant(monkeypatch) -> None:
    """Four times as many resources take four times as many calls."""
    few, many = effort_of(30, 100, monkeypatch), effort_of(120, 400, monkeypatch)

    assert many.calls / 400 < 1.25 * few.calls / 100


def test_no_event_delays_the_lease_with_thousands_of_resources(monkeypatch) -> None:
    """The node renews its lease between events. Fifty thousand calls take about 10 ms."""
    effort = effort_of(500, 5_000, monkeypatch)

    assert effort.longest_turn < 150_000
    assert effort.most_actions < 600


def test_assigning_all_groups_does_not_delay_the_lease(monkeypatch) -> None:
    """This happens after all nodes have started."""

    def release_all(bench, *_) -> None:
        groups = {key: replace(each, released=True) for key, each in bench.config.groups.items()}
        bench.config, bench.index = replace(bench.config, groups=groups), bench.index + 1
        bench.events.append(ConfigInstalled(index=bench.index, config=bench.config))
        bench.tick()
        assert all(each.owned for each in bench.config.groups.values())

    assert effort_of(1_500, 5_000, monkeypatch, release_all).longest_turn < 100_000


def test_one_group_may_have_thousands_of_resources(monkeypatch) -> None:
    """Its resources are also brought online in batches."""
    effort = effort_of(1, 1_000, monkeypatch)

    assert effort.most_actions < 600
