"""Audit trail: adds the author, the reason and the old and new values to the events of a change.

The event history thereby serves as the audit log of configuration changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import Attributed, ByAdministrator, RequestedBy, Signed, UndoOf
from clussvc.model.facts.changes.objects import CHANGED, PropertiesSet, ValueSet
from clussvc.model.hot_values import replace
from clussvc.model.index import changed_keys
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.programs.task_runs import RUNS
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.conversion import display_value
from clussvc.model.records import NOBODY, Author, Record, ValueChange
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.security.secrets import MASK, masked_value
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, ConfigFile, changed_lines, parse_item
from clussvc.model.user_input.programs import ENVIRONMENT
from clussvc.state.object_values import PRIVATE, ConfigObject, values_besides_common, values_of
from clussvc.state.result import event_records
from clussvc.state.secret_values import wholly_secret
from clussvc.state.undo_marks import UNDO_EVENT

TEXT_LENGTH_MAX: Final = 4_000
"""Longer texts are truncated in the history."""
_NON_PROPERTY_FIELDS: Final = (
    "private",
    "attributes",
    "depends_on",
    "alternatives",
    "possible_owners",
    "preferred_owners",
    "group",
    "node",
)
"""The fields from which :func:`values_of` derives values other than common properties."""
_STORED_COMMON: Final = {kind: attrgetter(*(known.attribute for known in table)) for kind, table in PROPERTIES.items()}
"""For each kind of object, the function that returns the stored values of its common properties."""
SHOWN_MAX: Final = 60
"""The maximum length of a value in an event message."""


def with_audit_details(
    before: Config, after: Config, records: Sequence[Record], author: Author, undone: int = 0
) -> Sequence[Record]:
    """Return the records of one update with its author, and with all changed values in the first record.

    ``undone`` is the number of the change that the update undoes, if any.
    """
    changes = tuple(value_changes(before, after))
    if changes and not records:
        # The update produced no event, but a restore must be able to find the change.
        kind, name = changes[0].kind, changes[0].object
        records = event_records(f"{kind}.changed", CHANGED[kind](object=name), kind=kind, subject=name)
    if not records:
        return ()
    first, *others = records
    if changes:
        first = replace(first, message=_with_values(first, changes), changes=changes)
    return [_as_undo(each, author, undone) if undone else _with_author(each, author) for each in (first, *others)]


def number_changes(records: list[Record], last: int) -> int:
    """Number the records that changed values, continuing after ``last``. Returns the last number assigned."""
    for position, record in enumerate(records):
        if record.changes:
            last += 1
            records[position] = replace(record, number=last)
    return last


def value_changes(before: Config, after: Config, *, to_show: bool = False) -> Iterator[ValueChange]:
    """Yield every changed value of every object. This is cheap because unchanged objects are identical.

    See :func:`value_change` for ``to_show``.
    """
    for kind, old, new in _sections(before, after):
        for key in changed_keys(old, new) if old is not new else ():
            former, present = old.get(key), new.get(key)
            if getattr(present or former, "instance_of", None) is None:
                yield from _of_object(kind, (before, former), (after, present), to_show)


def _sections(
    before: Config, after: Config
) -> Iterator[tuple[str, Mapping[Any, ConfigObject], Mapping[Any, ConfigObject]]]:
    yield "cluster", {"": before}, {"": after}
    yield "node", before.nodes, after.nodes
    yield "group", before.groups, after.groups
    yield "resource", *_resources(before, after)
    yield "fence", before.fence_devices, after.fence_devices
    # Most networks are not stored, but they still have values.
    if before.networks is not after.networks:
        yield "network", _networks(before), _networks(after)
    yield "resourcetype", before.types, after.types


def _networks(config: Config) -> Mapping[Any, ConfigObject]:
    return {each.id: each for each in config.all_networks}


def _resources(before: Config, after: Config) -> tuple[Mapping[Any, ConfigObject], Mapping[Any, ConfigObject]]:
    """Return the resource mappings to compare, allowing for checkpoints, which are stored separately."""
    if before.checkpoints is after.checkpoints:
        return before.resources, after.resources
    checkpointed = {each.resource for config in (before, after) for each in config.checkpoints.values()}
    # A copy is not identical to the original, which forces a comparison of its values.
    return before.resources, {key: replace(one) if key in checkpointed else one for key, one in after.resources.items()}


def _of_object(
    kind: str, old: tuple[Config, ConfigObject | None], new: tuple[Config, ConfigObject | None], to_show: bool
) -> Iterator[ValueChange]:
    (former_config, former), (present_config, present) = old, new
    named = present or former
    assert named is not None, "one of them is there"
    same_files = former_config.checkpoints is present_config.checkpoints
    same_common = _has_same_common(kind, former, present)
    if former is not None and present is not None and same_files and _only_common(former, present):
        # Fast path for most of the hundreds of changes in a large entry.
        for known in () if same_common else PROPERTIES[kind]:
            then, now = getattr(former, known.attribute), getattr(present, known.attribute)
            if then != now and display_value(known, then) != display_value(known, now):
                yield value_change(kind, named.name, known.name, display_value(known, then), display_value(known, now))
        return
    read_values = values_besides_common if same_common else values_of
    old_values = {} if former is None else read_values(former_config, former)
    new_values = {} if present is None else read_values(present_config, present)
    changed = [name for name in old_values | new_values if old_values.get(name) != new_values.get(name)]
    if PRIVATE + RUNS in changed:
        changed.remove(PRIVATE + RUNS)  # It is a history itself.
    private = [name.removeprefix(PRIVATE) for name in changed if name.startswith(PRIVATE)]
    secrets = {PRIVATE + name for config, obj in (old, new) if obj for name in wholly_secret(config, obj, private)}
    for name in changed:
        yield value_change(kind, named.name, name, old_values.get(name), new_values.get(name), name in secrets, to_show)


def _has_same_common(kind: str, former: ConfigObject | None, present: ConfigObject | None) -> bool:
    """Return whether it is certain that no common property has changed."""
    if former is None or present is None or isinstance(present, RegisteredType):
        return False
    return bool(_STORED_COMMON[kind](former) == _STORED_COMMON[kind](present))


def _only_common(former: ConfigObject, present: ConfigObject) -> bool:
    """Return whether only common properties can differ."""
    return not isinstance(present, RegisteredType) and all(
        getattr(former, name, None) == getattr(present, name, None) for name in _NON_PROPERTY_FIELDS
    )


def value_change(
    kind: str,
    object_name: str,
    name: str,
    former: PropertyValue | None,
    present: PropertyValue | None,
    secret: bool = False,
    to_show: bool = False,
) -> ValueChange:
    """Describe a changed value, without secrets and within the length limit.

    ``to_show`` reduces configuration files to their changed lines. An undo could not use the result.
    """
    old, new = (
        None if value is None else MASK if secret else masked_value(value) if name.startswith(PRIVATE) else value
        for value in (former, present)
    )
    if to_show and name == PRIVATE + ENVIRONMENT and isinstance(former, tuple) and isinstance(present, tuple):
        new = MASK if secret else _with_hidden_changes(former, present)
    if to_show and name == PRIVATE + SECRET_FILES:
        new = _changed_paths(former, present) or new
    if to_show and name == PRIVATE + FILES and isinstance(old, tuple | None) and isinstance(new, tuple | None):
        old, new = _file_excerpts(old, new)
    else:
        old, new = _truncated(old), _truncated(new)
    partial = (former, present) != (old, new)
    return ValueChange(kind=kind, object=object_name, name=name, old=old, new=new, partial=partial)


def _with_hidden_changes(former: tuple[str, ...], present: tuple[str, ...]) -> tuple[str, ...]:
    """Mask the present variables, and mark those that differ only in what is masked."""
    known = set(former)
    known_masked = {masked_value(item) for item in former}
    shown = []
    for item in present:
        masked = str(masked_value(item))
        is_hidden = item not in known and masked in known_masked
        shown.append(f"{masked} (changed)" if is_hidden else masked)
    return tuple(shown)


def _changed_paths(former: PropertyValue | None, present: PropertyValue | None) -> tuple[str, ...]:
    """Describe the secret files that differ, by their paths alone. Empty if the values are not such files."""
    try:
        old, new = _files_by_path(former), _files_by_path(present)
    except ValueError:
        return ()
    lines = []
    for path in {**old, **new}:
        if old.get(path) != new.get(path):
            verb = "removed" if path not in new else "changed" if path in old else "added"
            lines.append(f"{path} {verb} (secret)")
    return tuple(lines)


def _files_by_path(value: PropertyValue | None) -> dict[str, ConfigFile]:
    if not isinstance(value, tuple | None):
        raise ValueError("not a list of files")
    return {file.path: file for file in map(parse_item, value or ())}


def _file_excerpts(old: tuple[str, ...] | None, new: tuple[str, ...] | None) -> tuple[tuple[str, ...] | None, ...]:
    """Reduce both lists of files to what differs. The files share the length limit, so that each keeps its path."""
    if old is not None and new is not None and old != new:
        old, new = changed_lines(old, new), changed_lines(new, old)
    share = TEXT_LENGTH_MAX // max(len(old or ()), len(new or ()), 1)

    def shortened(item: str) -> str:
        header, _, content = item.partition("\n")
        return item if len(content) <= share else f"{header}\n{content[:share]}..."

    return tuple(None if items is None else tuple(map(shortened, items)) for items in (old, new))


def _truncated(value: PropertyValue | None) -> PropertyValue | None:
    if isinstance(value, str) and len(value) > TEXT_LENGTH_MAX:
        return f"{value[:TEXT_LENGTH_MAX]}..."
    if isinstance(value, tuple) and sum(map(len, value)) > TEXT_LENGTH_MAX:
        return (", ".join(value)[:TEXT_LENGTH_MAX] + "...",)
    return value


def _with_values(record: Record, changes: Sequence[ValueChange]) -> str:
    """Return the record's message, with the values added if it lists properties that were set."""
    if not isinstance(record.message, PropertiesSet):
        return record.message
    own = (change for change in changes if change.object == record.object and change.kind == record.kind)
    return record.message.with_fields(values=tuple(map(describe_change, own)))


def describe_change(change: ValueChange) -> ValueSet:
    """Describe a change as it appears in the event message."""
    return ValueSet(name=change.name.removeprefix(PRIVATE), old=_shown(change.old), new=_shown(change.new))


def _shown(value: PropertyValue | None) -> int | str | None:
    if value is None or isinstance(value, int):
        return value
    text = str(value) if isinstance(value, str) else ", ".join(value)
    return text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}..."


def _with_author(record: Record, author: Author) -> Record:
    if author == NOBODY:
        return record
    because = record.because
    if not because or isinstance(because, ByAdministrator):
        because = RequestedBy(who=author.who, why=author.why)
    named = Attributed.within(record.message)
    who = "" if named and named.who == author.who else author.who
    why = "" if named and named.why == author.why else author.why
    message = Signed(event=record.message, who=who, why=why) if who or why else record.message
    return replace(record, author=author, because=because, message=message)


def _as_undo(record: Record, author: Author, undone: int) -> Record:
    message = Signed(
        event=record.message, who=author.who, why=author.why, undone=0 if record.name == UNDO_EVENT else undone
    )
    return replace(record, author=author, because=UndoOf(change=undone), message=message)
