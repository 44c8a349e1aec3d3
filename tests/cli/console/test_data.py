"""Descriptions and data locations in the console."""

from __future__ import annotations

from clussvc.model.facts.resources.local_writes import WritesLocally
from clussvc.model.resources.data.local_writes import LOCAL_WRITES
from clussvc.state.updates import SetResourceWarning
from tests.cli.console.test_constraints import open_object
from tests.lab import browser
from tests.lab.browser import expect_text


def test_the_page_of_a_group_shows_what_it_is_and_where_its_data_are(console, page):
    console.command("group", "APP", "/prop", "Description=Ask Ann")
    console.command("res", "APP Program", "/prop", "Description=The web part")
    program = console.access.config().resource_named("APP Program")
    note = WritesLocally(node="NODE1", directories=("/var/lib/app",))
    console.access._must(SetResourceWarning(resource=program.id, node=1, key=LOCAL_WRITES, text=note))

    open_object(page, "Groups", "APP")

    for text in ("The web part", "Ask Ann", "Loss in a crash", "Local files", "Everything"):
        expect_text(page, text)
    browser.check_accessibility(page)
