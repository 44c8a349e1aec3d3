"""Requests, retries, bad input and the stream of events."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import re
import ssl
import subprocess
import sys

import pytest

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.state.updates import RecordAudit
from tests.adapters.resources.types.conftest import needs
from tests.cli.http_api.support import curl, json_body, served_api
from tests.docs.pages import DOCS

KEY = {"Idempotency-Key": "deploy-0001"}


class TestCurl:
    pytestmark = needs(curl="curl")

    @pytest.mark.parametrize("host", ["127.0.0.1", "node1", "node1.example.test"])
    def test_it_verifies_the_server_by_address_and_by_name(self, server, host):
        url, loopback = f"https://{host}:{server.port}/api/v1", ("--connect-to", "::127.0.0.1:")
        token = ("-H", f"Authorization: Bearer {server.token()}")

        created = curl(server.ca, f"{url}/group/create", *loopback, *token, *json_body({"name": "WEB"}))
        status, body = curl(server.ca, f"{url}/group/status?name=WEB", *loopback, "--cert", server.certificate())

        assert created == (200, {"result": None, "notes": []})
        assert (status, body["result"][0]["name"]) == (200, "WEB")

    def test_another_name_and_plain_http_get_no_answer(self, server):
        for origin in ("https://node2", "http://node1"):
            url = f"{origin}:{server.port}/api/v1/node/status"
            assert curl(server.ca, url, "--connect-to", "::127.0.0.1:") == (0, None)

    def test_an_oversized_body_is_refused_with_a_code(self, server, tmp_path):
        (tmp_path / "large").write_bytes(b" " * (2 << 20))
        url = f"https://127.0.0.1:{server.port}/api/v1/group/create"

        status, body = curl(server.ca, url, "--data-binary", f"@{tmp_path}/large")

        assert (status, body["code"]) == (413, "too-large")


def test_the_console_link_has_the_fingerprint_of_the_certificate_with_names(server):
    presented = ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", server.port)))

    assert hashlib.sha256(presented).digest().hex(":").upper() == server.fake.console.served()["fingerprint"]


def test_a_console_without_the_api_refuses_it_and_does_not_import_it():
    with served_api(enabled="") as server:
        client = server.with_token()
        client.context.check_hostname = False
        assert client.get("node/status").error == (404, "api-disabled")
    program = "import sys, cluster_cli.console.main as m; m._http_api({}); sys.exit('falcon' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0


def test_the_api_cannot_be_enabled_without_a_port(server):
    client = server.with_token()
    client.post("cluster/set_private", {"assigned": {"ConsolePort": 0}})

    assert client.post("http_api/enable").error == (400, "bad-property")


def test_properties_are_an_object_with_json_values_or_units(server):
    client = server.with_token()
    values = {"Priority": 3000, "FailoverPeriod": "2d", "AutoFailbackType": True, "AntiAffinityClassNames": "a, b"}
    values["StrictAntiAffinity"] = ["c", "d"]
    changes = [
        {"request": "group/create", "arguments": {"name": "WEB"}},
        {"request": "group/set_properties", "arguments": {"name": "WEB", "assigned": values}},
    ]

    assert client.post("cluster/change_many", {"changes": changes}).body == {"result": None, "notes": []}
    group = server.access.config().group_named("WEB")
    assert (group.priority, group.failover_period_h, group.auto_failback) == (3000, 48, True)
    assert (group.anti_affinity, group.strict_anti_affinity) == (("a", "b"), ("c", "d"))

    assert client.post("group/set_properties", {"name": "WEB", "reset": ["Priority"]}).status == 200
    assert server.access.config().group_named("WEB").priority == 2000


def test_amounts_may_be_a_mapping_and_a_boolean_is_not_a_number(server):
    client = server.with_token()
    server.send(api.group.create("WEB"))

    def assign(**values):
        return client.post("group/set_properties", {"name": "WEB", "assigned": values})

    assert assign(Uses={"slots": 1}).status == 200
    assert server.send(api.configuration.export())["groups"]["WEB"]["Uses"] == ["slots=1"]
    assert assign(FailoverPeriod=True).error == (400, "bad-property")
    assert "property Priority" in assign(Description="", Priority=1.5).body["message"]


def test_an_empty_name_and_a_repeated_key_are_refused(server):
    client = server.with_token()
    server.send(api.group.create("WEB"))
    executed = len(server.access.executed)
    replies = [
        client.post("group/move", {"name": "WEB", "to": ""}),
        client.post("cluster/change_many", {"changes": [{"request": "node/pause", "arguments": {"name": ""}}]}),
        client.get("insight/availability?group="),
        client.post("event_stream/newest", {"limit": 1, "only": {"object": ""}}),
        client.post("group/create", b'{"name": "A", "name": "B"}'),
        client.post("group/set_properties", {"name": "WEB", "assigned": {"Priority": 1, "priority": 2}}),
    ]

    assert [reply.error for reply in replies] == [(400, "bad-argument")] * len(replies)
    assert "'to' is empty" in replies[0].body["message"]
    assert len(server.access.executed) == executed


def test_a_stream_with_a_mistyped_filter_is_refused(server):
    client = server.with_token()

    assert "did you mean 'group'?" in client.get("events?kind=grup").body["message"]
    assert client.get("events?object=NOPE").error == (404, "object-not-found")
    assert client.get("events?object=").error == (400, "bad-argument")
    with client.events("?object=NOPE", {"Last-Event-ID": "1"}):
        pass


def test_a_client_that_sends_all_of_an_oversized_body_gets_the_refusal(server):
    chunks = (b" " * 65_536 for _ in range(200))

    assert server.with_token().send("POST", "group/create", chunks).error == (413, "too-large")


def test_a_token_with_too_low_a_role_is_told_to_get_another_token(server):
    assert "for a token with" in server.with_token("read-only").post("group/create", {"name": "A"}).body["message"]


def test_a_refused_batch_changes_nothing(server):
    changes = [{"request": request, "arguments": {"name": request}} for request in ("group/create", "group/online")]

    assert server.with_token().post("cluster/change_many", {"changes": changes}).error == (404, "group-not-found")
    assert server.access.config().group_named("group/create") is None


def test_a_repeated_change_takes_effect_once(server):
    client = server.with_token()
    server.access.unknown_outcomes = 1

    assert client.post("group/create", {"name": "WEB"}, KEY).error == (504, "outcome-unknown")
    assert client.post("group/create", {"name": "WEB"}, {"Idempotency-Key": '"deploy-0001"'}).status == 200
    assert client.post("group/create", {"name": "MAIL"}, KEY).error == (422, "request-id-reused")
    assert client.post("group/create", {"name": "WEB"}).error == (409, "object-exists")
    assert client.get("upkeep/outcome?request=deploy-0001").body["result"]["known"]


def test_a_change_without_a_key_is_told_its_key(server):
    client = server.with_token()
    key = client.post("group/create", {"name": "WEB"}).headers["Idempotency-Key"]

    assert client.post("group/create", {"name": "WEB"}, {"Idempotency-Key": key}).status == 200


def test_an_action_that_is_not_a_change_says_that_it_ignores_the_key(server):
    assert "was ignored" in server.with_token().post("cluster/measure_timing", {}, KEY).body["notes"][0]


def test_without_quorum_a_read_has_a_note_and_a_fresh_read_is_refused(server):
    client = server.with_token()
    server.access.quorum = False

    assert client.get("node/status").body["notes"]
    assert client.get("node/status?fresh=true").error == (503, "no-quorum")
    assert client.get("node/status?fresh=yes").error == (503, "no-quorum")
    assert client.post("node/status", {"fresh": True}).error == (503, "no-quorum")


def test_a_list_in_a_url_is_a_repeated_parameter(server):
    client = server.with_token()
    for name in "AB":
        server.send(api.group.create(name))

    for names in ("names=A", "names=A&names=B"):
        assert client.get(f"cluster/progress?operation=group+offline&{names}").body["result"]["progress"] == "done"


def test_a_backup_arrives_whole(server):
    client = server.with_certificate()
    assert client.post("upkeep/backup").body["code"] == "encryption-not-chosen"

    result = client.post("upkeep/backup", {"unencrypted": True}).body["result"]

    assert base64.b64decode(result["piece"]) == server.access.backup("")


def test_bad_requests_get_a_code_change_nothing_and_repeat_no_value(server):
    client, secret = server.with_token(), "hunter-2-hunter"
    executed = len(server.access.executed)

    def batch(request, **arguments):
        return client.post("cluster/change_many", {"changes": [{"request": request, "arguments": arguments}]})

    malformed = [
        client.post("group/create", f'{{"name": "{secret}'.encode()),
        client.post("group/create", b"\xff\xfe"),
        client.post("group/create", b'{"name": "\\ud800"}'),
        client.post("group/create", b"[" * 100_000),
        client.post("group/create", [secret]),
        client.post("group/create", {"name": [secret]}),
        client.post("group/create", {}),
        client.post("group/create", {"name": "A", "behalf": ["root", "administrator", "", ""]}),
        client.post("group/create", {"name": "A"}, {"Idempotency-Key": "short"}),
        client.post("node/pause?name=NODE2"),
        client.post("upkeep/hold", {"kind": "cluster", "name": "", "seconds": 10**30}),
        client.post("cluster/set_private", {"assigned": {"Password": {"value": secret}}}),
        client.post("configuration/compare", b'{"document":' + b'{"a":' * 200 + b"1" + b"}" * 201),
        client.post("configuration/compare", {"document": {"groups": [{"__class__": "x"}]}}),
        client.post("event_stream/newest", {"limit": 1, "only": {"objekt": "A"}}),
        client.get("node/status?name=a&name=b"),
        client.get("node/status?nmae=a"),
        client.send("GET", "node/status", b'{"name": "NODE1"}'),
        client.get("events", {"Last-Event-ID": "x"}),
        batch("node/status"),
        batch("group/create", name="A", behalf="x"),
        batch("group/create", name="A", reason="x"),
    ]
    assert [reply.error for reply in malformed] == [(400, "bad-argument")] * len(malformed)
    assert not any(secret in str(reply.body) for reply in malformed)
    assert client.get("group/nothing").error == (404, "route-not-found")
    assert client.get("group/delete?name=A").error == (405, "method-not-allowed")
    assert client.send("POST", "node/pause").error == (415, "unsupported-media-type")
    assert client.send("BREW", "node/pause").error == (400, "bad-request")
    assert len(server.access.executed) == executed


def test_a_stream_starts_with_new_events_and_resumes_without_gap_or_repetition(server):
    client = server.with_token("read-only")
    server.send(api.group.create("OLD"))
    with client.events("?kind=group.created") as events:
        server.send(api.group.create("A"))
        first = next(events)
    for name in "BC":
        server.send(api.group.create(name))

    with client.events("?kind=group.created&after=0", {"Last-Event-ID": first["id"]}) as events:
        assert [message["data"]["object"] for message in (first, next(events), next(events))] == ["A", "B", "C"]


def test_a_stream_is_filtered_by_level(server):
    client = server.with_token("read-only")
    server.send(api.group.create("A"))
    server.access.execute(RecordAudit(action="backup", message="Look.", node=server.access.node_id(), warning=True))
    with client.events("?level=warning&after=0") as events:
        assert next(events)["data"]["name"] == "audit.backup"


def test_the_stream_of_a_deploy_token_has_only_its_groups(server):
    for name in ("SHOP", "HR"):
        server.send(api.group.create(name))
    client = server.with_token("deploy", groups=["SHOP"])

    with client.events("?kind=group.wanted_online") as events:
        for name in ("HR", "SHOP"):
            server.send(api.group.online(name))

        assert next(events)["data"]["object"] == "SHOP"
    assert client.get("events?object=HR").error == (404, "object-not-found")
    assert list(client.get("configuration/export").body["result"]["groups"]) == ["SHOP"]


def test_one_client_cannot_take_all_streams(server):
    client = server.with_token()
    with contextlib.ExitStack() as streams:
        for _ in range(8):
            streams.enter_context(client.events())

        assert client.get("events").error == (429, "too-many-requests")
        assert client.get("node/status").status == 200
        streams.enter_context(server.with_token().events())


def test_the_bodies_in_the_reference_work(server):
    properties, batch = re.findall(r"```json\n(.*?)```", (DOCS / "reference/http-api.md").read_text(), re.DOTALL)
    client = server.with_token()
    server.send(api.group.create("WEB"))

    assert client.post("group/set_properties", properties.encode()).status == 200
    assert client.post("configuration/suppose", batch.encode()).body["result"]["changed"]
    assert client.post("cluster/change_many", batch.encode()).status == 200


def test_a_stream_reports_events_that_are_no_longer_in_the_history(server):
    client = server.with_token()
    del server.access._history[:-1]

    with client.events("?after=1") as events:
        assert next(events) == {"event": "lost", "data": {"after": 1}}


def test_a_repeated_start_returns_the_same_operation(server):
    client, body = server.with_token("operator", "ci"), {"name": "WEB", "reason": "CHG-17"}
    server.send(api.group.create("WEB"))
    server.send(api.resource.create("app", "Generic Application", "WEB", private=[assigned("CommandLine", "true")]))
    server.send(api.group.online("WEB"))

    first, second = (client.post("group/rolling_restart", body, KEY).body["result"] for _ in range(2))

    assert first["number"] == second["number"]
    (listed,) = client.get("operation/list").body["result"]
    assert (listed["author"], listed["reason"]) == ("token/ci", "CHG-17")
    assert client.get(f"operation/wait?number={first['number']}&wait_ms=20000").body["result"]["status"] == "succeeded"


def test_a_stream_ends_when_its_node_has_lost_quorum(server, monkeypatch):
    monkeypatch.setattr("cluster_cli.http_api.events.POLL_MS", 20)
    with server.with_token().events() as events:
        server.access.quorum = False

        assert [(message["event"], message["data"]["code"]) for message in events] == [("error", "no-quorum")]
