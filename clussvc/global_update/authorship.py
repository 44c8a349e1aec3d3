"""What the history says of a change beside that it happened: who wanted it, why, and the values before and after."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc.global_update.object_values import PRIVATE, Thing, values_of
from clussvc.global_update.outcome import ASKED, note
from clussvc.global_update.secret_values import wholly_secret
from clussvc.model.config import Config
from clussvc.model.index import differing
from clussvc.model.monitoring import PropertyValue
from clussvc.model.properties import PROPERTIES, shown
from clussvc.model.records import NOBODY, Author, Record, ValueChange
from clussvc.model.resource_type import RegisteredType
from clussvc.model.secrets import MASK, masked_value

TEXT_LENGTH_MAX: Final = 4_000
"""Longer texts are cut in the history; a property may have 64 KiB."""
_OTHERS: Final = ("private", "depends_on", "alternatives", "possible_owners", "preferred_owners", "group", "node")
"""Fields of objects from which :func:`values_of` makes more than common properties."""
SHOWN_MAX: Final = 60
"""So much of a value stands in the sentence."""


def authored(before: Config, after: Config, records: Sequence[Record], author: Author) -> Sequence[Record]:
    """The records of one update with its author, and in the first of them all values that it has changed."""
    changes = tuple(value_changes(before, after))
    if changes and not records:
        # Nothing was worth telling, but who goes back must find it.
        one = changes[0]
        records = note(f"{one.kind}.changed", f"{one.object} was changed.", kind=one.kind, thing=one.object)
    if not records:
        return ()
    first, *others = records
    if changes:
        first = replace(first, message=_with_values(first, changes), changes=changes)
    return [_signed(each, author) for each in (first, *others)]


def numbered(records: list[Record], last: int) -> int:
    """Number those that have changed values, after the last one; the number of the last one now."""
    for position, record in enumerate(records):
        if record.changes:
            last += 1
            records[position] = replace(record, number=last)
    return last


def value_changes(before: Config, after: Config) -> Iterator[ValueChange]:
    """Every value of every object that differs. What has not changed is the same object, so this costs little."""
    for kind, old, new in _sections(before, after):
        for key in differing(old, new):
            former, present = old.get(key), new.get(key)
            if getattr(present or former, "instance_of", None) is None:
                yield from _of_object(kind, (before, former), (after, present))


def _sections(before: Config, after: Config) -> Iterator[tuple[str, Mapping[Any, Thing], Mapping[Any, Thing]]]:
    yield "cluster", {"": before}, {"": after}
    yield "node", before.nodes, after.nodes
    yield "group", before.groups, after.groups
    yield "resource", *_resources(before, after)
    yield "fence", before.fence_devices, after.fence_devices
    # Of most networks nothing is stored, and they have values all the same.
    if before.networks is not after.networks:
        yield "network", _networks(before), _networks(after)
    yield "resourcetype", before.types, after.types


def _networks(config: Config) -> Mapping[Any, Thing]:
    return {each.id: each for each in config.all_networks}


def _resources(before: Config, after: Config) -> tuple[Mapping[Any, Thing], Mapping[Any, Thing]]:
    """Those that may differ; what follows them is kept apart from them."""
    if before.checkpoints is after.checkpoints:
        return before.resources, after.resources
    followed = {each.resource for config in (before, after) for each in config.checkpoints.values()}
    # A copy is another object, so that its values are compared.
    return before.resources, {key: replace(one) if key in followed else one for key, one in after.resources.items()}


def _of_object(kind: str, old: tuple[Config, Thing | None], new: tuple[Config, Thing | None]) -> Iterator[ValueChange]:
    (former_config, former), (present_config, present) = old, new
    named = present or former
    assert named is not None, "one of them is there"
    same_files = former_config.checkpoints is present_config.checkpoints
    if former is not None and present is not None and same_files and _only_common(former, present):
        # As with most of the hundreds of changes in one entry.
        for known in PROPERTIES[kind]:
            then, now = getattr(former, known.attribute), getattr(present, known.attribute)
            if then != now:
                yield _told(kind, named.name, known.name, shown(known, then), shown(known, now))
        return
    both = [{} if thing is None else values_of(config, thing) for config, thing in (old, new)]
    secrets = {PRIVATE + name for config, thing in (old, new) if thing for name in wholly_secret(config, thing)}
    for each in dict.fromkeys((*both[0], *both[1])):
        if both[0].get(each) != both[1].get(each):
            yield _told(kind, named.name, each, both[0].get(each), both[1].get(each), secret=each in secrets)


def _only_common(former: Thing, present: Thing) -> bool:
    """Whether nothing but common properties can differ."""
    return not isinstance(present, RegisteredType) and all(
        getattr(former, name, None) == getattr(present, name, None) for name in _OTHERS
    )


def _told(
    kind: str, whose: str, name: str, former: PropertyValue | None, present: PropertyValue | None, secret: bool = False
) -> ValueChange:
    old, new = (
        None if value is None else MASK if secret else _cut(masked_value(value) if name.startswith(PRIVATE) else value)
        for value in (former, present)
    )
    partial = (former, present) != (old, new)
    return ValueChange(kind=kind, object=whose, name=name, old=old, new=new, partial=partial)


def _cut(value: PropertyValue | None) -> PropertyValue | None:
    if isinstance(value, str) and len(value) > TEXT_LENGTH_MAX:
        return f"{value[:TEXT_LENGTH_MAX]}..."
    if isinstance(value, tuple) and sum(map(len, value)) > TEXT_LENGTH_MAX:
        return (", ".join(value)[:TEXT_LENGTH_MAX] + "...",)
    return value


def _with_values(record: Record, changes: Sequence[ValueChange]) -> str:
    """Where a sentence lists the properties that were set, it tells their values as well."""
    if not record.name.endswith(".properties"):
        return record.message
    told = [change_in_words(each) for each in changes if each.object == record.object and each.kind == record.kind]
    head = record.message.partition(" were set: ")[0]
    return f"{head} were set: {', '.join(told)}." if told else record.message


def change_in_words(change: ValueChange) -> str:
    """The change as it stands in the message of its event."""
    name = change.name.removeprefix(PRIVATE)
    if change.new is None:
        return f"{name} removed (it was {_shown(change.old)})"
    return f"{name} {'' if change.old is None else f'from {_shown(change.old)} '}to {_shown(change.new)}"


def _shown(value: PropertyValue | None) -> str:
    if isinstance(value, int):
        return str(value)
    text = value if isinstance(value, str) else ", ".join(value or ())
    return repr(text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}...")


def _signed(record: Record, author: Author) -> Record:
    if author == NOBODY:
        return record
    because = record.because
    if because in ("", ASKED):
        because = f"{author.who} asked for it{f': {author.why}' if author.why else ''}"
    signature = ": ".join(each for each in (author.who, author.why) if each and each not in record.because)
    message = f"{record.message.removesuffix('.')} ({signature})." if signature else record.message
    return replace(record, author=author, because=because, message=message)
