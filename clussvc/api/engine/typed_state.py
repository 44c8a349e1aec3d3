"""Dataclasses as plain JSON: the saved state of an operation, and what its handlers exchange with nodes.

Field names are the JSON keys, and enums are stored by value, so neither may change after a release. A missing key gets
the field's default, and an unknown key is ignored, because a coordinator of another release may have written it.
"""

from __future__ import annotations

import functools
from collections.abc import Mapping
from dataclasses import is_dataclass
from enum import Enum
from types import NoneType, UnionType
from typing import TYPE_CHECKING, Any, Union, cast, get_args, get_origin, get_type_hints

from clussvc.api.requests import Change, Plain, plain

if TYPE_CHECKING:
    from clussvc.api.engine.run import Run


def from_json[T](cls: type[T], value: Mapping[str, Any]) -> T:
    """Build a dataclass from a JSON object. Raises TypeError or ValueError if it does not fit."""
    return cast("T", _convert(cls, value))


def to_json(value: object) -> Plain:
    """Return a dataclass as a JSON object."""
    return cast("Plain", plain(value))


class StateStore[T]:
    """Loads and saves those keys of an operation's state that one frozen dataclass declares."""

    def __init__(self, cls: type[T]) -> None:
        self._cls = cls

    def load(self, run: Run) -> T:
        """Return the saved state."""
        return self.decode(run.state)

    def decode(self, saved: Plain) -> T:
        """Convert the stored form."""
        return from_json(self._cls, saved)

    def encode(self, state: T) -> Plain:
        """Return the stored form."""
        return to_json(state)

    def save(self, run: Run, state: T) -> None:
        """Save the state, unless it is unchanged."""
        changed = self.difference(run, state)
        if changed:
            run.save(**changed)

    def change(self, run: Run, change: Change, state: T) -> None:
        """Make a change, and save the state only if it is made. Raises Failed if it is refused."""
        run.change(change, **self.difference(run, state))

    def difference(self, run: Run, state: T) -> Plain:
        """Return the fields that differ from the saved ones, as JSON."""
        saved = self.encode(self.load(run))
        return {key: value for key, value in self.encode(state).items() if value != saved.get(key)}


class WholeStateStore[T](StateStore[T]):
    """A store whose keys are always saved together, and in which None is an empty object."""

    def decode(self, saved: Plain) -> T:
        return super().decode({key: value for key, value in saved.items() if value != {}})

    def encode(self, state: T) -> Plain:
        return {key: {} if value is None else value for key, value in to_json(state).items()}

    def difference(self, run: Run, state: T) -> Plain:
        saved = run.state
        return {key: value for key, value in self.encode(state).items() if value != saved.get(key)}


_field_types = functools.cache(get_type_hints)


def _convert(declared: Any, value: Any) -> Any:
    if value is None or declared in (str, int, float, bool):
        return value
    container = get_origin(declared)
    parameters = get_args(declared)
    if container in (Union, UnionType):
        (present,) = set(parameters) - {NoneType}
        return _convert(present, value)
    if container is tuple and ... not in parameters:
        return tuple(_convert(kind, item) for kind, item in zip(parameters, value, strict=True))
    if container in (tuple, list):
        return container(_convert(parameters[0], item) for item in value)
    if container in (dict, Mapping):
        return {key: _convert(parameters[1], item) for key, item in value.items()}
    if isinstance(declared, type) and issubclass(declared, Enum):
        return declared(value)
    if isinstance(declared, type) and is_dataclass(declared):
        types = _field_types(declared)
        return declared(**{key: _convert(types[key], item) for key, item in value.items() if key in types})
    return value
