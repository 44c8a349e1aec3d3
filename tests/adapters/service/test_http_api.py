"""The HTTP API on two real nodes on loopback addresses, with curl."""

from __future__ import annotations

import subprocess
from contextlib import ExitStack

import pytest

from clussvc import api
from clussvc.admin.client import connect
from clussvc.api.support.arguments import assigned
from tests.adapters.resources.types.conftest import needs
from tests.adapters.service.test_daemon import Machine, token_for
from tests.cli.http_api.support import curl, curl_argv, json_body
from tests.ports import free_port
from tests.waiting import wait_until

pytestmark = [pytest.mark.suite("loopback"), needs(curl="curl")]


def send(machine, request, **options):
    with connect(socket_path=str(machine.folder / "s"), plain=True) as client:
        return client.send(request, **options)


def test_enable_repeat_on_another_node_revoke_and_disable(tmp_path):
    port, console_port = free_port(), free_port()
    first, second = (Machine(tmp_path, number, port) for number in (1, 2))
    with ExitStack() as stack:
        for machine in (first, second):
            setup = machine.create() if machine is first else machine.join(token_for(first, machine.name))
            assert setup.returncode == 0, setup.stderr
            stack.callback(machine.end)
            machine.start()
            machine.wait_up()
        token = send(first, api.token.create("ci", "administrator"))["token"]

        bearer = ("-H", f"Authorization: Bearer {token}")

        def call(machine, path, *options):
            url = f"https://{machine.address}:{console_port}/api/v1/{path}"
            return curl(first.data / "keys/ca.pem", url, *bearer, *options)

        def urls():
            return [node["url"] for node in send(first, api.http_api.status())["nodes"]]

        assert send(first, api.http_api.status()) == {"enabled": False, "nodes": []}
        own_port = api.cluster.set_private([assigned("ConsolePort", console_port)], [])
        send(first, api.cluster.change_many([own_port, api.http_api.enable()]))
        expected = [f"https://{machine.address}:{console_port}/api/v1" for machine in (first, second)]
        wait_until(lambda: urls() == expected, "both nodes serve the API")

        create = ("group/create", *json_body({"name": "WEB"}))
        key = ("-H", "Idempotency-Key: deploy-0001")
        assert [call(machine, *create, *key)[0] for machine in (first, second)] == [200, 200]
        assert call(second, *create)[1]["code"] == "object-exists"
        _, page = call(
            second,
            "event_stream/poll",
            *json_body(
                {"cursor": 0, "limit": 9, "wait_ms": 20_000, "only": {"who": "token/ci", "kind": "group.created"}}
            ),
        )
        assert [event["object"] for event in page["result"]["events"]] == ["WEB"]

        resume = ("-H", f"Last-Event-ID: {page['result']['events'][0]['cursor'] - 1}")
        argv = curl_argv(first.data / "keys/ca.pem", f"{expected[0]}/events", "-N", *bearer, *resume)
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as stream:
            assert '"group.created"' in next(line for line in stream.stdout if line.startswith("data:"))
            send(second, api.token.revoke("ci"))
            assert "event: error" in stream.stdout.read()
        assert stream.returncode == 0
        assert send(second, api.token.status(), fresh=True) == []
        assert [call(machine, "node/status")[0] for machine in (first, second)] == [401, 401]

        send(first, api.cluster.change_many([api.cluster.set_private([], ["ConsolePort"]), api.http_api.disable()]))
        wait_until(lambda: call(first, "node/status")[0] == call(second, "node/status")[0] == 0, "the port is closed")
