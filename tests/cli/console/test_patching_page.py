"""Every form of the pages Patching and Operations, and the previews of operations."""

from __future__ import annotations

import contextlib

import pytest
from playwright.sync_api import expect

from clussvc import api
from clussvc.admin.roles import Role
from clussvc.api.engine.cluster import Interrupted
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press, save
from tests.operations.fake_machines import FakeMachines
from tests.operations.harness import ObservedDriver, World

NODES = ("NODE1", "NODE2", "NODE3")
HANGING = {"state": "running"}


@pytest.fixture
def machines(console, page):
    """The machines of a cluster whose page Patching is open. Operations run only when a test drives them."""
    machines = FakeMachines(console.access)
    console.access.planned = True
    console.access.runs_operations = False
    open_page(page, "Patching")
    return machines


def run(console, until=lambda operation: False):
    """Run the latest operation on a virtual clock, to its end or until the condition holds."""

    def observe(_driver, _is_before):
        if until(console.access.config().operations[-1]):
            raise Interrupted

    driver = ObservedDriver(console.access, console.access.config().operations[-1])
    driver.at_point = observe
    with contextlib.suppress(Interrupted):
        driver.run()


def start(page):
    press(page, "Patch now")
    confirm(page, "Start the run")


def states(console):
    return {row["name"]: row["state"] for row in console.query("Node", "status")}


def test_the_preview_shows_the_commands_and_a_run_without_reboots_claims_none(console, page, machines):
    press(page, "Patch now")
    expect_text(page, "apt-get upgrade", "dialog .impacts")
    press(page, "Cancel")
    press(page, "Edit the settings")
    page.get_by_label("Update command").fill("install  --all")
    page.get_by_label("Reboot", exact=True).select_option("never")
    save(page)
    expect_text(page, "install --all")

    press(page, "Patch now")
    expect_text(page, "install --all", "dialog .impacts")
    expect_text(page, "RebootsNo node.", "dialog .impacts")
    expect(page.locator("dialog")).not_to_contain_text("rebooted")
    browser.check_accessibility(page)
    confirm(page, "Start the run")
    run(console)

    assert (set(NODES), []) == (set(machines.started("update")), machines.started("reboot"))
    press(page, "Operation 1", "link")
    for node in NODES:
        expect_text(page, f"Update on {node} (done)")
        expect_text(page, f"Reboot on {node} (skipped)")


def test_a_time_zone_is_stored_with_and_without_a_window(console, page, machines):
    def schedule():
        return tuple(map(console.access.config().setting, ("PatchSchedule", "PatchTimeZone")))

    for label, text, expected in (
        ("Time zone", "Europe/Berlin", ("", "Europe/Berlin")),
        ("Window", "Sun 02:00-05:00", ("Sun 02:00-05:00", "Europe/Berlin")),
        ("Window", "", ("", "Europe/Berlin")),
    ):
        press(page, "Edit the schedule")
        page.get_by_label(label).fill(text)
        save(page)
        assert expected == schedule()


def test_a_node_that_is_down_is_left_out_of_the_choice(console, page, machines):
    console.command("/priv", "PatchReboot=never")
    console.access.kill("NODE3")
    open_page(page, "Nodes")
    expect_text(page, "Down")
    open_page(page, "Patching")

    press(page, "Patch now")
    expect(page.get_by_label("NODE3")).to_be_disabled()
    expect_text(page, "--nodes NODE1 --nodes NODE2", "dialog")
    page.get_by_label("NODE1").uncheck()
    page.get_by_label("NODE2").uncheck()
    expect(page.locator("dialog")).not_to_contain_text("Equivalent command")
    expect(page.get_by_role("button", name="Start the run")).to_be_disabled()
    page.get_by_label("NODE2").check()
    confirm(page, "Start the run")
    run(console)

    assert ["NODE2"] == machines.started("update")


def test_a_run_is_cancelled_twice_and_then_continued(context, console, page, machines):
    first, second, third = (row["node"] for row in console.query("Patch", "outlook", {})["nodes"])
    machines.replies[second, "update"] = HANGING
    start(page)
    run(console, until=lambda _: second in machines.started("update"))

    press(page, "Cancel operation 1")
    confirm(page, "Cancel the operation")
    run(console, until=lambda operation: operation.progress.awaited)
    press(page, "Stop waiting in operation 1")
    confirm(page, "Stop waiting")
    run(console)

    assert "Paused" == states(console)[second]
    expect_text(page, f"{second} stays paused", "#toasts")
    expect(page.locator("#toasts")).not_to_contain_text("rolling back")
    with (
        context.browser.new_context() as other_browser,
        browser.console_page(other_browser, console.link(Role.READ_ONLY)) as other,
    ):
        open_page(other, "Patching")
        expect_text(other, "Unfinished nodes")
        expect(other.locator("main").get_by_role("button")).to_have_count(0)

    machines.replies.clear()
    browser.check_accessibility(page)
    press(page, "Continue patching")
    expect(page.locator("dialog fieldset label")).to_have_text([second, third])
    confirm(page, "Continue the run")
    run(console)

    assert [first, second, second, third] == machines.started("update")
    assert {"Up"} == set(states(console).values())
    expect(page.locator("main")).not_to_contain_text("Unfinished nodes")


def test_a_node_that_a_failed_run_has_left_paused_is_resumed_and_the_problem_dismissed(console, page, machines):
    machines.replies = {(node, "update"): {"state": "failed", "error": "it broke"} for node in NODES}
    start(page)
    run(console)
    (failed,) = machines.started("update")

    press(page, f"Resume {failed}")
    confirm(page, "Resume")
    assert "Up" == states(console)[failed]

    page.evaluate("location.hash = '#operations=1'")
    press(page, "Dismiss the problem of operation 1")
    confirm(page, "Dismiss")
    assert console.access.config().operations[-1].dismissed


def test_a_cancellation_reports_its_end_and_nothing_stale(console, page, machines):
    World(console.access).send(api.patch.run())

    press(page, "Cancel operation 1")
    confirm(page, "Cancel the operation")
    run(console)

    assert "cancelled" == console.query("Operation", "show", 1)["status"]
    expect(page.locator("#toasts .toast")).to_have_text(["Operation 1 was cancelled"])


def test_abandoning_shows_each_warning_once(console, page, machines):
    start(page)
    run(console, until=lambda _: machines.started("update"))
    press(page, "Operation 1", "link")

    press(page, "Abandon operation 1")

    expect_text(page, "Equivalent command", "dialog")
    shown = page.locator("dialog").inner_text()
    leftovers = console.query("Operation", "leftovers", 1)
    assert [1] * len(leftovers) == [shown.count(sentence) for sentence in leftovers]
    confirm(page, "Abandon the operation")
    assert "operation-abandoned" == console.query("Operation", "show", 1)["error"]["code"]


@pytest.mark.parametrize("number", ["abc", "-1", "1.5", "0", "99", "9" * 30])
def test_a_bad_number_of_an_operation_leads_to_the_list(page, number):
    page.evaluate(f"location.hash = '#operations={number}'")

    expect_text(page, "Operation not found", "h1")
    expect_text(page, "Choose one from the list.")


def test_the_preview_of_a_rolling_restart_lists_its_steps_with_their_nodes(console, page):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.61/24")
    press(page, "SQL Replicas", "link")

    press(page, "Restart SQL Replicas")

    for node in NODES:
        expect_text(page, f"Restart instance on {node}", "dialog .impacts")
    expect(page.locator("dialog")).not_to_contain_text("Nothing w")
