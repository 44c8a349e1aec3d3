"""Browser for console tests: the distribution's Chromium on the lab's client machine, which can reach only the lab."""

from __future__ import annotations

import contextlib
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from cluster_cli.lab.lab import Lab

CHROMIUM: Final = "chromium-headless-shell"
"""The program and its package. It needs half the processor time of the full browser."""
AXE_CORE: Final = Path("/usr/local/lib/node_modules/axe-core/axe.min.js")
"""Installed by ``script/setup-system --tests``."""
DESKTOP: Final = {"width": 1280, "height": 800}
PHONE: Final = {"width": 375, "height": 760}
TIMEOUT_MS: Final = 60_000
OPERATION_TIMEOUT_MS: Final = 240_000
CLOSE_MS: Final = 10_000


@contextlib.contextmanager
def browser_of(lab: Lab) -> Iterator[Any]:
    """Yield a Playwright browser context. Playwright is a development dependency."""
    from playwright.sync_api import sync_playwright

    program = lab.directory / "chromium"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(lab.enter_client(CHROMIUM))} "$@"\n')
    program.chmod(0o755)
    with sync_playwright() as driver:
        args = ["--no-proxy-server", "--disable-gpu", "--ignore-certificate-errors"]
        with contextlib.closing(driver.chromium.launch(executable_path=program, args=args)) as browser:
            context = browser.new_context(viewport=DESKTOP, reduced_motion="reduce")
            context.set_default_timeout(TIMEOUT_MS)
            yield context


@contextlib.contextmanager
def console_page(context: Any, link: str) -> Iterator[Any]:
    """Yield a page that is signed in with this link. Fails on script errors and content security policy violations."""
    page, errors = context.new_page(), []
    page.on("pageerror", lambda error: errors.append(error.stack))
    page.on("console", lambda message: "Content Security" in message.text and errors.append(message.text))
    with contextlib.ExitStack() as stack:
        stack.callback(_close, page)
        page.goto(link.strip())
        try:
            yield page
        except Exception as error:
            error.add_note(f"Script errors: {errors}\nThe page showed:\n{page.locator('body').inner_text()[:4_000]}")
            raise
    assert not errors, f"Script errors: {errors}"


def _close(page: Any) -> None:
    """Close a page. Playwright would wait for ever if a reload swallowed its one request, as after another sign-in."""
    from playwright.sync_api import TimeoutError as PlaywrightTimeout

    if page.is_closed():
        return
    session = page.context.new_cdp_session(page)
    target = session.send("Target.getTargetInfo")["targetInfo"]["targetId"]
    browser = page.context.browser.new_browser_cdp_session()
    for _ in range(TIMEOUT_MS // CLOSE_MS):
        with contextlib.suppress(PlaywrightTimeout), page.expect_event("close", timeout=CLOSE_MS):
            browser.send("Target.closeTarget", {"targetId": target})
        if page.is_closed():
            break
    browser.detach()
    assert page.is_closed(), "the page could not be closed"


def press(page: Any, name: str, role: str = "button") -> None:
    """Activate an element with the keyboard, finding it by its accessible name."""
    from playwright.sync_api import expect

    found = page.get_by_role(role, name=name, exact=True).last
    expect(found).to_be_enabled(timeout=TIMEOUT_MS)
    found.press("Enter")


def open_page(page: Any, title: str) -> None:
    """Follow a link of the navigation, and wait until its page is the current one."""
    page.locator("nav").get_by_role("link", name=title, exact=True).press("Enter")
    page.locator("nav [aria-current=page]", has_text=title).wait_for(state="attached")


def choose(page: Any, subject: str, entry: str) -> None:
    """Choose an entry of an object's menu of actions."""
    press(page, f"More actions for {subject}")
    press(page, entry, "menuitem")


def confirm(page: Any, label: str = "") -> None:
    """Confirm the previewed command, with the button of this label if one is given, and wait until it has run."""
    from playwright.sync_api import expect

    preview = page.locator("dialog", has_text="Equivalent command")
    preview.locator("[type=submit]:enabled", has_text=label).press("Enter")
    expect(page.locator("dialog")).to_have_text([], timeout=TIMEOUT_MS)


def save(page: Any, label: str = "") -> None:
    """Review the open form and confirm its change."""
    press(page, "Review")
    confirm(page, label)


def expect_text(page: Any, text: Any, where: str = "main") -> None:
    """Wait until the last element that matches the selector ``where`` contains the text."""
    from playwright.sync_api import expect

    expect(page.locator(where).last).to_contain_text(text, timeout=TIMEOUT_MS)


def expect_done(page: Any, action: str) -> None:
    """Wait for the success of an action that is an operation, which may restart servers and take a backup."""
    from playwright.sync_api import expect

    expect(page.locator("#toasts")).to_contain_text(f"{action}: done", timeout=OPERATION_TIMEOUT_MS)


def wait_until_loaded(page: Any) -> None:
    """Wait until the page has its heading, and no part of it waits for an answer."""
    page.locator("main h1").wait_for()
    page.locator("[aria-busy=true], :text-is('Loading…')").locator("visible=true").first.wait_for(state="detached")


def accessibility_violations(page: Any) -> list[str]:
    """Return the serious and critical violations that axe-core finds on the page as it is now."""
    assert AXE_CORE.is_file(), "axe-core is missing; script/setup-system --tests installs it"
    if not page.evaluate("() => 'axe' in window"):
        # The debugging protocol is not subject to the content security policy.
        page.evaluate(f"() => {{ {AXE_CORE.read_text()} }}")
    found = page.evaluate("async () => (await axe.run({ resultTypes: ['violations'], preload: false })).violations")
    return [
        f"{each['id']}: {node['html'][:200]}: {node['failureSummary']}"
        for each in found
        if each["impact"] in ("serious", "critical")
        for node in each["nodes"][:3]
    ]


def script_artefacts(page: Any) -> list[str]:
    """Return the lines of the page in which a script has printed a missing value or an object."""
    return re.findall(r".*(?:\bundefined\b|\bNaN\b|\[object ).*", page.locator("body").inner_text())


def check_accessibility(page: Any) -> None:
    """Assert that the loaded page has no script artefacts, and that axe-core finds no serious violation."""
    wait_until_loaded(page)
    violations = accessibility_violations(page) + script_artefacts(page)
    assert not violations, "\n".join(violations)


def overflow_px(page: Any) -> int:
    """Return by how much the page is wider than the window."""
    return int(page.evaluate("() => document.documentElement.scrollWidth - document.documentElement.clientWidth"))
