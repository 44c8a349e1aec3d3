"""Style rules for the documentation that can be checked mechanically."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.docs.pages import DOCS, PAGES, code_blocks, hand_written, page_id, prose, table_rows, tables

FORMATS = DOCS / "internals" / "formats.md"
RELEASE_PAGES = (DOCS / "operations" / "rolling-upgrade.md", FORMATS)

CELL_LENGTH_MAX = 230
"""Longer text belongs in a paragraph or a list. The targets of links do not count."""


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_tables_are_rectangular_and_cells_are_short(path: Path) -> None:
    for header, rows in tables(path):
        for row in rows:
            assert len(header) == len(row), row
            for cell in row:
                is_short = len(re.sub(r"\]\([^)]*\)", "", cell)) <= CELL_LENGTH_MAX
                assert is_short or cell not in hand_written(path), cell


@pytest.mark.parametrize("path", [path for path in PAGES if path not in RELEASE_PAGES], ids=page_id)
def test_only_the_release_pages_name_commits(path: Path) -> None:
    """The published figures name their commit, in a generated part."""
    assert [] == re.findall(r"(?<![\w=./:-])(?=\d*[a-f])(?=[a-f]*\d)[0-9a-f]{7}\b", prose(path, generated=False))


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_page_names_no_private_directory_or_process_id(path: Path) -> None:
    shown = prose(path) + "".join(text for _, text in code_blocks(path))
    assert not re.search(r"/work/|/tmp/(?!clussvc-check-\*)|/home/|/root/(?!alice)|\bpid \d+", shown)


def test_every_format_version_names_its_commit() -> None:
    rows = table_rows(FORMATS, "format", "version", "commit")
    assert rows
    assert [] == [row for row in rows if not re.fullmatch(r"`[0-9a-f]{7,}`", row[2])]


def test_decisions_are_named_by_subject_and_state_the_decision() -> None:
    pages = [page for page in (DOCS / "decisions").glob("*.md") if page.name != "README.md"]
    assert pages
    for page in pages:
        assert re.fullmatch(r"[a-z][a-z-]+\.md", page.name)
        assert "**Decision.**" in page.read_text(), page.name


@pytest.mark.parametrize("path", [DOCS / "reference" / "glossary.md", DOCS / "internals/glossary.md"], ids=page_id)
def test_glossary_is_sorted_and_has_no_duplicates(path: Path) -> None:
    sections = [[row[0].strip("*").casefold().replace("-", " ") for row in rows] for _, rows in tables(path)]
    assert sections
    assert [sorted(set(terms)) for terms in sections] == sections


def test_only_the_release_pages_remark_on_functional_levels() -> None:
    """A new cluster has the highest level, so a task page need not mention it."""
    allowed = {"rolling-upgrade.md", "from-windows.md", "formats.md"}
    pages = [path for path in DOCS.rglob("*.md") if path.name not in allowed]
    assert [] == [page_id(path) for path in pages if re.search(r"(?i)functional\s+level", hand_written(path))]


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_no_page_runs_the_service_in_a_shell(path: Path) -> None:
    """Nothing would restart it there. Special starts are options of ``cluster node start``."""
    assert not re.findall(r"clussvc run\b.*&(?!&)|clussvc run +(?:--|/)\w*quorum", path.read_text())
