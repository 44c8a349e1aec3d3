"""Takes a command out of a suggested next step, as a user would copy it."""

from __future__ import annotations

import re
import subprocess

_UP_TO_SENTENCE_END = re.compile(r"""(?:'[^']*'|"[^"]*"|(?![.,](?: |$))[^'"])*""")


def copied(step: str, start: str) -> str:
    """Return the command that begins with ``start``. It ends with its quotation, or else with its sentence."""
    before, found, after = step.partition(start)
    assert found, f"{start!r} is not suggested in: {step}"
    if before.endswith(("'", "`")):
        return start + after.partition(before[-1])[0]
    return _UP_TO_SENTENCE_END.match(start + after)[0]


def shell_words(line: str) -> list[str]:
    """Return the words into which a real shell splits a command."""
    output = subprocess.check_output(["sh", "-c", f"printf '%s\\0' {line}"], text=True)
    return output.split("\0")[:-1]
