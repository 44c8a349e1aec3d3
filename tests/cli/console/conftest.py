"""Fixtures for browser tests: one Chromium for each module, and a new fake cluster with its console for each test."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import pytest

from tests.cli.fake_access import FakeAccess
from tests.cli.fake_console import fake_console, local_browser
from tests.lab import browser


@pytest.fixture(scope="module")
def context():
    if not shutil.which(browser.CHROMIUM):
        pytest.skip(f"needs the package {browser.CHROMIUM}")
    from playwright.sync_api import expect

    expect.set_options(timeout=browser.TIMEOUT_MS)
    with local_browser() as made:
        yield made


@pytest.fixture
def console():
    """A cluster with the group APP, which is online on NODE1. The directory is short enough for a Unix socket."""
    with tempfile.TemporaryDirectory(prefix="console-") as name, fake_console(Path(name), FakeAccess()) as served:
        served.command(
            "group", "APP", "/create", "/template:application", "user=web", "program=serve", "address=10.0.0.50/24"
        )
        served.command("group", "APP", "/online")
        yield served


@pytest.fixture
def page(context, console):
    """The overview, signed in as the administrator ann."""
    with browser.console_page(context, console.link()) as opened:
        browser.wait_until_loaded(opened)
        yield opened
