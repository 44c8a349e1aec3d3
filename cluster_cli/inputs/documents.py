"""Reading and writing the configuration as a YAML file.

YAML reads ``no`` as false, ``1.10`` as 1.1 and ``12:30`` as 750, which is never what the author means. So only unquoted
integers are numbers here. Everything else is kept as text, and the property that receives it decides what it means.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

from clussvc.api.support.sizes import check_document, require_size
from clussvc.model.errors import ClusterError
from clussvc.model.properties.common import QUANTITIES
from clussvc.model.user_input.programs import FILE_LISTS, VARIABLE_LISTS
from clussvc.model.user_input.text import STANDARD_INPUT, NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from clussvc.system.files import replace_file
from cluster_cli.inputs import yaml_size
from cluster_cli.inputs.local_files import read_source
from cluster_cli.inputs.locations import Locations
from cluster_cli.inputs.sources import ReadFile, resolve_sources
from cluster_cli.inputs.variables import Variables
from cluster_cli.inputs.yaml_errors import ODD_SPACE, describe_error, odd_space

BYTES_MAX: Final = 256 << 20
"""Size limit of a file. With its indentation, YAML can be much longer than the request that it becomes."""
_FENCED: Final = re.compile(r"\s*```[^\n]*\n(?P<yaml>.*\n)```\s*", re.DOTALL)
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


class _Decoder(yaml.reader.Reader):
    """PyYAML's decoding. A NUL is the sign of another encoding; the parser reports other control characters."""

    NON_PRINTABLE = re.compile("\0")  # type: ignore[misc]


class _Dumper(getattr(yaml, "CSafeDumper", yaml.SafeDumper)):  # type: ignore[misc]
    """Writes several lines as a block, and quotes a no-break space, which ``read`` would take for a mistake."""


def _represent_text(dumper: Any, text: str) -> Any:
    is_block = "\n" in text
    # Only double quotes keep every kind of line break as it is.
    needs_quotes = ODD_SPACE.search(text) or (is_block and not text.replace("\n", "").isprintable())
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


@dataclass(frozen=True, slots=True, kw_only=True)
class Document:
    """A YAML file that has been read."""

    content: dict[str, Any]
    """What the service takes: variables are replaced, and sources are read."""
    notes: list[str]
    locations: Locations


def decode_yaml(data: bytes, name: str) -> str:
    """Return the text of a YAML file as PyYAML decodes it: UTF-8, or UTF-16 with a byte order mark.

    Raises CommandFailed.
    """
    try:
        text: str = _Decoder(data).prefix(len(data) + 1)
    except yaml.reader.ReaderError as problem:
        line = data.count(b"\n", 0, problem.position) + 1
        raise CommandFailed(Win32.INVALID_DATA, f"{NotUtf8(name, line)}.", "bad-document") from None
    return text.removeprefix("\ufeff").removesuffix("\0")  # The reader marks the end with a NUL.


def from_bytes(
    data: bytes,
    variables: Mapping[str, str] | None = None,
    files: Mapping[str, bytes] | None = None,
    *,
    name: str = "The file",
) -> Document:
    """Read a document without using the disk or the environment. Raises CommandFailed with the line and a remedy.

    If ``variables`` is None, ``${NAME}`` is plain text. ``files`` has the content of each ``source`` by its name.
    """
    contents = {os.path.normpath(file): content for file, content in (files or {}).items()}

    def read_file(file: str) -> str:
        if os.path.normpath(file) not in contents:
            raise ValueError(f"{file} was not sent; send it with the document, under that name")
        return read_text(contents[os.path.normpath(file)], file, keep_mark=True)

    return _load(name, decode_yaml(data, name), variables, read_file)


def from_file(name: str, variables: Mapping[str, str] | None = None) -> Document:
    """Read a document from a file, or from standard input for ``-``. Raises CommandFailed like ``from_bytes``."""
    try:
        data = sys.stdin.buffer.read(BYTES_MAX + 1) if name == "-" else _content(Path(name))
        if len(data) > BYTES_MAX:
            raise ValueError(f"it is larger than {BYTES_MAX >> 20} MiB; split it into several files")
    except OSError as problem:
        raise CommandFailed(
            Win32.FILE_NOT_FOUND, f"{name} cannot be read: {problem.strerror or problem}.", "no-file"
        ) from problem
    except ValueError as problem:
        raise _unusable(name, f"{problem}.") from problem
    text = decode_yaml(data, STANDARD_INPUT if name == "-" else name)
    return _load(name, text, variables, lambda file: read_source(Path(name).parent / os.path.expanduser(file)))


