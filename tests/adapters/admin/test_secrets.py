"""Secrets in commands against the administration server, for each role."""

from __future__ import annotations

import contextlib
import json
import zipfile
from dataclasses import replace

import click.testing
import pytest

from clussvc.admin.client import CommandRefused
from clussvc.admin.document import with_secrets
from clussvc.consensus.database.store import SqliteConfigStore
from clussvc.model.states import ResourceState
from clussvc.state.secret_values import shown_quorum_path, texts_to_hide
from clussvc.system.codec import config_digest
from cluster_cli.main import main
from tests.cli.fake_access import marker

SCRIPT = ("/create", "/group:G", "/type:Generic Script", "/priv", "ScriptFilepath=/srv/a.py")
FENCE = ("fence", "F", "/create", "/node:NODE2", "/agent:fence_ipmilan", "/priv", "ip=192.0.2.9", "username=u")


@pytest.fixture
def run(place):
    """Run a command, locally or with a certificate of that role."""

    def run_(*words, role=None, given=None, code=0):
        certificates = role and str(place.administrator(role))
        environment = {"CLUSSVC_SOCKET": place.socket, "CLUSSVC_CERTS": certificates}
        typed = [*([place.target] if role else []), *map(str, words)]
        result = click.testing.CliRunner(env=environment).invoke(main, typed, input=given, catch_exceptions=False)
        assert result.exit_code == code, result.output
        return result.output

    run_("group", "G", "/create")
    return run_


@pytest.fixture
def secrets(run):
    """Store one secret of every kind. Each contains the word hunter."""
    run("res", "R", *SCRIPT, "replication_passwd=hunter-1", "Url=postgres://app:hunter-2@db/shop")
    run("res", "R", "/priv", "Env=TZ=UTC,API_TOKEN=hunter 3:multistring", "Licence=hunter-4", "/secret:Licence")
    run("res", "R", "/priv", "replication_passwd=hunter-5")
    run("group", "G", "/priv", "apikey=hunter-6")
    run("node", "NODE1", "/secretfile:Serial=-", given="hunter-7\n")
    run("/priv", "NotifyWebhook=https://hooks.example.test/hunter-8", "ConsolePasswords=1")
    run("/priv", "NotifyMailUser=ann", "NotifyMailPassword=hunter-10", "NotifyWebhookHeaders=Team: hunter-11")
    run(*FENCE, "password=hunter-9")


def stored(place):
    config = place.access.config()
    things = (config, *config.nodes.values(), *config.groups.values(), *config.resources.values())
    return {each.name: dict(each.private) for each in (*things, *config.fence_devices.values())}


@pytest.mark.usefixtures("secrets")
@pytest.mark.parametrize("role", [None, "read-only"])
def test_no_command_shows_a_secret(run, role):
    listings = [(kind, "/priv") for kind in ("res", "group", "node", "fence")]
    commands = [*listings, ("/priv",), ("/export",), ("events",), ("explain", "R", "/changes")]
    shown = "".join(run(*words, role=role) for words in commands)
    shown += run("events", "--output", "json", role=role) + run("res", "R", "/delete", "/whatif", role=role)
    assert "hunter" not in shown
    for visible in ("postgres://app:***@db/shop", "TZ=UTC", "ConsolePasswords: '1'"):
        assert visible in shown.replace('"', "'")


@pytest.mark.usefixtures("secrets")
def test_an_operator_gets_a_support_archive_without_secrets(run, tmp_path):
    run("log", f"/support:{tmp_path}/a.zip", role="operator")
    with zipfile.ZipFile(tmp_path / "a.zip") as archive:
        assert [name for name in archive.namelist() if b"hunter" in archive.read(name)] == []
        assert "G" in json.loads(archive.read("configuration.json"))["groups"]


