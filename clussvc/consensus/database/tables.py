"""Schema of the configuration database.

There is one row for each object and one column for each field, with the same name where possible. Lists of cluster
objects (owners, dependencies) have their own tables. Lists of strings and private properties are JSON. ``position``
preserves the order of the configuration's mappings.

Foreign keys point only from a list to its owner. ``apply`` maintains the other relations, and the digest in ``applied``
verifies them. A constraint here could only reject what the cluster has already committed.

Every release has the same schema, and a test pins it. Fields without a column are stored in ``later_fields``.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import asdict
from enum import Enum
from typing import Any, Final

from sqlalchemy import (
    JSON,
    BigInteger,
    Boolean,
    Column,
    Dialect,
    ForeignKey,
    Index,
    Integer,
    MetaData,
    Table,
    Text,
    TypeDecorator,
)

from clussvc.model.objects.networks import Interface
from clussvc.model.quorum import QuorumKind
from clussvc.model.reports import Severity
from clussvc.model.states import MoveCause, ResourceState

SCHEMA_REVISION: Final = "0008"
"""The revision that every release writes. A database with another one is refused."""

APPLICATION_ID: Final = 0x636C7573
"""Identifies the file as ours ('clus') in the header field that SQLite reserves for this."""

metadata = MetaData(
    naming_convention={
        "pk": "pk_%(table_name)s",
        "fk": "fk_%(table_name)s_%(column_0_name)s",
        "ix": "ix_%(column_0_label)s",
    }
)


class EnumText(TypeDecorator[Enum]):
    """An enum stored as the text of its value. Reading an unknown text raises ValueError."""

    impl = Text
    cache_ok = True

    def __init__(self, enum_type: type[Enum]) -> None:
        super().__init__()
        self.enum_type = enum_type

    def process_bind_param(self, value: Enum | None, dialect: Dialect) -> str | None:
        return None if value is None else str(value.value)

    def process_result_value(self, value: str | None, dialect: Dialect) -> Enum | None:
        return None if value is None else self.enum_type(value)


class JsonValue(TypeDecorator[Any]):
    """A value stored as JSON. ``load`` restores the tuples and dataclasses that JSON lacks."""

    impl = JSON
    cache_ok = True

    def __init__(self, load: Callable[[Any], object], dump: Callable[[Any], object]) -> None:
        super().__init__()
        self.load, self.dump = load, dump

    def process_bind_param(self, value: object, dialect: Dialect) -> object:
        return None if value is None else self.dump(value)

    def process_result_value(self, value: object, dialect: Dialect) -> object:
        return None if value is None else self.load(value)


def _with_tuples(values: Mapping[str, Any]) -> dict[str, Any]:
    return {name: tuple(value) if isinstance(value, list) else value for name, value in values.items()}


_LIST: Final = JsonValue(load=tuple, dump=list)
_PROPERTIES: Final = JsonValue(load=_with_tuples, dump=dict)
_INTERFACES: Final = JsonValue(
    load=lambda items: tuple(Interface(**_with_tuples(item)) for item in items),
    dump=lambda interfaces: [*map(asdict, interfaces)],
)


def _text(name: str, *, optional: bool = False) -> Column[Any]:
    return Column(name, Text, nullable=optional)


def _number(name: str, *, optional: bool = False) -> Column[Any]:
    return Column(name, BigInteger, nullable=optional)


def _flag(name: str, *, optional: bool = False) -> Column[Any]:
    return Column(name, Boolean, nullable=optional)


def _numbered(name: str) -> Column[Any]:
    # The type must be exactly INTEGER, so that SQLite orders the table by it and needs no second index.
    return Column(name, Integer, primary_key=True, autoincrement=False)


def _list_of(name: str, owner: Column[Any], owner_name: str, member: Column[Any]) -> Table:
    return Table(
        name,
        metadata,
        Column(owner_name, ForeignKey(owner, ondelete="CASCADE"), primary_key=True),
        Column("rank", Integer, primary_key=True, autoincrement=False),
        member,
    )


applied = Table(
    "applied",
    metadata,
    _numbered("id"),
    _number("log_index"),
    Column("digest", Text, nullable=False),
)
"""One row with id 1: the log index and the digest of the stored configuration."""

cluster = Table(
    "cluster",
    metadata,
    _text("cluster"),
    _text("name"),
    _text("description"),
    Column("private", _PROPERTIES, nullable=False),
    _number("utc_offset_min"),
    _text("default_group", optional=True),
    _number("next_node_id"),
    _number("voters_version"),
    _text("profile"),
    _number("heartbeat_interval_ms"),
    _number("lease_ms"),
    _number("release_budget_ms"),
    _number("raft_heartbeat_ms"),
    _number("raft_election_ms"),
    _number("drift_ppm"),
    Column("evicted", _LIST, nullable=False),
    _flag("fencing_required"),
    _number("quarantine_threshold"),
    _number("quarantine_period_s"),
    _number("quarantine_duration_s"),
    _number("timing_version"),
    Column("quorum_kind", EnumText(QuorumKind), nullable=False),
    _text("quorum_device"),
    _text("quorum_disk"),
    _number("quorum_sectors"),
    _flag("quorum_reservations"),
    _number("quorum_base_index"),
    _number("quorum_max_log_kb"),
    _number("quorum_hold_ms"),
    _number("quorum_generation"),
    _number("quorum_former_hold_ms"),
    _number("quorum_former_silence_ms"),
    _number("settling_version"),
    _text("witness_path"),
    _text("witness_token"),
    _number("witness_opened"),
    _flag("dynamic_votes"),
)
"""One row. ``evicted`` is a plain list, because those node numbers no longer refer to objects."""

nodes = Table(
    "nodes",
    metadata,
    _numbered("id"),
    _number("position"),
    _text("name"),
    Column("addresses", _LIST, nullable=False),
    _number("port"),
    _number("admin_port"),
    _flag("voter"),
    _flag("up"),
    _flag("joining"),
    _flag("paused"),
    _number("incarnation"),
    _flag("evicting"),
    _number("boot"),
    _number("attempt"),
    _flag("stopping"),
    _text("down_because"),
    _text("description"),
    Column("private", _PROPERTIES, nullable=False),
    Column("losses", _LIST, nullable=False),
    _number("quarantined_until_ms"),
    _text("fence_failure"),
    Column("interfaces", _INTERFACES, nullable=False),
    _flag("unsettled"),
)

groups = Table(
    "groups",
    metadata,
    Column("id", Text, primary_key=True),
    _number("position"),
    _text("name"),
    _text("description"),
    _flag("persistent_state"),
    _number("failover_threshold"),
    _number("failover_period_h"),
    _flag("auto_failback"),
    _number("failback_window_start_h"),
    _number("failback_window_end_h"),
    Column("anti_affinity", _LIST, nullable=False),
    Column("private", _PROPERTIES, nullable=False),
    _number("owner", optional=True),
    _number("epoch"),
    _flag("released"),
    _text("released_because"),
    Column("released_cause", EnumText(MoveCause), nullable=False),
    _number("move_to", optional=True),
    Column("move_cause", EnumText(MoveCause), nullable=True),
    _text("move_because", optional=True),
    _flag("move_bring_online", optional=True),
    _text("failover_resource", optional=True),
    _text("failover_because", optional=True),
    _number("failover_at_ms", optional=True),
    Column("failovers", _LIST, nullable=False),
    _flag("halted"),
    _text("placed_because"),
    _flag("moved_by_hand"),
    _flag("homecoming"),
    _text("group_type"),
    _number("max_instances"),
    _text("instance_of", optional=True),
    _number("instance"),
)
"""``move_cause`` is null if no move is pending, and ``failover_resource`` is null if no failover is requested."""

preferred_owners = _list_of("preferred_owners", groups.c.id, "group_id", _number("node_id"))

resources = Table(
    "resources",
    metadata,
    Column("id", Text, primary_key=True),
    _number("position"),
    _text("name"),
    _text("type"),
    _text("group"),
    _text("description"),
    _flag("separate_monitor"),
    _flag("persistent_state"),
    _number("looks_alive_poll_interval_ms", optional=True),
    _number("is_alive_poll_interval_ms", optional=True),
    _number("restart_action"),
    _number("restart_threshold"),
    _number("restart_period_ms"),
    _number("retry_period_on_failure_ms", optional=True),
    _number("pending_timeout_ms"),
    _flag("any_owner"),
    Column("private", _PROPERTIES, nullable=False),
    Column("state", EnumText(ResourceState), nullable=False),
    _text("detail"),
    _number("online_ticket"),
    _number("fail_ticket"),
    _text("instance_of", optional=True),
)
"""``any_owner`` distinguishes a resource that may run on every node from one that may run on none."""

dependencies = _list_of("dependencies", resources.c.id, "resource_id", _text("provider_id"))
possible_owners = _list_of("possible_owners", resources.c.id, "resource_id", _number("node_id"))

tokens = Table(
    "tokens",
    metadata,
    Column("id", Text, primary_key=True),
    _number("position"),
    _text("secret_sha256"),
    _number("expires_ms"),
    _text("node_name"),
)

fence_devices = Table(
    "fence_devices",
    metadata,
    Column("id", Text, primary_key=True),
    _number("position"),
    _text("name"),
    _number("node"),
    _text("agent"),
    _text("action"),
    _number("order"),
    _number("timeout_ms"),
    _flag("verify"),
    _text("description"),
    Column("private", _PROPERTIES, nullable=False),
)

networks = Table(
    "networks",
    metadata,
    Column("id", Text, primary_key=True),
    # The position in the mapping, not the index in the nodes' address lists.
    _number("position"),
    _text("name"),
    _number("place"),
    _text("description"),
    _number("role"),
    _number("priority"),
    _text("address"),
    _number("prefix"),
    Column("private", _PROPERTIES, nullable=False),
)
"""``place`` stores ``Network.position``, the index in the nodes' address lists."""

