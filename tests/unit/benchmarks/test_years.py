"""The ageing benchmark's shifted date, and its verdicts."""

import shutil
import subprocess
import sys
import time

import pytest

from benchmarks.years.client import Answer
from benchmarks.years.dates import YEAR_S, Calendar
from benchmarks.years.outages import compare, interruptions
from benchmarks.years.report import misses

CLOCKS = "import os, time; print(time.time(), time.monotonic(), os.stat('old').st_mtime, os.stat('new').st_mtime)"


@pytest.mark.skipif(not shutil.which("cc"), reason="needs a C compiler")
def test_the_date_advances_while_old_files_and_the_monotonic_clock_stay(tmp_path):
    (tmp_path / "old").touch()
    calendar = Calendar(tmp_path)
    calendar.advance()
    now_s = time.time()
    new = tmp_path / "new"
    while not new.exists() or new.stat().st_mtime <= now_s:  # The kernel stamps files with a coarse clock.
        new.touch()
    output = subprocess.check_output([sys.executable, "-c", CLOCKS], cwd=tmp_path, env={"LD_PRELOAD": calendar.library})

    expected = [now_s + YEAR_S, time.monotonic(), now_s, now_s + YEAR_S]
    assert list(map(float, output.split())) == pytest.approx(expected, abs=600)


def test_a_failed_request_or_another_server_is_an_outage():
    answers = [Answer(1, 1, "A"), Answer(2, 3, "A"), Answer(4, 4, "A"), Answer(5, 5, "B")]

    assert interruptions(answers) == [(3, 4), (4, 5)]


def test_a_recorded_outage_explains_only_one_of_the_client():
    result = compare(seen=[(1, 2), (3, 4)], recorded=[(1, 4), (8, 9)])

    assert (len(result.both), result.only_client, result.only_history) == (1, [(3, 4)], [(8, 9)])


def test_growth_without_a_limit_misses_the_target():
    def measured(size):
        files = {"/var/lib/clussvc/service.log": size << 20, "/var/lib/clussvc/leak": size << 20}
        return {"nodes": {"NODE1": {"processes": {}, "files": files}}, "outages": {}}

    assert not list(misses({"rounds": list(map(measured, (1, 1, 10, 11)))}))
    assert list(misses({"rounds": list(map(measured, (1, 1, 10, 12)))})) == [
        "NODE1: All else, MiB grew from 10.0 to 12.0."
    ]
