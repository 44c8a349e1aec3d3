"""Looking groups and resources up by name, and resources by group, without a scan of all of them.

The mappings of a configuration never change in place, so what was found out about one stays true. A few indexes are
kept, by the identity of their mapping; one that is not at hand is borrowed from a mapping of the same objects, or made
by a scan. When a mapping is made from another by exchanging or adding objects, :func:`carry` makes its index from the
other's. With that, a batch of a thousand changes does not scan a thousand resources a thousand times, which would keep
the log from its heartbeats.

Nothing that is decided depends on whether an index was at hand: it only saves the scan. Indexes are values as well and
are shared between threads.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import compress
from operator import is_, is_not
from typing import Any, Protocol, TypeVar

KEPT_MAX = 8
"""Mappings whose indexes are kept: a few threads work on the newest one or two each."""


class Named(Protocol):
    """A group or a resource."""

    @property
    def id(self) -> Any: ...

    @property
    def name(self) -> str: ...


V = TypeVar("V", bound=Named)


@dataclass(frozen=True, slots=True, kw_only=True)
class Index:
    """What is known of one mapping."""

    ids: Mapping[str, Any]
    """By the name in folded case, which is unique among the objects of a kind."""
    places: Mapping[Any, int]
    """Where each object stands in the mapping."""
    members: Mapping[Any, tuple[Any, ...]] = field(default_factory=dict)
    """The resources of each group that has any, in order of creation. For a mapping of groups: the instances of each
    parallel group."""
    parallel: tuple[Any, ...] = ()
    """For a mapping of groups: the parallel ones, in order of creation."""


_kept: tuple[tuple[Mapping[Any, Any], Index], ...] = ()
_steps: tuple[tuple[Mapping[Any, Any], Mapping[Any, Any], list[Any]], ...] = ()
"""The last mappings that were made of others, with the keys in which they may differ."""


def index_of(objects: Mapping[Any, Any]) -> Index:
    """The index of this mapping."""
    for place, (mapping, index) in enumerate(_kept):
        if mapping is objects:
            if place >= KEPT_MAX // 2:
                # Many changes of another mapping must not push out one that is asked for all the time.
                _keep(objects, index)
            return index
    found = _borrowed(objects) or _made(objects.values())
    _keep(objects, found)
    return found


def carry(before: Mapping[Any, V], after: Mapping[Any, V], changed: Iterable[V]) -> None:
    """``after`` is ``before`` with these objects exchanged, or added at the end; give it its index as well.

    Nothing is done when there is none to begin with, or when an object has another name or group than before, or has
    become parallel.
    """
    global _steps
    index = _find(before)
    if index is None:
        return
    added, keys = [], []
    for each in changed:
        keys.append(each.id)
        old = before.get(each.id)
        if old is None:
            added.append(each)
        elif not _listed_alike(old, each):
            return
    index = _extended(index, added) if added else index
    _keep(after, index)
    _steps = ((before, after, sorted(keys, key=index.places.__getitem__)), *_steps[: KEPT_MAX // 2 - 1])


def differing(old: Mapping[Any, Any], new: Mapping[Any, Any]) -> list[Any]:
    """The keys whose objects are not the same, in the order of ``old``, then of ``new``."""
    if old is new:
        return []
    for before, after, keys in _steps:
        if before is old and after is new:
            return [key for key in keys if old.get(key) is not new[key]]
    if len(old) == len(new) and all(map(is_, old, new)):
        # None has come or gone, which the library finds out much sooner.
        return [*compress(new, map(is_not, old.values(), new.values()))]
    return [key for key in old if new.get(key) is not old[key]] + [key for key in new if key not in old]


def _borrowed(objects: Mapping[Any, Any]) -> Index | None:
    """That of a kept mapping which has the same objects in other states: a long batch in one thread pushes out what
    all others ask for, and comparing takes a fraction of the time of a scan."""
    for mapping, index in _kept:
        if len(mapping) == len(objects) and all(map(is_, mapping, objects)):
            changed = compress(objects, map(is_not, mapping.values(), objects.values()))
            return index if all(_listed_alike(mapping[key], objects[key]) for key in changed) else None
    return None


def _listed_alike(old: Named, new: Named) -> bool:
    return old.name == new.name and _group_of(old) == _group_of(new) and _parallel(old) == _parallel(new)


def _find(objects: Mapping[Any, Any]) -> Index | None:
    return next((index for mapping, index in _kept if mapping is objects), None)


def _keep(objects: Mapping[Any, Any], index: Index) -> None:
    global _kept
    # Two threads that do this at once may lose one of the two, which costs a scan and nothing else.
    others = [each for each in _kept if each[0] is not objects]
    _kept = ((objects, index), *others[: KEPT_MAX - 1])


def _made(objects: Iterable[Named]) -> Index:
    ids: dict[str, Any] = {}
    places: dict[Any, int] = {}
    members: dict[Any, list[Any]] = {}
    parallel: list[Any] = []
    for each in objects:
        places[each.id] = len(places)
        ids.setdefault(each.name.casefold(), each.id)
        group = _group_of(each)
        if group is not None:
            members.setdefault(group, []).append(each.id)
        if _parallel(each):
            parallel.append(each.id)
    found = {group: tuple(held) for group, held in members.items()}
    return Index(ids=ids, places=places, members=found, parallel=tuple(parallel))


def _extended(index: Index, added: Sequence[Named]) -> Index:
    ids, places, members = dict(index.ids), dict(index.places), dict(index.members)
    for each in added:
        places[each.id] = len(places)
        ids.setdefault(each.name.casefold(), each.id)
        group = _group_of(each)
        if group is not None:
            members[group] = (*members.get(group, ()), each.id)
    parallel = tuple(each.id for each in added if _parallel(each))
    return Index(ids=ids, places=places, members=members, parallel=(*index.parallel, *parallel))


def _group_of(each: Any) -> Any:
    """What an object is listed under: the group of a resource, the parallel group of an instance."""
    return each.group if hasattr(each, "group") else getattr(each, "instance_of", None)


def _parallel(each: Any) -> bool:
    return bool(getattr(each, "parallel", False))
