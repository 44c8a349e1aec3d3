"""The results of the console's actions, with real programs on real nodes."""

import re

import pytest

from tests.adapters.resources.types.conftest import needs
from tests.cluster.console.test_console_applications import database, page  # noqa: F401 -- fixtures
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save

pytestmark = [pytest.mark.suite("console"), needs(chromium_headless_shell=browser.CHROMIUM)]


def test_a_program_that_exits_at_once_fails_a_drain(database, page, directory):  # noqa: F811
    cluster, broken = database.cluster, directory / "broken"
    cluster.command("group", "WEB", "/create", "/node:NODE1")
    cluster.command("res", "web", "/create", "/group:WEB", "/type:Generic Application")
    cluster.command("res", "web", "/priv", "CommandLine=true", "User=nobody")
    press(page, "WEB", "link")
    choose(page, "web", "Deploy settings")
    page.get_by_label("CommandLine").fill(f"sh -c 'test -e {broken} && exit 3; exec sleep 999'")
    save(page, "Deploy")
    expect_text(page, "stored, but not run", "#toasts")
    press(page, "Deployments", "tab")
    expect_text(page, "Untested", "tr:has-text('Current')")

    press(page, "Start WEB")
    confirm(page, "Start")
    expect_text(page, "Start WEB: done", "#toasts")
    expect_text(page, "Succeeded", "tr:has-text('Current')")

    broken.touch()
    open_page(page, "Nodes")
    press(page, "Drain NODE1")
    confirm(page, "Drain")
    expect_text(page, re.compile("Drain NODE1: failed.*status 3", re.DOTALL), "#toasts")
