"""Configuration files of a resource: their stored form, and their form in a document.

Each file is one item of a list property: a header line with the path and the options, and then the content as it is.
The content is not encoded, so that the secrets inside it are recognised like those in any other property.

```
/etc/shop/shop.conf owner=shop mode=0640
port = 8000
```
"""

from __future__ import annotations

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.user_input.units import FLAGS

FILES: Final = "ConfigFiles"
SECRET_FILES: Final = "SecretConfigFiles"  # noqa: S105
SOURCE: Final = "source"
"""The key that names a local file. The client replaces it with the content."""

CREATE_ONLY: Final = "create-only"
CREATE_ONLY_LEVEL: Final = 5

_OPTIONS: Final = ("owner", "group", "mode", CREATE_ONLY)
_EXAMPLE: Final = "as in '/etc/app.conf: {content: TEXT, mode: \"0640\"}'"


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigFile:
    """One file. Empty options have their defaults."""

    path: str
    content: str
    owner: str = ""
    group: str = ""
    mode: str = ""
    """Four octal digits."""
    create_only: bool = False
    """The file is written only if it is missing."""

    @property
    def options(self) -> dict[str, str]:
        """The options that are set."""
        values = (self.owner, self.group, self.mode, "yes" if self.create_only else "")
        return {name: value for name, value in zip(_OPTIONS, values, strict=True) if value}

    @property
    def item(self) -> str:
        """The stored form."""
        header = shlex.join([self.path, *(f"{name}={value}" for name, value in self.options.items())])
        return f"{header}\n{self.content}"


def parse_item(item: str) -> ConfigFile:
    """Parse the stored form. Raises ValueError, which does not quote the content."""
    header, line_break, content = item.partition("\n")
    try:
        path, *words = shlex.split(header)
    except ValueError:
        path, words = "", []
    options = dict(word.partition("=")[::2] for word in words)
    if not line_break or not path or not options.keys() <= set(_OPTIONS):
        raise ValueError(f"add a file with 'cluster resource add-file', or in YAML {_EXAMPLE}")
    return file_of(path, {**options, "content": content})


def file_of(path: str, entry: object) -> ConfigFile:
    """Return the file that a document describes by its content alone, or by a mapping. Raises ValueError."""
    if not path.isprintable() or path.rpartition("/")[2] in ("", ".") or ".." in path.split("/"):
        raise ValueError(f"{path[:200]!r} is not the path of a file; give one such as /etc/app.conf, without '..'")
    fields = entry if isinstance(entry, Mapping) else {"content": entry}
    given = {str(key).casefold(): value for key, value in fields.items() if value is not None}
    if SOURCE in given:
        raise ValueError(f"{path} has a {SOURCE}, which only the command 'cluster' can read; give its content instead")
    if "secret" in given:
        raise ValueError(f"{path} has the key 'secret'; list a secret file under {SECRET_FILES} instead")
    if unknown := given.keys() - {"content", *_OPTIONS}:
        known = f"content, source, owner, group, mode or {CREATE_ONLY}"
        raise ValueError(f"{path} has the unknown key {min(unknown)[:40]!r}; use {known}")
    content = given.get("content")
    if not isinstance(content, str | int):
        raise ValueError(f"{path} needs a text as its content, or a local file as its {SOURCE}")
    if "\0" in str(content):
        raise ValueError(f"{path} is not a text file; encode binary data first, as base64")
    owner, group = (str(given.get(name, "")) for name in ("owner", "group"))
    if ":" in owner and not group:
        owner, _, group = owner.partition(":")
    if not all(re.fullmatch(r"[^\s:]*", name) and name.isprintable() for name in (owner, group)):
        raise ValueError(f"the owner and the group of {path} must each be one name or number")
    mode = _mode(path, given.get("mode"))
    create_only = _is_create_only(path, given.get(CREATE_ONLY))
    return ConfigFile(path=path, content=str(content), owner=owner, group=group, mode=mode, create_only=create_only)


