"""Typed commands wait for their result, so the guides show ``--wait`` only in scripts."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.docs.pages import DOCS, ROOT, code_blocks, code_spans, page_id, prose

REFERENCES = (DOCS / "man", DOCS / "reference")
GUIDES = [ROOT / "README.md", *sorted(path for path in DOCS.rglob("*.md") if path.parent not in REFERENCES)]

SCRIPT = re.compile(r"^#!.*?(?:^EOF$|\Z)", re.MULTILINE | re.DOTALL)
"""A script, up to the end of its here-document or block."""

WAITING_COMMAND = re.compile(r"(?<![\w-])(?<!\$\()cluster .* --wait(?![\w-])(?!.* [|>] )")
"""Commands whose output is captured, piped or redirected do need the option."""


def needless_waits(text: str) -> list[str]:
    typed = SCRIPT.sub("", text).replace("\\\n", " ")
    return WAITING_COMMAND.findall(typed)


@pytest.mark.parametrize(
    ("text", "count"),
    [
        ("cluster group start WEB --wait", 1),
        ("$ sudo cluster group start WEB \\\n  --wait --force", 1),
        ("cat > job <<EOF\n#!/bin/sh\ncluster node drain A --wait\nEOF\ncluster node drain B --wait", 1),
        ("result=$(cluster group start WEB --wait)", 0),
        ("cluster group start WEB --wait | tee log", 0),
        ("patronictl pause --wait", 0),
    ],
)
def test_only_typed_commands_are_reported(text: str, count: int) -> None:
    assert count == len(needless_waits(text))


@pytest.mark.parametrize("path", GUIDES, ids=page_id)
def test_typed_commands_have_no_wait_option(path: Path) -> None:
    blocks = [text for language, text in code_blocks(path) if language in ("sh", "console", "text", "")]
    spans = code_spans(prose(path, generated=False))
    assert [] == [command for text in blocks + spans for command in needless_waits(text)]
