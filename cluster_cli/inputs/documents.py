"""Reading and writing the configuration as a YAML file.

YAML reads ``no`` as false, ``1.10`` as 1.1 and ``12:30`` as 750, which is never what the author means. So only unquoted
integers are numbers here. Everything else is kept as text, and the property that receives it decides what it means.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import yaml

from clussvc.api.support.sizes import REQUEST, check_document, require_size, too_large
from clussvc.compat.win32 import Win32
from clussvc.linux.files import replace_file
from clussvc.model.errors import ClusterError
from clussvc.model.user_input import units
from clussvc.model.user_input.config_files import SOURCE
from clussvc.model.user_input.programs import FILE_LISTS, VARIABLE_LISTS
from clussvc.model.user_input.text import read_text
from cluster_cli.inputs import yaml_size
from cluster_cli.inputs.local_files import read_source
from cluster_cli.session import CommandFailed

BYTES_MAX: Final = 256 << 20
"""Size limit of a file. With its indentation, YAML can be much longer than the request that it becomes."""
_FENCED: Final = re.compile(r"\s*```[^\n]*\n(?P<yaml>.*\n)```\s*", re.DOTALL)
_ODD_SPACE: Final = re.compile(r"^[ -]*[\u00a0\u2007\u202f]|^[^:#'\"]*:[\u00a0\u2007\u202f]")
_NO_BREAK: Final = "it has a no-break space, as text copied from a web page does; type an ordinary space"
_NOT_A_LIST: Final = (
    "list items must be single values. Objects are not listed with '-', but under their names, as in "
    "'Resources: {APP: {Type: Generic Application}}'. An item that contains ': ' needs quotes"
)
_NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]{0,18})")
_QUOTED: Final = ("'", '"', "|", ">")
_TAGS: Final = ("map", "seq", "str", "int", "float", "bool", "null", "timestamp", "merge", "value")
"""Standard tags, whether implicit or explicit. They are accepted and ignored."""
_IGNORED_PREFIX: Final = "x-"
"""Begins the names of sections that only hold anchors, as in a Compose file."""
_NULL_TEXTS: Final = ("", "~", "null", "Null", "NULL")
_ARGUMENTS: Final = re.compile(r"(?i)\w*Command(Line)?|\w+nessCheck")
_OBJECT_LISTS: Final = ("groups", "resources", "nodes", "networks", "fence devices", "resource types")
"""The mappings whose keys are names that the user has chosen."""
_TIMEOUT: Final = "PendingTimeout"
_LOADER: Final = getattr(yaml, "CSafeLoader", yaml.SafeLoader)


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """Writes several lines as a block, and quotes a no-break space, which ``read`` would take for a mistake."""


def _represent_text(dumper: Any, text: str) -> Any:
    is_block = "\n" in text
    # Only double quotes keep every kind of line break as it is.
    needs_quotes = _ODD_SPACE.search(text) or (is_block and not text.replace("\n", "").isprintable())
    return dumper.represent_scalar(
        "tag:yaml.org,2002:str", text, style='"' if needs_quotes else "|" if is_block else None
    )


_Dumper.add_representer(str, _represent_text)


def to_yaml(document: Any) -> str:
    """Return the document as YAML."""
    text = yaml.dump(
        _with_timeout_units(document),
        Dumper=_Dumper,
        sort_keys=False,
        allow_unicode=True,
        width=120,
        default_flow_style=False,
    )
    return str(text)


def _with_timeout_units(entries: Any) -> Any:
    """Add the unit to each PendingTimeout that ``read`` would refuse without it."""
    if not isinstance(entries, dict):
        return entries
    return {
        name: f"{value}ms"
        if name == _TIMEOUT and isinstance(value, int) and 0 < value < 1_000
        else _with_timeout_units(value)
        for name, value in entries.items()
    }


def read(name: str) -> dict[str, Any]:
    """Read a document from a file, or from standard input for ``-``. Raises CommandFailed with the line and a
    remedy.
    """
    try:
        data = sys.stdin.buffer.read(BYTES_MAX + 1) if name == "-" else _content(Path(name))
        if len(data) > BYTES_MAX:
            raise ValueError(f"it is larger than {BYTES_MAX >> 20} MiB; split it into several files")
        document = parse_yaml(read_text(data))
        _read_sources(document, Path(name).parent)
        require_size(yaml_size.SUBJECT, document)
        check_document(document)
        return document
    except ClusterError as problem:
        raise CommandFailed(
            Win32.INVALID_DATA, f"{name} cannot be used: {problem.message}", "bad-document"
        ) from problem
    except OSError as problem:
        raise CommandFailed(
            Win32.FILE_NOT_FOUND, f"{name} cannot be read: {problem.strerror or problem}.", "no-file"
        ) from problem
    except ValueError as problem:
        raise CommandFailed(Win32.INVALID_DATA, f"{name} cannot be used: {problem}.", "bad-document") from problem


def _read_sources(document: dict[str, Any], directory: Path) -> None:
    """Replace the source of each configuration file with the content of that local file.

    Raises ValueError or ClusterError(``too-large``).
    """
    characters = 0
    for name, file in _files(document):
        keys = {key.casefold(): key for key in file}
        if SOURCE in keys and "content" in keys:
            raise ValueError(f"a file in {name} has both content and a {SOURCE}; remove one of them")
        if SOURCE in keys:
            file["content"] = read_source(directory / os.path.expanduser(str(file.pop(keys[SOURCE]))))
            characters += len(file["content"])
        if characters > REQUEST.characters:
            raise too_large(yaml_size.SUBJECT, "characters", REQUEST.characters)


def _files(entries: dict[str, Any], parent: str = "") -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the entry of each configuration file, with the name of its property."""
    for name, value in entries.items():
        if parent == "parameters" and name.casefold() in FILE_LISTS:
            files = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
            yield from ((name, file) for file in files if isinstance(file, dict))
        elif isinstance(value, dict):
            yield from _files(value, name.casefold())


