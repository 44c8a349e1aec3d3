"""Format versions of the replicated log: what needs a newer version than that of LEVEL_MIN, and what is left out.

A proposal is written in the format of LEVEL_MIN, unless it needs a newer one. *Every* new update or field, and every
change in the meaning of a field, needs a new version: a node that skipped an unknown precondition would apply the entry
differently from the others. Each functional level allows formats up to a given version (:mod:`clussvc.model.levels`),
so nodes need no version negotiation. Stored entries, and those of release 0.5.0, may carry any lower version.

*Later fields* of the configuration are omitted from its encoding and digests while they have their default value. The
previous release therefore computes the same digest.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import MISSING, Field, fields
from functools import cache
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.levels import FORMAT_OF_LEVEL, LEVEL_MAX, LEVEL_MIN
from clussvc.model.properties.common import later_fields
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.tags import find_tag, is_tag, tag_of
from clussvc.state.updates import Batch, CreateCluster, RegisterType, SetLevel, Update

BASE_FORMAT: Final = FORMAT_OF_LEVEL[LEVEL_MIN]

NEW_UPDATES: Final[Mapping[str, int]] = {
    "ReportServing": 17,
    "ExpectValue": 17,
    "SetAlertState": 17,
    "ReportUnmetDuties": 17,
    "ReportListenerFaults": 17,
}
"""The format version that introduced each later update, by tag."""

NEW_FIELDS: Final[Mapping[str, Mapping[str, int]]] = {
    "ReportStates": {"ages_ms": 17, "runs": 17},
    "GroupReleased": {"runs": 17, "stopped_ago_ms": 17},
    "MoveGroup": {"uncounted": 17},
    "ClearFailures": {"overlaps": 17},
    "OnlineResource": {"resumes": 17},
}
"""The format version that added each of these fields to an existing update. Such a field is omitted while it is empty.

LATER_FIELDS is the counterpart for the classes of the configuration.
"""

NEW_TRAITS: Final[Mapping[str, int]] = {"refers_to": 17, "name_key": 17, "words": 17, "locates_data": 17}
"""The format version that added each of these fields to ``PropertyInfo``. ``for_level`` removes them below it."""

_OPTIONAL_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "CreateApiToken": ("groups",),
    "EvictNode": ("replace",),
    "FoundCluster": ("quorum", "level", "types", "cluster_address", "cluster_interface", "time_zone"),
    "NodeDown": ("silent", "fence", "waits_ms"),
    "NodeFenced": ("duration_ms",),
    "NoteCertificate": ("expires_ms", "existing"),
    "PauseNode": ("drained",),
    "ReportInterfaces": ("silent_ms", "restored_ms"),
    "ReportLacking": ("faults",),
    "ReportStandings": ("position", "term"),
    "ReportStates": ("failures", "starts"),
    "SetClusterProperties": ("quicker",),
    "SetCopies": ("timeline", "read_quorum"),
    "SetGroupProperties": ("expected_common", "expected_private", "instances"),
    "SetHold": ("left_ms",),
    "SetQuorum": ("hold_ms", "quorum", "voters_version", "anew"),
    "SetResourceProperties": ("because", "expected_private"),
    "SetWitness": ("credential",),
}
"""The fields of BASE_FORMAT that are omitted while they are empty. The table is frozen with that format."""

LATER_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "Config": (
        *later_fields("cluster"),
        *("minimum_lease_ms", "maximum_lease_ms", "timing_quiet_period_s", "time_zone", "fencing_delay_s"),
        *("fencing_tie_breaker", "fencing_tie_delay_s", "enforced_anti_affinity", "preferred_site"),
        *("secret_properties",),
        *("level", "types", "checkpoints", "holds", "holds_left", "certificates", "key_exchanges", "changes"),
        *("longest_lease_ms", "witness_timing_changes", "lease_because"),
        "tenures",
        *("deleted", "kills", "operations"),
        "witness_credential",
        "api_tokens",
        "token_groups",
        "self_fencing",
        "patch_scheduled_ms",
        "outage_reported_ms",
        "alerts",
        "outages",
        "certificate_expiry_ms",
        "certificates_forgotten",
    ),
    "Node": (
        *later_fields("node"),
        *("limits", "site", "weight", "secret_properties"),
        "interruptions",
        *("lacking", "unready", "drained", "quorum_trouble", "needed_lease_ms", "needed_lease_because"),
        *("down_ms", "stopped", "attributes", "transient_attributes", "quorum_paths"),
        *("self_fence_methods", "self_fence_lost", "self_fence_detail"),
        *("fence_pending", "unfence_failure", "second_copies", "fence_ms"),
        *("withheld", "paused_by_patch", "type_faults", "replacing", "vacant", "unmet_duties", "listener_faults"),
    ),
    "Group": (
        *later_fields("group"),
        *("quorum_required", "failback_delay_s", "failover_delay_s", "suspend_timeout_s", "min_healthy_s"),
        *("recovery_time_ms", "failover_order", "failover_follows", "priority", "uses", "strict_anti_affinity"),
        *("firm_dependencies", "firm_local_dependencies", "soft_dependencies", "soft_local_dependencies"),
        *("node_conditions", "preferred_site", "site_failover", "secret_properties"),
        *("awaits_fence", "overlap", "postponed_move"),
        *("network_failovers", "tenure", "awaits_owner", "start_ms"),
        *("separation_pending", "wait", "wait_since_ms", "may_resume", "dependency_moves"),
        *("revisions", "revision_files", "rollout", "failover_delay_was_set", "measured_wait_ms", "autonomous"),
        "untested_change",
    ),
    "Resource": (
        *later_fields("resource"),
        *("maintenance", "enabled", "required_mounts", "secret_properties"),
        "disk_protection",
        *("in_step", "term", "standings", "history", "alternatives", "reload_failure", "unproven", "warnings"),
        *("failures", "since_ms", "restarting", "pinned", "replaced", "start"),
    ),
    "Network": later_fields("network"),
    "FenceDevice": (*later_fields("fence"), "enabled", "secret_properties"),
}
"""The later fields of each configuration class, by tag. No name may be removed, because digests would change.

