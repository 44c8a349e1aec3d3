"""Cached indexes that find groups and resources by name, and resources by group, without a scan.

The mappings of a configuration are immutable, so an index stays valid. A few indexes are cached by the identity of
their mapping. On a miss, the index of a mapping with the same objects is reused, or a new one is built by a scan. When
a mapping is derived from another by replacing or adding objects, :func:`derive_index` updates the index incrementally.
Otherwise a batch of 1,000 changes would scan 1,000 resources 1,000 times and delay the Raft heartbeats.

The cache only saves time and never affects a result. Indexes are immutable and shared between threads.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import compress
from operator import attrgetter, is_, is_not
from typing import Any, Protocol

CACHED_MAX = 8
"""The number of cached indexes. Each of a few threads works on its newest one or two mappings."""
RECENT_MAX = 100
"""How many appended entries an index keeps apart from those that it shares with its predecessor."""


class Named(Protocol):
    """A group or a resource."""

    @property
    def id(self) -> Any: ...

    @property
    def name(self) -> str: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Index:
    """The index of one mapping."""

    ids: Mapping[str, Any]
    """Ids by case-folded name, which is unique among objects of one kind."""
    positions: Mapping[Any, int]
    """The position of each object in the mapping."""
    members: Mapping[Any, tuple[Any, ...]] = field(default_factory=dict)
    """The resources of each non-empty group in order of creation. For a mapping of groups, the instances of each
    parallel group.
    """
    parallel: tuple[Any, ...] = ()
    """For a mapping of groups, the parallel groups in order of creation."""
    types: Mapping[str, Any] = field(default_factory=dict)
    """For a mapping of resources, the types in use, each with one of its resources."""
    dependents: Mapping[str, tuple[Any, ...]] = field(default_factory=dict)
    """For a mapping of groups, the dependents of each provider by its exact name, in order of creation."""


_cache: tuple[tuple[Mapping[Any, Any], Index], ...] = ()
_derivations: tuple[tuple[Mapping[Any, Any], Mapping[Any, Any], list[Any]], ...] = ()
"""The most recent derivations as (before, after, keys that may differ)."""
_comparisons: tuple[tuple[Mapping[Any, Any], Mapping[Any, Any], list[Any]], ...] = ()
"""The same for the last two full comparisons. Several parts of a node compare the same groups and resources."""


def index_of(objects: Mapping[Any, Any]) -> Index:
    """Return the index of the mapping."""
    for position, (mapping, index) in enumerate(_cache):
        if mapping is objects:
            if position >= CACHED_MAX // 2:
                # Refresh the entry so that many changes to another mapping do not evict a frequently used index.
                _cache_index(objects, index)
            return index
    found = _reuse_index(objects) or _build_index(objects.values())
    _cache_index(objects, found)
    return found


def derive_index[V: Named](before: Mapping[Any, V], after: Mapping[Any, V], changed: Iterable[V]) -> None:
    """Derive the index of ``after``, which is ``before`` with these objects replaced or appended.

    Does nothing if ``before`` has no cached index, or if an object has changed its name, group or type, or has
    become parallel.
    """
    global _derivations
    index = _find(before)
    if index is None:
        return
    added, keys, relinked = [], [], []
    for each in changed:
        keys.append(each.id)
        old = before.get(each.id)
        if _providers_of(old) != _providers_of(each):
            relinked.append((old, each))
        if old is None:
            added.append(each)
        elif not _indexed_alike(old, each):
            return
    index = _extended(index, added, len(before)) if added else index
    index = _relinked(index, relinked) if relinked else index
    _cache_index(after, index)
    _derivations = (
        (before, after, sorted(keys, key=index.positions.__getitem__)),
        *_derivations[: CACHED_MAX // 2 - 1],
    )


def changed_keys(old: Mapping[Any, Any], new: Mapping[Any, Any]) -> list[Any]:
    """Return the keys whose objects are not identical, in the order of ``old`` and then of ``new``."""
    global _comparisons
    if old is new:
        return []
    for before, after, keys in (*_derivations, *_comparisons):
        if before is old and after is new:
            return [key for key in keys if old.get(key) is not new[key]]
    if len(old) == len(new) and all(map(is_, old, new, strict=True)):
        # No key was added or removed, so the much faster itertools comparison can be used.
        keys = [*compress(new, map(is_not, old.values(), new.values(), strict=True))]
        _comparisons = ((old, new, keys), *_comparisons[:1])
        return keys.copy()
    return [key for key in old if new.get(key) is not old[key]] + [key for key in new if key not in old]


def _reuse_index(objects: Mapping[Any, Any]) -> Index | None:
    """Return the index of a cached mapping that has the same objects in other states, if there is one.

    A long batch in one thread evicts the indexes that other threads use, and comparing is much cheaper than a scan.
    """
    for mapping, index in _cache:
        if len(mapping) == len(objects) and all(map(is_, mapping, objects, strict=True)):
            changed = compress(objects, map(is_not, mapping.values(), objects.values(), strict=True))
            pairs = ((mapping[key], objects[key]) for key in changed)
            alike = all(_indexed_alike(old, new) and _providers_of(old) == _providers_of(new) for old, new in pairs)
            return index if alike else None
    return None


def _indexed_alike(old: Named, new: Named) -> bool:
    indexed = _indexed_fields(type(new))
    return type(old) is type(new) and indexed(old) == indexed(new)


@cache
def _indexed_fields(cls: type[Any]) -> Callable[[Any], object]:
    return attrgetter(*(name for name in ("name", "group", "instance_of", "parallel", "type") if hasattr(cls, name)))


def _find(objects: Mapping[Any, Any]) -> Index | None:
    return next((index for mapping, index in _cache if mapping is objects), None)


def _cache_index(objects: Mapping[Any, Any], index: Index) -> None:
    global _cache
    # If two threads race here, one entry may be lost, which only costs a scan.
    others = [each for each in _cache if each[0] is not objects]
    _cache = ((objects, index), *others[: CACHED_MAX - 1])


def _build_index(objects: Collection[Named]) -> Index:
    linked = [(None, each) for each in objects if _providers_of(each)]
    return _relinked(_extended(Index(ids={}, positions={}), objects, 0), linked)


def _relinked(index: Index, changes: Iterable[tuple[Named | None, Named]]) -> Index:
    """Return the index with the dependents updated for these pairs of an old and a new group."""
    touched: dict[str, set[Any]] = {}
    for old, new in changes:
        for name in (*_providers_of(old), *_providers_of(new)):
            if name not in touched:
                touched[name] = set(index.dependents.get(name, ()))
            touched[name].discard(new.id)
        for name in _providers_of(new):
            touched[name].add(new.id)
    dependents = dict(index.dependents)
    for name, found in touched.items():
        dependents[name] = tuple(sorted(found, key=index.positions.__getitem__))
        if not found:
            del dependents[name]
    return replace(index, dependents=dependents)


def _providers_of(each: Any) -> tuple[str, ...]:
    return getattr(each, "provider_names", ())


def _extended(index: Index, added: Iterable[Named], count: int) -> Index:
    """Return an index of ``count`` objects with these appended, except for their dependencies."""
    ids: dict[str, Any] = {}
    positions: dict[Any, int] = {}
    types = dict(index.types)
    parallel = list(index.parallel)
    new_members: dict[Any, list[Any]] = {}
    for each in added:
        positions[each.id] = count + len(positions)
        name = each.name.casefold()
        if name not in index.ids:
            ids.setdefault(name, each.id)
        if kind := _type_of(each):
            types.setdefault(kind, each.id)
        group = _group_of(each)
        if group is not None:
            new_members.setdefault(group, []).append(each.id)
        if _parallel(each):
            parallel.append(each.id)
    members = dict(index.members)
    for group, held in new_members.items():
        members[group] = (*members.get(group, ()), *held)
    return replace(
        index,
        ids=_appended(index.ids, ids),
        positions=_appended(index.positions, positions),
        members=members,
        parallel=tuple(parallel),
        types=types,
    )


def _appended(entries: Mapping[Any, Any], added: dict[Any, Any]) -> Mapping[Any, Any]:
    """Return the entries of both. A large mapping is shared, because a copy for each new object takes too long."""
    layers: list[Any] = entries.maps if isinstance(entries, ChainMap) else [{}, entries]
    recent = {**layers[0], **added}
    shared = layers[1]
    return ChainMap(recent, shared) if len(recent) <= RECENT_MAX < len(shared) else {**shared, **recent}


def _group_of(each: Any) -> Any:
    """Return the key under which an object is listed: a resource's group, or an instance's parallel group."""
    return each.group if hasattr(each, "group") else getattr(each, "instance_of", None)


def _type_of(each: Any) -> str:
    return str(getattr(each, "type", ""))


def _parallel(each: Any) -> bool:
    return bool(getattr(each, "parallel", False))
