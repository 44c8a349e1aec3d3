"""Differential tests of the C core and the kernel program against the reference filter, on random frames."""

from __future__ import annotations

import os
import random
import subprocess
import sys
from collections import Counter
from dataclasses import replace

import pytest

from clussvc.nlb.packets.filter_table import FlowTimes, FrameDecision, FrameVerdict, Reason
from clussvc.system.packet_filter.binding import XdpFilter
from tests.adapters.resources.types.nlb.conftest import can_test_run
from tests.packets.native_filter import NativeFilter
from tests.packets.random_frames import Frames, random_table
from tests.packets.reference_filter import Flows, decide, siphash13

pytestmark = pytest.mark.suite("exhaustive")

SEEDS = 100
FRAMES = 200
HOUR_MS = 3_600_000
NO_EXPIRY = FlowTimes(opening_ms=HOUR_MS, closing_ms=HOUR_MS, fragment_ms=HOUR_MS)


def random_run(seed: int) -> tuple[NativeFilter, list[tuple[bytes, int, FrameDecision]]]:
    """Return a native filter, and random frames with their times and the reference filter's decisions."""
    chance = random.Random(seed)
    table = random_table(chance)
    flows = Flows()
    decisions = []
    now_ms = 0
    frames = Frames(chance)
    for _ in range(FRAMES):
        now_ms += chance.choice((0, 0, 0, 1, 10, 100, 600))
        frame = frames.next()
        decisions.append((frame, now_ms, decide(table, flows, frame, now_ms)))
    return NativeFilter(table), decisions


def test_core_decides_like_the_reference_filter() -> None:
    """All fields must match over runs of 200 frames, in which flows open, close and expire. Every reason occurs."""
    reasons: Counter[Reason] = Counter()
    for seed in range(SEEDS):
        core, decisions = random_run(seed)
        for number, (frame, now_ms, expected) in enumerate(decisions):
            assert expected == core.decide(frame, now_ms), f"seed {seed}, frame {number}: {frame.hex()}"
            reasons[expected.reason] += 1

    assert set(Reason) == set(reasons)


def test_batches_decide_like_single_calls() -> None:
    """A batch tracks flows too, with one timestamp for all frames."""
    for seed in range(20):
        chance = random.Random(seed)
        table = random_table(chance)
        source = Frames(chance)
        frames = [source.next() for _ in range(500)]
        flows = Flows()
        expected = [decide(table, flows, frame, 7) for frame in frames]

        answers = NativeFilter(table).decide_all(frames, 7)

        assert [(each.verdict, each.reason) for each in expected] == [answer[:2] for answer in answers]
        assert [each.owner or 0 for each in expected] == [answer[2] for answer in answers]
        assert [255 if each.rule is None else each.rule for each in expected] == [answer[3] for answer in answers]


def test_kernel_decides_like_the_reference_filter(kernel_filter: XdpFilter) -> None:
    """Compares verdict, MAC address and counters. Test runs cannot advance time or take the shortest frames."""
    decided = 0
    for seed in range(1000, 1040):
        chance = random.Random(seed)
        # The kernel's clock runs while the reference's stands still, so no entry may expire during the test.
        table = replace(random_table(chance), times=NO_EXPIRY)
        kernel_filter.load(replace(table, running=False))
        kernel_filter.load(table)
        flows = Flows()
        before = kernel_filter.counters()
        wanted: Counter[Reason] = Counter()
        frames = Frames(chance)
        for number in range(FRAMES):
            frame = frames.next()
            if not can_test_run(kernel_filter, frame):
                continue
            expected = decide(table, flows, frame, 0)
            wanted[expected.reason] += 1
            through, _, after = kernel_filter.test_run(frame)
            where = f"seed {seed}, frame {number}: {frame.hex()}"
            assert through is (expected.verdict is not FrameVerdict.DROP), where
            assert table.own_mac is not None or not expected.rewrite
            assert after == ((table.own_mac or b"") + frame[6:] if expected.rewrite else frame), where
            decided += 1
        counted = kernel_filter.counters()
        assert wanted == Counter({reason: counted[reason] - before[reason] for reason in Reason}), f"seed {seed}"

    assert decided > 7000


def test_the_hash_is_siphash() -> None:
    """Compares with Python's own SipHash-1-3 under a zero key, and with fixed values for the key 00 01 .. 0f."""
    program = "import sys; print(sys.hash_info.algorithm, *(hash(bytes(range(n))) & 2**64 - 1 for n in range(1, 40)))"
    environment = {**os.environ, "PYTHONHASHSEED": "0"}
    result = subprocess.run(
        [sys.executable, "-c", program], env=environment, capture_output=True, text=True, check=True
    )
    algorithm, *values = result.stdout.split()
    if algorithm == "siphash13":
        assert [int(value) for value in values] == [siphash13(bytes(16), bytes(range(n))) for n in range(1, 40)]

    vectors = {
        0: "dcc40f055801acab",
        4: "2883d388605775cf",
        6: "a7229fc5502b0dc5",
        16: "668b907d1add4fcc",
        18: "3ee673b49c38fc8f",
    }
    for length, expected in vectors.items():
        assert expected == siphash13(bytes(range(16)), bytes(range(length))).to_bytes(8, "little").hex()
