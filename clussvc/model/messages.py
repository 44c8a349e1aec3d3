"""Messages: a sentence together with the fields from which it was made.

A :class:`Message` is a string, so it can go wherever text goes. It also keeps its fields, for programs, and the
commands and options that it suggests, so that each front end shows them in its own syntax::

    report = Report.of(
        "group-in-use", 5016, "Group {group!r} is online. Stop it with: {command}, or use {option}.",
        group=name, command=Suggestion("group stop", name), option=Flag("force"),
    )
    report.message                       # "Group 'My Web' is online. Stop it with: cluster group stop 'My Web', or ..."
    report.fields["group"]               # "My Web"
    render(report, Syntax.CLUSTER_EXE)   # "... Stop it with: cluster group 'My Web' /offline, or use /force."

    raise ClusterError("bad-file", Message("{path} cannot be read.", path=path))
    remedy = f"To start it: {Suggestion('group start', name)}"   # Plain text has the Linux style.

A template is a literal in the syntax of ``str.format``. Users' text goes into fields, and is never searched or
rewritten. A field may be another message. An f-string or ``+`` makes plain text of a message, so nest it instead.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, Protocol

from clussvc.model.suggestions import Flag, Suggestion, Syntax

__all__ = ["Flag", "Listed", "Message", "Suggestion", "Syntax", "render"]

Part = str | Suggestion | Flag


class Outcome(str):
    """The part of a refusal that says what became of the request. A template ends in ``{unchanged}`` to get it."""


NOTHING_CHANGED: Final = Outcome(" Nothing was changed.")


class Listed:
    """A field with several items. After ``limit`` items, the rest is only counted."""

    def __init__(self, items: Iterable[object], separator: str = ", ", *, limit: int = 0, empty: str = "") -> None:
        everything = list(items)
        self.items = everything[:limit] if limit else everything
        self._omitted = len(everything) - len(self.items)
        self._separator = separator
        self._empty = empty

    def pieces(self) -> Iterator[object]:
        """Yield the items and the text between them."""
        for position, item in enumerate(self.items):
            if position:
                yield self._separator
            yield item
        if self._omitted:
            yield f"{self._separator}and {self._omitted} more"
        if not self.items:
            yield self._empty


class Message(str):
    """A sentence in the Linux style, with its fields. Without fields, the template is taken literally."""

    template: str
    fields: Mapping[str, object]
    parts: tuple[Part, ...]
    """The text, and the suggestions within it."""

    def __new__(cls, template: str, /, **fields: object) -> Message:
        message = cls.of_parts(fill(template, fields, parts_of), fields)
        message.template = template
        return message

    @classmethod
    def of_parts(cls, parts: Iterable[Part], fields: Mapping[str, object]) -> Message:
        """Return a message that has been filled in already, for example by another process."""
        parts = tuple(parts)
        message = str.__new__(cls, "".join(map(str, parts)))
        message.template = ""
        message.fields = fields
        message.parts = parts
        return message

    def __reduce__(self) -> tuple[Any, ...]:
        return Message.of_parts, (self.parts, self.fields), vars(self)


def fill(template: str, fields: Mapping[str, object], nested: Callable[[str], Iterable[Part]]) -> Iterator[Part]:
    """Yield the parts of a template with its fields. ``nested`` gives the parts of a field that is a message."""
    if not fields:
        yield template
        return
    from string import Formatter  # Most commands format no message, and this import compiles a long pattern.

    for text, name, specification, conversion in Formatter().parse(template):
        yield text
        if name is None:
            continue
        value = NOTHING_CHANGED if name == "unchanged" else fields[name]
        for piece in value.pieces() if isinstance(value, Listed) else (value,):
            if conversion:
                yield quoted(piece)
            elif isinstance(piece, Message):
                yield from nested(piece)
            elif isinstance(piece, Suggestion | Flag | Outcome):
                yield piece
            else:
                yield format(piece, specification or "")


def quoted(value: object) -> str:
    """Return a value in quotes. Unlike ``repr``, it keeps the backslashes of printable text as they were typed."""
    if isinstance(value, str) and "\\" in value and value.isprintable():
        return f"'{value}'"
    return repr(value)


def encodable(value: object) -> object:
    """Convert a message or a read-only mapping for msgspec, which refuses both. Every encoder has this ``enc_hook``."""
    if isinstance(value, str):
        return str(value)
    if isinstance(value, Mapping):
        return dict(value)
    raise TypeError(f"a {type(value).__name__} cannot be encoded")


def joined(problems: Iterable[str]) -> Message:
    """Return several clauses as one."""
    return Message("{problems}", problems=Listed(problems, "; "))


def parts_of(text: str) -> tuple[Part, ...]:
    """Return the parts of a message or of plain text."""
    return text.parts if isinstance(text, Message) else (text,)


class HasMessage(Protocol):
    """A Report or a ClusterError."""

    @property
    def message(self) -> str: ...


def render(report: HasMessage | str, syntax: Syntax) -> str:
    """Return the sentence with its commands and options in that syntax."""
    parts = parts_of(report if isinstance(report, str) else report.message)
    return "".join(part if isinstance(part, str) else part.spelled(syntax) for part in parts)


def without_outcome(text: str) -> Message:
    """Return a refusal without its :class:`Outcome`, for a caller that states the outcome itself."""
    parts = (part for part in parts_of(text) if not isinstance(part, Outcome))
    return Message.of_parts(parts, fields_of(text))


def fields_of(text: str) -> dict[str, Any]:
    """Return the fields as JSON values, including those of nested messages. Plain text has none."""
    if not isinstance(text, Message):
        return {}
    fields: dict[str, Any] = {}
    for value in text.fields.values():
        if isinstance(value, Message):
            fields |= fields_of(value)
    return fields | {name: _plain(value) for name, value in text.fields.items()}


def message_to_plain(text: str) -> dict[str, Any]:
    """Return ``message`` and ``fields`` as JSON values, and ``parts`` if the message has a suggestion or an outcome."""
    plain = {"message": str(text), "fields": fields_of(text)}
    parts = parts_of(text)
    if any(isinstance(part, Suggestion | Flag | Outcome) for part in parts):
        plain["parts"] = [_plain(part) for part in parts if part]
    return plain


def message_from_plain(plain: Mapping[str, Any]) -> Message:
    """Invert :func:`message_to_plain`. A suggestion that only a later release knows stays in the Linux style."""
    parts = [_part(part) for part in plain.get("parts") or [str(plain["message"])]]
    return Message.of_parts(parts, plain.get("fields") or {})


def _plain(value: object) -> Any:
    if isinstance(value, Suggestion):
        return {"command": value.command, "arguments": list(value.arguments), "text": str(value)}
    if isinstance(value, Outcome):
        return {"outcome": "unchanged", "text": str(value)}
    if isinstance(value, Flag):
        return {"flag": value.name, "text": str(value)}
    if isinstance(value, Listed):
        return _plain(value.items)
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    if isinstance(value, dict):
        return {str(key): _plain(item) for key, item in value.items()}
    return value if value is None or type(value) in (int, bool, float) else str(value)


def _part(plain: str | Mapping[str, Any]) -> Part:
    if isinstance(plain, str):
        return plain
    if "outcome" in plain:
        return Outcome(plain["text"])
    try:
        part = Flag(plain["flag"]) if "flag" in plain else Suggestion(plain["command"], *plain["arguments"])
        is_known = str(part) == plain["text"]
    except LookupError:
        is_known = False
    return part if is_known else str(plain["text"])
