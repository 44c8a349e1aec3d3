"""The last lines of a program's output, as part of the one line that describes its failure."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.resources.causes import WithOutput
from clussvc.model.user_input.text import readable
from clussvc.plugin import masking
from clussvc.system.masking import redactor

LAST_LINES: Final = 4
LINE_SEPARATOR: Final = " | "
LENGTH_MAX: Final = 270
"""The cluster stores 300 characters of a failure, including the prefixes that it adds."""


def with_output(failure: str, output: str, *, length_max: int = LENGTH_MAX) -> str:
    """Append as many of the last words of the output as fit. The cause is often in the line before the last one."""
    # Secrets are masked before the text is cut, because a part of one would no longer be recognised.
    masked = redactor().redact(readable(output)) if output else ""
    lines = [" ".join(line.split()) for line in masked.splitlines() if line.strip()][-LAST_LINES:]
    room = length_max - len(failure) - len(WithOutput(error="", output="..."))
    if not lines or room <= 0:
        return failure
    tail = LINE_SEPARATOR.join(lines)
    if len(tail) > room:
        whole_words = masking.tail(tail, room + 1).partition(" ")[2].removeprefix(LINE_SEPARATOR.lstrip())
        tail = f"...{whole_words or masking.tail(tail, room)}"
    return WithOutput(error=failure, output=tail)
