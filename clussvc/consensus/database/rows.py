"""Conversion between configuration objects and database rows.

Each :class:`Section` describes one mapping of the configuration and its table. The store compares and writes sections
generically. Everything specific to a kind of object is in this module. *Later fields* are the fields without
columns; see :mod:`clussvc.consensus.database.tables`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, fields, replace
from typing import Any, Final, get_type_hints

from sqlalchemy import Table

from clussvc.consensus.database import tables
from clussvc.model.config import Config
from clussvc.model.facts.texts import facts_of
from clussvc.model.objects.credentials import JoinToken
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.objects.groups import FailoverRequest, Group, Move
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Checkpoint, Resource
from clussvc.model.quorum import Quorum
from clussvc.model.records import NOBODY, Author, HistoryEntry, Record
from clussvc.model.reports import Report
from clussvc.model.settings import Timing
from clussvc.model.tags import find_tag
from clussvc.model.voting.witness import Witness
from clussvc.state.format_versions import LATER_FIELDS, later_values
from clussvc.system import codec

Row = dict[str, Any]
Lists = Mapping[str, tuple[Any, ...]]
"""The lists of one object: the ordered members by table name."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ListTable:
    """The table of a list that belongs to the objects of a section."""

    table: Table
    owner: str
    """The column that identifies the owning object."""
    member: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Section:
    """One mapping of the configuration and its table."""

    table: Table
    kind: type[Any]
    """The class of its objects."""
    key: str
    """The column that holds the key of the mapping."""
    attribute: str
    """The field of the configuration that holds the mapping."""
    row: Callable[[Any], Row]
    """Returns all columns except the key, the position and the lists."""
    from_row: Callable[[Any, Row, Lists], Any]
    """Builds the object from its key, row and lists."""
    lists: tuple[ListTable, ...] = ()
    members: Callable[[Any], Lists] = lambda _: {}
    """Returns the members of each list of an object."""

    @property
    def has_later_fields(self) -> bool:
        """Whether the objects have later fields, which have no columns."""
        return find_tag(self.kind) in LATER_FIELDS


def _plain_fields(table: Table, cls: type[Any]) -> tuple[str, ...]:
    """Return the fields that have a column of the same name, except the key."""
    return tuple(field.name for field in fields(cls) if field.name in table.c and field.name != "id")


_GROUP: Final = _plain_fields(tables.groups, Group)
_RESOURCE: Final = _plain_fields(tables.resources, Resource)
_NETWORK: Final = tuple(name for name in _plain_fields(tables.networks, Network) if name != "position")
_REPORT: Final = _plain_fields(tables.requests, Report)
_CLUSTER: Final = _plain_fields(tables.cluster, Config)
_TIMING: Final = _plain_fields(tables.cluster, Timing)
_RECORD: Final = _plain_fields(tables.events, Record)
_AUTHOR: Final = tuple(field.name for field in fields(Author))


def _attributes(value: Any, names: tuple[str, ...]) -> Row:
    return {name: getattr(value, name) for name in names}


def _columns(row: Row, names: tuple[str, ...]) -> Row:
    return {name: row[name] for name in names}


def _nested_row(prefix: str, cls: type[Any], value: object) -> Row:
    """Return the columns ``PREFIX_FIELD`` of a nested value. They are null if the value is None."""
    return {f"{prefix}_{field.name}": None if value is None else getattr(value, field.name) for field in fields(cls)}


def _nested(prefix: str, cls: type[Any], row: Row) -> Any:
    """Invert :func:`_nested_row`."""
    values = {field.name: row[f"{prefix}_{field.name}"] for field in fields(cls)}
    return None if all(value is None for value in values.values()) else cls(**values)


def _group_row(group: Group) -> Row:
    move, failover = _nested_row("move", Move, group.move), _nested_row("failover", FailoverRequest, group.failover)
    return {**_attributes(group, _GROUP), **move, **failover}


def _group(key: Any, row: Row, lists: Lists) -> Group:
    move, failover = _nested("move", Move, row), _nested("failover", FailoverRequest, row)
    preferred = lists["preferred_owners"]
    return Group(id=key, preferred_owners=preferred, move=move, failover=failover, **_columns(row, _GROUP))


def _resource_row(resource: Resource) -> Row:
    return {**_attributes(resource, _RESOURCE), "any_owner": resource.possible_owners is None}


def _resource(key: Any, row: Row, lists: Lists) -> Resource:
    return Resource(
        id=key,
        depends_on=lists["dependencies"],
        possible_owners=None if row["any_owner"] else lists["possible_owners"],
        **_columns(row, _RESOURCE),
    )


