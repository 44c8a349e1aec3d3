"""A browser has one user at a time, and signing out ends all of its sessions."""

from __future__ import annotations

from playwright.sync_api import expect

from clussvc.admin.roles import Role
from tests.lab import browser
from tests.lab.browser import expect_text, open_page, press


def roles(console):
    return [session.caller.role for session in console.access.console_sessions().all()]


def test_signing_out_ends_the_sessions_of_all_tabs(context, console, page):
    with browser.console_page(context, console.link()) as second:
        press(second, "Sign out ann")
        expect_text(second, "Your session has ended", "dialog.sign-in")
        expect_text(page, "Your session has ended", "dialog.sign-in")
        expect(page.locator("main")).not_to_contain_text("APP")
        second.reload()
        expect(second.locator("dialog.sign-in")).to_be_visible()

    assert [] == roles(console)


def test_a_tab_that_was_away_has_no_session_either(context, console, page):
    page.goto("about:blank")
    with browser.console_page(context, console.link()) as second:
        press(second, "Sign out ann")
        expect_text(second, "Your session has ended", "dialog.sign-in")

    page.go_back()

    expect(page.locator("dialog.sign-in")).to_be_visible()
    assert [] == roles(console)


def test_a_new_link_replaces_the_session_in_every_tab(context, console, page):
    with browser.console_page(context, f"{console.address}#access") as second:
        expect_text(second, "with the role administrator")

        page.goto(console.link(Role.OPERATOR))

        expect_text(page, "operator", "#account")
        expect_text(second, "with the role operator")
    assert [Role.OPERATOR] == roles(console)


def test_the_next_user_sees_nothing_of_the_previous_one(console, page):
    open_page(page, "Access")
    press(page, "Grant access")
    page.get_by_label("Name", exact=True).fill("typed by the administrator")
    console.access.console_sessions().end_all()
    page.get_by_label("Sign-in link").fill(console.link(Role.OPERATOR))
    press(page, "Use link")

    expect_text(page, "with the role operator")
    expect(page.locator("main")).not_to_contain_text("Console sessions")
    expect(page.locator("dialog")).to_have_count(0)
