"""Generator of the references from the product's declarations. Run ``python -m tests.docs.generate``.

A page marks a generated part with ``<!-- generated: NAME -->`` and ``<!-- end -->``. The modules of this package only
format: every description comes from a declaration that the product uses.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable

from tests.docs.generate import (
    api,
    commands,
    configuration,
    contents,
    diagnostics,
    importers,
    layout,
    plugins,
    service,
    windows_syntax,
)

PARTS: dict[str, Callable[[], str]] = {
    **api.PARTS,
    **commands.PARTS,
    **configuration.PARTS,
    **contents.PARTS,
    **diagnostics.PARTS,
    **importers.PARTS,
    **layout.PARTS,
    **plugins.PARTS,
    **service.PARTS,
    **windows_syntax.PARTS,
}
MARKED = re.compile(r"<!-- generated: ([^\n]+) -->\n.*?<!-- end -->", re.DOTALL)


@functools.cache
def _part(name: str) -> str:
    return f"<!-- generated: {name} -->\n\n{PARTS[name]().strip()}\n\n<!-- end -->"


def renewed(page: str) -> str:
    """Return the text of a page with its parts generated anew. Parts that other programs generate stay."""
    return MARKED.sub(lambda marked: _part(marked[1]) if marked[1] in PARTS else marked[0], page)
