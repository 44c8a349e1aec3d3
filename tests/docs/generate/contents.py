"""The table of contents, for readers of the repository, who do not have the site's navigation."""

from __future__ import annotations

from collections.abc import Iterator

import yaml

from tests.docs.pages import DOCS, ROOT


def _link(page: str) -> str:
    title = (DOCS / page).read_text().partition("\n")[0].removeprefix("# ")
    return f"[{title}]({page})"


def _lines(entries: list, depth: int) -> Iterator[str]:
    for entry in entries:
        if isinstance(entry, str):
            yield f"- {_link(entry)}"
            continue
        ((title, children),) = entry.items()
        yield f"\n{'#' * depth} {title}\n"
        yield from _lines(children, depth + 1)


def contents() -> str:
    """Return the site's navigation, without the home page."""
    _home, *sections = yaml.safe_load((ROOT / "mkdocs.yml").read_text())["nav"]
    return "\n".join(_lines(sections, depth=2)).replace("\n\n\n", "\n\n")


PARTS = {"contents": contents}
