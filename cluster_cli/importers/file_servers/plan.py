"""The result of translating a file server's configuration, as changes for the cluster and as text for the user."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.ids import NAME_LENGTH_MAX
from clussvc.model.security.secrets import masked_text
from clussvc.model.user_input.text import normalize_name
from cluster_cli.importers.file_servers.directories import Directories
from cluster_cli.importers.file_servers.findings import Findings
from cluster_cli.importers.plans import PlannedResource, reserve_name, sections

Properties = dict[str, str | list[str]]


@dataclass(slots=True, kw_only=True)
class Destination:
    """The group that receives the shares."""

    group: str
    mount_point: str
    providers: tuple[str, ...] = ()
    """The disk and the addresses, on which the servers depend."""
    addresses: tuple[str, ...] = ()
    created: Sequence[PlannedResource] = ()
    """The disk and the addresses of a new group."""
    existing: Sequence[PlannedResource] | None = None
    """The resources of the group; None if it is new."""
    taken: set[str] = field(default_factory=set)
    """The names of all resources of the cluster, in folded case."""

    def of_type(self, type_: str) -> list[PlannedResource]:
        """Return the existing resources of a type."""
        return [each for each in self.existing or () if each.type == type_]

    def new_name(self, suffix: str) -> str:
        """Reserve a resource name that begins with the group's."""
        wanted = normalize_name(f"{self.group} {suffix}"[: NAME_LENGTH_MAX - 6])
        return reserve_name(wanted, self.taken, " ")


@dataclass(slots=True, kw_only=True)
class Plan:
    """The servers and shares to create, the directories that they need, and the messages."""

    destination: Destination
    directories: Directories
    findings: Findings
    resources: list[PlannedResource] = field(default_factory=list)
    steps: list[str] = field(default_factory=list)
    """What remains to be done for the accounts before the group comes online."""
    later_steps: list[str] = field(default_factory=list)
    """What remains to be done once it is online."""

    @property
    def untranslated(self) -> list[str]:
        """What is left out. The import is complete if this is empty."""
        return self.findings.untranslated

    def changes(self) -> Iterator[Change]:
        """Yield the changes that create everything, offline."""
        group = self.destination.group
        if self.resources and self.destination.existing is None:
            yield api.group.create(group, None)
        for each in self._created():
            yield from each.changes(group)

    def lines(self) -> Iterator[str]:
        """Yield a description of what would be created, and of what would not."""
        if self.resources:
            yield f"Group {self.destination.group}{'' if self.destination.existing is None else ', which exists'}"
        for each in self._created():
            values = _masked(each.private)
            words = (f"{name}={shlex.quote(one)}" for name, one in values.items() if isinstance(one, str))
            yield " ".join((f"  {each.name}: {each.type}", *words))
            for name, items in values.items():
                if isinstance(items, list):
                    yield from (f"    {name}: {item}" for item in ([",".join(items)] if _is_short(name) else items))
        directories = [f"{old} -> {new}" for old, new in self.directories.used.items()]
        yield from sections({"Directories": directories})
        yield from sections({"Before the group comes online": self.steps, "When the group is online": self.later_steps})
        yield from sections({"Notes": self.findings.notes, "Not translated": self.untranslated})

    def data(self) -> dict[str, Any]:
        """Return the plan for JSON output."""
        resources = [
            {"name": each.name, "type": each.type, "private": _masked(each.private), "needs": [*each.needs]}
            for each in self._created()
        ]
        group = {"name": self.destination.group, "exists": self.destination.existing is not None}
        return {
            "groups": [group | {"resources": resources}] if resources else [],
            "directories": [{"old": old, "new": new} for old, new in self.directories.used.items()],
            "steps": self.steps,
            "later_steps": self.later_steps,
            "notes": self.findings.notes,
            "not_translated": self.untranslated,
        }

    def _created(self) -> list[PlannedResource]:
        return [*self.destination.created, *self.resources] if self.resources else []


def _is_short(name: str) -> bool:
    """Return whether a list is shown in one line, because its items are single words."""
    return name in ("Security", "Versions", "DomainControllers")


def _masked(values: Mapping[str, str | list[str]]) -> Properties:
    return {
        name: masked_text(value, is_value=True) if isinstance(value, str) else [*map(masked_text, value)]
        for name, value in values.items()
    }
