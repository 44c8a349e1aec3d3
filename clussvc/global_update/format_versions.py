"""Format versions of the replicated log: which version introduced each update, field and value.

A proposal is written in the oldest format that can express it. *Every* new update or field, and every change in the
meaning of a field, needs a new version: a node that skipped an unknown precondition would apply the entry differently
from the others. Each functional level allows formats up to a given version (:mod:`clussvc.model.levels`), so nodes need
no version negotiation.

Fields that were added to the configuration after release 0.1.0 (*later fields*) are omitted from its encoding and
digests while they have their default value. Older releases therefore compute the same digest and can open the stored
data.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import MISSING, Field, fields
from functools import cache
from typing import Any, Final

from clussvc.global_update.updates import Batch, CreateCluster, Proposal, RegisterType, SetLevel, Update
from clussvc.model.config import Config
from clussvc.model.levels import FORMAT_OF_LEVEL
from clussvc.model.properties import later_fields
from clussvc.model.records import NOBODY, Author
from clussvc.model.resources.resource_type import TypeDeclaration, has_traits
from clussvc.model.resources.traits import TRAITS_LEVEL
from clussvc.model.states import MoveCause
from clussvc.model.tags import find_tag, is_tag, tag_of

FIRST_FORMAT: Final = 1
AUTHOR_FORMAT: Final = 13
"""The format version that introduced the author of a proposal."""
ATOMIC_BATCH_FORMAT: Final = 13
"""The format version that introduced atomic batches."""

NEW_FIELDS: Final[Mapping[tuple[str, str], int]] = {
    ("SetGroupProperties", "expected_common"): 2,
    ("SetGroupProperties", "expected_private"): 2,
    ("SetResourceProperties", "because"): 2,
    ("ReportStates", "failures"): 2,
    ("SetClusterProperties", "quicker"): 4,
    ("FoundCluster", "quorum"): 5,
    ("SetQuorum", "hold_ms"): 7,
    ("SetResourceProperties", "expected_private"): 8,
    ("SetGroupProperties", "instances"): 9,
    ("SetQuorum", "quorum"): 10,
    ("SetQuorum", "voters_version"): 10,
    ("SetQuorum", "anew"): 12,
    ("FoundCluster", "level"): 13,
    ("FoundCluster", "types"): 13,
    ("PauseNode", "drained"): 13,
    ("SetCopies", "timeline"): 14,
    ("SetCopies", "read_quorum"): 14,
    ("ReportStandings", "position"): 14,
    ("ReportStandings", "term"): 14,
    ("SetHold", "left_ms"): 14,
    ("NodeDown", "silent"): 14,
    ("ReportInterfaces", "silent_ms"): 14,
    ("ReportInterfaces", "restored_ms"): 14,
    ("NoteCertificate", "expires_ms"): 14,
    ("SetWitness", "credential"): 14,
    ("NodeDown", "fence"): 15,
    ("ReportLacking", "faults"): 15,
    ("CreateApiToken", "groups"): 16,
    ("EvictNode", "replace"): 16,
    ("FoundCluster", "cluster_address"): 16,
    ("FoundCluster", "cluster_interface"): 16,
    ("FoundCluster", "time_zone"): 16,
    ("NodeDown", "waits_ms"): 16,
    ("NodeFenced", "duration_ms"): 16,
    ("NoteCertificate", "existing"): 16,
    ("ReportStates", "starts"): 16,
    ("ClearFailures", "overlaps"): 17,
}
"""The format version that added each of these fields to an existing update. Such a field is omitted while it is empty.

