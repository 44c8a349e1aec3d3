"""The benchmark that sends frames to the filter and its peers."""

from __future__ import annotations

import contextlib
import errno
import os

import pytest

from benchmarks.filter import frames

pytestmark = [pytest.mark.namespaces, pytest.mark.skipif(os.geteuid() != 0, reason="network namespaces need root")]


def test_a_refused_contender_is_reported_and_the_others_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_cleanup: contextlib.ExitStack) -> None:
        raise PermissionError(errno.EPERM, "Operation not permitted")

    contenders = {"refused": refuse, "idle": lambda _: None, frames.NO_FILTER: frames.CONTENDERS[frames.NO_FILTER]}
    monkeypatch.setattr(frames, "CONTENDERS", contenders)
    monkeypatch.setattr(frames, "BATCHES", 1)

    refused, idle, measured = frames.measure(1, ["veth"])

    assert "Operation not permitted" in refused["refusal"]
    assert "instead of about half" in idle["refusal"]
    assert frames.NO_FILTER == measured["contender"] and measured["drop_ns"] > 0
