"""The sections of the site's navigation must match the directories of the manual."""

from __future__ import annotations

import re
from pathlib import Path

from tests.docs.pages import DOCS, ROOT, links

PAGES_MAX = 70
FOR_DEVELOPERS = {DOCS / "decisions", DOCS / "internals", DOCS / "plugins"}


def directories_by_section() -> dict[str, set[Path]]:
    """Return the directories of each section of the users' manual. The home page is in no section."""
    navigation = (ROOT / "mkdocs.yml").read_text().partition("\nnav:\n")[2].partition("  - Development:\n")[0]
    sections = {}
    for title, entries in re.findall(r"^  - (.+):\n((?:    .*\n)+)", navigation, re.MULTILINE):
        pages = re.findall(r"[\w./-]+\.md$", entries, re.MULTILINE)
        sections[title] = {(DOCS / page).parent for page in pages}
    return sections


def test_each_section_has_one_directory() -> None:
    sections = directories_by_section()
    assert sections
    assert {} == {title: directories for title, directories in sections.items() if len(directories) != 1}


def test_each_directory_has_one_section() -> None:
    """The top directory counts too. It holds the guarantees."""
    listed = [directory for directories in directories_by_section().values() for directory in directories]
    assert sorted({page.parent for page in DOCS.rglob("*.md")} - FOR_DEVELOPERS) == sorted(listed)


def test_contents_page_is_short() -> None:
    pages = {link.partition("#")[0] for link in links(DOCS / "index.md") if ".md" in link}
    assert len(pages) <= PAGES_MAX
