"""Generator of the method tables in ``docs/reference/api.md``. Run ``python -m tests.docs.object_tables``."""

from __future__ import annotations

import inspect
import itertools
import re
from collections.abc import Callable
from pathlib import Path

from clussvc import api
from clussvc.api.requests import QueryType

PAGE = Path(__file__).resolve().parents[2] / "docs/reference/api.md"
HEAD = "## All methods\n"
INTRODUCTION = """
Optional arguments are in brackets. Each entry names the client function that invokes the method (`call` or `change`)
and the lowest role that may use it.
"""


def description(method: Callable[..., object]) -> str:
    """Return the docstring as one line of Markdown, without sentences that refer to private functions."""
    text = re.sub(r":\w+:|`(?=`)|~", "", " ".join(method.__doc__.split()))
    return " ".join(sentence for sentence in re.split(r"(?<=\.) ", text) if not re.search(r"[`.]_\w", sentence))


def page() -> str:
    """Return the page, with everything after ``HEAD`` generated anew."""
    parts = [PAGE.read_text().partition(HEAD)[0], HEAD, INTRODUCTION]
    for name, declarations in itertools.groupby(api.declarations(), lambda each: each.object):
        parts.append(f"\n### {name}\n\n")
        for declared in declarations:
            parameters = inspect.signature(declared.function).parameters.values()
            arguments = ", ".join(each.name if each.default is each.empty else f"[{each.name}]" for each in parameters)
            how = "call" if isinstance(declared, QueryType) else "change"
            signature = f"{declared.method}({arguments})"
            parts.append(f"- **`{signature}`** ({how}, {declared.role.word}). {description(declared.function)}\n")
    return "".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
