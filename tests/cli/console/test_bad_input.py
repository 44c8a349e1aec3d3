"""Bad input and bad moments in the console. Each gets a clear message, and nothing that was typed is lost."""

from __future__ import annotations

import re
import time

import pytest
from playwright.sync_api import expect

from tests.cli import fake_access
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save

MARKUP = "=1+1 <img src=x onerror=alert(1)> 'שלום' #%&"


def command_line(console, resource="APP Program"):
    return next(
        each["value"] for each in console.query("Resource", "private", resource) if each["name"] == "CommandLine"
    )


def begin_edit(page, text):
    press(page, "APP", "link")
    press(page, "Edit APP Program")
    page.get_by_label("CommandLine").fill(text)


def fill_new_group(page, name):
    press(page, "New group")
    page.get_by_role("radio", name="application").first.check()
    page.get_by_label("Group name").fill(name)
    page.locator("[name=program]").fill("/bin/serve '<b>'")
    page.locator("[name=user]").fill("web")
    page.locator("[name=address]").fill("10.0.0.60/24")
    press(page, "Review")


@pytest.mark.parametrize("name", [MARKUP, "APP /offline"])
def test_a_name_is_only_a_name(console, page, name):
    fill_new_group(page, name)
    confirm(page, "Create")
    expect(page.get_by_role("heading", level=1)).to_have_text(name)
    console.command("group", name, "/hold:1h")
    page.locator(".next-step").get_by_role("button", name=f"End maintenance mode of {name}").press("Enter")
    confirm(page)
    assert not console.access.config().holds
    press(page, f"Start {name}")
    confirm(page, "Start")
    press(page, f"{name} Program", "link")
    press(page, "Edit settings")
    page.get_by_label("CommandLine").fill("/offline")
    save(page)
    assert command_line(console, f"{name} Program") == "/offline"
    open_page(page, "Overview")
    expect(page.get_by_role("row").filter(has_text=name)).to_contain_text("Online")
    assert page.locator("main img, main b").count() == 0
    choose(page, name, "Delete")
    page.get_by_label("to confirm").fill(name)
    confirm(page, "Delete")
    assert [each["name"] for each in console.query("Resource", "status")] == ["APP IP", "APP Program"]


def test_a_name_does_not_become_a_formula_in_a_spreadsheet(console, page, monkeypatch):
    monkeypatch.setattr(fake_access, "START_MS", int(time.time() - 3_600) * 1_000)  # The page shows the last day.
    console.command("group", MARKUP, "/create")
    open_page(page, "History")
    expect_text(page, MARKUP)
    with page.expect_download() as saved:
        press(page, "Save as CSV")
    assert f'"\'{MARKUP}"' in saved.value.path().read_text()
    assert page.locator("main img").count() == 0


def test_a_refused_name_keeps_the_form(page):
    fill_new_group(page, "APP")
    expect_text(page, "already", "dialog [role=alert]")
    press(page, "Cancel")
    for name in ("/delete", "--force"):
        page.get_by_label("Group name").fill(name)
        press(page, "Review")
        expect_text(page, re.compile(f"'{name}' is not a valid group name.*like an option"), "dialog [role=alert]")
        press(page, "Cancel")
    open_page(page, "Overview")
    press(page, "New group")
    expect(page.locator("[name=program]")).to_have_value("/bin/serve '<b>'")


def test_pasted_spaces_are_dropped_and_doubtful_values_get_a_warning(console, page):
    console.access.report_interfaces("NODE1", "")
    fill_new_group(page, "NODE2")
    expect_text(page, "Group NODE2 would have the name of a node", "dialog .notice.warn")
    expect(page.locator("dialog")).not_to_contain_text("none of the cluster's networks")
    press(page, "Cancel")
    page.get_by_label("Group name").fill("SHOP")
    page.locator("[name=program]").fill(" serve ")
    page.locator("[name=address]").fill(" 10.99.0.5/24 ")
    press(page, "Review")
    expect_text(page, "10.99.0.5 of SHOP IP is on none of the cluster's networks (10.0.0.0/24)", "dialog .notice.warn")
    confirm(page, "Create")
    assert command_line(console, "SHOP Program") == "serve"
    assert "group start" not in page.locator("#toasts").inner_text()
    press(page, "Edit SHOP Program")
    page.get_by_label("CommandLine").fill(" serve more ")
    save(page)
    assert command_line(console, "SHOP Program") == "serve more"


