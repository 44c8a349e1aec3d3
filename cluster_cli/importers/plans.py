"""What the plans of all importers share: resources to create, names, and the sections of the report."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from clussvc import api
from clussvc.api.requests import Change
from clussvc.api.support.arguments import Assigned, assigned


@dataclass(frozen=True, slots=True, kw_only=True)
class PlannedResource:
    """A resource to create."""

    name: str
    type: str
    private: Mapping[str, str | list[str]]
    needs: tuple[str, ...] = ()

    def changes(self, group: str) -> Iterator[Change]:
        """Yield the changes that create the resource and its dependencies."""
        yield api.resource.create(self.name, self.type, group, False, [], assignments(self.private))
        yield from (api.resource.add_dependency(self.name, needed) for needed in self.needs)


def assignments(values: Mapping[str, str | list[str]]) -> list[Assigned]:
    """Convert properties to the arguments of a change."""
    return [assigned(name, value) for name, value in values.items()]


def reserve_name(wanted: str, taken: set[str], separator: str) -> str:
    """Return the name, with a number if it is taken, and add it to the case-folded names in ``taken``."""
    name, number = wanted, 1
    while name.casefold() in taken:
        number += 1
        name = f"{wanted}{separator}{number}"
    taken.add(name.casefold())
    return name


def sections(lines_by_title: Mapping[str, Sequence[str]]) -> Iterator[str]:
    """Yield the sections of a report that are not empty."""
    for title, lines in lines_by_title.items():
        if lines:
            yield from ("", f"{title}:", *(f"  {line}" for line in lines))
