"""Which problems and events alert. Anything that is not listed here does, so that a new code is never silent."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.model.outages.open_incidents import AlertKey
from clussvc.model.problems import Health, Problem
from clussvc.model.records import NOBODY, Record
from clussvc.model.reports import Severity
from clussvc.model.resources.conditions import Condition
from clussvc.model.resources.resource_type import complete_private
from clussvc.state.resources.known_types import type_of


def _names(text: str) -> frozenset[str]:
    return frozenset(text.split())


# --- Problems ---------------------------------------------------------------------------------------------------------

NODE_ABSENT: Final = "node-absent"
"""The code in the key of all stages of a node's failure."""
GROUP_OUTAGE: Final = "group-outage"
"""The code in the key of all problems that keep a group from serving."""

_ABSENCES: Final = _names(
    "node-down node-unreachable node-quarantined node-excluded node-without-lease fencing-pending fencing-failed"
)
_CHOSEN: Final = _names(
    "node-stopped node-paused node-joining maintenance-mode restart-pending dependency-offline provider-offline "
    "quorum-expires nlb-host-stopped nlb-rule-stopped nlb-host-offline nlb-single-host primary-address-pending"
)
"""States that an administrator has chosen."""
_AFTERMATH: Final = _names("resource-recovered monitor-died node-unstable quorum-unstable")
"""Reminders of failures, each of which has had its alert."""
_OF_ANSWERING_NODE: Final = _names("service-outside-unit installed-files-changed plugin-broken")
"""Each node reports only its own, so they would seem to end when the coordinator changes."""
QUIET_PROBLEMS: Final = _CHOSEN | _AFTERMATH | _OF_ANSWERING_NODE

TRANSITIONS: Final = _names(
    "group-starting group-moving group-waiting group-suspended owner-unreachable owner-inactive server-loading "
    "promotion-delayed deleted-resource-stopping nlb-not-converged"
)
"""Stages of normal work, which alert only if they last."""
SIDE_EFFECTS: Final = _names(
    "no-owner group-blocked group-awaits-fence anti-affinity-broken limit-exceeded recovery-time-missed "
    "replication-degraded no-sync-replica replica-out-of-sync replica-not-streaming replica-unreachable "
    "commits-blocked data-comparison move-loses-data stop-loses-data server-not-ready other-revision "
    "nlb-serves-nobody nlb-rule-unserved nlb-probe-failed nlb-server-offline nlb-host-disconnected nlb-link-broken "
    "nlb-host-unmanaged nlb-settings-differ nlb-team-incomplete nlb-without-quorum"
)
"""What a failed node or an administrator's change is likely to cause."""
CHECK_RESULTS: Final = _names("server-not-ready server-busy server-locked-out replica-unreachable nlb-probe-failed")
"""They begin with a single failed attempt of a check, and last until the next attempt."""
NODE_FAULTS: Final = _names(
    "node-unhealthy node-cloned service-exhausted disk-error disk-full disk-stuck disk-slow link-failed no-quorum"
)
"""They are also recorded as the event ``node.trouble``."""
SIGNS_OF_RETURN: Final = _names(
    "resource-warning link-failed interface-failed node-unhealthy node-not-ready type-unusable quorum-device-unusable"
)
"""What a node may show for a moment while it fails or boots."""
_DAMAGE: Final = _names("data-lost possible-overlap second-copy")
_OF_STANDBY: Final = _names("node-not-ready second-copy")


def keyed(problems: Iterable[Problem]) -> dict[AlertKey, Problem]:
    """Return the problems that can alert by their keys, in the same order."""
    by_key: dict[AlertKey, Problem] = {}
    for problem in problems:
        if problem.health is Health.OK or problem.code in QUIET_PROBLEMS:
            continue
        if problem.code in _ABSENCES:
            by_key.setdefault(absence_of(problem.object), problem)
        elif problem.group and problem.health is Health.FAILED and problem.code not in TRANSITIONS:
            by_key.setdefault(AlertKey(code=GROUP_OUTAGE, object=problem.group), problem)
        else:
            moves = problem.kind in ("group", "resource") and problem.code not in _OF_STANDBY
            key = AlertKey(code=problem.code, object=problem.object, node="" if moves else problem.node)
            while key in by_key:
                key = AlertKey(code=key.code, object=key.object, node=key.node, ordinal=key.ordinal + 1)
            by_key[key] = problem
    return by_key


def absence_of(node: str) -> AlertKey:
    """Return the key for the failure of a node."""
    return AlertKey(code=NODE_ABSENT, object=node)


def is_transition(problem: Problem) -> bool:
    """Return whether the problem is expected to end by itself. That includes a group that waits for its node."""
    return problem.code in TRANSITIONS or (problem.health is Health.UNKNOWN and problem.code in SIDE_EFFECTS)


