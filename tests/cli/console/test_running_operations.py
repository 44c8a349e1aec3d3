"""Operations in the console: their progress, their list, and cancelling them. Also the buttons of next steps."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.diagnostics.history.recorded import RecordedHistory
from clussvc.diagnostics.snapshot import SuspectedChange
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press

RUNNING = ".card:has(h2:text('Running operations'))"


@pytest.fixture
def restarting(console, page):
    """The page of a parallel group, whose restart has been started there and has not run yet."""
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.61/24")
    console.access.runs_operations = False
    press(page, "SQL Replicas", "link")
    press(page, "Restart SQL Replicas")
    confirm(page, "Restart")
    expect_text(page, "started as operation 1", "#toasts")
    return page


def test_an_operation_is_shown_until_it_has_succeeded(console, restarting):
    page = restarting
    expect_text(page, "0 of ", RUNNING)
    open_page(page, "Groups")
    press(page, "APP", "link")
    expect_text(page, "APP Program")
    expect(page.locator(RUNNING)).to_have_count(0)
    open_page(page, "Overview")
    expect_text(page, "SQL Replicas", RUNNING)
    browser.check_accessibility(page)

    console.access.run_operations()

    expect_text(page, "Restart SQL Replicas: done", "#toasts")
    expect(page.locator(RUNNING)).to_have_count(0)
    open_page(page, "Operations")
    page.get_by_role("row").filter(has_text="Succeeded").get_by_role("link").press("Enter")
    expect_text(page, "Operation 1", "h1")
    expect_text(page, "(done)")
    page.set_viewport_size(browser.PHONE)
    browser.check_accessibility(page)
    assert browser.overflow_px(page) == 0


def test_only_a_sufficient_role_can_cancel(context, console, restarting):
    page = restarting
    with (
        context.browser.new_context() as other_browser,
        browser.console_page(other_browser, console.link(Role.READ_ONLY)) as other,
    ):
        expect_text(other, "SQL Replicas", RUNNING)
        expect(other.get_by_role("button", name="Cancel operation 1")).to_have_count(0)

    press(page, "Cancel operation 1")
    expect_text(page, "cluster operation cancel 1", "dialog")
    assert not console.query("Operation", "show", 1)["cancelled_by"]
    confirm(page, "Cancel the operation")
    console.access.run_operations()

    expect_text(page, "Restart SQL Replicas: cancelled", "#toasts")
    open_page(page, "Operations")
    expect_text(page, "Cancelled", "tbody")


def test_abandoning_shows_the_leftovers_first(console, restarting):
    page = restarting
    page.locator(RUNNING).get_by_role("link").click()

    press(page, "Abandon operation 1")
    expect_text(page, "This step may be partly done", "dialog")
    assert not console.query("Operation", "show", 1)["ended"]
    confirm(page, "Abandon the operation")

    expect_text(page, "The operation was abandoned", "main")


def test_the_next_step_undoes_the_change_that_made_a_group_fail(console, page, monkeypatch):
    console.command("group", "APP", "/offline")
    console.command("res", "APP Program", "/priv", "CommandLine=broken")
    cursor = console.command("events")["events"][-1]["cursor"]
    # The fake cluster leaves out the event of a failed start, from which the service finds the change.
    suspect = SuspectedChange(clause="ann changed CommandLine", event=str(cursor))
    monkeypatch.setattr(RecordedHistory, "suspected_change", lambda *_: suspect)
    console.access.failing.add("APP Program")
    console.command("group", "APP", "/online", "/wait:0")

    press(page, f"Undo change {cursor}")
    confirm(page, "Undo")

    assert console.access.config().resource_named("APP Program").private["CommandLine"] == "serve"
