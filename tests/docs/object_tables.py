"""Writes the methods at the end of ``docs/programs.md`` from those served: ``python -m tests.docs.object_tables``."""

from __future__ import annotations

import inspect
import re
from pathlib import Path

from clussvc.admin.objects import SERVANTS

PAGE = Path(__file__).resolve().parents[2] / "docs" / "programs.md"
HEAD = "## All methods\n"


def page() -> str:
    """The whole page."""
    parts = [PAGE.read_text().partition(HEAD)[0], HEAD]
    for name, servant in SERVANTS.items():
        parts.append(f"\n### {name}\n\n| method | by | needs | |\n|---|---|---|---|\n")
        for method in (each for each in vars(servant).values() if hasattr(each, "_role")):
            _, *taken = inspect.signature(method).parameters.values()
            words = ", ".join(each.name if each.default is each.empty else f"[{each.name}]" for each in taken)
            said = re.sub(r":\w+:|`(?=`)|~", "", " ".join(method.__doc__.split()))
            how = "change" if method._changes else "call"
            parts.append(f"| `{method.__name__}({words})` | {how} | {method._role.word} | {said} |\n")
    return "".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
