"""The deployment history on the page of a group."""

from playwright.sync_api import expect

from tests.lab import browser


def test_a_revision_is_listed_and_rolled_back(console, page):
    name = next(row["name"] for row in console.query("Resource", "status") if row["type"] == "Generic Application")
    console.command("group", "APP", "/prop", "MinHealthyTime=0")
    console.command("deploy", name, "CommandLine=serve-2", "/set")
    page.evaluate("location.hash = 'group=APP&tab=deployments'")
    browser.expect_text(page, "Changed without a deployment")
    expect(page.locator(".change")).to_have_text(["serve → serve-2"])
    browser.check_accessibility(page)

    page.get_by_role("button", name="Roll back").click()
    expect(page.locator("dialog ins")).to_have_text("serve")
    page.locator("dialog").get_by_role("button", name="Roll back").click()

    browser.expect_text(page, "Rollback to revision 1")
