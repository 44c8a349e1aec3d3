"""Finds the lines of a YAML file that a refusal is about. The service sees no lines, and names keys in its fields."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

import yaml

from clussvc.model.messages import Message, parts_of
from clussvc.model.reports import Report
from clussvc.model.user_input.spelling import closest_name

LINES_SHOWN: Final = 3
_SECTIONS: Final = {
    "Resource": "resources",
    "Group": "groups",
    "Node": "nodes",
    "Network": "networks",
    "ResourceType": "resource types",
    "Fence": "fence devices",
}


class _Entry(NamedTuple):
    name: str
    line: int
    value: yaml.Node


class Locations:
    """The lines of a parsed file. ``expanded`` has the keys that contain variables, and what they became."""

    def __init__(self, root: yaml.Node, expanded: Mapping[str, str]) -> None:
        self._root = _Entry("", 0, root)
        self._expanded = expanded

    def line_of(self, keys: Sequence[str]) -> int:
        """Return the line of the last of these nested keys, which may skip levels; 0 if there is none."""
        entry = self._find(self._root, keys)
        return entry.line if entry else 0

    def located(self, report: Report, file: str) -> Report:
        """Return the refusal with the file and the line in its message and fields, if it is about a part of it."""
        fields = report.fields
        lines = self._lines(fields)
        if not lines:
            return report
        place = f"{file}, {'lines' if lines[1:] else 'line'} {', '.join(map(str, lines))}: "
        shell_advice = fields.get("shell_advice", "")
        parts = [part.replace(shell_advice, "") if isinstance(part, str) else part for part in parts_of(report.message)]
        parts.append(self._suggestion(report.code, fields))
        return replace(report, message=Message.of_parts([place, *parts], {**fields, "line": lines[0]}))

    def _suggestion(self, code: str, fields: Mapping[str, Any]) -> str:
        """Return a sentence with the type, or the resource of this file, that an unknown name resembles."""
        known = list(fields.get("known", ())) if code == "type-not-found" else []
        groups = self._find(self._root, ["groups"])
        if code == "resource-not-found" and groups:
            for group in self._entries(groups.value):
                resources = self._find(group, ["resources"])
                known += [entry.name for entry in self._entries(resources.value)] if resources else []
        closest = closest_name(str(fields.get("name", "")), known, short=True)
        return f" Did you mean {closest!r}?" if closest else ""

    def _lines(self, fields: Mapping[str, Any]) -> list[int]:
        subject = self._find(self._root, _subject_keys(fields))
        if subject is None or subject is self._root:
            return []
        name = str(fields.get("name", ""))
        entries = [self._find(subject, [key]) for key in name.split(", ")]
        lines = sorted({entry.line for entry in entries if entry})
        if not lines and name:
            lines = [entry.line for entry in self._entries(subject.value) if _has_value(entry.value, name)]
        return lines if 0 < len(lines) <= LINES_SHOWN else [subject.line]

    def _find(self, start: _Entry, keys: Sequence[str]) -> _Entry | None:
        """Search breadth-first, so that a property wins over a variable of the same name."""
        wanted = [key.casefold() for key in keys]
        pending = deque([(start, 0)])
        while pending:
            parent, matched = pending.popleft()
            if matched == len(wanted):
                return parent
            for entry in self._entries(parent.value):
                if parent is not self._root or not entry.name.casefold().startswith("x-"):
                    pending.append((entry, matched + (entry.name.casefold() == wanted[matched])))
        return None

    def _entries(self, node: yaml.Node) -> Iterator[_Entry]:
        """Yield the entries of a mapping, and then the merged ones."""
        if not isinstance(node, yaml.MappingNode):
            return
        merged: list[yaml.Node] = []
        for key, value in node.value:
            if key.value == "<<":
                merged += value.value if isinstance(value, yaml.SequenceNode) else [value]
            else:
                yield _Entry(self._expanded.get(key.value, key.value), key.start_mark.line + 1, value)
        for source in merged:
            yield from self._entries(source)


def _subject_keys(fields: Mapping[str, Any]) -> Sequence[str]:
    """Return the keys of the entry that was malformed, or whose change was refused."""
    api_object = str(fields.get("change", "")).partition(".")[0]
    if api_object == "Cluster":
        return ["cluster"]
    if api_object in _SECTIONS and fields.get("subject"):
        return [_SECTIONS[api_object], fields["subject"]]
    return list(fields.get("keys", ()))


def _has_value(node: yaml.Node, text: str) -> bool:
    items = node.value if isinstance(node, yaml.SequenceNode) else [node]
    return any(item.value == text for item in items)
