'''The base class of facts. A fact is a code with typed fields, and its text is rendered from them::

    class HeartbeatTimeout(Fact, code="heartbeat-timeout"):
        """A majority of the voters has received no heartbeat from the node."""

        node: str
        silent_ms: int

        def wording(self) -> str:
            return f"no heartbeat from {self.node} for {format_duration(self.silent_ms)}"

    update = NodeDown(node=node.id, because=HeartbeatTimeout(node=node.name, silent_ms=814))
    timeout = HeartbeatTimeout.within(update.because)   # None if the reason is another one

A fact is a string, so it can go wherever text goes. An f-string, ``+`` or a slice makes plain text of it, so nest it in
another fact instead. The first line of the docstring is what ``cluster lookup`` shows.

A field holds None, a bool, an int, a string, a fact, or a tuple of these. Strings may be masked, so decide by codes,
numbers and flags. Released codes and field names never change, and a new field needs a default. The wording is free.
'''

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Annotated, Any, ClassVar, Final, Self, dataclass_transform

Text = Annotated[str, "text"]
"""A fact, or plain text that no code reads. Only a field with this type keeps its fact when it is stored or sent."""
Output = Annotated[str, "output"]
"""A field of a fact that may quote a program, and that is therefore withheld from callers who may not read logs."""


DECLARED: Final[dict[str, type[Fact]]] = {}
"""The classes that have been imported, by code."""


@dataclass_transform(kw_only_default=True, frozen_default=True, eq_default=False)
class Fact(str):
    """A text that knows its code and its fields."""

    code: ClassVar[str] = ""
    defaults: ClassVar[Mapping[str, Any]] = {}
    field_names: ClassVar[frozenset[str]] = frozenset()

    def __init_subclass__(cls, code: str = "") -> None:
        """A class without a code only declares fields for its subclasses."""
        own = cls.__annotations__
        assert not any(hasattr(Fact, name) for name in own), f"a field of {cls.__name__} hides a method of str"
        holder = DECLARED.get(code, cls)  # A script that is loaded again declares its facts again.
        assert holder.__qualname__ == cls.__qualname__, f"the code {code} is taken by {holder.__qualname__}"
        cls.code = code
        cls.field_names = cls.field_names.union(own)
        cls.defaults = {**cls.defaults, **{name: vars(cls)[name] for name in own if name in vars(cls)}}
        if code:
            DECLARED[code] = cls

    def __new__(cls, **fields: Any) -> Self:
        values = {**cls.defaults, **fields}
        assert values.keys() == cls.field_names, f"{cls.__name__} has the fields {sorted(cls.field_names)}"
        return _made(cls, render(_made(cls, "", values)), values)

    def wording(self) -> str:
        """Return the text, made only from the fields."""
        raise NotImplementedError

    @classmethod
    def within(cls, text: str) -> Self | None:
        """Return the text if it is such a fact, or else the first one that it quotes, or None."""
        for fact in facts_within(text):
            if isinstance(fact, cls):
                return fact
            if cls.code and fact.code == cls.code:  # It was decoded before this class was imported.
                return _made(cls, fact, {**cls.defaults, **fact.fields})
        return None

    @classmethod
    def occurs_in(cls, text: str) -> bool:
        """Return whether the text is such a fact, or quotes one."""
        return cls.within(text) is not None

    @property
    def fields(self) -> Mapping[str, Any]:
        """The fields by name."""
        return {name: value for name, value in vars(self).items() if name != "code"}

    def with_fields(self, **changes: Any) -> Self:
        """Return the fact with other values, and with the text for them."""
        values = {**vars(self), **changes}
        draft = _made(type(self), self, values)
        return _made(type(self), render(draft), values) if type(self) is not Fact else draft

    def with_text(self, text: str) -> Self:
        """Return the same fact with a text that was written elsewhere, or from which something was removed."""
        return _made(type(self), text, vars(self))

    def __eq__(self, other: object) -> bool:
        if isinstance(other, Fact) and (self.code != other.code or vars(self) != vars(other)):
            return False
        return str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        return _made, (type(self), str(self), vars(self))


def _made[F: "Fact"](cls: type[F], text: str, values: Mapping[str, Any]) -> F:
    fact = str.__new__(cls, text)
    vars(fact).update(values)
    return fact


def render(fact: Fact) -> str:
    """Return the text of a fact. Every text is made here, so that a test can replace all wording."""
    return fact.wording()


