"""The distribution's Chromium on the client machine of a lab, which reaches nothing but the lab."""

from __future__ import annotations

import contextlib
import shlex
from collections.abc import Iterator
from typing import Any

from laboratory.lab import Lab


@contextlib.contextmanager
def browser_of(lab: Lab) -> Iterator[Any]:
    """A context of Playwright, which comes with the tools for development."""
    from playwright.sync_api import sync_playwright

    program = lab.folder / "chromium"
    program.write_text(f'#!/bin/sh\nexec {shlex.join(lab.enter_client("chromium"))} "$@"\n')
    program.chmod(0o755)
    with sync_playwright() as driver:
        words = ["--no-proxy-server", "--disable-gpu", "--ignore-certificate-errors"]
        with contextlib.closing(driver.chromium.launch(executable_path=program, args=words)) as browser:
            yield browser.new_context(viewport={"width": 1200, "height": 760})