requests = Table(
    "requests",
    metadata,
    Column("request_id", Text, primary_key=True),
    _number("position"),
    _text("code", optional=True),
    _number("status", optional=True),
    _text("message", optional=True),
    Column("severity", EnumText(Severity), nullable=True),
    _text("force_code", optional=True),
)
"""Recently applied request ids. ``code`` is null for an accepted request; otherwise the row holds the refusal."""

events = Table(
    "events",
    metadata,
    _numbered("cursor"),
    _number("at_ms"),
    _text("name"),
    _text("message"),
    _text("kind"),
    _text("object"),
    _number("event_id"),
    Column("severity", EnumText(Severity), nullable=False),
    _text("node"),
    _text("because"),
)

checkpoints = Table(
    "checkpoints",
    metadata,
    Column("id", Text, primary_key=True),
    _number("position"),
    _text("resource"),
    _text("path"),
    _flag("secret"),
    _number("node", optional=True),
    _number("version"),
    _text("content"),
)

later_fields = Table(
    "later_fields",
    metadata,
    Column("section", Text, primary_key=True),
    Column("key", Text, primary_key=True),
    Column("values", JSON, nullable=False),
)
"""The later fields (:mod:`clussvc.state.format_versions`), by table and key. The section ``TABLE.facts`` has the
facts of the objects' texts.
"""

