"""Word count of the hand-written manual. Run ``python -m tests.docs.word_count [PAGE ...]``."""

from __future__ import annotations

import re
import sys
from pathlib import Path

from tests.docs.pages import DOCS, GENERATED

_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)


def hand_written(path: Path) -> str:
    """Return the text of a page without its comments and generated parts."""
    return _COMMENT.sub("", GENERATED.sub("", path.read_text()))


def hand_written_words(path: Path) -> int:
    """Count the words of a page, including its code blocks, but not comments, table rules or generated parts."""
    return sum(1 for word in hand_written(path).split() if re.search(r"\w", word))


if __name__ == "__main__":
    pages = [Path(name) for name in sys.argv[1:]] or sorted(DOCS.rglob("*.md"))
    for page in pages:
        print(f"{hand_written_words(page):7} {page}")
    print(f"{sum(map(hand_written_words, pages)):7} in {len(pages)} pages")
