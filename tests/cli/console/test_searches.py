"""The filters and exports of the pages History, Logs and Validation, and the style of durations."""

import csv
import io
import tempfile
from pathlib import Path

import pytest
from playwright.sync_api import expect

from clussvc.model.service_log.lines import format_age, format_duration, stamp
from cluster_cli.console import api as console_api
from cluster_cli.console import event_list
from cluster_cli.inputs import event_search
from tests.cli.fake_console import fake_console
from tests.cli.logs.logged_nodes import HOUR_MS, LoggedNodes
from tests.lab import browser
from tests.lab.browser import expect_text, open_page, press


@pytest.fixture
def console(monkeypatch):
    """APP has failed over from NODE2, which is still down. SHOP has stayed on NODE1."""
    for limit in ("TURN_TIMEOUT_S", "TIMEOUT_S"):  # All nodes share the readers and the processor of one.
        monkeypatch.setattr(f"clussvc.service.queries.resource_logs.page.{limit}", 60)
    with (
        tempfile.TemporaryDirectory(prefix="console-") as name,
        fake_console(Path(name), LoggedNodes(Path(name))) as served,
    ):
        for group, node, host in (("APP", "NODE2", 50), ("SHOP", "NODE1", 51)):
            values = "user=web", "program=serve", f"address=10.0.0.{host}/24"
            served.command("group", group, "/create", "/template:application", *values)
            served.command("group", group, f"/moveto:{node}")
            served.command("group", group, "/online")
        served.access.kill("NODE2")
        yield served


def saved(page, label):
    with page.expect_download() as download:
        press(page, label)
    return download.value.path().read_text(encoding="utf-8-sig")


def column(text, name):
    return [row[name] for row in csv.DictReader(io.StringIO(text))]


def card(page, title):
    return page.locator("section", has=page.get_by_role("heading", name=title, exact=True))


def choose_range(scope, since_ms, until_ms):
    scope.get_by_label("Period").select_option("range")
    for label, at_ms in (("From (UTC)", since_ms), ("To (UTC)", until_ms)):
        scope.get_by_label(label).evaluate("(input, text) => input.value = text", stamp(at_ms)[:19])
    scope.get_by_label("To (UTC)").dispatch_event("input")


def test_the_export_of_events_has_the_rows_of_the_filter_or_says_that_it_is_cut(console, page, monkeypatch):
    monkeypatch.setattr(event_search, "POLL_EVENTS_MAX", 20)
    console.add_groups(f"G{number}" for number in range(30))
    open_page(page, "History")
    page.get_by_label("Show").select_option("warning")
    page.get_by_label("Search").fill("went down")
    expect(page.locator(".events tbody tr")).to_have_count(1)
    assert ["node.down"] == column(saved(page, "Save as CSV"), "name")

    page.get_by_label("Show").select_option("changes")
    page.get_by_label("Search").fill("group.created")
    groups = ["APP", "SHOP", *(f"G{number}" for number in range(30))]
    assert groups == column(saved(page, "Save as CSV"), "object")
    expect(page.locator(".toast")).to_have_count(0)

    monkeypatch.setattr(event_list, "EVENTS_MAX", 5)
    assert groups[-5:] == column(saved(page, "Save as CSV"), "object")
    expect(page.locator(".toast")).to_contain_text("only the newest 5 events")


def test_an_object_filter_selects_the_same_in_events_outages_and_exports(console, page):
    open_page(page, "History")
    for name in ("app", "app program"):
        page.get_by_label("Object").fill(name)
        expect(card(page, "Events")).to_contain_text("APP Program")
        expect(card(page, "Outages").locator("tbody tr").first).to_contain_text("APP")
        expect(page.locator(".outages")).not_to_contain_text("SHOP")
        assert ["APP"] == column(saved(page, "Save as CSV availability"), "name")

    page.get_by_label("Object").fill("AP")
    expect(card(page, "Events")).to_contain_text("No events match")
    expect(card(page, "Outages")).to_contain_text("No outages")
    assert [] == column(saved(page, "Save as CSV availability"), "name")
    expect(page.locator("#history-objects option[value='SHOP Program']")).to_have_count(1)


