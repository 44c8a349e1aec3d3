"""The updates that a functional level below 4 refused or applied differently.

Each rule stands in for today's handler below the level that ``_RULES`` gives, and calls that handler for the rest.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from clussvc.migrations.configuration import lacks, level0
from clussvc.model import settings
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.objects.credentials import Certificate
from clussvc.model.properties.changes import private_changes
from clussvc.model.reports import (
    Report,
    bad_argument,
    bad_property,
    group_is_moving,
    limit_reached,
    stale,
    type_refused,
    unknown_property,
)
from clussvc.model.resources.resource_type import TypeDeclaration, for_level, without_traits
from clussvc.model.resources.traits import Capability
from clussvc.nlb.balancers import has_balancer
from clussvc.state import updates
from clussvc.state.apply import cluster, handlers
from clussvc.state.apply.credentials.api_tokens import API_TOKENS_MAX
from clussvc.state.apply.credentials.certificates import CERTIFICATES_MAX
from clussvc.state.apply.resource_types import dropped_property_in_use, with_types
from clussvc.state.autonomy.setting import REQUIRED
from clussvc.state.resources.known_types import has_capability
from clussvc.state.result import Accepted, Result, event_records, with_groups, with_node, with_resources
from clussvc.state.updates import Proposal, Update

Handler = Callable[[Config, Any], Result]
Rule = Callable[[Config, Any, Handler], Result]

_KIND_OF_UPDATE: Final[Mapping[type[object], str]] = {
    updates.SetClusterProperties: "cluster",
    updates.SetNodeProperties: "node",
    updates.SetGroupProperties: "group",
    updates.CreateResource: "resource",
    updates.SetResourceProperties: "resource",
    updates.CreateFenceDevice: "fence",
    updates.SetFenceDeviceProperties: "fence",
}


def handle(config: Config, update: Update, at_ms: int) -> Result:
    """Apply one update other than Batch and CreateCluster by the rules of the configuration's level."""

    def handler(config: Config, update: Update, *, position: int = 0) -> Result:
        for index, (since, kinds, rule) in enumerate(_RULES[position:], start=position):
            if config.level < since and isinstance(update, kinds):
                return rule(config, update, lambda *both: handler(*both, position=index + 1))  # noqa: B023
        return handlers.handle(config, update, at_ms)

    return handler(config, update)


# --- The cluster and its types ----------------------------------------------------------------------------------------


def create_cluster(update: updates.CreateCluster, proposal: Proposal) -> Result:
    """Create a cluster at a level below LEVEL_MIN."""
    result = cluster.create_cluster(proposal.request, replace(update, level=LEVEL_MIN, types=()))
    if isinstance(result, Report):
        return result
    config = with_groups(result.config, [replace(result.config.groups[update.group], failover_delay_s=0)])
    return replace(result, config=_at_level(config, update.level, update.types))


def with_former_guarantee(config: Config) -> Config:
    """Return the configuration in which the farms of a level below 4 go on requiring quorum."""
    farms = (group for group in config.parallel_groups if has_balancer(config.resources_of(group.id)))
    return with_groups(config, [replace(group, quorum_required=REQUIRED) for group in farms])


def _at_level(config: Config, level: int, types: Iterable[TypeDeclaration]) -> Config:
    stored = types if level >= 3 else (without_traits(for_level(info, level)) for info in types)
    return with_types(replace(config, level=level), stored)


def _set_level(config: Config, update: updates.SetLevel, handler: Handler) -> Result:
    if not config.level < update.level <= LEVEL_MAX:
        return stale(f"the cluster is at level {config.level}")
    if update.level >= LEVEL_MIN:
        return handler(with_former_guarantee(config), update)
    message = f"Cluster {config.name} is now at functional level {update.level}."
    records = event_records("cluster.level", message, kind="cluster", subject=config.name)
    return Accepted(config=_at_level(config, update.level, update.types), records=records)


def _register_type(config: Config, update: updates.RegisterType, handler: Handler) -> Result:
    """A new version had to keep the properties in use, but did not have to suit their values."""
    result = handler(replace(config, resources={}), update)
    if isinstance(result, Report):
        return result
    new = update.declaration
    known = config.types.get(new.name.casefold())
    if known is not None and (dropped := dropped_property_in_use(config, known.declaration, new)):
        return type_refused(new.name, dropped)
    return replace(result, config=replace(config, types=result.config.types))


