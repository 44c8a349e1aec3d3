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


def _navigation() -> list:
    return yaml.safe_load((ROOT / "mkdocs.yml").read_text())["nav"]


def _text(entries: list) -> str:
    return "\n".join(_lines(entries, depth=2)).replace("\n\n\n", "\n\n")


def contents() -> str:
    """Return the site's navigation, without the home page and the section for developers."""
    _home, *sections, _development = _navigation()
    return _text(sections)


def developers_contents() -> str:
    _home, *entries = _navigation()[-1]["Development"]
    return _text(entries)


PARTS = {"contents": contents, "developers' contents": developers_contents}
