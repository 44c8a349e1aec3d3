"""Replaces each ``source`` in a document with what that file holds: content, variables or a single value."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, TypeGuard

from clussvc.api.support.sizes import REQUEST, too_large
from clussvc.model.user_input.config_files import SOURCE
from clussvc.model.user_input.programs import FILE_LISTS, VARIABLE_LISTS
from clussvc.plugin.commands.environment_files import environment_items
from cluster_cli.inputs import yaml_size
from cluster_cli.inputs.locations import Locations

ReadFile = Callable[[str], str]
"""Returns the text of a file by its name in the document. Raises ValueError."""
Keys = tuple[str, ...]


class _Misread(ValueError):
    """A source cannot be used. ``key`` is its entry within the property."""

    def __init__(self, problem: str, key: str) -> None:
        super().__init__(problem)
        self.key = key


def resolve_sources(document: dict[str, Any], read_file: ReadFile, locations: Locations) -> list[str]:
    """Change the document in place, and return notes. Raises ValueError or ClusterError(``too-large``)."""
    sources = _Sources(read_file)
    notes: list[str] = []
    for keys, parameters in _parameters(document, ()):
        for name, value in parameters.items():
            try:
                parameters[name] = sources.resolved(name, value)
            except _Misread as error:
                line = locations.line_of([*keys, name, error.key]) or locations.line_of([*keys, name])
                raise ValueError(f"line {line}: {name}: {error}") from None
            if name.casefold() in VARIABLE_LISTS and _is_source(value) and not notes:
                notes.append(
                    f"Line {locations.line_of([*keys, name])}: {name} sets a variable named {SOURCE}. "
                    f"To read an environment file, write a list: '{name}: [{SOURCE}: FILE]'."
                )
    return notes


def _parameters(entries: dict[str, Any], keys: Keys) -> Iterator[tuple[Keys, dict[str, Any]]]:
    """Yield the private properties of each object, with the keys that lead to them."""
    is_object = len(keys) % 2 == 0 or keys[0].casefold() == "cluster"
    for name, value in entries.items():
        if not isinstance(value, dict):
            continue
        if is_object and name.casefold() == "parameters":
            yield (*keys, name), value
        else:
            yield from _parameters(value, (*keys, name))


def _is_source(value: object) -> TypeGuard[dict[str, Any]]:
    """Return whether the value is ``{source: FILE}``. ``SOURCE`` is the name of a variable."""
    return isinstance(value, dict) and list(value) in ([SOURCE], [SOURCE.title()])


class _Sources:
    """Reads the files of one document, up to the size of a request."""

    def __init__(self, read_file: ReadFile) -> None:
        self._read_file = read_file
        self._characters = 0

    def resolved(self, name: str, value: Any) -> Any:
        """Return the value of a private property without sources."""
        if name.casefold() in FILE_LISTS:
            if isinstance(value, dict):
                return {path: self._file(file, path) for path, file in value.items()}
            return [self._file(file, "") for file in value] if isinstance(value, list) else value
        if name.casefold() in VARIABLE_LISTS:
            if isinstance(value, dict):
                return {key: self._value(item, key) for key, item in value.items()}
            return self._variables(value) if isinstance(value, list) else value
        return self._value(value, "")

    def _file(self, file: Any, path: str) -> Any:
        keys = {key.casefold(): key for key in file} if isinstance(file, dict) else {}
        if SOURCE in keys and "content" in keys:
            raise _Misread(f"a file has both content and a {SOURCE}; remove one of them", path)
        if SOURCE in keys:
            file["content"] = self._read(file.pop(keys[SOURCE]), path)
        return file

    def _value(self, value: Any, key: str) -> Any:
        if not _is_source(value):
            return value
        (file,) = value.values()
        text = self._read(file, key).removeprefix("\ufeff").removesuffix("\n").removesuffix("\r")
        if not text:
            raise _Misread(f"{file} is empty; put the value into it", key)
        return text

    def _variables(self, items: list[Any]) -> list[Any]:
        """Return a list of variables in which a later item replaces an earlier one."""
        if not any(isinstance(item, dict) for item in items):
            return items
        variables = {}
        for item in items:
            for variable in self._items(item):
                variables[variable.partition("=")[0]] = variable
        return list(variables.values())

    def _items(self, item: Any) -> tuple[str, ...]:
        if isinstance(item, str):
            return (item,)
        if _is_source(item):
            (file,) = item.values()
            text = self._read(file, "")
            try:
                return environment_items(text)
            except ValueError as error:
                raise _Misread(f"{file}, {error}", "") from None
        if isinstance(item, dict) and all(_is_source(value) for value in item.values()):
            return tuple(f"{name}={self._value(value, name)}" for name, value in item.items())
        forms = f"'NAME=VALUE', '{SOURCE}: FILE' or 'NAME: {{{SOURCE}: FILE}}'"
        raise _Misread(f"each item must be {forms}; quote an item that contains ': '", "")

    def _read(self, file: object, key: str) -> str:
        if not isinstance(file, str | int) or file == "":
            raise _Misread(f"{SOURCE} needs the name of one file", key)
        try:
            text = self._read_file(str(file))
        except ValueError as error:
            raise _Misread(str(error), key) from None
        self._characters += len(text)
        if self._characters > REQUEST.characters:
            raise too_large(yaml_size.SUBJECT, "characters", REQUEST.characters)
        return text