@pytest.mark.usefixtures("secrets")
def test_export_and_apply_neither_lose_nor_overwrite_a_secret(run, place, tmp_path):
    before, file = stored(place), tmp_path / "all.yaml"
    run(f"/export:{file}")
    run(f"/apply:{file}", "/prune", "/yes", code=3)
    run(f"/apply:{file}", "/prune", "/whatif", role="read-only", code=3)
    run("res", "R", "/priv", "Other=1", "replication_passwd=***", "Licence=***")
    assert "Other" in run(f"/apply:{file}", "/prune", "/whatif", role="read-only")
    run(f"/apply:{file}", "/prune", "/yes")
    assert stored(place) == before

    run("res", "R", "/priv", "Url=postgres://app:***@db2/shop")
    assert stored(place)["R"]["Url"] == "postgres://app:hunter-2@db2/shop"
    assert "not stored" in run("res", "R", "/priv", "Password=***", code=87)


@pytest.mark.usefixtures("secrets")
def test_a_restore_keeps_secrets_and_marks(run, place):
    run("res", "R", "/priv", "Plain=1", "Late=hunter-late")
    cursor = place.access.history(after=0, limit=1_000)[-1].cursor
    run("res", "R", "/priv", "Plain=2", "Url=postgres://app:hunter-new@db/shop", "/secret:Late")
    assert "does not store the secret Url of R" in run(f"/restore:{cursor}", "/yes")
    assert (stored(place)["R"]["Plain"], stored(place)["R"]["Url"]) == ("1", "postgres://app:hunter-new@db/shop")
    assert "hunter" not in run("res", "R", "/priv")


@pytest.mark.usefixtures("secrets")
@pytest.mark.parametrize("role", ["read-only", "operator"])
def test_a_lower_role_cannot_tell_a_right_guess_from_a_wrong_one(place, remote, role):
    client = remote(place.administrator(role))

    def answers(password, url, fence):
        values = {"replication_passwd": password, "Url": f"postgres://app:{url}@db/shop"}
        document = {"groups": {"G": {"Resources": {"R": {"Parameters": values}}}}}
        document["fence devices"] = {"F": {"Parameters": {"password": fence}}}
        found = client.call("Configuration", "compare", document)
        guess = [{"name": "replication_passwd", "text": password}]
        with pytest.raises(CommandRefused) as expected:
            client.call("Configuration", "suppose", [["Resource", "set_private", ["R", [], [], guess], {}]])
        with pytest.raises(CommandRefused) as unknown:
            client.call("Group", "status", password)
        return found["values"], str(expected.value), str(unknown.value).replace(password, "GUESS")

    right = answers("hunter-5", "hunter-2", "hunter-9")
    assert right == answers("hunter-x", "hunter-y", "hunter-z")
    assert len(right[0]) == 3


def test_a_preview_by_a_lower_role_runs_no_program(run, place, monkeypatch):
    run(*FENCE, "password=x")
    calls = []
    for name in ("value_problems", "check_config", "use_fence_device"):
        monkeypatch.setattr(place.access, name, lambda *_, name=name: calls.append(name))
    assert "R" in run("res", "R", *SCRIPT, "/whatif", role="read-only")
    run("fence", "F", "/priv", "username=other", "/whatif", role="read-only")
    other = ("fence", "X", "/create", "/node:NODE3", "/agent:/srv/program", "/whatif")
    assert "needs the role administrator" in run(*other, role="read-only", code=1)
    assert (calls, place.access.config().resource_named("R")) == ([], None)


@pytest.mark.usefixtures("secrets")
@pytest.mark.parametrize("name", ["replication_passwd", "Licence", "Url"])
def test_a_refused_precondition_does_not_quote_the_secret(local, remote, place, name):
    with pytest.raises(CommandRefused, match=name) as refused:
        local.change("Resource", "set_private", "R", [], [], [{"name": name, "text": "x"}], request="a-request")
    outcome = remote(place.administrator("read-only")).call("Upkeep", "outcome", "a-request")
    assert "hunter" not in f"{refused.value} {outcome['refusal']['message']}"


