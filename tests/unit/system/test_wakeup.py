"""The signal that wakes the core and the Raft thread."""

from __future__ import annotations

import threading

from clussvc.system.wakeup import Wakeup


def test_signals_before_a_wait_end_only_that_wait() -> None:
    wakeup = Wakeup()
    wakeup.set()
    wakeup.set()

    assert [wakeup.wait(float("inf")), wakeup.wait(0), wakeup.wait(-1)] == [True, False, False]


def test_no_signal_is_lost_between_two_threads() -> None:
    there, back = Wakeup(), Wakeup()

    def echo() -> None:
        for _ in range(200):
            there.wait(30)
            back.set()

    thread = threading.Thread(target=echo)
    thread.start()
    for _ in range(200):
        there.set()
        assert back.wait(30)
    thread.join()
