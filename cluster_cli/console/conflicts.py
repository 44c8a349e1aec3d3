"""Detection of concurrent edits: a form's change is refused if the values that it showed have changed since.

A page lists what it showed as ``{"ask": [object, method, name], "name": property or None, "value": value}``. Every such
value is compared just before the change. Where the update itself can carry expected values, they are also passed to the
service, which compares them in the same log entry.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from clussvc.api.requests import Change
from clussvc.api.support.arguments import assigned
from clussvc.compat.win32 import Win32
from clussvc.model.security.secrets import MASK
from cluster_cli.session import CommandFailed

Shown = Sequence[Mapping[str, Any]]

_COMPARED_BY_SERVICE: Final = {
    ("Resource", "set_private"): "private",
    ("Group", "set_private"): "private",
    ("Group", "set_properties"): "properties",
}
"""The changes that take expected values, with the query that lists those values."""


def require_unchanged(query: Callable[..., Any], shown: Shown) -> None:
    """Raise CommandFailed if a value is no longer the one that the page showed."""
    answers: dict[tuple[str, ...], Any] = {}
    for each in shown:
        _, method, *arguments = ask = tuple(map(str, each["ask"]))
        if ask not in answers:
            answers[ask] = query(*ask)
        present = _value(answers[ask], each.get("name"))
        if present != each["value"]:
            what = f"{each.get('name') or f'the {method}'} of {arguments[0] if arguments else 'the cluster'}"
            now = "not set" if present is None else repr(", ".join(present) if isinstance(present, list) else present)
            message = f"Someone else changed {what} while you were editing; the value is now {now}."
            raise CommandFailed(Win32.INVALID_STATE, f"{message} Your change was not made.", "property-changed")


def _value(answer: Any, name: str | None) -> Any:
    if name is not None:
        return next((line["value"] for line in answer if line["name"] == name), None)
    return [each["name"] if isinstance(each, dict) else each for each in answer]


def with_expected_values(shown: Shown, change: Change) -> Change:
    """Return the change with the arguments with which the service repeats the comparison, if it can."""
    query = _COMPARED_BY_SERVICE.get((change.object, change.method))
    if query is None:
        return change
    name, given, reset = change.args
    ask, touched = [change.object, query, name], [*(one.name for one in given), *reset]
    own = [each for each in shown if each["ask"] == ask and each["name"] in touched and MASK not in str(each["value"])]
    present = [assigned(each["name"], each["value"]) for each in own if each["value"] is not None]
    absent = [each["name"] for each in own if each["value"] is None]
    return change._replace(args=(*change.args, present, absent)) if own else change
