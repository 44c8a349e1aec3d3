"""The line and the likely cause of a syntax error in YAML. No message quotes the line, which may hold a secret."""

from __future__ import annotations

import re
from typing import Final

import yaml

ODD_SPACE: Final = re.compile(r"^[ -]*[\u00a0\u2007\u202f]|^[^:#'\"]*:[\u00a0\u2007\u202f]")
_NO_BREAK: Final = "it has a no-break space, as text copied from a web page does; type an ordinary space"
_REMEDIES: Final = {
    "escape|hexa?decimal": "put a value with backslashes in single quotes",
    "quoted scalar": "close the quote that opens in line {start}",
    "undefined alias": "define the anchor with & above this line, or quote a value that starts with *",
    "duplicate anchor": "rename one of the two anchors",
    "an alias|an anchor|any token|a tag|block scalar": "quote a value that starts with a special character",
    "mapping values": "check the indentation and the colon of the line above, or quote a value that contains ': '",
    "simple key": "put a colon and a space after the name in line {start}",
    "flow": "close the bracket that opens in line {start}, and quote items with special characters",
    "block mapping|block collection": "align it with the entries beside it, and let quotes enclose all of a value",
}
"""By patterns in the parser's description. The first that matches counts."""


def describe_error(problem: yaml.YAMLError, text: str) -> str:
    """Return the line, the problem and a remedy."""
    if not isinstance(problem, yaml.MarkedYAMLError):
        control = yaml.reader.Reader.NON_PRINTABLE.search(text)
        line = text.count("\n", 0, control.start() if control else 0)
        return f"line {line + 1}: it has a control character; remove it"
    mark = problem.problem_mark or problem.context_mark
    line = mark.line if mark is not None else 0
    first = max(0, line - 1)
    lines = text.splitlines()
    around = lines[first : line + 1]
    reason = problem.problem or problem.context or ""
    if any("\t" in each[: len(each) - len(each.lstrip())] for each in around):
        reason = "it is indented with a tab; YAML requires spaces"
    elif odd := odd_space(around, first):
        return odd
    elif any(re.search(r"[:-] +\*\s*(#.*)?$", each) for each in around):
        reason = "YAML gives a bare * another meaning; write '*' with the quotes"
    elif any(each.lstrip().startswith("```") for each in around):
        reason = "this is the fence of a Markdown code block; keep only the lines inside the block"
    elif "another document" in reason:
        reason = "a second YAML document starts here; remove the '---' and merge the sections, or apply two files"
    elif mark is not None and line < len(lines) and lines[line].startswith("${", mark.column - 1):
        reason = 'inside [...] or {...}, a value with a variable needs quotes, as in ["/srv/${RELEASE}/run", -v]'
    else:
        reason = f"{reason}; {_remedy(problem, line)}"
    return f"line {line + 1}: {reason}"


def _remedy(problem: yaml.MarkedYAMLError, line: int) -> str:
    start = problem.context_mark.line if problem.context_mark else line
    for pattern, remedy in _REMEDIES.items():
        if re.search(pattern, f"{problem.context} {problem.problem}"):
            return remedy.format(start=start + 1)
    return "check the indentation and the quotes"


def odd_space(lines: list[str], first: int) -> str:
    """Return an error for the first line with a misplaced no-break space. ``first`` is the index of ``lines[0]``."""
    found = next((number for number, line in enumerate(lines, start=first + 1) if ODD_SPACE.search(line)), None)
    return f"line {found}: {_NO_BREAK}" if found else ""