def test_a_period_that_ends_in_an_old_outage_shows_nothing_as_down(console, page):
    (lane,) = console.query("Insight", "outages", 0, 0, "APP")
    outage = lane["gaps"][-1]
    until_ms = (outage["ended_ms"] - 1) // 1_000 * 1_000
    assert outage["began_ms"] < until_ms
    open_page(page, "History")

    choose_range(page, until_ms - 60_000, until_ms)

    expect_text(page, f"to {stamp(until_ms)[:19].replace('T', ' ')} UTC")
    expect_text(page, "None ongoing")
    expect(card(page, "Availability").locator(".badge")).to_have_count(0)


def test_the_service_log_is_searched_and_saved_beyond_the_lines_that_are_shown(console, page):
    nodes = console.access
    nodes.log("NODE1", 0, ["disk=full"])
    nodes.rotate("NODE1")
    nodes.log("NODE3", HOUR_MS, [f"number={number}" for number in range(1_200)])
    open_page(page, "Logs")
    expect_text(page, "The newest 1,000 lines")
    expect(page.locator(".log-text").last).to_contain_text("number=1199")

    note, *lines = saved(page, "Save matching lines").splitlines()
    assert "# Lines from NODE2 are missing: it is unreachable." == note
    assert 1_201 == len(lines)
    press(page, "Dismiss")

    page.get_by_label("Search").fill("FULL")
    expect(page.locator(".log-text")).to_have_text(["a.b disk=full"])
    choose_range(page.get_by_role("tabpanel"), nodes.start_ms + 1_000, nodes.start_ms + 2 * HOUR_MS)
    expect_text(page, "The output of programs is on the tab Programs")


def test_output_is_searched_by_text_and_time_and_saved(console, page):
    nodes = console.access
    nodes.print("NODE1", "APP Program", 0, ["Timeout early"])
    nodes.print("NODE1", "APP Program", HOUR_MS, ["Timeout late", *(f"GET /{number}" for number in range(2_500))])
    page.evaluate("location.hash = 'group=APP&tab=logs'")
    panel = page.get_by_role("tabpanel")
    expect(panel).to_contain_text("The newest 1,000 lines")
    expect(panel).to_contain_text("Lines from NODE2 are missing")

    panel.get_by_label("Search").fill("timeout")
    expect(panel.locator(".log-text")).to_have_text(["Timeout early", "Timeout late"])
    choose_range(panel, nodes.start_ms - 1_000, nodes.start_ms + 60_000)
    expect(panel.locator(".log-text")).to_have_text(["Timeout early"])
    browser.check_accessibility(page)

    panel.get_by_label("Search").fill("get")
    panel.get_by_label("Node").select_option("NODE1")
    panel.get_by_label("Period").select_option("all")
    assert [f"/{number}" for number in range(2_500)] == [
        line.split()[-1] for line in saved(page, "Save matching lines").splitlines()
    ]


def test_validation_offers_every_group_and_saves_the_report_of_the_chosen_one(console, context, monkeypatch):
    monkeypatch.setattr(console_api, "GROUPS_SHOWN", 1)
    with browser.console_page(context, console.link()) as page:
        open_page(page, "Validation")
        expect(page.get_by_label("Check").locator("option")).to_have_text(
            ["The whole cluster", "APP", "Cluster Group", "SHOP"]
        )
        assert "Group APP" in saved(page, "Save report")

        page.get_by_label("Check").select_option("SHOP")

        report = saved(page, "Save report")
        assert "Report of SHOP" in report
        assert "APP" not in report


def test_the_console_and_the_service_word_durations_alike(page):
    limits = (0, 100, 1_000, 10_000, 120_000, 600_000, 7_200_000, 36_000_000, 172_800_000, 864_000_000)
    values = [limit + offset for limit in limits for offset in (-51, -50, -1, 0, 1, 49, 50, 150, 250)]
    values += [round(1.07**power) for power in range(400)]
    script = """async (values) => {
        const { duration, age } = await import(new URL("core/format.js", document.querySelector("script[src]").src));
        return values.map((ms) => [duration(ms), age(ms)]);
    }"""

    assert [[format_duration(ms), format_age(ms)] for ms in values] == page.evaluate(script, values)
    examples = ["40 ms", "0.8 s", "70 s", "2.5 min", "14 h", "3 d"]
    assert examples == [*map(format_duration, (40, 811, 70_000, 150_000, 14 * HOUR_MS, 72 * HOUR_MS))]
