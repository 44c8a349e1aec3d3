"""Formats configuration changes as a diff.

The config diff shows what applying or restoring a configuration would change.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, Final

from clussvc.model.aliases import display_name
from clussvc.model.properties.common import find_property
from clussvc.model.user_input.phrases import abbreviated
from clussvc.plugin.commands.output import screen

_NAMES: Final = ("Name", "NodeName")
_KIND_NAMES: Final = {**screen.KIND_NAMES, "group": "group"}
SHOWN_MAX: Final = 100
NAMES_MAX: Final = 20

Shown = Callable[[Mapping[str, Any], Any], Any]


def lines(values: Iterable[Mapping[str, Any]], shown: Shown | None = None) -> Iterator[str]:
    """Yield a line for each object (``+`` new, ``-`` deleted, ``~`` changed), followed by one for each value.

    Objects that are only started or stopped share one line at the end.
    ``shown`` takes a change and one of its values, and returns what to show instead of that value.
    """
    switched: dict[str, list[tuple[str, str]]] = {}
    for (kind, name), group in groupby(values, key=lambda each: (each["kind"], each["object"])):
        changes = list(group)
        if [each["name"] for each in changes] == ["PersistentState"]:
            switched.setdefault("online" if changes[0]["new"] else "offline", []).append((kind, name))
            continue
        named = next((each for each in changes if each["name"] in _NAMES), {"old": name, "new": name})
        sign = "+" if named["old"] is None else "-" if named["new"] is None else "~"
        yield f"{sign} {_KIND_NAMES.get(kind, kind)} {name}"
        for change in changes:
            if sign == "~" or (sign == "+" and _is_notable(kind, change)):
                yield from _lines_of(change, shown, is_new=sign == "+")
    for state, objects in switched.items():
        kinds = (_listed(kind, [name for of, name in objects if of == kind]) for kind in ("group", "resource"))
        yield f"~ set to {state}: {'; '.join(filter(None, kinds))}"


def _listed(kind: str, names: Sequence[str]) -> str:
    return f"{kind}{'s' * (len(names) > 1)} {abbreviated(names, NAMES_MAX)}" if names else ""


def _is_notable(kind: str, change: Mapping[str, Any]) -> bool:
    """Return whether a value of a new object is neither its name nor a default."""
    known = find_property(kind, change["name"])
    default = known.default if known is not None else ""
    new = tuple(change["new"]) if isinstance(change["new"], list) else change["new"]
    return change["name"] not in _NAMES and new not in (default, "", ())


def _lines_of(change: Mapping[str, Any], shown: Shown | None, *, is_new: bool) -> list[str]:
    """Describe one changed property. The cluster.exe syntax, which has no ``shown``, keeps Environment in one line."""
    from clussvc.plugin.commands.output import item_differences

    if described := item_differences.file_lines(change):
        return [f"    {screen.printable(_shortened(line, 2 * SHOWN_MAX))}" for line in described]
    variables = item_differences.changed_variables(change) if shown else []
    return [_line(part, shown, is_new=is_new) for part in variables or [change]]


def _shortened(text: str, length_max: int) -> str:
    return text if len(text) <= length_max else f"{text[:length_max]}..."


def _line(change: Mapping[str, Any], shown: Shown | None, *, is_new: bool) -> str:
    name = change["name"].removeprefix("Parameters/")
    old, new = (_format_value(shown(change, change[key]) if shown else change[key]) for key in ("old", "new"))
    if change["name"] == "PossibleOwners" and not is_new and None in (change["old"], change["new"]):
        return f"    {name}: all nodes -> {new}" if change["old"] is None else f"    {name}: {old} -> all nodes"
    if change["old"] is None:
        new = display_name(new) if change["name"] == "Type" else new
        return f"    {name}: {new}"
    return f"    {name}: {old} -> {new if change['new'] is not None else '(removed)'}"


def _format_value(value: object) -> str:
    if isinstance(value, int):
        return "-1" if value == 2**32 - 1 else str(value)
    items = value if isinstance(value, Sequence) and not isinstance(value, str) else None
    text = str(value) if items is None else ", ".join(f'"{each}"' if "," in each else each for each in items)
    return " ".join(screen.value_texts("S", _shortened(text, SHOWN_MAX))) or "''"
