"""A console that was started for a sign-in link is served again after its node has restarted."""

from __future__ import annotations

import os
import threading
import time
from types import SimpleNamespace

import pytest

from clussvc.admin.roles import SESSION_S
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.service.workers.console import ConsoleManager


def start_service(directory, monkeypatch, **settings):
    """Return a manager that has applied its first configuration, and the requests to its process."""
    node = SimpleNamespace(node_id=1, addresses=("192.0.2.1",), cluster_id="c", socket="s", keys="k", data=directory)
    manager, requests = ConsoleManager(node), []

    def answer(request):
        requests.append(request)
        return {"address": "https://192.0.2.1:3345/", "fingerprint": ""}

    monkeypatch.setattr(manager, "_request", answer)
    earlier = set(threading.enumerate())
    manager.update_config(Config(cluster="c", name="C", level=LEVEL_MAX, private=settings))
    for thread in set(threading.enumerate()) - earlier:
        thread.join()
    return manager, requests


@pytest.mark.parametrize(
    ("age_s", "settings", "is_served"), [(60, {}, True), (SESSION_S + 1, {}, False), (60, {"ConsolePort": "0"}, False)]
)
def test_the_console_returns_while_a_page_may_be_open(tmp_path, monkeypatch, age_s, settings, is_served):
    manager, requests = start_service(tmp_path, monkeypatch)
    assert not requests
    manager.link("id", "ann")
    for path in tmp_path.iterdir():
        os.utime(path, (time.time() - age_s,) * 2)

    _, requests = start_service(tmp_path, monkeypatch, **settings)

    assert is_served == bool(requests)