def _content(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(BYTES_MAX + 1)


def is_backup(name: str) -> bool:
    """Return whether the file exists and starts like a plain or an encrypted backup."""
    try:
        if not Path(name).is_file():
            return False
        with Path(name).open("rb") as file:
            return file.read(32).startswith((b"PK\x03\x04", b"age-encryption.org/"))
    except OSError:
        return False


def write(name: str, text: str) -> None:
    """Write a file atomically. Raises CommandFailed."""
    path = Path(name)
    try:
        replace_file(path, text.encode(), temporary=path.with_name(f".{path.name}.{os.getpid()}"))
    except OSError as problem:
        raise CommandFailed(
            Win32.ACCESS_DENIED, f"{name} cannot be written: {problem.strerror or problem}.", "no-file"
        ) from problem


def parse_yaml(text: str) -> dict[str, Any]:
    """Parse a YAML document to a mapping. Raises ValueError."""
    # The text is a Markdown code block. Blank out its fence to keep the line numbers.
    if fenced := _FENCED.fullmatch(text):
        text = "\n" * text.count("\n", 0, fenced.start("yaml")) + fenced["yaml"]
    # Generators end a file with a separator, which starts an empty document.
    head, separator, tail = text.rpartition("\n---")
    if separator and all(line.lstrip()[:1] in ("", "#") for line in tail.splitlines()):
        text = head + "\n"
    try:
        yaml_size.check_events(yaml.parse(text, Loader=_LOADER))
        node = yaml.compose(text, Loader=_LOADER)
    except ClusterError as problem:
        raise ValueError(problem.message.removesuffix(".")) from None
    except yaml.MarkedYAMLError as problem:
        raise ValueError(_describe_error(problem, text.splitlines())) from None
    except (yaml.YAMLError, RecursionError) as problem:
        raise ValueError(" ".join(str(problem).split())[:200] or "it is nested too deeply") from None
    if not isinstance(node, yaml.MappingNode):
        raise ValueError(
            _odd_space(text.splitlines(), 0) or "it has no sections; 'cluster config export' shows the format"
        )
    try:
        found = _Reader().value(node)
    except RecursionError:
        raise ValueError("it refers to itself, or is nested too deeply") from None
    assert isinstance(found, dict)
    return {name: section for name, section in found.items() if not name.casefold().startswith(_IGNORED_PREFIX)}


def _describe_error(problem: yaml.MarkedYAMLError, lines: list[str]) -> str:
    """Return the line and the likely cause of a syntax error."""
    mark = problem.problem_mark or problem.context_mark
    line = mark.line if mark is not None else 0
    first = max(0, line - 1)
    around = lines[first : line + 1]
    reason = problem.problem or problem.context or ""
    if any("\t" in each[: len(each) - len(each.lstrip())] for each in around):
        reason = "it is indented with a tab; YAML requires spaces"
    elif odd := _odd_space(around, first):
        return odd
    elif any(re.search(r"[:-] +\*\s*(#.*)?$", each) for each in around):
        reason = "YAML gives a bare * another meaning; write '*' with the quotes"
    elif any(each.lstrip().startswith("```") for each in around):
        reason = "this is the fence of a Markdown code block; keep only the lines inside the block"
    elif "another document" in reason:
        reason = "a second YAML document starts here; remove the '---' and merge the sections, or apply two files"
    return f"line {line + 1}: {reason}"


def _odd_space(lines: list[str], first: int) -> str:
    """Return an error for the first line with a misplaced no-break space. ``first`` is the index of ``lines[0]``."""
    found = next((number for number, line in enumerate(lines, start=first + 1) if _ODD_SPACE.search(line)), None)
    return f"line {found}: {_NO_BREAK}" if found else ""


class _Reader:
    """Converts YAML nodes to plain values."""

    def value(self, node: yaml.Node, *, literal: bool = False, of_objects: bool = False) -> Any:
        """Return a mapping, a list, a string, an integer or None.

        ``literal`` is for what a program receives: every value is the text as typed, and the case of names counts.
        """
        line = node.start_mark.line + 1
        if str(node.tag).removeprefix("tag:yaml.org,2002:") not in _TAGS:
            raise ValueError(f"line {line}: YAML reads a value that starts with '!' as a tag; put the value in quotes")
        if isinstance(node, yaml.MappingNode):
            return self._mapping(node, literal=literal, of_objects=of_objects)
        if isinstance(node, yaml.SequenceNode) and literal:
            return [self.value(item, literal=True) for item in node.value]
        if isinstance(node, yaml.SequenceNode):
            items = [self.value(each) for each in node.value]
            if any(isinstance(item, dict) for item in items):
                raise ValueError(f"line {line}: {_NOT_A_LIST}")
            if any(isinstance(item, list) for item in items):
                raise ValueError(f"line {line}: list items must be single values")
            return ["" if each is None else str(each) for each in items]
        assert isinstance(node, yaml.ScalarNode)
        text = str(node.value)
        if node.style in _QUOTED:
            return text
        # A no-break space after the colon makes YAML read a key and its value as one value. The export quotes real
        # values that look like this.
        if odd := _odd_space([text], line - 1):
            raise ValueError(odd)
        if literal and text:
            return text
        return None if text in _NULL_TEXTS else int(text) if _NUMBER.fullmatch(text) else text

    def _entry(self, name: str, node: yaml.Node, *, literal: bool) -> Any:
        """Return the value of an entry in a mapping."""
        if not literal and isinstance(node, yaml.ScalarNode) and name.casefold() == _TIMEOUT.casefold():
            try:
                units.COMMON[name.casefold()].require_unit(node.value)
            except ValueError as error:
                raise ValueError(f"line {node.start_mark.line + 1}: {name}: {error}") from None
        if literal or isinstance(node, yaml.ScalarNode):
            return self.value(node, literal=literal)
        is_flat = isinstance(node, yaml.SequenceNode) and all(isinstance(item, yaml.ScalarNode) for item in node.value)
        if is_flat and (_ARGUMENTS.fullmatch(name) or name.casefold() in VARIABLE_LISTS):
            return [item or "" for item in self.value(node, literal=True)]
        is_named = name.casefold() in (*FILE_LISTS, *VARIABLE_LISTS)
        is_ignored = name.casefold().startswith(_IGNORED_PREFIX)
        return self.value(node, literal=is_named or is_ignored, of_objects=name.casefold() in _OBJECT_LISTS)

    def _mapping(self, node: yaml.MappingNode, *, literal: bool, of_objects: bool) -> dict[str, Any]:
        fold = str if literal else str.casefold
        found: dict[str, Any] = {}
        folded: set[str] = set()
        merged: list[dict[str, Any]] = []
        for key, value in node.value:
            line = key.start_mark.line + 1
            if not isinstance(key, yaml.ScalarNode):
                raise ValueError(f"line {line}: a name is expected before the colon")
            if key.value == "<<" and key.style not in _QUOTED:
                merged += self._merged(value, line, literal=literal)
                continue
            if fold(key.value) in folded:
                raise ValueError(f"line {line}: {key.value!r} appears twice")
            if key.style not in _QUOTED and (odd := _odd_space([key.value], line - 1)):
                raise ValueError(odd)
            folded.add(fold(key.value))
            found[key.value] = self.value(value) if of_objects else self._entry(key.value, value, literal=literal)
        # The mapping's own entries win, and then those of the earlier source.
        for name, value in (entry for source in merged for entry in source.items()):
            if fold(name) not in folded:
                folded.add(fold(name))
                found[name] = value
        return found

    def _merged(self, node: yaml.Node, line: int, *, literal: bool) -> list[dict[str, Any]]:
        """Return the mappings that a merge key names."""
        sources = node.value if isinstance(node, yaml.SequenceNode) else [node]
        if not all(isinstance(source, yaml.MappingNode) for source in sources):
            raise ValueError(f"line {line}: '<<' needs a mapping or a list of them, as in '<<: *defaults'")
        return [self.value(source, literal=literal) for source in sources]
