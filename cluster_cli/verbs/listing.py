"""The command ``list``, which is the same for all kinds of objects."""

from __future__ import annotations

import fnmatch
from typing import Final

from clussvc.model.aliases import display_name
from cluster_cli.render import Screen
from cluster_cli.verbs.call import Call, OptionValue
from cluster_cli.verbs.parameters import TEXT, argument, flag

PATTERN: Final = argument("pattern", TEXT, required=False)
ALL: Final = flag(
    "--all", "List all. Without this or a PATTERN, the cluster.exe syntax takes 'list' for a name.", "all_"
)


def listed(call: Call, kind: str, pattern: str | None, **filters: OptionValue) -> Screen:
    """List the objects whose names match a shell pattern, ignoring case."""
    found = call.run(kind, **filters).data
    if pattern:
        found = [each for each in found if _matches(kind, each["name"], pattern.casefold())]
        if not found:
            call.session.note(
                f"No name matches {pattern!r}. A pattern must match the whole name; * stands for any text."
            )
    return Screen(text=call.table(kind, found), data=found)


def _matches(kind: str, name: str, pattern: str) -> bool:
    names = (name, display_name(name)) if kind == "resourcetype" else (name,)
    return any(fnmatch.fnmatchcase(each, pattern) or each == pattern for each in map(str.casefold, names))
