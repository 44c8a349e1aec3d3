"""The log on the page of a resource."""

from playwright.sync_api import expect

from clussvc.model.service_log.resource_logs import RESOURCE_LOG_TOPIC
from tests.lab import browser


def test_new_lines_are_appended_as_text_and_missing_nodes_are_named(console, page):
    resource = next(row for row in console.query("Resource", "status") if row["type"] == "Generic Application")
    waiting = [["starting", "cluster"], ["<img src=x onerror=alert(1)>", "output"]]
    inquire_otherwise = console.access.inquire

    def inquire(question, nodes=()):
        if question["topic"] != RESOURCE_LOG_TOPIC:
            return inquire_otherwise(question, nodes)
        entries = [[resource["id"], "1", 1_000, kind, text] for text, kind in waiting]
        waiting.clear()
        answer = {"ahead_ms": 0, "positions": {}, "entries": entries, "more": False}
        return {"NODE1": answer, "NODE2": {"silent": "it is unreachable"}}

    console.access.inquire = inquire
    page.evaluate("name => location.hash = `resource=${name}`", resource["name"])
    lines = page.locator(".log-text")
    expect(lines).to_have_count(2)
    waiting.append(["slow", "warning"])

    expect(lines).to_have_text(["[cluster] starting", "<img src=x onerror=alert(1)>", "[warning] slow"])
    browser.expect_text(page, "Lines from NODE2 are missing: it is unreachable.")
    browser.check_accessibility(page)
