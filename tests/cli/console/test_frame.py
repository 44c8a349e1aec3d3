"""The console's frame and overview: the health at a glance, tabs and signing out."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.lab import browser
from tests.lab.browser import expect_text, press


def test_the_headline_is_not_green_while_a_node_is_down(console, page):
    expect(page.locator(".headline")).to_have_class(re.compile("good"))
    console.access.kill("NODE3")
    expect(page.locator(".headline")).to_have_class(re.compile("warn"))
    expect_text(page, "Degraded", "#bar")
    expect(page.locator(".problem", has_text="NODE3 is down")).to_contain_text("Next:")


def test_a_failure_has_a_short_headline_and_fits_a_phone(console, page):
    console.command("group", "APP", "/offline")
    console.access.failing.add("APP Program")
    console.command("group", "APP", "/online")
    page.set_viewport_size(browser.PHONE)
    expect(page.locator(".headline")).to_have_class(re.compile("bad"))
    assert len(page.locator(".headline h1").inner_text()) < 80
    expect(page.locator(".problem").first).to_contain_text(re.compile("NODE1.*told to fail.*Next:"))
    assert browser.overflow_px(page) == 0
    browser.check_accessibility(page)


def test_a_node_without_quorum_claims_nothing_about_the_others(console, page):
    console.access.quorum = False
    expect_text(page, "QuorumLost")
    expect_text(page, "NodesUnknown")
    expect(page.locator("main")).not_to_contain_text("Online")
    browser.check_accessibility(page)


def test_a_node_that_does_not_answer_shows_the_last_known_state(page):
    page.route("**/ask", lambda route: route.abort())
    page.get_by_label("Find a group").fill("A")  # This ends the long poll that is under way.
    expect_text(page, "This node does not answer", "header")
    expect_text(page, "run 'cluster console' on it", "header")
    expect_text(page, "Last known:", ".headline.idle")
    page.unroute("**/ask")
    expect(page.locator(".headline")).to_have_class(re.compile("good"))


def test_an_answer_that_arrives_after_the_warning_is_still_shown(page):
    """A busy node would otherwise compute every report in vain. Only the first poll is ever answered here."""
    polls = []
    page.route("**/ask", lambda route: polls.append(route) if "watch" in route.request.post_data else route.continue_())
    page.get_by_label("Find a group").fill("nothing")
    expect_text(page, "This node does not answer", "header")

    next(each for each in polls if "nothing" in each.request.post_data).continue_()

    expect_text(page, 'No group\'s name contains "nothing"')
    page.unroute_all(behavior="ignoreErrors")


def test_a_late_answer_does_not_replace_a_newer_one(page):
    shown = page.evaluate("""async () => {
        const { show } = await import("./widgets/layout.js");
        const element = document.createElement("div");
        let answer;
        const older = show(element, () => new Promise((resolve) => (answer = resolve)));
        await show(element, async () => "newer");
        answer("older");
        await older;
        return element.textContent;
    }""")
    assert shown == "newer"


def test_a_new_tab_is_signed_in_until_the_user_signs_out(context, console, page):
    with browser.console_page(context, f"{console.address}#group=APP") as second:
        expect_text(second, "APP Program")
        press(page, "Sign out ann")
        expect_text(page, "Your session has ended", "dialog.sign-in")
        expect_text(second, "Your session has ended", "dialog.sign-in")


SIGN_IN_FOR_A_MOMENT = """async () => {
  const { forgetSession, session, sessionStarted, startSession } = await import("./core/session.js");
  const granted = session();
  const errors = [];
  addEventListener("error", (event) => errors.push(event.message));
  forgetSession();
  dispatchEvent(new CustomEvent("session-ended", { detail: {} }));
  const closed = new Promise((resolve) => document.querySelector("dialog.sign-in").addEventListener("close", resolve));
  startSession(granted);
  await sessionStarted();
  forgetSession();
  await closed;
  return errors;
}"""


def test_a_session_may_end_while_the_sign_in_dialog_closes(page):
    """Another tab can hand over a session that has just ended."""
    expect_text(page, "APP")

    assert [] == page.evaluate(SIGN_IN_FOR_A_MOMENT)


NAVIGATE_WITHOUT_A_SESSION = """async () => {
  const { forgetSession, session, startSession } = await import("./core/session.js");
  const granted = session();
  forgetSession();
  location.hash = "#access";
  await new Promise((resolve) => addEventListener("hashchange", resolve));
  startSession(granted);
}"""


def test_a_page_that_is_chosen_without_a_session_opens_after_signing_in(page):
    """The browser's Back button works behind the sign-in dialog."""
    expect_text(page, "APP")

    page.evaluate(NAVIGATE_WITHOUT_A_SESSION)

    expect_text(page, "You are signed in as ann")


def test_a_tab_is_selected_by_keyboard_and_survives_a_reload(page):
    browser.press(page, "APP", "link")
    page.get_by_role("tab", name="Overview").press("ArrowLeft")
    page.reload()

    expect(page.get_by_role("tab", selected=True)).to_have_text("Settings")
    expect(page.get_by_role("tabpanel")).to_contain_text("Preferred owners")
    browser.check_accessibility(page)
    browser.choose(page, "APP", "Rename")
    page.get_by_label("New name").fill("A&tab=logs")
    browser.confirm(page)
    expect(page.get_by_role("heading", level=1)).to_have_text("A&tab=logs")


def test_a_paused_node_counts_as_up(console, page):
    console.command("node", "NODE2", "/pause")
    expect_text(page, "3 of 3 upNODE2 paused")
    console.access.kill("NODE3")
    expect_text(page, "2 of 3 upNODE2 paused, NODE3 down")


def test_a_node_that_does_not_answer_links_to_the_other_consoles(console, page):
    address = console.query("Insight", "health")["nodes"][1]["addresses"][0]
    page.route("**/ask", lambda route: route.abort())
    page.get_by_label("Find a group").fill("A")  # This ends the long poll that is under way.

    links = page.locator("#alarm a")
    expect(links).to_have_text(["NODE2", "NODE3"])
    expect(links.first).to_have_attribute("href", f"https://{address}:{console.console.port}/")


def test_a_failure_is_shown_until_the_same_action_succeeds(console, page):
    console.command("group", "APP", "/offline")
    console.access.failing.add("APP Program")
    press(page, "APP", "link")
    start = page.locator(".page-header").get_by_role("button", name="Start APP")
    start.click()
    browser.confirm(page)
    expect_text(page, "Start APP: failed", "#toasts")

    browser.choose(page, "APP", "Clear failures")
    browser.confirm(page)
    expect_text(page, "Clear the failures of APP: done", "#toasts")
    expect_text(page, "Start APP: failed", "#toasts")

    console.command("group", "APP", "/offline")
    console.access.failing.clear()
    start.press("Enter")
    browser.confirm(page)
    expect_text(page, "Start APP: done", "#toasts")
    expect(page.locator(".toast.bad")).to_have_count(0)
