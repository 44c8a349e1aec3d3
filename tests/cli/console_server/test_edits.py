"""How the service treats the values on which a form's change is based, and the sessions of certificates."""

from __future__ import annotations

import tempfile
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.admin import console_sessions
from clussvc.admin.client import CommandRefused
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.state.updates import (
    ExpectValue,
    RecordCertificate,
    RevokeCertificate,
    SetClusterProperties,
    SetResourceProperties,
    StartOperation,
    flattened,
)
from tests.cli.console_server.test_commands import Page, call
from tests.cli.fake_access import FakeAccess

UNSET_REBOOT = {"kind": "cluster", "object": "", "name": "Parameters/PatchReboot", "value": None}


@pytest.fixture
def page():
    with tempfile.TemporaryDirectory(prefix="console-") as name:
        access, address = FakeAccess(), Path(name) / "admin.sock"
        with AdminServer(access, address):
            page = Page(access, str(address))
            page.run(call("group create", group="APP"))
            page.run(
                call("resource create", resource="P", group="APP", type="Generic Application", settings=[program()])
            )
            yield page


def program(line="serve"):
    return {"name": "CommandLine", "value": line}


def test_a_change_that_arrives_after_the_comparison_is_not_overwritten(page, monkeypatch):
    execute = page.access.execute

    def overtaken(update, **options):
        if any(isinstance(part, SetClusterProperties) for part in flattened(update)):
            execute(SetClusterProperties(private={"PatchReboot": "never"}))
        return execute(update, **options)

    monkeypatch.setattr(page.access, "execute", overtaken)

    assert "property-changed" == page.refusal(call("patch set", reboot="always"), unchanged=[UNSET_REBOOT]).code
    assert "never" == page.access.config().setting("PatchReboot")


def test_a_cluster_of_the_previous_level_compares_without_the_new_update(page):
    page.access._config = replace(page.access.config(), level=4)

    page.run(call("patch set", reboot="never"), unchanged=[UNSET_REBOOT])

    assert "property-changed" == page.refusal(call("patch set", reboot="always"), unchanged=[UNSET_REBOOT]).code
    assert not any(isinstance(part, ExpectValue) for update, _ in page.access.executed for part in flattened(update))


def test_a_deployment_compares_again_once_it_has_locked_the_group(page, monkeypatch):
    execute = page.access.execute
    shown = {"kind": "resource", "object": "P", "name": "Parameters/CommandLine", "value": "serve"}

    def overtaken(update, **options):
        if isinstance(update, StartOperation):
            resource = page.access.config().resource_named("P").id
            execute(SetResourceProperties(resource=resource, private={"CommandLine": "theirs"}))
        return execute(update, **options)

    monkeypatch.setattr(page.access, "execute", overtaken)
    refusal = page.refusal(call("deploy set", resource="P", settings=[program("mine")]), unchanged=[shown])

    assert "property-changed" == refusal.code
    assert "theirs" == page.access.config().resource_named("P").private["CommandLine"]


def set_private(page, name, value, resource="P", **options):
    return page.run(call("resource set", resource=resource, settings=[{"name": name, "value": value}]), **options)


def fingerprints(page, resource="P"):
    return page.send({"ask": ["Configuration", "secret_fingerprints", "resource", resource]})


@pytest.mark.parametrize(
    ("name", "old", "masked"),
    [
        ("SecretEnvironment.KEY", "old-value", "***"),
        ("SecretEnvironment", ["KEY=old-value"], "***"),
        ("CommandLine", "serve https://ann:old-value@db/", "serve https://ann:***@db/"),
    ],
)
def test_a_change_behind_the_mask_is_a_conflict(page, name, old, masked):
    set_private(page, name, old)
    shown = {"kind": "resource", "object": "P", "name": f"Parameters/{name}", "value": masked}
    shown["fingerprint"] = fingerprints(page)[name]
    page.send({"ask": ["Configuration", "check_values", [shown]]})

    set_private(page, name, old.replace("old", "new") if isinstance(old, str) else ["KEY=new-value"])

    with pytest.raises(CommandRefused) as refused:
        set_private(page, name, old, unchanged=[shown])
    assert "property-changed" == refused.value.report.code