def _without_daemon(config: Config, update: Update, handler: Handler) -> Result:
    """The lease of the profile ``auto`` treated a witness daemon like a share."""
    if not config.witness.configured:
        return handler(config, update)
    result = handler(replace(config, witness=replace(config.witness, path="/")), update)
    if isinstance(result, Report):
        return result
    return replace(result, config=replace(result.config, witness=config.witness))


# --- Properties -------------------------------------------------------------------------------------------------------


def _set_common(config: Config, update: Any, handler: Handler) -> Result:
    """Later properties and values were refused, and two properties had other defaults."""
    kind = _KIND_OF_UPDATE[type(update)]
    later = {name.casefold() for name in lacks.lacking(lacks.PROPERTIES, config.level, kind)}
    defaults = {"failoverdelay": "0", "timingprofile": "lan" if config.level < 2 else None}
    for field in ("common", "expected_common") if kind == "group" else ("common",):
        values = dict(getattr(update, field))
        for name, value in values.items():
            folded = name.casefold()
            if folded in later:
                return unknown_property(kind, f"the {kind}", name, [])
            if value is None:
                values[name] = defaults.get(folded)
            elif _is_later_value(config.level, kind, folded, str(value).lower()):
                return bad_property(f"the {kind}", name, f"{value!r} needed a higher functional level")
        update = replace(update, **{field: values})
    return handler(config, update)


def _is_later_value(level: int, kind: str, name: str, value: str) -> bool:
    if (kind, name) == ("cluster", "timingprofile"):
        return level < 2 and value not in settings.RELEASED_PROFILES
    return (kind, name) == ("group", "failoverdelay") and value.strip() == "measured"


def _set_private(config: Config, update: Any, handler: Handler) -> Result:
    """Lists of files had the ordinary size limit, and level 0 had its own checks."""
    values = private_changes("the resource", {}, update.private)
    result = values if isinstance(values, Report) else handler(config, update)
    if isinstance(result, Report) or config.level or not update.private:
        return result
    resource = result.config.resources[update.resource]
    return level0.check_values(config, result.config.resources[resource.instance_of or resource.id]) or result


# --- Groups and nodes -------------------------------------------------------------------------------------------------


def _then(change: Callable[[Config, Config, Any], Config]) -> Rule:
    """Return a rule that corrects an accepted update. ``change`` gets the configurations before and after it."""

    def rule(config: Config, update: Update, handler: Handler) -> Result:
        result = handler(config, update)
        return result if isinstance(result, Report) else replace(result, config=change(config, result.config, update))

    return rule


def _hiding(field: str, nothing: object) -> Rule:
    """Return a rule under which the handler does not see one field of resources."""

    def rule(config: Config, update: Update, handler: Handler) -> Result:
        hidden = {key: value for key, one in config.resources.items() if (value := getattr(one, field))}
        without: dict[str, Any] = {field: nothing}
        result = handler(with_resources(config, [replace(config.resources[key], **without) for key in hidden]), update)
        if isinstance(result, Report):
            return result
        restored = [replace(result.config.resources[key], **{field: value}) for key, value in hidden.items()]
        return replace(result, config=with_resources(result.config, restored))

    return rule


def _without_delay(_: Config, after: Config, update: updates.CreateGroup) -> Config:
    return with_groups(after, [replace(after.groups[update.group], failover_delay_s=0)])


def _without_failback(_: Config, after: Config, update: updates.AssignGroup) -> Config:
    return with_groups(after, [replace(after.groups[update.group], homecoming=False)])


def _without_drained(_: Config, after: Config, update: updates.ResumeNode) -> Config:
    return with_node(after, replace(after.nodes[update.node], drained=()))


def _move_group(config: Config, update: updates.MoveGroup, handler: Handler) -> Result:
    """No move replaced a pending one, and a network failure counted as the group's own."""
    result = handler(config, update)
    if isinstance(result, Report):
        return result
    before, after = config.groups[update.group], result.config.groups[update.group]
    if before.owned is not None and before.move is not None:
        return group_is_moving(before.name, "")
    failovers = (*after.failovers, *after.network_failovers)[-settings.FAILOVER_HISTORY_MAX :]
    return replace(result, config=with_groups(config, [replace(after, failovers=failovers, network_failovers=())]))


# --- Replicas, checkpoints and credentials ----------------------------------------------------------------------------


def _force_primary(config: Config, update: updates.ForcePrimary, handler: Handler) -> Result:
    """Below level 2, the group had to be without an owner. Below level 3, only a mirrored disk was marked as forced."""
    result = handler(config, update)
    if isinstance(result, Report):
        return result
    before, after = config.resources[update.resource], result.config.resources[update.resource]
    if config.level < 2 and config.groups[before.group].owned is not None:
        return bad_argument("{resource!r} has an owner: move the group to change the primary.", resource=before.name)
    if has_capability(config, before, Capability.COMPARES_COPIES):
        return result
    history = before.history and after.history and replace(after.history, forced=False)
    return replace(result, config=with_resources(result.config, [replace(after, history=history)]))


