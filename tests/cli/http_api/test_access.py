"""Tokens, certificates and roles."""

from __future__ import annotations

import contextlib
import functools
import json
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.roles import Caller, Role, on_behalf
from clussvc.consensus.database.rows import later_row, with_later
from clussvc.model.records import Selection
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.system.codec import decode_config, encode_config
from cluster_cli.http_api import callers, openapi
from cluster_cli.http_api.routes import routes
from tests.cli.fake_access import FakeAccess
from tests.cli.http_api.support import served_api

OBJECT_NAMES = tuple(dict.fromkeys(declared.object for declared in PACKAGES.declarations()))

UNAUTHENTICATED = (401, "unauthenticated")
DAY_MS = 86_400_000


@functools.cache
def schemas():
    return openapi.document()["components"]["schemas"]


def least_value(schema):
    """Return a simple value that matches a schema."""
    if "$ref" in schema:
        return least_value(schemas()[schema["$ref"].rpartition("/")[2]])
    if "anyOf" in schema:
        return least_value(schema["anyOf"][0])
    if "enum" in schema:
        return schema["enum"][0]
    if schema["type"] == "object":
        return {name: least_value(schema["properties"][name]) for name in schema.get("required", ())}
    return {"string": "x", "integer": 1, "number": 1, "boolean": False, "array": []}[schema["type"]]


@pytest.mark.suite("exhaustive")
@pytest.mark.parametrize("credential", ["token", "certificate"])
@pytest.mark.parametrize("role", Role)
def test_no_request_allows_a_role_more_than_pyro_does(role, credential):
    access = FakeAccess()
    access.wait_for_index = lambda index, timeout_ms: True
    with served_api(access) as server:
        client = server.with_token(role.word) if credential == "token" else server.with_certificate(role.word)
        access.quorum = False  # Every request meets the same configuration.
        over_pyro = {name: HANDLERS[name](access, Caller(who="ann", role=role), HANDLERS) for name in OBJECT_NAMES}
        denied_by_pyro, denied_by_http = set(), set()
        for route in routes().values():
            declaration, body = route.declaration, least_value({"$ref": route.body.__name__})
            if declaration is api.operation.preview:
                body["start"] = {"request": "node/restart_service", "arguments": {"name": "NODE2"}}
            arguments = ["request-1"] * route.takes_request_id + route.from_body(json.dumps(body).encode()).declared
            answer = getattr(over_pyro[declaration.object], declaration.method)(*arguments)
            if answer.get("report", {}).get("code") == "access-denied":
                denied_by_pyro.add(route.name)
            if client.post(route.name, body).error == (403, "access-denied"):
                denied_by_http.add(route.name)

    credentials = {name for name, route in routes().items() if route.declaration.nature == "credential"}
    assert denied_by_pyro >= {name for name, route in routes().items() if route.declaration.role > role}
    assert denied_by_http == denied_by_pyro | (credentials if credential == "token" else set())


def test_every_route_needs_a_credential(server):
    client = server.anonymous()
    replies = [client.post(name) for name in routes()] + [client.get("events"), client.get("openapi.json")]

    assert {reply.error for reply in replies} == {UNAUTHENTICATED}


def test_requests_with_side_effects_or_credentials_are_not_served_by_get(server):
    client = server.with_certificate()
    credentials = {"cluster/make_join_token", "cluster/make_admin_certificate", "cluster/renew_certificate"}
    credentials |= {"upkeep/backup", "insight/console_link", "token/create"}
    actions = {"upkeep/rotate_keys", "upkeep/end_sessions", "upkeep/test_notification", "fence/test", "node/pause"}

    assert credentials == {name for name, route in routes().items() if route.declaration.nature == "credential"}
    assert {client.get(name).status for name in credentials | actions} == {405}
    assert {client.post(f"upkeep/{name}").status for name in ("sign_in", "sign_in_refused", "sign_out")} == {404}


def test_each_change_of_a_batch_needs_its_own_role(server):
    changes = [{"request": "group/create", "arguments": {"name": "WEB"}}]

    assert server.with_token("operator").post("cluster/change_many", {"changes": changes}).status == 403


def test_the_history_names_the_credential_the_address_and_the_reason(server):
    server.with_token(name="ci").post("group/create", {"name": "A", "reason": "CHG-17"})
    server.with_certificate(name="ann").post("group/create", {"name": "B"}, {"X-Forwarded-For": "192.0.2.9"})

    events = server.send(api.event_stream.newest(2, Selection(kind="group.created")))["events"]
    authors = [(event["who"], event["place"], event["reason"]) for event in events]
    assert authors == [("token/ci", "127.0.0.1", "CHG-17"), ("ann", "127.0.0.1", "")]