def facts_within(value: object) -> Iterator[Fact]:
    """Yield a fact and all that it quotes, outermost first. Plain text has none."""
    if isinstance(value, Fact):
        yield value
        value = tuple(vars(value).values())
    if isinstance(value, tuple):
        for item in value:
            if isinstance(item, (Fact, tuple)):
                yield from facts_within(item)


def code_of(text: str) -> str:
    """Return the code of a fact, or an empty string for plain text."""
    return text.code if isinstance(text, Fact) else ""


def fact_to_plain(fact: Fact) -> dict[str, Any]:
    """Return the code and the fields as JSON values. A quoted fact also has its ``text``."""
    return {"code": fact.code, "fields": {name: _plain(value) for name, value in fact.fields.items()}}


def is_same_text(one: str, other: str) -> bool:
    """Compare two texts with all their facts. ``==`` takes a fact and a plain text with its words for equal."""
    return one is other or _plain(one) == _plain(other)


def _plain(value: object) -> Any:
    if isinstance(value, Fact):
        return {**fact_to_plain(value), "text": str(value)}
    if isinstance(value, tuple):
        return [_plain(item) for item in value]
    return str(value) if isinstance(value, str) else value


def fact_from_plain(text: str, plain: Mapping[str, Any]) -> Fact:
    """Invert :func:`fact_to_plain`. A code that is not declared here keeps its fields and its text.

    Raises ValueError if the value has another shape.
    """
    code = plain.get("code")
    fields = plain.get("fields")
    if not (isinstance(text, str) and isinstance(code, str) and isinstance(fields, dict)):
        raise ValueError("a fact lacks its text, its code or its fields")
    if any(hasattr(Fact, name) for name in fields):
        raise ValueError(f"the fact {code[:64]!r} has a field with a reserved name")
    values = {name: _value(value) for name, value in fields.items()}
    cls = DECLARED.get(code)
    if cls is None:
        fact = _made(Fact, text, {**values, "code": code})
    elif cls.field_names - cls.defaults.keys() <= values.keys():
        fact = _made(cls, text, {**cls.defaults, **values})
    else:
        raise ValueError(f"the fact {code} lacks a field")
    return fact


def _value(plain: Any) -> Any:
    if isinstance(plain, dict):
        return fact_from_plain(plain.get("text", ""), plain)
    return tuple(map(_value, plain)) if isinstance(plain, list) else plain


def quoted_values(text: str) -> list[str] | None:
    """Return all that a fact's text contains besides its own wording, or None if the two cannot be told apart."""
    if not isinstance(text, Fact):
        return None
    quoted = []
    for fact in facts_within(text):
        try:
            if render(fact) != str(fact):
                return None
        except Exception:  # noqa: BLE001 -- the code may be unknown here, or a masked field may not suit the wording
            return None
        for value in _leaves(tuple(fact.fields.values())):
            if isinstance(value, str) and str(value) not in fact:
                return None  # The wording has changed or cut it.
            if not isinstance(value, Fact | bool | None):
                quoted.append(str(value))
    return [value for value in quoted if value]


def _leaves(values: tuple[object, ...]) -> Iterator[object]:
    for value in values:
        yield from _leaves(value) if isinstance(value, tuple) else (value,)


def masked_fact(text: str, mask: Callable[[str], str], placeholder: str) -> str:
    """Apply ``mask`` to a text and to the fields of its fact. Returns the same object if there is nothing to mask.

    A value that is recognisable as a secret only within the sentence is replaced by ``placeholder``.
    """
    if not isinstance(text, Fact):
        return mask(text)
    whole = str(text)
    shown = mask(whole)

    def masked_value(value: Any) -> Any:
        if isinstance(value, tuple):
            return tuple(map(masked_value, value))
        if not isinstance(value, str) or not value:
            return value
        own = mask(str(value))
        if shown != whole and own == str(value) and shown.count(value) < whole.count(value):
            own = placeholder
        if not isinstance(value, Fact):
            return own
        return _made(type(value), own, masked_fields(value))

    def masked_fields(fact: Fact) -> dict[str, Any]:
        return {**vars(fact), **{name: masked_value(value) for name, value in fact.fields.items()}}

    values = masked_fields(text)
    result: str = text if shown == whole and values == vars(text) else _made(type(text), shown, values)
    return result
