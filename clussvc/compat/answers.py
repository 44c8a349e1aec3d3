"""Recovers fields from the refusals of nodes up to release 0.3.0, which send only a sentence."""

from __future__ import annotations

import re
from typing import Any, Final

_UNEXPECTED: Final = re.compile(r"unexpected keyword argument '(\w+)'")
_BATCH_UNTIL_0_2: Final = re.compile(
    r"Change (\d+) \((\w+\.\w+).*?\) would be refused, so none was made: (.*)", re.DOTALL
)
_BATCH: Final = re.compile(r"(.*) This is change (\d+) of (\d+); none of them was made\.", re.DOTALL)


def released_fields(message: str) -> dict[str, Any]:
    """Return those fields of today's refusal that clients act on, as far as the sentence has them."""
    if match := _BATCH_UNTIL_0_2.fullmatch(message):
        return {"position": int(match[1]), "change": match[2], "refusal": match[3]}
    if match := _BATCH.fullmatch(message):
        return {"refusal": match[1], "position": int(match[2]), "changes": int(match[3])}
    if match := _UNEXPECTED.search(message):
        return {"unexpected_arguments": [match[1]]}
    return {}