def _without_recoded_content(before: Config, after: Config, _: updates.SetCheckpoints) -> Config:
    """A checkpoint lost its content when it became secret, or ceased to be."""
    checkpoints = dict(after.checkpoints)
    for key, checkpoint in after.checkpoints.items():
        if checkpoint.secret != before.checkpoints.get(key, checkpoint).secret:
            checkpoints[key] = replace(checkpoint, node=None, version=0, content="")
    return replace(after, checkpoints=checkpoints)


def _save_checkpoint(config: Config, update: updates.SaveCheckpoint, handler: Handler) -> Result:
    """The limits applied to the base64 text."""
    result = handler(config, update)
    if isinstance(result, Report) or result.config is config:
        return result
    saved = result.config.checkpoints.values()
    resource = config.checkpoints[update.checkpoint].resource
    sizes = (
        (len(update.content), settings.CHECKPOINT_BYTES_MAX),
        (sum(len(one.content) for one in saved if one.resource == resource), settings.RESOURCE_CHECKPOINT_BYTES_MAX),
        (sum(len(one.content) for one in saved), settings.CHECKPOINT_BYTES_SUM_MAX),
    )
    return bad_argument("The checkpoint is too large.") if any(size > limit for size, limit in sizes) else result


def _create_api_token(config: Config, update: updates.CreateApiToken, handler: Handler) -> Result:
    """A full table forgot no token."""
    is_full = len(config.api_tokens) >= API_TOKENS_MAX
    return limit_reached("API tokens", API_TOKENS_MAX) if is_full else handler(config, update)


def _record_certificate(config: Config, update: updates.RecordCertificate, handler: Handler) -> Result:
    """A full table forgot no certificate."""
    result = handler(config, update)
    has_forgotten = isinstance(result, Accepted) and result.config.certificates_forgotten
    return limit_reached("certificates", CERTIFICATES_MAX) if has_forgotten else result


def _revoke_certificate(config: Config, update: updates.RevokeCertificate, handler: Handler) -> Result:
    """A full table forgot no certificate to make room for a revoked name."""
    result = handler(config, update)
    if isinstance(result, Report) or not result.config.certificates_forgotten:
        return result
    if len(config.certificates) >= 2 * CERTIFICATES_MAX:
        return limit_reached("certificates", 2 * CERTIFICATES_MAX)
    name = update.name.casefold()
    kept = (replace(one, revoked=True) if one.name.casefold() == name else one for one in config.certificates)
    certificates = (*kept, Certificate(name=update.name, key="", revoked=True))
    return Accepted(config=replace(config, certificates=certificates), records=result.records[:1])


_CHECK_OWNERS: Final = (
    *(updates.AssignGroup, updates.MoveGroup, updates.OnlineGroup, updates.OnlineResource, updates.CreateResource),
    *(updates.SetResourceProperties, updates.RemovePossibleOwner, updates.ReportStates),
)
"""The updates in which an alternative can now stand in for a resource that may not run, or does not."""

_RULES: Final[tuple[tuple[int, type[Any] | tuple[type[Any], ...], Rule], ...]] = (
    (4, tuple(_KIND_OF_UPDATE), _set_common),
    (4, updates.SetLevel, _set_level),
    (4, updates.CreateGroup, _then(_without_delay)),
    (4, updates.RecordRevision, _hiding("reload_failure", None)),
    (4, updates.CreateApiToken, _create_api_token),
    (4, updates.RecordCertificate, _record_certificate),
    (4, updates.RevokeCertificate, _revoke_certificate),
    (3, (updates.CreateResource, updates.SetResourceProperties), _set_private),
    (3, (updates.SetClusterProperties, updates.ReportLeaseNeed), _without_daemon),
    (3, updates.RegisterType, _register_type),
    (3, updates.ResumeNode, _then(_without_drained)),
    (3, updates.ForcePrimary, _force_primary),
    (2, _CHECK_OWNERS, _hiding("alternatives", ())),
    (2, updates.AssignGroup, _then(_without_failback)),
    (2, updates.SetCheckpoints, _then(_without_recoded_content)),
    (2, updates.SaveCheckpoint, _save_checkpoint),
    (1, updates.MoveGroup, _move_group),
)
"""The level from which each rule is no longer needed, and its updates. An earlier rule wraps a later one."""