Fields of new common properties come from the property tables, and all others are listed above. The default of such a
field means "as before", and the field keeps it below the level that introduced it.
"""
assert all(map(is_tag, LATER_FIELDS)), "each class in LATER_FIELDS needs @tagged (clussvc.model.tags)"


def format_of(update: Update) -> int:
    """Return the format version in which the update is written."""
    if isinstance(update, Batch):
        return max(map(format_of, update.updates), default=BASE_FORMAT)
    if isinstance(update, (CreateCluster, SetLevel)):
        # Only nodes that support the new level may continue past this entry.
        return FORMAT_OF_LEVEL[min(max(update.level, LEVEL_MIN), LEVEL_MAX)]
    if isinstance(update, RegisterType):
        properties = update.declaration.private
        traits = (version for name, version in NEW_TRAITS.items() if any(getattr(one, name) for one in properties))
        return max(traits, default=BASE_FORMAT)
    tag = tag_of(type(update))
    used = (version for name, version in NEW_FIELDS.get(tag, {}).items() if getattr(update, name))
    return max(used, default=NEW_UPDATES.get(tag, BASE_FORMAT))


@cache
def optional_fields_of(tag: str) -> tuple[str, ...]:
    """Return the fields of an update that are omitted while they are empty."""
    return (*_OPTIONAL_FIELDS.get(tag, ()), *NEW_FIELDS.get(tag, ()))


def declarations_in(update: Update) -> tuple[TypeDeclaration, ...]:
    """Return the type declarations that an update carries."""
    if isinstance(update, RegisterType):
        return (update.declaration,)
    return update.types if isinstance(update, (CreateCluster, SetLevel)) else ()


def level_of(update: Update) -> int:
    """Return the lowest functional level that allows the update."""
    needed = format_of(update)
    return min(level for level, version in FORMAT_OF_LEVEL.items() if version >= needed)


def allowed_at_level(config: Config | None, update: Update) -> bool:
    """Return whether the functional level allows the update. CreateCluster and SetLevel set their own level."""
    if config is None or isinstance(update, SetLevel):
        return True
    return level_of(update) <= config.level


def later_values(obj: object) -> dict[str, Any]:
    """Return the later fields of a configuration object that differ from their default, except its ledger."""
    defaults = later_defaults(type(obj))  # type: ignore[arg-type]  # classes can be hashed
    names = (name for name in defaults if name != "outages")
    return {name: getattr(obj, name) for name in names if getattr(obj, name) != defaults[name]}


@cache
def later_defaults(cls: type[Any]) -> Mapping[str, Any]:
    """Return the default of each later field of a class."""
    names = LATER_FIELDS.get(find_tag(cls), ())
    return {field.name: _default(field) for field in fields(cls) if field.name in names} if names else {}


def _default(field: Field[Any]) -> Any:
    return field.default_factory() if field.default_factory is not MISSING else field.default
