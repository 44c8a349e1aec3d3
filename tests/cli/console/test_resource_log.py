"""The logs of resources and groups."""

import pytest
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


@pytest.fixture
def logged(console):
    """Each resource of APP has logged an error on each node, and then more lines than a page shows at first."""
    texts = ["Timeout (db)", *(f"GET /orders/{number} 200" for number in range(1_050))]
    inquire_otherwise = console.access.inquire

    def inquire(question, nodes=()):
        if question["topic"] != RESOURCE_LOG_TOPIC:
            return inquire_otherwise(question, nodes)
        newest = [*enumerate(texts)][0 if question["text"] else -question["lines"] :] if question["lines"] else []
        entries = [[key, str(at), at, "output", text] for at, text in newest for key in question["resources"]]
        return {node: {"ahead_ms": 0, "positions": {}, "entries": entries, "more": False} for node in nodes}

    console.access.inquire = inquire


@pytest.mark.parametrize("address", ["group=APP&tab=logs", "logs&tab=programs"])
def test_a_search_finds_older_lines_by_node_and_resource(logged, page, address):
    page.evaluate("address => location.hash = address", address)
    panel = page.get_by_role("tabpanel")
    if address.startswith("logs"):
        panel.get_by_label("Group").select_option("APP")
    expect(panel.locator(".log-line")).to_have_count(1_000)
    expect(panel).not_to_contain_text("Timeout")

    panel.get_by_label("Search").fill("(DB timeout")
    expect(panel.locator(".log-text")).to_have_text(["Timeout (db)"] * 6)
    browser.check_accessibility(page)
    panel.get_by_label("Node").select_option("NODE2")
    expect(panel.locator(".log-node")).to_have_text(["NODE2"] * 2)
    panel.get_by_label("Resource").select_option("APP Program")
    expect(panel.locator(".log-resource")).to_have_text(["APP Program"])
    expect(panel.locator("mark")).to_have_text(["Timeout", "(db"])
    panel.get_by_label("Search").fill("absent")
    expect(panel).to_contain_text("No lines match.")
