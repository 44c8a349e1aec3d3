"""The configuration in a YAML file, as people write and edit it.

YAML reads ``no`` as false, ``1.10`` as 1.1 and ``12:30`` as 750, and a file says none of that on purpose. So only whole
numbers without quotation marks are numbers here; everything else is the text that stands there, and what it means is
decided by the property that gets it.
"""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path
from typing import Any, Final

import yaml

from clussvc.model.text import read_text
from cluster_cli.session import Failed

BYTES_MAX: Final = 512 * 1024 * 1024
"""Twice the largest configuration that a cluster can hold."""
VALUES_MAX: Final = 500_000
"""A short file can refer to its own parts so often that it has more values. A longer one may have one per character."""
_FENCED: Final = re.compile(r"\s*```[^\n]*\n(?P<yaml>.*\n)```\s*", re.DOTALL)
_ODD_SPACE: Final = re.compile(r"^[ -]*[\u00a0\u2007\u202f]|^[^:#'\"]*:[\u00a0\u2007\u202f]")
_NO_BREAK: Final = "it has a no-break space, as text copied from a web page does; type an ordinary space"
_NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,18})")
_QUOTED: Final = ("'", '"', "|", ">")
_TAGS: Final = ("map", "seq", "str", "int", "float", "bool", "null", "timestamp", "merge", "value")
"""Kinds that the library finds by itself, or that somebody may say; they make no difference."""
_NOTHING: Final = ("", "~", "null", "Null", "NULL")
_LOADER: Final = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """Quotes text with a no-break space, which ``read`` would otherwise take for a mistake."""


def _represent_text(dumper: Any, text: str) -> Any:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style='"' if _ODD_SPACE.search(text) else None)


_Dumper.add_representer(str, _represent_text)


def written(document: Any) -> str:
    """The document as YAML."""
    text = yaml.dump(document, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=120, default_flow_style=False)
    return str(text)


def read(name: str) -> dict[str, Any]:
    """What a file says; ``-``: what comes in. Raises Failed that names the line and the way out."""
    try:
        data = sys.stdin.buffer.read(BYTES_MAX + 1) if name == "-" else _content(Path(name))
        if len(data) > BYTES_MAX:
            raise ValueError(f"it is larger than {BYTES_MAX // 1024 // 1024} MiB")
        return understood(read_text(data))
    except OSError as problem:
        raise Failed(2, f"{name} cannot be read: {problem.strerror or problem}.", "no-file") from problem
    except ValueError as problem:
        raise Failed(13, f"{name} cannot be used: {problem}.", "bad-document") from problem


