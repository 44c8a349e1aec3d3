"""Group dependencies, disabled resources, capacity and rebalancing in the console."""

from __future__ import annotations

import pytest

from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save


@pytest.fixture(autouse=True)
def _database(console):
    console.command("group", "DB", "/create", "/template:application", "user=web", "program=db", "address=10.0.0.51/24")
    console.access.planned = True


def open_object(page, listing, name):
    open_page(page, listing)
    page.locator("main").get_by_role("link", name=name, exact=True).first.click()


def test_a_dependency_is_added_explained_and_removed(console, page):
    open_object(page, "Groups", "APP")
    press(page, "Settings", "tab")
    press(page, "Add dependency")
    page.get_by_label("Provider").select_option("DB")
    page.get_by_label("Same node").check()
    browser.check_accessibility(page)
    save(page)
    expect_text(page, "Firm, same node")
    press(page, "Overview", "tab")
    expect_text(page, "APP cannot start")

    open_object(page, "Groups", "DB")
    choose(page, "DB", "Delete")
    expect_text(page, "while it is in FirmLocalDependencies of APP", "dialog")
    press(page, "Cancel")
    press(page, "Settings", "tab")
    press(page, "Remove the dependency of APP on DB")
    confirm(page, "Remove")
    expect_text(page, "no providers or dependents")
    assert console.query("Group", "health", "APP")["observed"] == "Online"

    press(page, "Overview", "tab")
    choose(page, "DB Program", "Disable")
    confirm(page, "Disable")
    expect_text(page, "Disabled")
    choose(page, "DB Program", "Enable")
    confirm(page, "Enable")
    assert console.query("Group", "health", "DB")["disabled_resources"] == []


def test_a_rebalance_is_previewed_and_uses_capacity(console, page):
    console.command("node", "NODE2", "/prop", "Limits=memory=6400")
    console.command("node", "NODE3", "/prop", "Limits=memory=800")
    console.command("group", "DB", "/prop", "Uses=memory=1600")
    console.command("group", "DB", "/online")
    open_page(page, "Groups")
    press(page, "Rebalance")
    expect_text(page, "Because NODE1 runs more groups than the new node.", "dialog")
    confirm(page, "Move")
    open_object(page, "Nodes", "NODE2")
    expect_text(page, "4,800")