event_details = Table(
    "event_details",
    metadata,
    _numbered("cursor"),
    _text("who"),
    _text("place"),
    _text("why"),
    Column("changes", JSON, nullable=False),
    _number("number"),
)
"""The author, reason and changed values of the events that have them."""

event_facts = Table("event_facts", metadata, _numbered("cursor"), Column("facts", JSON, nullable=False))
"""The facts of each event's message and reason. An event without a row was stored by release 0.5.0 or earlier."""

outages = Table(
    "outages",
    metadata,
    Column("id", Text, primary_key=True),
    _text("subject"),
    _text("parent"),
    _number("earliest_ms"),
    _number("ended_ms"),
    _number("began_index"),
    _number("ended_index"),
    _number("log_index"),
    _flag("is_undated"),
    _flag("is_cut"),
    Column("value", JSON, nullable=False),
    Column("texts", JSON, nullable=False),
)
"""``value`` is the outage without its texts, which most queries do not need."""

service_changes = Table(
    "service_changes",
    metadata,
    Column("subject", Text, primary_key=True),
    Column("log_index", BigInteger, primary_key=True),
    Column("position", BigInteger, primary_key=True),
    _number("at_ms"),
    *map(_text, ("name", "parent", "before", "after", "who", "why")),
)

outage_gaps = Table(
    "outage_gaps",
    metadata,
    Column("subject", Text, primary_key=True),
    Column("until_index", BigInteger, primary_key=True),
    *map(_number, ("after_index", "since_ms", "until_ms")),
)

outages_recorded = Table("outages_recorded", metadata, _numbered("id"), _number("log_index"))
"""The index up to which outages were recorded. It is behind ``applied`` after an earlier release has written."""

LATER_INDEXES: Final = (
    Index("events_by_name", events.c.name),
    Index("events_by_object", events.c.object),
    Index("events_by_object_name", events.c.object, events.c.name),
    Index("outages_by_subject", outages.c.subject, outages.c.began_index),
    Index("outages_by_parent", outages.c.parent),
    Index("outages_by_end", outages.c.ended_ms, outages.c.subject),
)
"""Created when a database is opened. SQLite maintains them under earlier releases too."""

LATER_TABLES: Final = (
    later_fields,
    checkpoints,
    event_details,
    event_facts,
    outages,
    service_changes,
    outage_gaps,
    outages_recorded,
)
"""The tables added since the first revision. They are created when a database is opened, and keep its revision."""