@pytest.mark.usefixtures("secrets")
def test_a_failure_that_an_earlier_release_stored_is_shown_without_the_secret(run, place, local):
    config = place.access.config()
    failed = replace(config.resource_named("R"), state=ResourceState.FAILED, detail="the server refuses hunter-5")
    place.access._config = replace(config, resources={**config.resources, failed.id: failed})
    shown = run("res", "--output", "json") + run("explain", "R") + run("group", "G") + run("explain")
    assert ("hunter" in shown, "the server refuses ***" in shown) == (False, True)
    assert local.call("Cluster", "fingerprint")["sha256"] == config_digest(place.access.config())


@pytest.mark.usefixtures("secrets")
def test_backups_and_the_database_keep_secrets_and_marks(run, place, local, tmp_path):
    run("fence", "F", "/secret:username")
    before, config = stored(place), place.access.config()
    with contextlib.closing(SqliteConfigStore(tmp_path / "a.db")) as store:
        store.save(1, config, [])
    with contextlib.closing(SqliteConfigStore(tmp_path / "a.db")) as store:
        assert store.load() == (1, config)
    run("res", "R", "/delete")
    run("/priv:NotifyWebhook", "/usedefault")
    document = with_secrets(config)
    local.change("Configuration", "apply", document, local.call("Configuration", "compare", document)["digest"])
    assert stored(place) == before
    assert "hunter" not in run("res", "/priv") + run("events", "--output", "json")


def test_a_refused_value_is_not_quoted(run, place, monkeypatch):
    disk = ("res", "D", "/create", "/group:G", "/type:Physical Disk", "/priv")
    assert "hunter" not in run(*disk, r"Passphrase=C:\hunter", code=87)
    monkeypatch.setattr(place.access, "value_problems", lambda _, values: [f"cannot use {values['Licence']}"])
    assert "cannot use ***" in run("res", "R", *SCRIPT, "/secretfile:Licence=-", given="hunter-1", code=87)


def test_values_are_read_unchanged_from_files_and_standard_input(run, place, tmp_path):
    (tmp_path / "key").write_text(' "a,b":dword \nsecond line\n')
    run("res", "R", *SCRIPT, f"/secretfile:One={tmp_path}/key,Two=-", given="=x\r\n")
    assert (stored(place)["R"]["One"], stored(place)["R"]["Two"]) == (' "a,b":dword \nsecond line', "=x")
    template = ("/create", "/template:application", "user=web", "address=192.0.2.50/24", "/secretfile:program=-")
    run("group", "APP", *template, given="prog hunter-1")
    assert "prog hunter-1" in str(stored(place))
    assert "hunter" not in run("res", "/priv") + run("events", "--output", "json")


@pytest.mark.parametrize(
    ("option", "code", "message"),
    [
        ("/secretfile:Password=hunter", 2, "cannot be read"),
        ("/secretfile:Password=-", 87, "is empty"),
        ("/secretfile:Password", 87, "NAME=FILE"),
        ("/secretfile:A=-,B=-", 87, "Only one secret"),
        ("/secret:Password=hunter", 87, "only names"),
        ("/secret:Misspelled", 87, "Misspelled is not set"),
    ],
)
def test_mistakes_change_nothing(run, place, option, code, message):
    before, output = stored(place), run("group", "G", option, code=code)
    assert (message in output, "hunter" in output, stored(place)) == (True, False, before)


def test_the_quorum_path_is_shown_without_its_secrets(run, place):
    path = "store://ann:hunter-1@host/q?Token=hunter-2&Code=hunter%2D3&Zone=a"
    assert "hunter" not in run("/quorum", "/secretfile:path=-", "/wait:0", given=path.replace("Code=hunter%2D3&", ""))
    config, declared = place.access.config(), marker("Store", "package")
    declared = replace(declared, private=(replace(declared.private[1], name="Code"),))
    types = {"store": replace(next(iter(config.types.values())), declaration=declared)}
    config = replace(config, types=types, quorum=replace(config.quorum, device=path))
    assert shown_quorum_path(config) == "store://ann:***@host/q?Token=***&Code=***&Zone=a"
    assert "hunter%2D3" in texts_to_hide(config, config)
