"""The result of translating keepalived.conf, as changes for the cluster and as text for the user."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from clussvc import api
from clussvc.api.requests import Change
from clussvc.model.security.secrets import masked_text
from cluster_cli.importers.plans import PlannedResource, assignments, reserve_name, sections

Properties = Mapping[str, str | list[str]]
Subnets = Sequence[IPv4Network | IPv6Network]


@dataclass(frozen=True, slots=True, kw_only=True)
class Election:
    """What one node's file says about the choice of the VRRP master."""

    priority: int
    is_master: bool
    preempts: bool
    delay_s: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Tracked:
    """One use of a check by an instance or a sync group."""

    group: str
    weight: int
    where: str


@dataclass(slots=True, kw_only=True)
class PlannedGroup:
    """A group of addresses, or the parallel group of one check."""

    name: str
    where: str
    resources: list[PlannedResource] = field(default_factory=list)
    common: dict[str, str | list[str]] = field(default_factory=dict)
    preferred: list[str] = field(default_factory=list)
    election: Election | None = None
    weighted: list[Tracked] = field(default_factory=list)
    """The checks that have a weight, the heaviest first."""


@dataclass(slots=True)
class Plan:
    """The groups, with each check before the groups that depend on it, and the messages."""

    groups: list[PlannedGroup] = field(default_factory=list)
    untranslated: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    subnets: Subnets = ()
    """The subnets of the cluster's networks, if a cluster could be reached."""
    _names: set[str] = field(default_factory=set)

    def report(self, where: str, problem: str) -> None:
        """Record something that is left out, wholly or in part."""
        if (line := f"{where}: {problem}") not in self.untranslated:
            self.untranslated.append(line)

    def note(self, text: str) -> None:
        """Record a difference that the administrator should know of."""
        if text not in self.notes:
            self.notes.append(text)

    def new_name(self, wanted: str) -> str:
        """Reserve a name. Unlike those of keepalived, names are case-insensitive and shared by all kinds of block."""
        return reserve_name(wanted, self._names, "-")

    def changes(self) -> Iterator[Change]:
        """Yield the changes that create everything, offline."""
        for group in self.groups:
            yield api.group.create(group.name, None)
            if group.common:
                yield api.group.set_properties(group.name, assignments(group.common), [])
            for each in group.resources:
                yield from each.changes(group.name)
            if group.preferred:
                yield api.group.set_owners(group.name, group.preferred)

    def lines(self) -> Iterator[str]:
        """Yield a description of what would be created, and of what would not."""
        for group in self.groups:
            owners = f"preferably on {' '.join(group.preferred)}" if group.preferred else ""
            yield ", ".join(filter(None, (f"Group {group.name}", owners, _shown(group.common))))
            yield from (f"  {each.name}: {each.type} {_shown(each.private)}" for each in group.resources)
        yield from sections({"Notes": self.notes, "Not translated": self.untranslated})

    def data(self) -> dict[str, Any]:
        """Return the plan for JSON output."""
        groups = [
            {
                "name": group.name,
                "common": _masked(group.common),
                "preferred_owners": group.preferred,
                "resources": [
                    {"name": each.name, "type": each.type, "private": _masked(each.private), "needs": [*each.needs]}
                    for each in group.resources
                ],
            }
            for group in self.groups
        ]
        return {"groups": groups, "notes": self.notes, "not_translated": self.untranslated}


def _parts(value: str | list[str]) -> list[str]:
    return [value] if isinstance(value, str) else value


def _masked(values: Properties) -> dict[str, str]:
    return {name: masked_text(",".join(_parts(value)), is_value=True) for name, value in values.items()}


def _shown(values: Properties) -> str:
    return " ".join(f"{name}={shlex.quote(text)}" for name, text in _masked(values).items())
