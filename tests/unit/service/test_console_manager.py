"""When the console's process runs."""

from __future__ import annotations

import io
from types import SimpleNamespace

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.service.workers import console
from tests.waiting import wait_until


class Process:
    exit_code = None
    stdin = stdout = io.StringIO()

    def poll(self):
        return self.exit_code

    def kill(self):
        self.exit_code = -9

    def communicate(self, order, timeout):
        self.exit_code = -1

    def wait(self):
        pass


def test_the_http_api_alone_keeps_the_process_running_until_it_is_disabled(monkeypatch, tmp_path):
    node = SimpleNamespace(node_id=1, addresses=("192.0.2.1",), cluster_id="c", socket="s", keys="k", data=tmp_path)
    manager, started = console.ConsoleManager(node), []

    def start(settings):
        assert (settings["stays"], settings["port"]) == (True, "3345")
        manager._process = Process()
        started.append(manager._process)

    monkeypatch.setattr(manager, "_request", start)
    monkeypatch.setattr(console, "CHECK_S", 0.01)
    try:
        manager.update_config(Config(cluster="c", name="C", level=LEVEL_MAX, private={"HttpApi": "1"}))
        wait_until(lambda: started, "the process is started")
        assert manager.http_api_state({}) == {"url": "https://192.0.2.1:3345/api/v1"}

        started[0].exit_code = 1
        wait_until(lambda: len(started) == 2, "the process is started again")

        manager.update_config(Config(cluster="c", name="C", level=LEVEL_MAX))
        wait_until(lambda: started[1].exit_code, "the process is ended")
        assert "problem" in manager.http_api_state({})
    finally:
        manager.stop()
