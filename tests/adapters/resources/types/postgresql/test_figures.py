"""The measurement of lag, and the way of figures from a replica to other nodes."""

from __future__ import annotations

import threading

import pytest

from clussvc.plugin.metrics import publish, read_figures
from clussvc.resources.types.postgresql.monitoring.figures import figure_file
from clussvc.resources.types.postgresql.monitoring.lag import SAMPLES_MAX, LagMeter, ServerState
from clussvc.service.queries import figures
from clussvc.system.syscalls import boottime_s
from tests.unit.groups.samples import N1, N2, node

HOUR_MS = 3_600_000


def lags(meter, now_ms, written, received, replayed, **more):
    found = meter.measure(ServerState(written=written, received=received, replayed=replayed, **more), now_ms)
    return [found.get(f"{kind}_lag_{unit}") for kind in ("receive", "replay") for unit in ("bytes", "ms")]


def test_lag_counts_from_the_first_missing_write_and_not_from_the_last_commit():
    meter = LagMeter()
    assert lags(meter, 0, 100, 100, 100, commit_age_ms=HOUR_MS) == [0, 0, 0, 0]
    assert lags(meter, 9_000, 200, 200, 100, commit_age_ms=HOUR_MS) == [0, 0, 100, 0]
    assert lags(meter, 10_000, 300, 200, 100, commit_age_ms=HOUR_MS) == [100, 0, 200, 1_000]
    assert lags(meter, 12_000, 300, 200, 100) == [100, 2_000, 200, 3_000]
    assert lags(meter, 13_000, 300, 300, 300) == [0, 0, 0, 0]


def test_a_backlog_from_an_outage_is_as_old_as_the_last_replayed_commit():
    meter = LagMeter()
    lags(meter, 0, 100, 100, 100)
    assert lags(meter, 1_000, 100, 100, 100, silent=True) == [None] * 4
    lags(meter, 2_000, 900, 900, 100, commit_age_ms=HOUR_MS)
    assert lags(meter, 3_000, 900, 900, 200, commit_age_ms=HOUR_MS) == [0, 0, 700, HOUR_MS]


@pytest.mark.parametrize(("received", "awaits_wal", "lag"), [(8_192, True, 0), (8_192, False, 192), (8_200, True, 200)])
def test_only_an_incomplete_record_is_not_lag(received, awaits_wal, lag):
    assert lags(LagMeter(), 0, received, received, 8_000, awaits_wal=awaits_wal)[2] == lag


def test_a_long_delay_is_never_understated():
    meter, delay_s = LagMeter(), 2 * SAMPLES_MAX
    found = [lags(meter, 1_000 * at, at, at, max(at - delay_s - 1, 0))[3] for at in range(3 * delay_s)]
    assert all(1_000 * delay_s <= each < 1_010 * delay_s for each in found[delay_s + 1 :])


def test_stale_and_damaged_files_are_ignored(tmp_path):
    path = figure_file(tmp_path, 5432)
    assert read_figures(path) is None
    for offset_s in (-6, 600):
        publish(path, "R", {"replay_lag_bytes": 7}, boottime_s() + offset_s)
        assert read_figures(path) is None
    publish(path, "R", {"lag": 7}, boottime_s())
    assert read_figures(path).figures == {"lag": 7}
    path.write_bytes(path.read_bytes().replace(b": 7", b": 0"))
    assert read_figures(path) is None


def test_a_node_that_hangs_is_queried_once_and_its_figures_expire(tmp_path, monkeypatch):
    publish(figure_file(tmp_path, 5432), "R", {"lag": 7}, boottime_s())
    now_s, asked, released = 0.0, [], threading.Event()

    def inquire(_question, names):
        asked.append(names)
        if asked[1:]:
            released.wait(60)
        return {"NODE2": figures.answer_figures(tmp_path)}

    collector = figures.FigureCollector(N1, tmp_path / "other", inquire, lambda: now_s)
    assert collector.collect([node(2)]) == collector.collect([node(2)]) == {(N2, "R"): {"lag": 7}}
    monkeypatch.setattr(figures, "WAIT_S", 0.05)
    for _ in range(3):
        now_s += 6
        assert collector.collect([node(2)]) == {}
    released.set()
    assert len(asked) <= 2
