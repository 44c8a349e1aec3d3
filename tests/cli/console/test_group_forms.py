"""Each form on the pages of groups and resources is submitted, and has its effect on the cluster."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.plugin.commands import operations
from clussvc.plugin.commands.session import UsageError
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save

PROGRAM = "APP Program"


@pytest.fixture
def page(console, page):
    """The page of the group APP."""
    console.command("group", "APP", "/prop", "MinHealthyTime=0")
    press(page, "APP", "link")
    return page


def health(console, group="APP"):
    return console.query("Group", "health", group)


def program(console, name=PROGRAM):
    return console.access.config().resource_named(name)


def store(console, **values):
    settings = [assigned(name, value) for name, value in values.items()]
    console.change_many([api.resource.set_private(PROGRAM, settings, [])])


def finish(page, label, outcome):
    confirm(page, label)
    expect_text(page, outcome, "#toasts")


def test_a_group_is_moved_restarted_stopped_and_started(console, page):
    press(page, "Move APP")
    page.get_by_label("Target node").select_option("NODE3")
    expect_text(page, "move APP NODE3", "dialog")
    finish(page, "Move", "Move APP: done")
    assert health(console)["node"] == "NODE3"

    before_ms = program(console).since_ms
    press(page, "Restart APP")
    finish(page, "Restart", "Restart APP: done")
    assert program(console).since_ms > before_ms

    for verb, state in (("Stop", "Offline"), ("Start", "Online")):
        press(page, f"{verb} APP")
        finish(page, verb, f"{verb} APP: done")
        assert health(console)["observed"] == state


def test_maintenance_mode_begins_and_ends(console, page):
    for subject, read in (
        ("APP", lambda: health(console)["maintenance"]),
        (PROGRAM, lambda: program(console).maintenance),
    ):
        choose(page, subject, "Maintenance mode")
        finish(page, "Apply", f"Maintenance mode for {subject}: done")
        assert read()
        expect(page.locator("main .badge", has_text="Maintenance mode").first).to_be_visible()
        choose(page, subject, "End maintenance mode")
        finish(page, "End", f"End maintenance mode of {subject}: done")
        assert not read()
        expect(page.locator("main .badge", has_text="Maintenance mode")).to_have_count(0)


def test_a_group_is_renamed_and_deleted(console, page):
    choose(page, "APP", "Rename")
    page.get_by_label("New name").fill("SHOP")
    expect_text(page, "rename APP SHOP", "dialog")
    confirm(page, "Rename")
    expect_text(page, "SHOP", "h1")
    assert health(console, "SHOP")["observed"] == "Online"

    choose(page, "SHOP", "Delete")
    page.get_by_label("Type SHOP to confirm").fill("SHOP")
    finish(page, "Delete", "SHOP was deleted")
    assert (console.access.config().group_named("SHOP"), program(console)) == (None, None)


def test_a_resource_is_disabled_moved_renamed_and_deleted(console, page):
    console.command("group", "OTHER", "/create")
    console.command("res", "Extra", "/create", "/group:APP", "/type:Generic Application")
    choose(page, "Extra", "Disable")
    finish(page, "Disable", "Disable Extra: done")
    assert not program(console, "Extra").enabled

    choose(page, "Extra", "Move to another group")
    page.get_by_label("Group", exact=True).fill("OTHER")
    expect_text(page, "move Extra OTHER", "dialog")
    finish(page, "Move", "group: done")
    assert [resource["name"] for resource in health(console, "OTHER")["resources"]] == ["Extra"]

    page.evaluate("location.hash = '#resource=Extra'")
    expect_text(page, "Extra", "h1")
    choose(page, "Extra", "Rename")
    page.get_by_label("New name").fill("Spare")
    expect_text(page, "rename Extra Spare", "dialog")
    confirm(page, "Rename")
    choose(page, "Spare", "Delete")
    finish(page, "Delete", "Spare was deleted")
    assert health(console, "OTHER")["resources"] == []


def test_an_instance_is_stopped_and_started(console, page):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.60/24")
    page.evaluate("location.hash = '#group=SQL%20Replicas'")
    for verb, state in (("Stop", "Offline"), ("Start", "Online")):
        choose(page, "SQL Replicas on NODE2", verb)
        finish(page, verb, f"{verb} SQL Replicas on NODE2: done")
        expect_text(page, state, ".card:has(h2:text('Instances')) tr:has-text('NODE2')")
        assert {row["node"]: row["observed"] for row in health(console, "SQL Replicas")["instances"]}["NODE2"] == state


def test_a_rebalance_moves_a_group_to_its_preferred_owner(console, page):
    console.command("group", "APP", "/setowners:NODE2")
    open_page(page, "Groups")
    press(page, "Rebalance")
    finish(page, "Move", "Rebalance: done")
    assert health(console)["node"] == "NODE2"


def test_deploy_starts_from_the_present_yaml_and_keeps_its_secrets(console, page):
    secrets = {"SecretEnvironment.KEY": "hunter1", "Environment.DB_PASSWORD": "hunter2", "Environment.PORT": "80"}
    store(console, **secrets, **{"ConfigFiles./etc/app.conf": "password = hunter3\n"})
    before = dict(program(console).private)
    press(page, "Deploy")
    yaml = page.get_by_label("YAML")
    expect(yaml).to_have_value(re.compile("CommandLine: serve"))
    assert "hunter" not in yaml.input_value()

    press(page, "Review")
    expect_text(page, "Nothing would change", "dialog")
    press(page, "Cancel")
    yaml.fill(yaml.input_value().replace("CommandLine: serve", "CommandLine: serve-2"))
    save(page, "Deploy")

    expect_text(page, "Deploy: done", "#toasts")
    assert program(console).private == before | {"CommandLine": "serve-2"}


def test_deploy_keeps_the_edited_text_after_a_revert(console, page):
    console.access.failing.add("Worker")
    press(page, "Deploy")
    yaml = page.get_by_label("YAML")
    expect(yaml).to_have_value(re.compile("Resources:"))
    present = yaml.input_value()
    edited = f"{present}      Worker: {{Type: Generic Application, Parameters: {{CommandLine: work}}}}\n"
    yaml.fill(edited)
    page.get_by_text("Timing").click()
    page.get_by_label("Readiness timeout").fill("2s")
    console.access.runs_operations = False
    save(page, "Deploy")
    console.access.run_operations()
    expect_text(page, "Deploy: rolled back", "#toasts")
    expect(page.locator("#toasts a")).to_have_text(["Operation 1", "Output of APP"])
    assert program(console, "Worker") is None

    press(page, "Deploy")
    expect(yaml).to_have_value(edited)
    browser.check_accessibility(page)
    press(page, "Load the present YAML")
    expect(yaml).to_have_value(present)


def test_a_deployment_to_a_stopped_group_is_not_done(console, page):
    console.command("group", "APP", "/offline")
    choose(page, PROGRAM, "Deploy settings")
    page.get_by_label("CommandLine").fill("broken")
    save(page, "Deploy")

    expect_text(page, "stored, but not run", "#toasts .toast.warn")
    press(page, "Deployments", "tab")
    expect_text(page, "Untested", "tr:has-text('Current')")


def test_a_rollback_offers_to_restore_the_secrets(console, page):
    store(console, **{"SecretEnvironment.KEY": "hunter1"})
    choose(page, PROGRAM, "Deploy settings")
    page.get_by_label("KEY", exact=True).fill("hunter2")
    page.get_by_label("CommandLine").fill("serve-2")
    save(page, "Deploy")
    press(page, "Deployments", "tab")
    press(page, "Roll back APP to revision 1")
    expect_text(page, 'add "Restore secrets"', "dialog")

    page.get_by_label("Restore secrets").check()
    expect_text(page, "--restore-secrets", "dialog")
    finish(page, "Roll back", "revision 1: done")

    assert program(console).private["SecretEnvironment"] == ("KEY=hunter1",)


def test_configuration_files_are_edited_one_by_one(console, page):
    store(console, **{"ConfigFiles./etc/a b's.conf": "port = 1\n", "ConfigFiles./etc/old": "x\n"})
    press(page, f"Edit {PROGRAM}")
    content = page.get_by_label("/etc/a b's.conf", exact=True)
    expect(content).to_have_value("port = 1\n")
    content.fill("port = 2\n\n  indented\n")
    page.get_by_label("Remove /etc/old").check()
    press(page, "Add to Config files")
    page.get_by_label("Name", exact=True).fill("/etc/new")
    page.get_by_label("Value", exact=True).fill("y\n")
    browser.check_accessibility(page)
    save(page)

    expect_text(page, "saved", "#toasts")
    edited, added = program(console).private["ConfigFiles"]
    assert (edited.partition("\n")[2], added) == ("port = 2\n\n  indented\n", "/etc/new\ny\n")


def test_a_masked_secret_in_a_configuration_file_is_not_overwritten_by_its_mask(console, page):
    store(console, **{"ConfigFiles./etc/app.conf": "port = 1\npassword = hunter3\n"})
    press(page, f"Edit {PROGRAM}")
    content = page.get_by_label("/etc/app.conf", exact=True)
    expect(content).to_have_value(re.compile("port = 1"))
    content.fill(content.input_value().replace("port = 1", "port = 2"))
    save(page)

    expect_text(page, "saved", "#toasts")
    assert program(console).private["ConfigFiles"] == ("/etc/app.conf\nport = 2\npassword = hunter3\n",)


def refuse():
    raise UsageError("The fake cluster has no repository.")


@pytest.mark.parametrize("word", ["postgresql", "mariadb"])
def test_the_form_for_backups_passes_its_passphrase_on(console, page, word, monkeypatch):
    console.command("group", "SQL", "/create", f"/template:{word}-ha", "address=10.0.0.60/24")
    console.command("group", "SQL", "/online")
    page.evaluate("location.hash = '#group=SQL'")
    choose(page, "Backups", "Set up backups")
    page.get_by_label("Repository", exact=True).fill("/backups")
    press(page, "Review")
    expect_text(page, 'the entry repo1-cipher-pass of "Secrets" or choose "Unencrypted"', "dialog")
    press(page, "Cancel")

    press(page, "Add to Secrets")
    page.get_by_label("Name", exact=True).fill("repo1-cipher-pass")
    page.get_by_label("Value", exact=True).fill("a long passphrase")
    started = []
    monkeypatch.setattr(operations, "plan_of", lambda _, start: started.append(start) or refuse())
    press(page, "Review")

    expect_text(page, "The fake cluster has no repository.", "dialog")
    assert "a long passphrase" in repr(started)
