"""Packet scenarios in ``described/``, on which the reference filter, the C core and the kernel program must agree.

Each file gives its purpose (``why``), the table (``given``, as arguments of ``tests.packets.tables.table``), and the
decision for each frame in turn. Two other steps can appear between frames:

- ``load`` loads another table. ``owner`` gives all buckets to one host, ``dirty`` and ``cut`` apply to all rules, and
  other keys are as in ``given``.
- ``wait_ms`` advances the clock. The kernel test cannot do that, so it stops there.
"""

from __future__ import annotations

from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import pytest
import yaml

from clussvc.nlb.packets.filter_table import FilterTable, FrameVerdict, Reason, RuleBuckets
from clussvc.system.packet_filter.binding import XdpFilter
from tests.adapters.resources.types.nlb.conftest import can_test_run
from tests.packets.described import answer_of, frame_of
from tests.packets.native_filter import NativeFilter
from tests.packets.reference_filter import Flows, decide
from tests.packets.tables import table

SCENARIOS = sorted((Path(__file__).parent / "described").glob("*.yaml"))


def table_of(words: dict[str, Any]) -> FilterTable:
    """Return the table that ``given`` and ``load`` describe."""
    words = dict(words)
    rules = words.pop("rules", [])
    owner, dirty, cut = words.pop("owner", None), words.pop("dirty", False), words.pop("cut", False)
    for name in ("vips", "dedicated"):
        if name in words:
            words[name] = tuple(ip_address(each) for each in words[name])
    made = table(*rules, **words)
    every = frozenset(range(made.buckets))

    def changed(shares: RuleBuckets) -> RuleBuckets:
        owners = shares.owners if owner is None else (owner,) * made.buckets
        return RuleBuckets(owners=owners, dirty=every if dirty else frozenset(), cut=cut)

    return replace(made, rule_buckets=tuple(map(changed, made.rule_buckets)), default=changed(made.default))


def read(path: Path) -> tuple[dict[str, Any], list[dict[str, Any]]]:
    """Return a scenario and its steps."""
    scenario = yaml.safe_load(path.read_text())
    assert set(scenario) == {"why", "given", "then"}, path
    return scenario, scenario["then"]


@pytest.mark.parametrize("path", SCENARIOS, ids=[path.stem for path in SCENARIOS])
def test_reference_filter_and_core_decide_as_described(path: Path, rewrite: bool) -> None:
    scenario, steps = read(path)
    given = scenario["given"]
    now_ms = 0
    current = table_of(given)
    core, flows = NativeFilter(current), Flows()
    answers: list[str] = []
    for step in steps:
        ((word, value),) = step.items()
        if word == "load":
            current = table_of({**given, **value})
            core.load(current)
        elif word == "wait_ms":
            now_ms += value
        else:
            frame = frame_of(word)
            answer = answer_of(decide(current, flows, frame, now_ms))
            assert answer == answer_of(core.decide(frame, now_ms)), word
            answers.append(answer)
            if not rewrite:
                assert value == answer, word
    if rewrite:
        _write(path, answers)


def _write(path: Path, answers: list[str]) -> None:
    """Rewrite the expected decisions, leaving all other lines unchanged."""
    lines, left = [], list(answers)
    for line in path.read_text().splitlines():
        if line.startswith('  - "'):
            line = line[: line.rindex('":') + 2] + " " + left.pop(0)
        lines.append(line)
    path.write_text("\n".join(lines) + "\n")


@pytest.mark.parametrize("path", SCENARIOS, ids=[path.stem for path in SCENARIOS])
def test_kernel_decides_as_described(path: Path, kernel_filter: XdpFilter) -> None:
    scenario, steps = read(path)
    given = scenario["given"]
    kernel_filter.load(table_of(given))
    counted = dict.fromkeys(Reason, 0)
    for step in steps:
        ((word, value),) = step.items()
        if word == "load":
            kernel_filter.load(table_of({**given, **value}))
        elif word == "wait_ms":
            break
        elif can_test_run(kernel_filter, frame_of(word)):
            through, _, _ = kernel_filter.test_run(frame_of(word))
            verdict, _, reason = value.partition(";")[0].partition(" ")
            counted[Reason(reason)] += 1
            assert through is (FrameVerdict(verdict) is not FrameVerdict.DROP), word
            assert counted == kernel_filter.counters(), word