def test_a_token_is_stored_as_a_hash_and_shown_nowhere(server):
    secret = server.token(name="ci")
    client = server.anonymous()
    client.headers["Authorization"] = f"Bearer {secret}"
    config = server.access.config()
    client.post("group/create", {"name": "A", "reason": f"with {secret}"})
    paths = ("token/status", "configuration/export", "event_stream/newest?limit=100", f"group/status?name={secret}")

    shown = str([client.get(path).body for path in paths])

    assert secret not in shown and config.api_tokens[0].secret_sha256 not in shown
    assert secret.encode() not in encode_config(config)


def test_tokens_are_kept_in_snapshots_backups_and_the_database(server):
    server.token()
    config = server.access.config()

    assert decode_config(encode_config(config)).api_tokens == config.api_tokens != ()
    assert with_later(replace(config, api_tokens=()), later_row(config)).api_tokens == config.api_tokens


def test_a_wrong_token_is_refused_and_audited_even_with_a_certificate(server):
    client = server.with_certificate()

    for header in ("Basic eDp5", "Bearer", "Bearer é", f"Bearer clt1-{'0' * 64}"):
        reply = client.get("node/status", {"Authorization": header})
        assert (reply.error, reply.headers["WWW-Authenticate"]) == (UNAUTHENTICATED, "Bearer")
    assert [action for action, _, _ in server.access.audited] == ["token_refused"]


@pytest.mark.parametrize("credential", ["token", "certificate"])
def test_revocation_ends_requests_and_streams(server, credential):
    client = server.with_token(name="ci") if credential == "token" else server.with_certificate(name="ci")
    with client.events() as events:
        revocation = api.token.revoke("ci") if credential == "token" else api.upkeep.revoke("ci")
        server.send(revocation, accept=["certificate-not-listed"])

        assert [(message["event"], message["data"]["code"]) for message in events] == [("error", "access-denied")]
    assert client.get("node/status").error == UNAUTHENTICATED


def test_a_new_token_with_the_same_name_does_not_revive_the_old_one(server):
    old = server.with_token(name="ci")
    with pytest.raises(CommandRefused, match="already exists"):
        server.token(name="CI")
    server.send(api.token.revoke("ci"))

    assert server.with_token(name="ci").get("node/status").status == 200
    assert old.get("node/status").error == UNAUTHENTICATED


@pytest.mark.parametrize("credential", ["token", "certificate"])
def test_expiry_goes_by_most_clocks_and_ends_streams(server, credential, monkeypatch):
    monkeypatch.setattr(callers, "REFUSAL_GAP_S", 0)
    client = server.with_token() if credential == "token" else server.with_certificate()
    server.access.replies["NODE1"] = {"ahead_ms": 4_000 * DAY_MS}
    with client.events() as events:
        server.access.replies["NODE2"] = {"ahead_ms": 4_000 * DAY_MS}
        server.send(api.group.create("A"))

        assert [message["event"] for message in events] == ["error"]
    assert "expired" in client.get("node/status").body["message"]


def test_a_certificate_can_be_renewed(server):
    assert (
        "BEGIN CERTIFICATE" in server.with_certificate().post("cluster/renew_certificate").body["result"]["certificate"]
    )


def test_a_node_certificate_gives_no_access(server):
    client = server.anonymous()
    client.context.load_cert_chain(server.directory / "node.pem", server.directory / "node.key")

    assert client.get("node/status").error == UNAUTHENTICATED


@pytest.mark.parametrize("caller", [Caller(who="a", role=Role.OPERATOR, local=True), Caller(who="a", role=Role(3))])
def test_only_the_console_can_present_the_hash_of_a_token(server, caller):
    server.token()
    tokens = server.access.config().api_tokens

    assert on_behalf(caller, {"token": tokens[0].secret_sha256, "address": ""}, lambda _: None, tokens).role is None


def test_another_site_cannot_use_a_browsers_certificate(server):
    browser = server.with_certificate()

    for headers in ({"Origin": "https://other.example"}, {"Origin": "null"}, {"Sec-Fetch-Site": "same-site"}):
        assert browser.post("node/pause", {}, headers).error == (403, "cross-site-request")
        assert browser.get("node/status", headers).error == (403, "cross-site-request")
    assert browser.post("node/pause", {}, {"Content-Type": "text/plain"}).status == 415
    with contextlib.closing(
        browser.open("OPTIONS", "node/pause", None, {"Origin": "https://other.example"})
    ) as preflight:
        assert "Access-Control-Allow-Origin" not in preflight.getresponse().headers
    assert not any(node.paused for node in server.access.config().nodes.values())
