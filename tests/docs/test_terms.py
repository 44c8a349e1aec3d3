"""In the users' manual, a word has the one meaning that the glossary gives it, and a link leads somewhere else."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.docs.pages import DOCS, ROOT, anchor_of, page_id, prose, section_span

SECTIONS = ("concepts", "getting-started", "how-to", "migration", "operations", "postgresql", "reference")
USERS_PAGES = [
    ROOT / "README.md",
    DOCS / "safety.md",
    DOCS / "performance.md",
    *sorted(page for section in SECTIONS for page in (DOCS / section).glob("*.md") if page.name != "glossary.md"),
]

_MACHINE = r"(?:node|machine|owner|host)s?"
AMBIGUOUS = {
    rf"\b(?:paused|pausing|pauses?) (?:an? |the |its |virtual )*{_MACHINE}\b": "stall or cordon",
    rf"\b{_MACHINE} (?:is |are |was |stays )?paus(?:ed|es)\b": "stall or cordon",
    r"\b(?:tolerated|short|brief|occasional|\d s) pauses?\b": "stall",
    rf"\b{_MACHINE}'s? readiness (?:check|report)": "preflight check",
    r"\breleas(?:e|es|ed|ing) (?:its|their|all its) (?:group|resource)": "stop or give up",
}
"""Wordings that give a word a second meaning, with the terms to use instead."""


def ambiguous_wordings(text: str) -> list[str]:
    """Return each such wording with its remedy. Inline code and the targets of links do not count."""
    words = " ".join(re.sub(r"`[^`]*`|\]\([^)]*\)", "CODE", text).split())
    return [
        f"{match[0]}: write {term}"
        for pattern, term in AMBIGUOUS.items()
        for match in re.finditer(pattern, words, re.IGNORECASE)
    ]


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("A paused virtual\nmachine runs again.", 1),
        ("The node stays paused.", 1),
        ("It survives a 4 s pause.", 1),
        ("The node's readiness check fails.", 1),
        ("The node releases its groups.", 1),
        ("Run `cluster node pause NODE1`. PgBouncer pauses its clients within the release budget.", 0),
    ],
)
def test_only_ambiguous_wordings_are_reported(text: str, count: int) -> None:
    assert count == len(ambiguous_wordings(text))


@pytest.mark.parametrize("path", USERS_PAGES, ids=page_id)
def test_words_have_one_meaning(path: Path) -> None:
    assert [] == ambiguous_wordings(prose(path, generated=False))


@pytest.mark.parametrize("path", USERS_PAGES, ids=page_id)
def test_no_link_leads_to_its_own_page_or_section(path: Path) -> None:
    text = path.read_text()
    assert [] == re.findall(rf"\]\({re.escape(path.name)}[#)]", text)
    for heading in re.findall(r"(?m)^##+ (.*)$", prose(path, generated=False)):
        anchor = anchor_of(heading)
        start, end = section_span(text, anchor)
        assert f"](#{anchor})" not in text[start:end]
