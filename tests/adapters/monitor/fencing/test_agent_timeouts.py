"""The timeouts of the packaged agents' library, with ``fence_vmware_rest`` and a busy vCenter on loopback."""

import json
import shutil
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from clussvc.model.errors import ClusterError
from clussvc.monitor.fencing.agent_run import SEARCH_PATH
from clussvc.monitor.fencing.agents import is_off

AGENT = "fence_vmware_rest"
LISTING_S = 6
"""The agent's own limit is 5 s."""

pytestmark = pytest.mark.skipif(not shutil.which(AGENT, path=SEARCH_PATH), reason="needs the package fence-agents")


class BusyVcenter(BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(LISTING_S)
        self._answer([{"vm": "vm-2", "name": "NODE2", "power_state": "POWERED_OFF"}])

    def do_POST(self):
        self._answer("session")

    def do_DELETE(self):
        self._answer("")

    def _answer(self, value):
        body = json.dumps({"value": value}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def device(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    with ThreadingHTTPServer(("127.0.0.1", 0), BusyVcenter) as server:
        server.handle_error = lambda request, address: None  # An agent may have given up.
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield {"ip": "127.0.0.1", "ipport": str(server.server_port), "username": "u", "password": "p", "plug": "NODE2"}
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("given", [{}, {"power_timeout": "240"}], ids=["default", "power_timeout"])
def test_an_agent_may_use_the_whole_timeout_of_its_device(device, given):
    assert is_off(AGENT, device | given, timeout_ms=120_000)


@pytest.mark.parametrize("given", [{"shell_timeout": "1"}, {"disable_timeout": "false"}], ids=["own", "agent's"])
def test_a_limit_that_the_administrator_has_chosen_applies(device, given):
    with pytest.raises(ClusterError) as raised:
        is_off(AGENT, device | given, timeout_ms=120_000)

    assert raised.value.code == "fence-failed"
