"""The Markdown pages of the documentation, and functions that extract their parts."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
PAGES = sorted([*ROOT.glob("*.md"), *DOCS.rglob("*.md")])

GENERATED = re.compile(r"<!-- generated: [^\n]* -->\n.*?<!-- end -->", re.DOTALL)
_FENCE = re.compile(r"^( *)```(\w*)[^\n]*\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


def page_id(path: Path) -> str:
    """Return the path relative to the repository, for test ids and messages."""
    return str(path.relative_to(ROOT))


def code_blocks(path: Path) -> Iterator[tuple[str, str]]:
    """Yield the language and text of every fenced block, including those indented under list items."""
    for match in _FENCE.finditer(path.read_text()):
        yield match[2], textwrap.dedent(match[3])


def prose(path: Path, *, generated: bool = True) -> str:
    """Return the text without fenced blocks and HTML comments, and optionally without the generated parts."""
    text = path.read_text() if generated else GENERATED.sub("", path.read_text())
    return _COMMENT.sub("", _FENCE.sub("", text))


def anchor_of(heading: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


def section_span(text: str, anchor: str) -> tuple[int, int]:
    """Return where the section with this anchor starts and ends. It includes its subsections."""
    without_code = _FENCE.sub(lambda fence: " " * len(fence[0]), text)
    headings = [*re.finditer(r"(?m)^(#+) (.*)$", without_code)]
    first = next((heading for heading in headings if anchor_of(heading[2]) == anchor), None)
    assert first, f"the page has no section {anchor}"
    ends = (heading.start() for heading in headings if heading.start() > first.start() and heading[1] <= first[1])
    return first.start(), next(ends, len(text))


def text_at(address: str) -> str:
    """Return the text of a page of the manual, or of one section as in ``how-to/quorum.md#dynamic-quorum``."""
    page, _, anchor = address.partition("#")
    text = (DOCS / page).read_text()
    return text[slice(*section_span(text, anchor))] if anchor else text


def code_spans(text: str) -> list[str]:
    """Return the inline code in the text. A span that is wrapped across lines is joined."""
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", text)]


def links(path: Path) -> list[str]:
    """Return the targets of all relative links and images."""
    return [link for link in re.findall(r"\]\(([^)\s]+)\)", prose(path)) if not re.match(r"[a-z]+:", link)]


def tables(path: Path) -> Iterator[tuple[list[str], list[list[str]]]]:
    """Yield the header, in lower case, and the rows of every table."""
    for paragraph in re.split(r"\n\s*\n", prose(path)):
        lines = [line.strip() for line in paragraph.splitlines() if line.lstrip().startswith("|")]
        if len(lines) > 2:
            cells = [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]
            yield [cell.lower() for cell in cells[0]], cells[2:]


def table_rows(path: Path, *columns: str) -> list[list[str]]:
    """Return the rows of all tables whose header starts with these columns."""
    return [row for header, rows in tables(path) if header[: len(columns)] == [*columns] for row in rows]


_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


def hand_written(path: Path) -> str:
    """Return the text of a page without its comments and generated parts."""
    return _COMMENT.sub("", GENERATED.sub("", path.read_text()))
