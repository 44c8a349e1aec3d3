"""The cards and the named actions on the page of a database."""

import re
import time
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.model.resources.data.restore_tests import RECORD, Record, Result
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, press


@pytest.fixture(params=["postgresql", "mariadb"])
def word(request, console, page):
    """The first word of the commands of the database SQL, whose page is open."""
    console.command("group", "SQL", "/create", f"/template:{request.param}-ha", "address=10.0.0.60/24")
    page.evaluate("location.hash = '#group=SQL'")
    return request.param


def test_actions_are_grouped_by_task_and_run(context, console, page, word):
    backups = page.get_by_role("group", name="Backups").get_by_role("button")
    expect(backups).to_have_text(["Back up now", "List backups", "Test a restore", ""])
    destructive = page.get_by_role("group", name="Destructive").get_by_role("button")
    expect(destructive).to_have_text(["Restore in place", "Rebuild a replica", ""])

    press(page, "Change durability")
    page.get_by_label("Strict", exact=True).select_option("1")
    press(page, "Review")
    expect_text(page, "durability SQL --strict", "dialog")
    confirm(page, "Change durability")
    assert console.access.config().resource_named("SQL Primary").private["Strict"] == 1
    choose(page, "Replication", "Show status")
    expect_text(page, "10.0.0.60", "dialog")
    browser.check_accessibility(page)
    press(page, "Close")

    press(page, "Restore in place")
    expect(page.get_by_label("Into")).to_have_count(0)
    page.get_by_label("Time", exact=True).fill("noon")
    browser.check_accessibility(page)
    press(page, "Review")
    expect(page.get_by_label("Type SQL to confirm")).to_be_visible()
    expect(page.locator("dialog [role=alert]")).to_be_visible()
    press(page, "Cancel")
    expect(page.get_by_label("Time", exact=True)).to_have_value("noon")
    press(page, "Cancel")

    with browser.console_page(context, console.link(Role.READ_ONLY)) as other:
        press(other, "SQL", "link")
        expect(other.locator(".action-section h3")).to_have_text(["Replication"])


def test_restore_tests_are_set_up_and_their_results_shown(console, page, word):
    console.command("group", "SQL", "/online")
    card = ".card:has(h2:text('Restore tests'))"
    choose(page, "Backups", "Set up restore tests")
    page.get_by_label("Schedule").fill("0 5 * * *")
    browser.save(page)

    now_s = int(time.time())
    passed = Result(outcome="passed", started_s=now_s, node="NODE2", duration_ms=42_000, backup="B1", reached_s=now_s)
    record = Record(passed=passed, failed=replace(passed, outcome="failed", reason="the query returned false"))
    replica = console.query("Group", "health", "SQL Replicas")["resources"][0]["name"]
    console.command("res", replica, "/priv", f"{RECORD}={record.text}")

    expect_text(page, re.compile(r"0 5 \* \* \*.*the query returned false.*B1 on NODE2.*42"), card)
    if word == "postgresql":
        expect_text(page, re.compile("Replay lag.*NODE1"), ".card:has(h2:text('PostgreSQL servers'))")
    browser.check_accessibility(page)


def add_database(page, name):
    choose(page, "APP", "Add a database")
    expect(page.get_by_label("Server group").locator("option")).to_have_text(["SQL"])
    page.get_by_label("Database name").fill(name)
    browser.save(page, "Deploy")
    expect_text(page, f"APP Database {name}")
    expect_text(page, "Add a database to APP: done", "#toasts")


def test_an_application_gets_databases_and_keeps_the_earlier_ones(console, page, word):
    console.command("group", "APP", "/prop", "MinHealthyTime=0")
    console.command("group", "SQL", "/online")
    port = {"postgresql": 5432, "mariadb": 3306}[word]
    expect_text(page, re.compile(f"10.0.0.60.*Port{port}.*Add a database"), ".card:has(h2:text-is('Connect'))")
    before = console.access.config().resource_named("APP Program").private

    page.evaluate("location.hash = '#group=APP'")
    add_database(page, "shop")
    first = console.access.config().resource_named("APP Database shop").private
    add_database(page, "audit")

    config = console.access.config()
    databases = ("APP Database shop", "APP Database audit")
    assert {**before, "Databases": databases} == config.resource_named("APP Program").private
    assert first["Server"] == "SQL" and first["Password"]
    assert first == config.resource_named("APP Database shop").private


def test_adding_a_database_without_a_server_names_the_templates(page):
    press(page, "APP", "link")
    choose(page, "APP", "Add a database")
    expect_text(page, "postgresql-ha or mariadb-ha", "dialog [role=alert]")
