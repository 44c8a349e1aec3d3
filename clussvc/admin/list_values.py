"""Parsing of list properties: distinguishes commas between items from commas inside an item.

The shell removes the quotes from ``Environment="A=x","NO_PROXY=a,b"`` before the command sees them. If the items of a
list start in a known way, a fragment that cannot start an item belongs to the previous item.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import pairwise
from typing import Final

from clussvc.api.support.arguments import DOCUMENT_LIST, DOCUMENT_TEXT, Assigned
from clussvc.model.resources.resource_type import PropertyInfo, TypeDeclaration, has_traits
from clussvc.model.user_input.channel_settings import HEADERS
from clussvc.model.user_input.programs import VARIABLE_LISTS

_ASSIGNMENT: Final = r"[\w.-]+\s*="
_VARIABLE: Final = r"[A-Za-z_][\w.]*="
HEADER_LIST: Final = PropertyInfo(name=HEADERS, kind="M", syntax="text", item_start=r"[\w-]+:")
"""The cluster's own list setting."""


def has_commas(known: PropertyInfo) -> bool:
    """Return whether the items of a list may contain commas."""
    return bool(known.syntax in ("settings", "text") or known.item_start or known.name.casefold() in VARIABLE_LISTS)


def _item_patterns(known: PropertyInfo) -> tuple[str, str]:
    """Return ``item_start`` and ``comma_after``, with the defaults of the list's syntax."""
    if known.name.casefold() in VARIABLE_LISTS:
        return known.item_start or _VARIABLE, known.comma_after or "="
    if known.syntax == "settings":
        return known.item_start or _ASSIGNMENT, known.comma_after or "="
    return known.item_start, known.comma_after


def resolve_document_format(info: TypeDeclaration | None, one: Assigned) -> Assigned:
    """Convert a value of a document that is a list where a command line is declared, or one line where a list is."""
    if one.format not in (DOCUMENT_LIST, DOCUMENT_TEXT):
        return one
    is_list = one.format == DOCUMENT_LIST
    one = replace(one, format="multistring" if is_list else "string")
    known = info.property_named(one.name) if info else None
    if info is None or known is None or (info.package and not has_traits(info)):
        return one
    if is_list and known.syntax == "command":
        is_url = len(one.parts) == 1 and re.match(r"\w+://", one.text)  # A check may be a URL instead of a command.
        return one if is_url else replace(one, text=shlex.join(one.parts))
    if not is_list and known.name.casefold() in VARIABLE_LISTS and "\n" in one.text:
        return replace(one, parts=tuple(one.text.splitlines()))
    if not is_list and "," in one.text and known.kind == "M" and not has_commas(known):
        return replace(one, parts=tuple(item.strip() for item in one.text.split(",")))
    return one


def how_to_quote(name: str) -> str:
    """Return the remedy for an item that was split at a comma."""
    return f"""To keep a comma inside an item, quote it for both the shell and the command: '{name}="a,b","c"'"""


def items_of(known: PropertyInfo, text: str, parts: tuple[str, ...]) -> tuple[str, ...]:
    """Return the items of a list. ``parts`` is ``text`` split at the commas outside quotes."""
    start, comma_after = _item_patterns(known)
    pieces = text.split(",")
    if not start or tuple(each.strip() for each in pieces) != parts:
        return parts  # Quotes, or a list in a file, already mark where the items end.
    items = pieces[:1]
    for piece in pieces[1:]:
        # After an item that cannot contain a comma, the fragment is refused as a malformed item.
        if re.match(start, piece.strip()) or not piece.strip() or not re.search(comma_after, items[-1]):
            items.append(piece)
        else:
            items[-1] += f",{piece}"
    return tuple(each.strip() for each in items)


def comma_notes(info: TypeDeclaration, assigned: Iterable[Assigned]) -> Iterator[str]:
    """Yield a note on how a list was parsed wherever a comma was ambiguous. The notes never contain values."""
    for one in assigned:
        known = info.property_named(one.name)
        is_one_item = one.format == DOCUMENT_LIST and len(one.parts) == 1
        if known is not None and is_one_item and known.syntax == "command" and " " in one.text:
            yield f"The only item of {known.name} is one word, with its spaces. Give each argument an item of its own."
        if (
            known is None
            or known.name not in ("Environment", "SecretEnvironment", "Settings")
            or known.kind != "M"
            or one.format
            or "\n" in one.text
        ):
            continue
        items = items_of(known, one.text, one.parts)
        quoted = one.text.count(",") != len(one.parts) - 1 or '"' in one.text
        if not quoted and (items != one.parts or any(_may_belong_together(*pair) for pair in pairwise(items))):
            names = ", ".join(each.partition("=")[0].strip()[:40] for each in items)
            advice = how_to_quote(known.name)
            yield f"{known.name} was read as a list of {len(items)}: {names} (values not shown). {advice}."


def _may_belong_together(first: str, second: str) -> bool:
    """Return whether ``second`` looks like the rest of the value of ``first``, as in ``OPTIONS=-Da=1,b=2``."""
    name, _, value = first.partition("=")
    return "=" in value or (name.isupper() and not second.partition("=")[0].isupper())