def _load(name: str, text: str, values: Mapping[str, str] | None, read_file: ReadFile) -> Document:
    variables = Variables(values)
    try:
        content, locations = _parse(text, variables)
        notes = resolve_sources(content, read_file, locations)
        require_size(yaml_size.SUBJECT, content)
        check_document(content)
    except ClusterError as problem:
        raise _unusable(name, problem.message) from problem
    except ValueError as problem:
        raise _unusable(name, f"{problem}.") from problem
    return Document(content=content, notes=[*variables.notes(), *notes], locations=locations)


def _unusable(name: str, problem: str) -> CommandFailed:
    return CommandFailed(Win32.INVALID_DATA, f"{name} cannot be used: {problem}", "bad-document")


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
    return _parse(text, Variables(None))[0]


def _parse(text: str, variables: Variables) -> tuple[dict[str, Any], Locations]:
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
    except yaml.YAMLError as problem:
        raise ValueError(describe_error(problem, text)) from None
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    if not isinstance(node, yaml.MappingNode):
        raise ValueError(
            odd_space(text.splitlines(), 0) or "it has no sections; 'cluster config export' shows the format"
        )
    reader = _Reader(variables)
    try:
        found = reader.value(node)
    except RecursionError:
        raise ValueError("it refers to itself, or is nested too deeply") from None
    assert isinstance(found, dict)
    content = {name: section for name, section in found.items() if not name.casefold().startswith(_IGNORED_PREFIX)}
    return content, Locations(node, reader.expanded_keys)


class _Reader:
    """Converts YAML nodes to plain values."""

    def __init__(self, variables: Variables) -> None:
        self._variables = variables
        self.expanded_keys: dict[str, str] = {}

    def _text(self, node: yaml.ScalarNode) -> str:
        return self._variables.expand(node.value, node.start_mark.line + 1, is_block=node.style == "|")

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
        text = self._text(node)
        if node.style in _QUOTED or text != node.value:
            return text
        # A no-break space after the colon makes YAML read a key and its value as one value. The export quotes real
        # values that look like this.
        if odd := odd_space([text], line - 1):
            raise ValueError(odd)
        if literal and text:
            return text
        return None if text in _NULL_TEXTS else int(text) if _NUMBER.fullmatch(text) else text

    def _entry(self, name: str, node: yaml.Node, *, literal: bool) -> Any:
        """Return the value of an entry in a mapping."""
        if not literal and isinstance(node, yaml.ScalarNode) and name.casefold() == _TIMEOUT.casefold():
            text = self._text(node)
            try:
                QUANTITIES[name.casefold()].require_unit(text)
            except ValueError as error:
                raise ValueError(f"line {node.start_mark.line + 1}: {name}: {error}") from None
        if literal or isinstance(node, yaml.ScalarNode):
            return self.value(node, literal=literal)
        is_flat = isinstance(node, yaml.SequenceNode) and all(isinstance(item, yaml.ScalarNode) for item in node.value)
        if is_flat and (_ARGUMENTS.fullmatch(name) or name.casefold() in VARIABLE_LISTS):
            return [item or "" for item in self.value(node, literal=True)]
        is_named = name.casefold() in (*FILE_LISTS, *VARIABLE_LISTS, "checkheaders")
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
                raise ValueError(f"line {line}: a name is expected before the colon; quote a value that starts with {{")
            if key.value == "<<" and key.style not in _QUOTED:
                merged += self._merged(value, line, literal=literal)
                continue
            name = self._text(key)
            if name != key.value:
                self.expanded_keys[key.value] = name
            if fold(name) in folded:
                raise ValueError(f"line {line}: {key.value!r} appears twice; remove or rename one of them")
            if key.style not in _QUOTED and (odd := odd_space([key.value], line - 1)):
                raise ValueError(odd)
            folded.add(fold(name))
            found[name] = self.value(value) if of_objects else self._entry(name, value, literal=literal)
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