LATER_FIELDS is the counterpart for the classes of the configuration.
"""

_NEW_UPDATES: Final[Mapping[str, int]] = {
    "CreateFenceDevice": 3,
    "DeleteFenceDevice": 3,
    "SetFenceDeviceProperties": 3,
    "NodeFenced": 3,
    "FencingFailed": 3,
    "ClearQuarantine": 3,
    "SetQuorum": 5,
    "SetNetworkProperties": 6,
    "SetNetworkPriorities": 6,
    "ReportInterfaces": 6,
    "NodeSettled": 10,
    "SetWitness": 11,
    "OpenWitness": 11,
    "CloseWitness": 11,
    "DropVote": 11,
    "SetLevel": 13,
    "ClearFailures": 13,
    "SetHold": 13,
    "SetAlternatives": 13,
    "NoteCertificate": 13,
    "ExchangeKeys": 13,
    "RevokeCertificate": 13,
    "TellTrouble": 13,
    "SetNodeAddresses": 13,
    "RegisterType": 13,
    "DeleteType": 13,
    "SetTypeProperties": 13,
    "ReportLacking": 13,
    "ReportUnready": 13,
    "SetCopies": 13,
    "ReportStandings": 13,
    "ForceLeader": 13,
    "SetCheckpoints": 13,
    "SaveCheckpoint": 13,
    "NoteFencing": 14,
    "ReportQuorumAccess": 14,
    "ReportLeaseNeed": 14,
    "ReportStall": 14,
    "RecordAudit": 14,
    "SetResourceWarning": 14,
    "ReportResourceEvent": 14,
    "ReportReloadFailure": 14,
    "ResourcesProven": 14,
    "ReportSuspensions": 14,
    "ReportStartTime": 14,
    "SetNodeAttributes": 14,
    "AllowStart": 14,
    "ReportNodeOutage": 14,
    "RestartResources": 14,
    "RecordUndo": 14,
    "SetAllOwners": 14,
    "SetWitnessCredential": 14,
    "CancelFencing": 15,
    "CreateApiToken": 15,
    "RevokeApiToken": 15,
    "ReportUnfencing": 15,
    "ReportOverlaps": 15,
    "ReportSecondCopies": 15,
    "ReportStops": 15,
    "StartOperation": 15,
    "SaveOperation": 15,
    "CancelOperation": 15,
    "PinValues": 15,
    "MarkRollout": 15,
    "RecordRevision": 15,
    "WithholdGroups": 15,
    "ReportInterruption": 16,
    "ClearInterruptions": 16,
    "SetSelfFencing": 16,
    "ReportSelfFencing": 16,
    "AdoptDefaults": 16,
    "ReportAutonomousRun": 16,
    "EndWaits": 16,
    "CancelMove": 16,
    "ExpectValue": 17,
}
"""The format version that introduced each later update, by tag."""

_NEW_VALUES: Final[Mapping[tuple[str, str, object], int]] = {
    ("Rename", "kind", "network"): 6,
    ("MoveGroup", "cause", MoveCause.NETWORK_FAILURE): 6,
    ("MoveGroup", "cause", MoveCause.DEPENDENCY): 14,
    ("MoveGroup", "cause", MoveCause.DISPLACED): 14,
}
"""The format version that introduced each later value of an existing field."""

_LATER_BY_CLASS: Final[Mapping[str, tuple[str, ...]]] = {
    "Config": (
        *later_fields("cluster"),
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
        "certificate_expiry_ms",
        "certificates_forgotten",
    ),
    "Node": (
        *later_fields("node"),
        "interruptions",
        *("lacking", "unready", "drained", "quorum_trouble", "needed_lease_ms", "needed_lease_because"),
        *("down_ms", "stopped", "attributes", "transient_attributes", "quorum_paths"),
        *("self_fence_methods", "self_fence_lost", "self_fence_detail"),
        *("fence_pending", "unfence_failure", "second_copies", "fence_ms"),
        *("withheld", "paused_by_patch", "type_faults", "replacing", "vacant"),
    ),
    "Group": (
        *later_fields("group"),
        *("awaits_fence", "overlap"),
        *("network_failovers", "tenure", "awaits_owner", "start_ms"),
        *("separation_pending", "wait", "wait_since_ms", "may_resume", "dependency_moves"),
        *("revisions", "revision_files", "rollout", "failover_delay_was_set", "measured_wait_ms", "autonomous"),
    ),
    "Resource": (
        *later_fields("resource"),
        "disk_protection",
        *("in_step", "term", "standings", "history", "alternatives", "reload_failure", "unproven", "warnings"),
        *("failures", "since_ms", "restarting", "pinned", "replaced", "start"),
    ),
    "FenceDevice": later_fields("fence"),
    "Network": later_fields("network"),
}
LATER_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {tag: names for tag, names in _LATER_BY_CLASS.items() if names}
"""The fields that each configuration class has gained since release 0.1.0, by tag.

