"""The documentation site (Zensical) must build without warnings, render correctly and work offline."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.pages import DOCS, ROOT

pytestmark = pytest.mark.suite("exhaustive")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Build the site strictly, so that a broken link or anchor is an error."""
    directory = tmp_path_factory.mktemp("site")
    # The output and the cache are written beside the configuration file.
    shutil.copytree(DOCS, directory / "docs")
    shutil.copy(ROOT / "mkdocs.yml", directory)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    result = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=300, check=False)
    assert 0 == result.returncode, result.stdout + result.stderr
    return directory / "build" / "site"


def test_navigation_lists_exactly_the_pages() -> None:
    listed = re.findall(r"[\w./-]+\.md$", (ROOT / "mkdocs.yml").read_text(), re.MULTILINE)
    assert sorted(str(page.relative_to(DOCS)) for page in DOCS.rglob("*.md")) == sorted(listed)


def test_every_page_is_in_the_search_index(site: Path) -> None:
    entries = json.loads((site / "search.json").read_text())["items"]
    assert len(list(DOCS.rglob("*.md"))) == len({entry["location"].partition("#")[0] for entry in entries})


def test_site_loads_nothing_from_the_network(site: Path) -> None:
    for page in site.rglob("*.html"):
        assert [] == re.findall(r'<(?:link|script|img)\b[^>]*(?:href|src)="(?:https?:)?//[^"]*', page.read_text()), page


def test_no_markdown_is_left_unrendered(site: Path) -> None:
    """Python-Markdown shows a list, table or fence as plain text if a blank line or an indent is missing."""
    for page in site.rglob("*.html"):
        text = re.sub(r"<(pre|code|script)\b.*?</\1>", "code", page.read_text(), flags=re.DOTALL)
        assert [] == re.findall(r"^ *(?:<p>)?(?:[-*] |\d+\. |\|).*|^.*(?:```|\]\(|\*\*).*", text, re.MULTILINE), page