def test_back_and_escape_keep_an_edited_form_and_close_an_untouched_one(page):
    begin_edit(page, "mine")
    for leave in (page.go_back, page.go_back, lambda: [page.keyboard.press("Escape") for _ in range(3)]):
        page.get_by_label("CommandLine").fill("mine")
        expect(page.locator(".kept-open")).to_have_count(0)
        page.get_by_label("CommandLine").blur()
        leave()
        expect_text(page, "This stays open to keep your input. To close it anyway, select Cancel.", "dialog")
        expect(page.get_by_label("CommandLine")).to_have_value("mine")
        expect(page).to_have_url(re.compile("#group=APP$"))
        expect(page.locator("main h1")).to_have_text("APP")
    press(page, "Cancel")
    press(page, "Edit APP Program")
    page.go_back()
    expect(page.locator("dialog")).to_have_count(0)
    expect_text(page, "The only group is online")


def test_two_people_edit_one_resource(console, page):
    begin_edit(page, "mine")
    press(page, "Review")
    expect_text(page, "CommandLine=mine", "dialog")
    console.command("res", "APP Program", "/priv", "CommandLine=theirs", "CurrentDirectory=/srv")
    press(page, "Apply")
    expect_text(page, "Your input is kept", "dialog [role=alert]")
    expect_text(page, "Someone else changed CommandLine of APP Program", "dialog [role=alert]")
    expect_text(page, "Changed by someone else to: theirs", "dialog")
    assert command_line(console) == "theirs"
    expect(page.get_by_label("CommandLine")).to_have_value("mine")
    expect(page.get_by_label("CurrentDirectory")).to_have_value("/srv")
    save(page)
    assert command_line(console) == "mine"


def test_two_people_edit_one_list(console, page):
    """What the other person removed is not added again."""
    press(page, "APP", "link")
    choose(page, "APP Program", "Possible owners")
    page.get_by_role("checkbox", name="NODE2").uncheck()
    console.command("res", "APP Program", "/removeowner:NODE3")
    press(page, "Review")
    expect_text(page, "Your input is kept", "dialog [role=alert]")
    save(page)
    assert console.query("Resource", "owners", "APP Program") == ["NODE1"]


def test_the_resource_is_deleted_during_an_edit(console, page):
    begin_edit(page, "mine")
    console.command("group", "APP", "/offline")
    console.command("res", "APP Program", "/delete")
    press(page, "Review")
    expect_text(page, "APP Program", "dialog [role=alert]")
    press(page, "Cancel")
    expect(page.get_by_label("CommandLine")).to_have_value("mine")


def test_a_session_ends_in_the_middle_of_a_form(console, page):
    begin_edit(page, "mine")
    press(page, "Review")
    page.get_by_label("Reason").fill("CHG-17")
    expect_text(page, "--reason CHG-17", "dialog")
    console.access.console_sessions().end_all()
    expect_text(page, "Your session has ended", "dialog.sign-in")
    expect_text(page, "Your input is kept", "dialog.sign-in")
    browser.check_accessibility(page)
    page.get_by_label("Sign-in link").fill(console.link())
    press(page, "Use link")
    expect(page.locator("dialog.sign-in")).to_have_count(0)
    expect(page.get_by_label("Reason")).to_have_value("CHG-17")
    confirm(page)
    assert command_line(console) == "mine"


def test_a_node_without_quorum_keeps_the_form(console, page):
    begin_edit(page, "mine")
    press(page, "Review")
    expect_text(page, "CommandLine=mine", "dialog")
    console.access.quorum = False
    expect_text(page, "NODE1 has no quorum. It cannot make changes", "dialog")
    press(page, "Apply")
    expect_text(page, "quorum", "dialog [role=alert]")
    expect(page.locator(".impact")).to_have_count(0)
    expect_text(page, "NODE1 has no quorum", "header")
    assert command_line(console) == "serve"
    console.access.quorum = True
    press(page, "Check again")
    confirm(page)
    assert command_line(console) == "mine"


def test_two_thousand_groups(console, page):
    """That is the maximum. It includes APP and the cluster's empty default group, which is not listed."""
    console.add_groups(f"G{number:04}" for number in range(2, 2_000))
    expect_text(page, "Showing 100 of 1,999 groups")
    search = page.get_by_label("Find a group")
    search.press_sequentially("g199")
    expect(page.locator("tbody th a")).to_have_text([f"G{number}" for number in range(1_990, 2_000)])
    console.command("group", "G1999", "/rename:G199X")
    expect_text(page, "G199X")
    expect(search).to_have_value("g199")
    expect(search).to_be_focused()
    search.fill("nothing")
    expect_text(page, 'No group\'s name contains "nothing"')
    fill_new_group(page, "ONE MORE")
    expect_text(page, "already has 2000 groups, the maximum", "dialog [role=alert]")