def _content(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(BYTES_MAX + 1)


def write(name: str, text: str) -> None:
    """Write a file at once, so that there is never half of one. Raises Failed."""
    path = Path(name)
    new = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        try:
            new.write_text(text, encoding="utf-8")
            new.replace(path)
        finally:
            new.unlink(missing_ok=True)
    except OSError as problem:
        raise Failed(5, f"{name} cannot be written: {problem.strerror or problem}.", "no-file") from problem


def understood(text: str) -> dict[str, Any]:
    """The mapping that stands in a text. Raises ValueError."""
    if fenced := _FENCED.fullmatch(text):  # Pasted from Markdown; the numbers of the lines are kept.
        text = "\n" * text.count("\n", 0, fenced.start("yaml")) + fenced["yaml"]
    try:
        node = yaml.compose(text, Loader=_LOADER)
    except yaml.MarkedYAMLError as problem:
        raise ValueError(_explained(problem, text.splitlines())) from None
    except (yaml.YAMLError, RecursionError) as problem:
        raise ValueError(" ".join(str(problem).split())[:200] or "it is nested too deep") from None
    if not isinstance(node, yaml.MappingNode):
        raise ValueError(
            _odd_space(text.splitlines(), 0) or "it has no sections; 'cluster /export' shows how such a file looks"
        )
    reader = _Reader(max(VALUES_MAX, len(text)))
    try:
        found = reader.value(node)
    except RecursionError:
        raise ValueError("it refers to itself, or is nested too deep") from None
    assert isinstance(found, dict)
    return found


def _explained(problem: yaml.MarkedYAMLError, lines: list[str]) -> str:
    """The line and the likely cause of a syntax error."""
    mark = problem.problem_mark or problem.context_mark
    line = mark.line if mark is not None else 0
    first = max(0, line - 1)
    around = lines[first : line + 1]
    why = problem.problem or problem.context or ""
    if any("\t" in each[: len(each) - len(each.lstrip())] for each in around):
        why = "a tab stands where YAML wants blanks; put blanks in its place"
    elif odd := _odd_space(around, first):
        return odd
    elif any(re.search(r"[:-] +\*\s*(#.*)?$", each) for each in around):
        why = "YAML gives a bare * another meaning; write '*' with the quotes"
    elif any(each.lstrip().startswith("```") for each in around):
        why = "this is the fence of a Markdown code block; keep only the lines inside the block"
    elif "another document" in why:
        why = "a second YAML document starts here; remove the '---' and merge the sections, or apply two files"
    return f"line {line + 1}: {why}"


def _odd_space(lines: list[str], first: int) -> str:
    """Where one of these lines, the first of which has that index, has a no-break space that YAML does not accept."""
    found = next((number for number, line in enumerate(lines, start=first + 1) if _ODD_SPACE.search(line)), None)
    return f"line {found}: {_NO_BREAK}" if found else ""


class _Reader:
    """Makes values of what the library has found."""

    def __init__(self, values_max: int) -> None:
        self._values_max = self._left = values_max
        self._characters = 0

    def value(self, node: yaml.Node) -> Any:
        """A mapping, a list, a text, a number or None."""
        self._left -= 1
        if self._left < 0:
            raise ValueError(f"it has more than {self._values_max} values")
        line = node.start_mark.line + 1
        if str(node.tag).removeprefix("tag:yaml.org,2002:") not in _TAGS:
            raise ValueError(f"line {line}: YAML reads a value that starts with '!' as a tag; put the value in quotes")
        if isinstance(node, yaml.MappingNode):
            return self._mapping(node)
        if isinstance(node, yaml.SequenceNode):
            items = [self.value(each) for each in node.value]
            if any(isinstance(each, (dict, list)) for each in items):
                raise ValueError(f"line {line}: a list holds single values here")
            return ["" if each is None else str(each) for each in items]
        assert isinstance(node, yaml.ScalarNode)
        text = str(node.value)
        self._characters += len(text)
        if self._characters > BYTES_MAX:
            raise ValueError(f"its values are larger than {BYTES_MAX // 1024 // 1024} MiB")
        if node.style in _QUOTED:
            return text
        # Such a value is really a key and its value. The export writes values that look so in quotes.
        if odd := _odd_space([text], line - 1):
            raise ValueError(odd)
        return None if text in _NOTHING else int(text) if _NUMBER.fullmatch(text) else text

    def _mapping(self, node: yaml.MappingNode) -> dict[str, Any]:
        found: dict[str, Any] = {}
        folded: set[str] = set()
        for key, value in node.value:
            line = key.start_mark.line + 1
            if not isinstance(key, yaml.ScalarNode):
                raise ValueError(f"line {line}: a name is expected before the colon")
            if key.value == "<<" and key.style not in _QUOTED:
                raise ValueError(f"line {line}: '<<' is not understood here; write the lines out")
            if key.value.casefold() in folded:
                raise ValueError(f"line {line}: {key.value!r} stands there a second time")
            if key.style not in _QUOTED and (odd := _odd_space([key.value], line - 1)):
                raise ValueError(odd)
            folded.add(key.value.casefold())
            found[key.value] = self.value(value)
        return found
