"""Structured arguments that several requests share."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.user_input.programs import FILE_LISTS, VARIABLE_LISTS

LAST_LINES_MAX: Final = 100_000
"""The limit of the argument ``lines`` of ``Resource.logs``."""
AMOUNTS: Final = ("limits", "uses")
"""The lists of NAME=NUMBER, which a document may also give as a mapping."""
LIST_FORMAT: Final = "multistring"
"""The format of a list whose ``parts`` are exactly its items."""
DOCUMENT_LIST: Final = "document-list"
DOCUMENT_TEXT: Final = "document-text"
"""The formats of a document's lists and texts. Their meaning depends on the declaration, which only the service has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Assigned:
    """A property and its new value as a user typed it. The service converts it to the property's type."""

    name: str
    text: str
    """The value as one string."""
    parts: tuple[str, ...] = ()
    """The value as a list, for list properties."""
    format: str | None = None
    """The cluster.exe format, such as ``dword``, if one was given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Shown:
    """A value as a listing showed it to the user, on which an edit is based."""

    kind: str
    """``cluster``, ``node``, ``group``, ``resource``, ``fence`` or ``network``."""
    object: str = ""
    name: str
    """Its name in the event history, such as ``Description``, ``Parameters/CommandLine`` or ``PreferredOwners``."""
    value: Any = None
    """None if it was not set. Secrets are masked, also an item such as ``Parameters/SecretEnvironment.KEY``."""
    fingerprint: str = ""
    """From ``Configuration.secret_fingerprints``. Without it, a change of a masked secret is not noticed."""


def assigned(name: str, value: object) -> Assigned:
    """Return the assignment of a single value, or of a list."""
    if isinstance(value, (list, tuple)):
        parts = tuple(map(str, value))
        return Assigned(name=name, text=",".join(parts), parts=parts)
    return Assigned(name=name, text=str(value), parts=(str(value),))


def _named_items(name: str, value: dict[object, object] | list[object] | tuple[object, ...]) -> list[object]:
    """Return the items of a list of variables or files. Raises ValueError."""
    if name.casefold() in FILE_LISTS:
        from clussvc.model.user_input.config_files import items_from_document

        # Items that are already texts are left to the type, since a script may have a property of this name.
        if not isinstance(value, dict) and not any(isinstance(item, dict) for item in value):
            return list(value)
        try:
            return list(items_from_document(value))
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    if any(isinstance(item, dict | list) for item in (value.values() if isinstance(value, dict) else value)):
        raise ValueError(f"{name} must have one 'NAME: VALUE' or '- NAME=VALUE' for each variable; quote other values")
    if not isinstance(value, dict):
        return list(value)
    if any("=" in str(key) for key in value):
        raise ValueError(f"{name} has a name with '='; write 'NAME: VALUE' or '- NAME=VALUE'")
    texts = {key: str(item).lower() if isinstance(item, bool) else item for key, item in value.items()}
    return [f"{key}={'' if text is None else text}" for key, text in texts.items()]


def _header_items(value: object) -> list[object]:
    """Return HTTP headers as texts. Without quotes, YAML reads ``Name: value`` as a mapping. Raises ValueError."""
    items: list[object] = []
    for item in value if isinstance(value, list) else [value]:
        if not isinstance(item, dict):
            items.append(item)
        elif all(isinstance(text, str | int) for text in item.values()):
            items += [f"{name}: {text}" for name, text in item.items()]
        else:
            raise ValueError("CheckHeaders must have one 'Name: value' for each header; quote other values")
    return items


def from_document(name: str, value: object, *, private: bool) -> Assigned:
    """Return the assignment of a value in YAML or JSON. Raises ValueError, whose message does not quote the value."""
    if private and isinstance(value, dict | list | tuple) and name.casefold() in (*VARIABLE_LISTS, *FILE_LISTS):
        value = _named_items(name, value)
    if private and isinstance(value, dict | list) and name.casefold() == "checkheaders":
        value = _header_items(value)
    if isinstance(value, dict):
        if private or name.casefold() not in AMOUNTS:
            raise ValueError(f"{name} has nested entries where a single value is expected")
        value = [f"{key}={amount}" for key, amount in value.items()]
    if isinstance(value, list | tuple):
        parts = tuple(map(str, value))
        return Assigned(name=name, text=",".join(parts), parts=parts, format=DOCUMENT_LIST if private else None)
    text = str(int(value) if isinstance(value, bool) else value)
    parts = (text,) if text else ()
    if private:
        return Assigned(name=name, text=text, parts=parts, format="dword" if isinstance(value, int) else DOCUMENT_TEXT)
    if "," in text:
        parts = tuple(item.strip() for item in text.split(",") if item.strip())
    return Assigned(name=name, text=text, parts=parts)