def check_interval_ms(config: Config, problem: Problem) -> int:
    """Return the longest time between two attempts of the checks of the problem's resource."""
    resource = config.resource_named(problem.object)
    if resource is None:
        return 0
    declaration = type_of(config, resource)
    values = complete_private(declaration, resource.private)
    interval_ms = values.get("CheckInterval", values.get("Interval"))
    if isinstance(interval_ms, int):
        return interval_ms
    is_alive_result = problem.code in (Condition.BUSY.code, Condition.LOCKED_OUT.code)
    return (resource.is_alive_poll_interval_ms or declaration.is_alive_interval_ms) if is_alive_result else 0


def is_muted(config: Config, problem: Problem) -> bool:
    """Return whether maintenance mode keeps the problem from alerting."""
    if problem.code == "failed-in-maintenance":
        return True
    if not problem.group or problem.code in _DAMAGE:
        return False
    return _is_in_maintenance(config, problem.kind, problem.object)


def _is_in_maintenance(config: Config, kind: str, name: str) -> bool:
    resource = config.resource_named(name) if kind == "resource" else None
    if resource is not None and resource.maintenance:
        return True
    group = group_of(config, kind, name) if config.holds else None
    return group is not None and bool(maintenance_reason(config, group))


def group_of(config: Config, kind: str, name: str) -> Group | None:
    """Return the group or instance that an object is or belongs to."""
    if kind == "group":
        return config.group_named(name)
    resource = config.resource_named(name) if kind == "resource" else None
    return None if resource is None else config.groups[resource.group]


def listed_group_of(config: Config, kind: str, name: str) -> str:
    """Return the name under which status lists the group of an object, or an empty string."""
    group = group_of(config, kind, name)
    return "" if group is None else config.groups[group.instance_of or group.id].name


# --- Events -----------------------------------------------------------------------------------------------------------

_SHOWN_AS_PROBLEMS: Final = _names(
    "interface.failed interface.unreachable network.partitioned network.down network.contact-lost copies.in-step "
    "nlb.health node.quorum-unusable node.unready node.types resource.second_copy node.voter "
    "quorum.tie quorum.disk-lost witness.lost"
)
"""The state that they announce alerts as a problem, if it lasts."""
_REPORTED_LATER: Final = _names("node.releasing monitor.died")
"""Local events whose effects reach the history, as ``node.outage`` or ``resource.failed``."""
_HARMLESS: Final = _names("resource.log node.stalled node.evicted audit.sign_in_refused audit.token_refused")
"""Log lines, near misses, the end of an eviction, and what any stranger can cause."""
QUIET_EVENTS: Final = _SHOWN_AS_PROBLEMS | _REPORTED_LATER | _HARMLESS

FORCED_QUORUM: Final = "audit.force_quorum"
SERIOUS_EVENTS: Final = _names(
    f"{FORCED_QUORUM} copies.forced group.overlap resource.warning cluster.outage node.quarantined "
    "node.fencing-failed fence.switch-failed quorum.disk-rewritten operation.failed operation.rolled_back "
    "operation.cancelled operation.succeeded"
)
"""They are neither postponed as repetitions, nor left to the all-clear of an open incident."""
FAILURE_EVENTS: Final = _names("resource.failed group.failed group.failover_wanted group.failover_denied")
CONTEXT_EVENTS: Final = _names("group.moved node.up node.fenced")
"""They alert nobody, but are listed in the alerts of their time."""
_OWN_EFFECTS: Final = _names("group.stopping group.needs_quorum cluster.certificate")
"""They alert unless an administrator's change has caused them."""


def may_alert(record: Record) -> bool:
    """Return whether an event alerts, unless maintenance mode or an open incident covers it."""
    if record.severity is Severity.INFORMATION or record.name in QUIET_EVENTS:
        return False
    if record.name == "resource.warning":
        return record.severity is Severity.ERROR  # A loss of data. Any other warning is a problem.
    return record.name not in _OWN_EFFECTS or record.author == NOBODY


def is_context(config: Config, record: Record) -> bool:
    """Return whether an event is worth listing in an alert."""
    return record.name in CONTEXT_EVENTS and not is_about_unused_default_group(config, record)


def is_about_unused_default_group(config: Config, record: Record) -> bool:
    """Return whether the event is a move of the built-in group while it has no resources, which concerns nobody."""
    group = config.group_named(record.object) if record.name == "group.moved" else None
    return group is not None and group.id == config.default_group and not any(config.resources_of(group.id))


def is_expected_failure(config: Config, record: Record) -> bool:
    """Return whether the event is a failure in maintenance mode."""
    return record.name in FAILURE_EVENTS and _is_in_maintenance(config, record.kind, record.object)