def _is_create_only(path: str, value: object) -> bool:
    flag = {**FLAGS, "1": 1, "0": 0, "": 0}.get("" if value is None else str(value).casefold())
    if flag is None:
        raise ValueError(f"{CREATE_ONLY} of {path} is {str(value)[:20]!r}; give yes or no")
    return bool(flag)


def _mode(path: str, value: object) -> str:
    """Read a mode as octal, like chmod."""
    if value in (None, ""):
        return ""
    digits = re.fullmatch(r"(0o?)?([0-7]{3})", str(value))
    # Other YAML readers turn 0640 into 416. Such a number gives a class of users a right that the one before lacks.
    if digits and (digits[1] or _is_usual_mode(digits[2])):
        return f"0{digits[2]}"
    raise ValueError(f'the mode {str(value)[:20]} of {path} is not clear; give four octal digits in quotes, as "0640"')


def _is_usual_mode(digits: str) -> bool:
    owner, group, others = map(int, digits)
    return owner >= 4 and not group & ~owner and not others & ~group and int(digits) != 0o777


def items_from_document(value: object) -> list[str]:
    """Return the stored form of a mapping by path, or of a list of mappings with a path. Raises ValueError."""
    if isinstance(value, Mapping):
        return [file_of(str(path), entry).item for path, entry in value.items()]
    assert isinstance(value, list | tuple)
    return [_listed_file(entry).item for entry in value]


def _listed_file(entry: object) -> ConfigFile:
    if not isinstance(entry, Mapping):
        return parse_item(str(entry))
    fields = {str(key).casefold(): value for key, value in entry.items()}
    if "path" not in fields:
        raise ValueError(f"each file needs a path, {_EXAMPLE}")
    return file_of(str(fields.pop("path")), fields)


def as_document(items: tuple[str, ...]) -> dict[str, dict[str, str]]:
    """Return stored files as a document has them. Raises ValueError."""
    return {file.path: {**file.options, "content": file.content} for file in map(parse_item, items)}


def files_in(values: Mapping[str, object]) -> Iterator[tuple[str, ConfigFile]]:
    """Yield the files among a resource's properties, each after the name of its property. Raises ValueError."""
    for name in (FILES, SECRET_FILES):
        items = values.get(name)
        for item in items if isinstance(items, tuple) else ():
            yield name, parse_item(item)


def without_content(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return a resource's properties with empty files, for a check that needs only their paths and options."""
    emptied = dict(values)
    for name in (FILES, SECRET_FILES):
        if isinstance(items := values.get(name), tuple):
            emptied[name] = tuple("".join(item.partition("\n")[:2]) for item in items)
    return emptied


def changed_lines(items: tuple[str, ...], others: tuple[str, ...]) -> tuple[str, ...]:
    """Return the files that differ from ``others``. A file that both have is reduced to its lines that differ."""
    contents = dict(other.partition("\n")[::2] for other in others)
    excerpts = []
    for item in items:
        header, _, content = item.partition("\n")
        if header not in contents:
            excerpts.append(item)
        elif content != contents[header]:
            lines = _numbered_differences(content.split("\n"), contents[header].split("\n"))
            excerpts.append("\n".join([header, *lines]))
    return tuple(excerpts)


def _numbered_differences(lines: list[str], others: list[str]) -> Iterator[str]:
    """Yield the lines that ``others`` lacks, in linear time. If lines have only moved, yield the first that has."""
    unmatched = Counter(others)
    numbers = []
    for number, line in enumerate(lines):
        unmatched[line] -= 1
        if unmatched[line] < 0:
            numbers.append(number)
    if not numbers and len(lines) == len(others):
        numbers = [next(number for number, line in enumerate(lines) if line != others[number])]
    return (f"line {number + 1}: {lines[number]}" for number in numbers)
