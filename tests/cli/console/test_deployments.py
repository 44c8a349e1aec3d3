"""Deployments on the page of a group."""

from playwright.sync_api import expect

from tests.lab import browser
from tests.lab.browser import confirm, expect_text, press

SHOP = """\
groups:
  SHOP:
    GroupType: parallel
    MinHealthyTime: 0
    Resources:
      web:
        Type: Generic Application
        Parameters:
          CommandLine: /opt/shop/${RELEASE}/serve
          Environment: [LANG=C, "VERSION=${RELEASE}", "DB_PASSWORD=hunter-${RELEASE}"]
"""
WORKER = """\
      worker: {Type: Generic Application, Parameters: {CommandLine: work}}
"""


def test_a_revision_is_listed_and_rolled_back(console, page):
    console.command("group", "APP", "/prop", "MinHealthyTime=0")
    press(page, "APP", "link")
    browser.choose(page, "APP Program", "Deploy settings")
    page.get_by_label("CommandLine").fill("serve-2")
    browser.save(page, "Deploy")
    press(page, "Deployments", "tab")
    browser.expect_text(page, "Changed without a deployment")
    expect(page.locator(".change")).to_have_text(["serve → serve-2"])
    browser.check_accessibility(page)

    page.get_by_role("button", name="Roll back").click()
    expect(page.locator("dialog ins")).to_have_text("serve")
    page.locator("dialog").get_by_role("button", name="Roll back").click()

    browser.expect_text(page, "Rollback to revision 1")


def test_a_file_is_uploaded_corrected_and_deployed(console, page):
    browser.open_page(page, "Groups")
    press(page, "Deploy")
    chooser = page.get_by_label("File", exact=True)
    chooser.set_input_files({"name": "shop.gz", "mimeType": "text/plain", "buffer": b"\x1f\x8b"})
    expect_text(page, "shop.gz is not UTF-8 text", "dialog")
    chooser.set_input_files({"name": "shop.yaml", "mimeType": "text/plain", "buffer": "groups: [".encode("utf-16")})
    expect(page.get_by_label("YAML")).to_have_value("groups: [")
    press(page, "Review")
    expect_text(page, "shop.yaml", "dialog [role=alert]")
    press(page, "Cancel")

    page.get_by_label("YAML").fill(SHOP.replace("${RELEASE}", "1.0"))
    press(page, "Review")
    expect_text(page, "Passed on NODE1, NODE2, NODE3", "dialog")
    assert console.access.config().group_named("SHOP") is None
    confirm(page, "Deploy")

    expect_text(page, "Deploy: done", "#toasts")
    assert console.query("Group", "health", "SHOP")["observed"] == "Online"


def review(page, text, release, *, prune=False):
    press(page, "Deploy")
    page.get_by_label("YAML").fill(text)
    page.get_by_label("Variables").fill(f"RELEASE={release}\n")
    page.get_by_label("Prune").set_checked(prune)
    page.get_by_text("Timing").click()
    page.get_by_label("Readiness timeout").fill("2s")
    press(page, "Review")


def test_releases_show_their_values_their_instances_and_the_step_that_failed(console, page):
    browser.open_page(page, "Groups")
    review(page, SHOP + WORKER, "1.0")
    confirm(page, "Deploy")
    press(page, "SHOP", "link")
    revisions = page.locator("[data-label=Revision]")
    expect(revisions).to_have_text(["1"] * 3)

    workers = [resource.name for resource in console.access.config().resources.values() if "worker" in resource.name]
    review(page, SHOP, "1.1", prune=True)
    expect(page.locator(".impact", has=page.get_by_role("heading", name="Deletes"))).to_contain_text("worker")
    expect_text(page, "--var RELEASE=1.1 --ready-timeout 2s --prune", "dialog")
    browser.check_accessibility(page)
    confirm(page, "Deploy")
    expect(revisions).to_have_text(["2"] * 3)
    assert console.access.config().resource_named("worker") is None
    browser.check_accessibility(page)

    console.access.failing.update(workers)
    console.access.runs_operations = False
    review(page, SHOP + WORKER, "1.2")
    confirm(page, "Deploy")
    console.access.run_operations()
    press(page, "Deployments", "tab")
    newest = page.get_by_role("row").filter(has_text="Rolled back")
    expect(newest).to_contain_text("/opt/shop/1.1/serve → /opt/shop/1.2/serve")
    expect(newest).to_contain_text("+ VERSION=1.2")
    expect(newest).not_to_contain_text("LANG")
    expect(page.locator("main")).not_to_contain_text("hunter")
    browser.check_accessibility(page)

    press(page, "operation 3", "link")
    expect(page.locator("ol .badge")).to_have_text(["Failed"])
    expect_text(page, "(not run)", "ol li")
    browser.check_accessibility(page)
    expect(page.locator("main").get_by_role("link", name="Output of SHOP")).to_be_visible()
    page.locator("main").get_by_role("button", name="Explain SHOP").press("Enter")
    expect_text(page, "Explanation of SHOP", "dialog")