def test_a_fingerprint_depends_on_its_own_secret_and_resource_only(page):
    page.run(call("resource create", resource="Q", group="APP", type="Generic Application", settings=[program()]))
    for resource in ("P", "Q"):
        set_private(page, "SecretEnvironment.KEY", "same-value", resource)
    before = fingerprints(page)["SecretEnvironment.KEY"]

    set_private(page, "SecretEnvironment.OTHER", "other-value")

    assert before == fingerprints(page)["SecretEnvironment.KEY"]
    assert before != fingerprints(page, "Q")["SecretEnvironment.KEY"]


def test_the_record_of_a_deployment_does_not_show_a_fingerprint(page):
    name = "SecretEnvironment.KEY"
    set_private(page, name, "old-value")
    fingerprint = fingerprints(page)[name]
    shown = {"kind": "resource", "object": "P", "name": f"Parameters/{name}", "value": "***"}
    deploy = call("deploy set", resource="P", settings=[{"name": name, "value": "new-value"}])

    page.run(deploy, unchanged=[{**shown, "fingerprint": fingerprint}])

    (row,) = page.send({"ask": ["Operation", "list"]})
    assert "succeeded" == row["status"]
    assert fingerprint not in str(row)


def test_a_guessed_secret_is_not_confirmed(page):
    page.run(call("resource set", resource="P", settings=[{"name": "SecretEnvironment", "value": ["KEY=right"]}]))

    for name, guess in (("SecretEnvironment", ["KEY=right"]), ("SecretEnvironment.KEY", "right")):
        shown = {"kind": "resource", "object": "P", "name": f"Parameters/{name}", "value": guess}
        with pytest.raises(CommandRefused) as refused:
            page.send({"ask": ["Configuration", "check_values", [shown]]})
        assert "property-changed" == refused.value.report.code


@pytest.mark.parametrize(
    ("items", "line"),
    [
        (["A=1,2", "TOKEN=hidden"], """cluster resource set P 'Environment="A=1,2",TOKEN=***'"""),
        (['A="1', "B=2"], "# A command line cannot express the list Environment."),
    ],
)
def test_the_equivalent_command_of_a_list_is_exact_or_absent(page, items, line):
    reply = page.run(call("resource set", resource="P", settings=[{"name": "Environment", "value": items}]))

    assert reply["command"].startswith(line)
    assert tuple(items) == page.access.config().resource_named("P").private["Environment"]


def test_the_session_of_a_revoked_certificate_ends_and_is_not_listed(page):
    for key in ("lost", "kept"):
        page.access.execute(RecordCertificate(name="bob", key=key, role="operator"))
    sessions = page.access.console_sessions()
    lost, kept = (
        sessions.begin(Caller(who="bob", role=Role.OPERATOR, key=key), "certificate") for key in ("lost", "kept")
    )

    page.access.execute(RevokeCertificate(name="bob", key="lost"))

    listed = page.send({"ask": ["Upkeep", "sessions"]})["sessions"]
    assert [kept.id] == [row["id"] for row in listed if row["who"] == "bob"]
    page.session = lost.id
    assert "session-ended" == page.refusal(call("group start", group="APP")).code


def test_a_session_ends_when_its_certificate_expires(monkeypatch):
    sessions = console_sessions.ConsoleSessions()
    caller = Caller(who="bob", role=Role.OPERATOR, key="key", ends_ms=round(1_000 * (time.time() + 60)))
    session = sessions.begin(caller, "certificate")
    assert [session] == sessions.all()

    later_s = console_sessions.boottime_s() + 61
    monkeypatch.setattr(console_sessions, "boottime_s", lambda: later_s)

    assert [] == sessions.all()
