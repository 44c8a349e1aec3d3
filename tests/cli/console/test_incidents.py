"""The timeline of stalls, suspensions and failovers, and unstable nodes, in a browser."""

from __future__ import annotations

import re
import tempfile
import time
from pathlib import Path

import pytest
from playwright.sync_api import expect

from clussvc.model.facts.nodes.timing import NodeStalled
from clussvc.model.outages.interruptions import Interruption, InterruptionKind
from clussvc.state.updates import EndedSuspension, ReportInterruption, ReportStall, ReportSuspensions
from tests.cli.console.test_operations_pages import RecentAccess
from tests.cli.fake_console import fake_console
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press


@pytest.fixture
def console():
    with tempfile.TemporaryDirectory(prefix="console-") as name, fake_console(Path(name), RecentAccess()) as served:
        served.command(
            "group", "APP", "/create", "/template:application", "user=web", "program=serve", "address=10.0.0.50/24"
        )
        served.command("group", "APP", "/moveto:NODE2")
        served.command("group", "APP", "/online")
        yield served


def lane(page, node):
    return page.get_by_role("group", name=f"Incidents of {node}")


def test_the_timeline_shows_short_and_numerous_incidents_on_the_lanes_of_their_nodes(console, page):
    access = console.access
    open_page(page, "Nodes")
    expect_text(page, "No stalls, outages, suspensions or failovers in this period.")
    for _ in range(300):
        access.start_ms += 150_000
        access.execute(ReportStall(node=3, message=NodeStalled(node="NODE3", stall_ms=300, advice="")))
    suspension = EndedSuspension(group=access.config().group_named("APP").id, cause="quorum was lost", duration_ms=40)
    access.execute(ReportSuspensions(node=2, suspensions=(suspension,)))
    access.start_ms += 3_600_000
    access.kill("NODE2")

    expect(lane(page, "NODE2")).to_contain_text("1 outage, 1 suspension, 1 failover")
    expect(lane(page, "NODE3")).to_contain_text("300 stalls")
    expect(lane(page, "NODE1")).to_contain_text("None")
    assert lane(page, "NODE3").get_by_role("button").count() <= 40
    short = lane(page, "NODE2").get_by_role("button", name="Suspension, 40 ms")
    for size, scheme in ((browser.PHONE, "dark"), (browser.DESKTOP, "light")):
        page.set_viewport_size(size)
        page.emulate_media(color_scheme=scheme)
        browser.check_accessibility(page)
        assert browser.overflow_px(page) == 0
        assert short.bounding_box()["width"] >= 7

    short.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("APP was suspended on NODE2 for 0.04 s")
    page.keyboard.press("Escape")
    lane(page, "NODE3").get_by_role("button").first.click()
    expect(lane(page, "NODE3").get_by_role("button").first).to_have_attribute("title", re.compile("Stall, 0.3 s"))


def test_an_unstable_node_is_shown_and_can_be_cleared(console, page):
    for ago_s in (30, 20, 10):
        ended_ms = int(1_000 * (time.time() - ago_s))
        pause = Interruption(
            kind=InterruptionKind.PAUSE, ended_ms=ended_ms, duration_ms=2_000, because="it was stalled"
        )
        console.access.execute(ReportInterruption(node=3, interruption=pause))
    open_page(page, "Nodes")
    expect_text(page, "NODE3 is unstable")
    expect_text(page, "Avoided")

    press(page, "Clear failures of NODE3")
    confirm(page)

    expect(page.locator("main")).not_to_contain_text("Avoided")
    assert console.query("Insight", "health")["health"] == "ok"
