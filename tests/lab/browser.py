"""Browser for console tests: the distribution's Chromium on the lab's client machine, which can reach only the lab."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Iterator
from typing import Any

from cluster_cli.lab.lab import Lab


@contextlib.contextmanager
def browser_of(lab: Lab) -> Iterator[Any]:
    """Yield a Playwright browser context. Playwright is a development dependency."""
    from playwright.sync_api import sync_playwright

    program = lab.directory / "chromium"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(lab.enter_client("chromium"))} "$@"\n')
    program.chmod(0o755)
    with sync_playwright() as driver:
        args = ["--no-proxy-server", "--disable-gpu", "--ignore-certificate-errors"]
        with contextlib.closing(driver.chromium.launch(executable_path=program, args=args)) as browser:
            yield browser.new_context(viewport={"width": 1200, "height": 760})
