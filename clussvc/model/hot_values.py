"""Faster creation of the few dataclass values that every heartbeat or update needs.

A frozen dataclass calls ``object.__setattr__`` for each field, which makes it several times slower to create.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, fields, make_dataclass
from functools import cache
from operator import attrgetter
from typing import TYPE_CHECKING, Any, dataclass_transform

__all__ = ["hot_value", "replace"]


@dataclass_transform(frozen_default=True, kw_only_default=True)
def hot_value[Value](cls: type[Value]) -> type[Value]:
    """Make a dataclass that is frozen for the type checker, but not at run time."""
    return dataclass(slots=True, kw_only=True, unsafe_hash=True)(cls)


if TYPE_CHECKING:  # mypy checks the names and types of the fields only for this function.
    from dataclasses import replace
else:

    def replace[Value](value: Value, /, **changes: Any) -> Value:
        """Do what ``dataclasses.replace`` does, for a dataclass with slots and without ``__post_init__``."""
        mutable_class, field_values = _mutable_layout(type(value))
        copy = mutable_class(*field_values(value))
        for name, change in changes.items():
            setattr(copy, name, change)
        copy.__class__ = type(value)
        return copy


@cache
def _mutable_layout(cls: type[Any]) -> tuple[type[Any], Callable[[Any], tuple[Any, ...]]]:
    """Return a mutable class with the same slots, and the function that reads its arguments from a value."""
    names = [field.name for field in fields(cls)]
    assert len(names) > 1, f"attrgetter returns no tuple for the only field of {cls.__name__}"
    assert not hasattr(cls, "__post_init__"), f"a copy would skip the __post_init__ of {cls.__name__}"
    return make_dataclass(cls.__name__, names, slots=True, eq=False, repr=False), attrgetter(*names)
