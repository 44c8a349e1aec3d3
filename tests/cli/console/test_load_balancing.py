"""The console's page for load balancing, in a browser in front of the fake cluster."""

from __future__ import annotations

from clussvc.admin.roles import Role
from cluster_cli import nlb_main
from tests.lab import browser
from tests.lab.browser import expect_text, press

FARM = "<b>SHOP"
RULE = "All 80-80 TCP"


def status(number, buckets, state="converged"):
    return {
        "hosts": [{"id": number, "state": state}],
        "rules": [{"title": RULE, "state": "enabled", "because": "", "buckets": {str(number): buckets}}],
        "statistics": {"open_connections": 1_200 + number},
    }


def create_farm(console):
    words = ("create", FARM, "/ip:10.0.0.200", "/mask:24", "/hosts:NODE1,NODE2", "/rule:All 80 TCP Multiple None")
    assert nlb_main.execute(words, json=True, socket_path=console.socket) == 0
    console.access.balancer["status"] = status(1, 45, "default")
    console.access.replies["NODE2"] = {"status": status(2, 15)}
    console.command("group", FARM, "/online")


def desired(console):
    return [each["desired"] for each in console.query("Nlb", "health")[0]["hosts"]]


def control(page, label, node, preview):
    press(page, f"{label} {node} of {FARM}")
    expect_text(page, preview, "dialog")
    press(page, label)
    page.locator("dialog").wait_for(state="detached")


def test_hosts_are_drained_stopped_and_started(page, console):
    press(page, "Load balancing", "link")
    expect_text(page, "There is no farm")
    create_farm(console)
    expect_text(page, f"{FARM} serves on 2 of 2 hosts")
    expect_text(page, "default hostYes75 %1,201", "tr[data-key=NODE1]")

    press(page, f"Stop NODE2 of {FARM}")
    expect_text(page, "nlb stop 10.0.0.200:NODE2", "dialog")
    assert "No running service" not in page.locator("dialog").inner_text()
    press(page, "Cancel")
    assert desired(console) == ["started", "started"]

    control(page, "Drain", "NODE2", "nlb drainstop 10.0.0.200:NODE2")
    expect_text(page, "serves on 1 of 2 hosts")
    control(page, "Stop", "NODE1", f"{FARM} would accept no new clients")
    expect_text(page, f"{FARM} accepts no new clients")
    assert desired(console) == ["stopped", "draining"]
    assert browser.accessibility_violations(page) == []
    page.set_viewport_size(browser.PHONE)
    assert browser.overflow_px(page) == 0

    for node in ("NODE1", "NODE2"):
        control(page, "Start", node, f"nlb start 10.0.0.200:{node}")
    expect_text(page, "Healthy", "main h2")


def test_no_command_is_offered_without_the_role(context, console):
    create_farm(console)
    with browser.console_page(context, console.link(Role.READ_ONLY)) as page:
        press(page, "Load balancing", "link")
        expect_text(page, "serves on 2 of 2 hosts")
        assert page.locator("main button").count() == 0


def test_without_quorum_commands_are_offered_only_for_the_own_host(page, console):
    create_farm(console)
    console.access.quorum = False
    press(page, "Load balancing", "link")
    expect_text(page, "NODE1 has no quorum")
    assert page.locator("tr[data-key=NODE1] button").count() == 2
    assert page.locator("tr[data-key=NODE2] button").count() == 0