def _request_row(refusal: Report | None) -> Row:
    return dict.fromkeys(_REPORT) if refusal is None else _attributes(refusal, _REPORT)


def _request(_key: Any, row: Row, _lists: Lists) -> Report | None:
    return None if row["code"] is None else Report(**_columns(row, _REPORT))


def _flat_section(table: Table, cls: type[Any]) -> Section:
    """Return the section of objects whose columns all have the names of their fields."""
    names = _plain_fields(table, cls)
    return Section(
        table=table,
        kind=cls,
        key="id",
        attribute=table.name,
        row=lambda value: _attributes(value, names),
        from_row=lambda key, row, _: cls(id=key, **_columns(row, names)),
    )


SECTIONS: Final = (
    _flat_section(tables.nodes, Node),
    Section(
        table=tables.groups,
        kind=Group,
        key="id",
        attribute="groups",
        row=_group_row,
        from_row=_group,
        lists=(ListTable(table=tables.preferred_owners, owner="group_id", member="node_id"),),
        members=lambda group: {"preferred_owners": group.preferred_owners},
    ),
    Section(
        table=tables.resources,
        kind=Resource,
        key="id",
        attribute="resources",
        row=_resource_row,
        from_row=_resource,
        lists=(
            ListTable(table=tables.dependencies, owner="resource_id", member="provider_id"),
            ListTable(table=tables.possible_owners, owner="resource_id", member="node_id"),
        ),
        members=lambda resource: {
            "dependencies": resource.depends_on,
            "possible_owners": resource.possible_owners or (),
        },
    ),
    _flat_section(tables.tokens, JoinToken),
    _flat_section(tables.fence_devices, FenceDevice),
    Section(
        table=tables.networks,
        kind=Network,
        key="id",
        attribute="networks",
        row=lambda network: {**_attributes(network, _NETWORK), "place": network.position},
        from_row=lambda key, row, _: Network(id=key, position=row["place"], **_columns(row, _NETWORK)),
    ),
    _flat_section(tables.checkpoints, Checkpoint),
    Section(
        table=tables.requests,
        kind=Report,
        key="request_id",
        attribute="recent",
        row=_request_row,
        from_row=_request,
    ),
)


def later_row(obj: object) -> Row:
    """Return an object's later fields as JSON values, except those that have their own table."""
    return {name: later_cell(value) for name, value in later_values(obj).items() if name != "checkpoints"}


def later_cell(value: object) -> Any:
    """Return the JSON value of one later field."""
    return codec.to_plain(codec.without_unused_traits(value))


def with_later(obj: Any, row: Row) -> Any:
    """Return the object with the fields from :func:`later_row` set. Raises ClusterError(``malformed-value``) for bad
    data.
    """
    if not row:
        return obj
    kinds = get_type_hints(type(obj))
    return replace(obj, **{name: codec.from_plain(kinds[name], value) for name, value in row.items()})


def cluster_row(config: Config) -> Row:
    """Return the row for the configuration's fields other than its mappings."""
    quorum, witness = _nested_row("quorum", Quorum, config.quorum), _nested_row("witness", Witness, config.witness)
    return {**_attributes(config, _CLUSTER), **_attributes(config.timing, _TIMING), **quorum, **witness}


def make_config(row: Row, sections: Mapping[str, Any]) -> Config:
    """Build the configuration from the cluster row and the mappings, which are keyed by table name."""
    return Config(
        timing=Timing(**_columns(row, _TIMING)),
        quorum=_nested("quorum", Quorum, row),
        witness=_nested("witness", Witness, row),
        **{section.attribute: sections[section.table.name] for section in SECTIONS},
        **_columns(row, _CLUSTER),
    )


def event_row(entry: HistoryEntry) -> Row:
    """Return the row of an event."""
    return {"cursor": entry.cursor, "at_ms": entry.at_ms, **_attributes(entry.record, _RECORD)}


def facts_row(entry: HistoryEntry) -> Row:
    """Return the row with the facts of an event."""
    return {"cursor": entry.cursor, "facts": facts_of(entry.record)}


def detail_row(entry: HistoryEntry) -> Row | None:
    """Return the row with an event's author and changed values, or None if it has neither."""
    record = entry.record
    if record.author == NOBODY and not record.changes:
        return None
    return {
        "cursor": entry.cursor,
        **_attributes(record.author, _AUTHOR),
        "changes": codec.to_plain(record.changes),
        "number": record.number,
    }