Fields of common properties come from the property tables, and all others are listed above. The default of such a field
means "as before", and the field keeps it below the level that introduced it.
"""
assert all(map(is_tag, LATER_FIELDS)), "each class in LATER_FIELDS needs @tagged (clussvc.model.tags)"


def format_of(update: Update) -> int:
    """Return the oldest format version that can express the update."""
    if isinstance(update, Batch):
        return max([ATOMIC_BATCH_FORMAT if update.whole else FIRST_FORMAT, *map(format_of, update.updates)])
    used = [FORMAT_OF_LEVEL[TRAITS_LEVEL]] if any(map(has_traits, declarations_in(update))) else []
    if isinstance(update, SetLevel):
        # Only nodes that support the new level may continue past this entry.
        return max([FORMAT_OF_LEVEL[update.level if 0 <= update.level < len(FORMAT_OF_LEVEL) else -1], *used])
    tag = tag_of(type(update))
    used += [version for name, version in new_fields_of(tag).items() if getattr(update, name)]
    used += [
        version for (of, name, value), version in _NEW_VALUES.items() if of == tag and getattr(update, name) == value
    ]
    return max(used, default=_NEW_UPDATES.get(tag, FIRST_FORMAT))


@cache
def new_fields_of(tag: str) -> Mapping[str, int]:
    """Return the part of NEW_FIELDS that belongs to one update."""
    return {name: version for (of, name), version in NEW_FIELDS.items() if of == tag}


def declarations_in(update: Update) -> tuple[TypeDeclaration, ...]:
    """Return the type declarations that an update carries."""
    if isinstance(update, RegisterType):
        return (update.declaration,)
    return update.types if isinstance(update, (CreateCluster, SetLevel)) else ()


def format_of_proposal(proposal: Proposal) -> int:
    """Return the oldest format version that can express the proposal."""
    version = format_of(proposal.update)
    return version if proposal.author == NOBODY else max(version, AUTHOR_FORMAT)


def author_at_level(config: Config | None, author: Author) -> Author:
    """Return the author, or NOBODY if the cluster's functional level cannot store authors."""
    level = 0 if config is None else config.level
    return author if FORMAT_OF_LEVEL[min(level, len(FORMAT_OF_LEVEL) - 1)] >= AUTHOR_FORMAT else NOBODY


def level_of(update: Update) -> int:
    """Return the lowest functional level that allows the update."""
    return bisect_left(FORMAT_OF_LEVEL, format_of(update))


def allowed_at_level(config: Config | None, update: Update) -> bool:
    """Return whether the functional level allows the update. CreateCluster and SetLevel set their own level."""
    if config is None or isinstance(update, SetLevel):
        return True
    return level_of(update) <= config.level


def later_values(obj: object) -> dict[str, Any]:
    """Return the fields of a configuration object that were added after release 0.1.0 and differ from their default."""
    defaults = later_defaults(type(obj))  # type: ignore[arg-type]  # classes can be hashed
    return {name: getattr(obj, name) for name, default in defaults.items() if getattr(obj, name) != default}


@cache
def later_defaults(cls: type[Any]) -> Mapping[str, Any]:
    """Return the default of each field of a class that was added after release 0.1.0."""
    names = LATER_FIELDS.get(find_tag(cls), ())
    return {field.name: _default(field) for field in fields(cls) if field.name in names} if names else {}


def _default(field: Field[Any]) -> Any:
    return field.default_factory() if field.default_factory is not MISSING else field.default
