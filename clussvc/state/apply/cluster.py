"""Handlers for the cluster as a whole: creation, functional level, properties, join tokens, renaming and undo."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.audit import ChangeUndone
from clussvc.model.facts.changes.cluster import ClusterFormed, JoinTokenCreated, LevelRaised
from clussvc.model.facts.changes.objects import RENAMED, ClusterPropertiesSet
from clussvc.model.facts.groups.reasons import ClusterIsNew
from clussvc.model.ids import ClusterId, GroupId, NetworkId, NodeId, RequestId, ResourceId
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.messages import Listed, Message
from clussvc.model.objects.credentials import JoinToken
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.patching.settings import SCHEDULE_SETTINGS
from clussvc.model.properties.changes import common_changes, private_changes
from clussvc.model.properties.conversion import BadValue, convert_profile
from clussvc.model.quorum import Quorum
from clussvc.model.reports import Report, bad_argument, bad_property, limit_reached, object_exists, stale
from clussvc.model.resources.starts import MEASURED_DELAY
from clussvc.model.settings import JOIN_TOKENS_MAX, RELEASED_PROFILES, covering_lease_ms
from clussvc.state.apply.network.networks import find_network, with_network
from clussvc.state.apply.quorum.change import check_quorum
from clussvc.state.apply.quorum.timing import maximum_lease_problem, with_timing_settings
from clussvc.state.apply.replacement import vacancy_named
from clussvc.state.apply.resource_types import with_types
from clussvc.state.apply.sites import with_moves_to_new_site
from clussvc.state.checks.names import check_name, check_new_name
from clussvc.state.defaults import ADOPTED_LEVEL, adopt_defaults
from clussvc.state.instances import check_instance_names_free, check_no_instance, check_not_reserved
from clussvc.state.references import with_renamed_references
from clussvc.state.result import (
    Accepted,
    Result,
    event_records,
    find_group,
    find_node,
    find_resource,
    with_groups,
    with_node,
    with_resources,
)
from clussvc.state.undo_marks import UNDO_EVENT
from clussvc.state.updates import (
    AddJoinToken,
    AdoptDefaults,
    CreateCluster,
    RecordUndo,
    Rename,
    SetAlertState,
    SetClusterProperties,
    SetLevel,
)

ADDRESSES_MAX = 16
"""The maximum number of addresses of a node, which has one on each network."""
DEFAULT_GROUP_NAME = "Cluster Group"
TOKEN_LENGTH_MAX = 255

_SHA256 = re.compile(r"[0-9a-f]{64}", re.ASCII)


def check_endpoints(addresses: tuple[str, ...], port: int, admin_port: int) -> Report | None:
    """Check the number and length of a node's addresses, and its ports. Reachability is not tested."""
    if not 1 <= len(addresses) <= ADDRESSES_MAX or not all(0 < len(address) <= 255 for address in addresses):
        return bad_argument(
            "A node has 1 to {limit} addresses of at most 255 characters; give its addresses.", limit=ADDRESSES_MAX
        )
    if not 1 <= port <= 65_535 or not 0 <= admin_port <= 65_535:
        return bad_argument(
            "Ports must be in the range 1..65535 (0: no remote administration), not {port} and {admin_port}.",
            port=port,
            admin_port=admin_port,
        )
    return None


def create_cluster(request: RequestId, update: CreateCluster) -> Result:
    """Create the cluster with its first node, which is a voter but must request admission like any other node.

    The request id becomes the cluster id, because it is unique and the same on all nodes.
    """
    if update.level < LEVEL_MIN:
        return bad_argument("A new cluster needs functional level {level} or higher.", level=LEVEL_MIN)
    bad = (
        check_name("cluster", update.name)
        or check_name("node", update.node_name)
        or check_endpoints(update.addresses, update.port, update.admin_port)
    )
    if bad is not None:
        return bad
    timing = convert_profile(update.timing_profile)
    if isinstance(timing, BadValue):
        return bad_property("the cluster", "TimingProfile", timing.reason)
    if not -720 <= update.utc_offset_min <= 840:
        return bad_property("the cluster", "UtcOffsetMinutes", f"{update.utc_offset_min} is outside -720..840")
    quorum = update.quorum or Quorum()
    if bad := check_quorum(quorum):
        return bad
    if not update.group or not request:
        return bad_argument("The cluster and its built-in group need an identifier.")
    node = Node(
        id=NodeId(1),
        name=update.node_name,
        addresses=update.addresses,
        port=update.port,
        admin_port=update.admin_port,
        voter=True,
    )
    group = Group(
        id=update.group,
        name=DEFAULT_GROUP_NAME,
        released_because=ClusterIsNew(),
        failover_delay_s=MEASURED_DELAY,
    )
    config = Config(
        cluster=ClusterId(str(request)),
        name=update.name,
        timing=quorum.timing_of(timing.profile),
        longest_lease_ms=0 if timing.profile in RELEASED_PROFILES else covering_lease_ms(timing),
        quorum=quorum,
        utc_offset_min=update.utc_offset_min,
        time_zone=update.time_zone,
        default_group=group.id,
        next_node_id=2,
        voters_version=1,
        nodes={node.id: node},
        groups={group.id: group},
        level=update.level,
    )
    message = ClusterFormed(cluster=update.name, node=update.node_name)
    return Accepted(
        config=with_types(config, update.types),
        records=event_records(
            "cluster.formed", message, kind="cluster", subject=update.name, event_id=1061, node=update.node_name
        ),
    )


def set_level(config: Config, update: SetLevel) -> Result:
    """Raise the functional level. This cannot be undone, because older releases cannot read the new formats."""
    if not config.level < update.level <= LEVEL_MAX:
        return stale(f"the cluster is at level {config.level}")
    message = LevelRaised(cluster=config.name, level=update.level)
    raised = with_types(replace(config, level=update.level), update.types)
    records = event_records("cluster.level", message, kind="cluster", subject=config.name)
    if not config.level < ADOPTED_LEVEL <= update.level:
        return Accepted(config=raised, records=records)
    adopted = adopt_defaults(raised, AdoptDefaults())
    return Accepted(config=adopted.config, records=(*records, *adopted.records))


def set_cluster_properties(config: Config, update: SetClusterProperties, at_ms: int = 0) -> Result:
    """Set cluster properties atomically. See ``with_timing`` for the effects of changing the timing profile."""
    owner = f"cluster {config.name!r}"
    common = common_changes("cluster", owner, update.common, level=config.level)
    if isinstance(common, Report):
        return common
    private = private_changes(owner, config.private, update.private)
    if isinstance(private, Report):
        return private
    wanted = replace(config, private=private, **common)  # type: ignore[arg-type]  # the table pairs fields and types
    if problem := maximum_lease_problem(config, wanted):
        return bad_property(owner, "MaximumLease", problem)
    changed = with_timing_settings(config, wanted, profile_set="timing" in common)
    if config.witness_open and config.fencing_breaks_ties != changed.fencing_breaks_ties:
        # Close it, so that it is not open again as soon as the property is set again.
        changed = replace(changed, voters_version=changed.voters_version + 1)
    timing = changed.timing
    if timing.faster_than(config.timing) and not update.quicker:
        return bad_property(
            owner,
            "TimingProfile",
            Message(
                "{profile} is faster than {present}, and the current leases are longer; run the command on a node of a"
                " later release, which can switch a running cluster to a faster profile",
                profile=timing.profile,
                present=config.timing.profile,
            ),
        )
    if any(config.setting(name) != changed.setting(name) for name in SCHEDULE_SETTINGS):
        changed = replace(changed, patch_scheduled_ms=at_ms)
    if "preferred_site" in common:
        changed = with_moves_to_new_site(config, changed, changed.groups)
    message = ClusterPropertiesSet(object=config.name, names=(*update.common, *update.private))
    return Accepted(
        config=changed, records=event_records("cluster.properties", message, kind="cluster", subject=config.name)
    )


def add_join_token(config: Config, update: AddJoinToken, at_ms: int) -> Result:
    """Store the hash of a token's secret, and drop expired tokens."""
    at_ms = update.at_ms or at_ms
    if not 0 < len(update.token) <= TOKEN_LENGTH_MAX or not _SHA256.fullmatch(update.secret_sha256):
        return bad_argument("A join token has a name and the SHA-256 of its secret in 64 lower-case hex digits.")
    if update.node_name and vacancy_named(config, update.node_name) is None:
        bad = check_new_name(config, "node", update.node_name)
        if bad is not None:
            return bad
    if update.expires_ms <= at_ms:
        return bad_argument(
            "The join token would have expired already; give a time in the future.",
        )
    tokens = {token.id: token for token in config.tokens.values() if token.expires_ms > at_ms}
    if update.token in tokens:
        return object_exists("join token", update.token)
    if len(tokens) >= JOIN_TOKENS_MAX:
        return limit_reached("unused join tokens", JOIN_TOKENS_MAX)
    tokens[update.token] = JoinToken(
        id=update.token,
        secret_sha256=update.secret_sha256,
        expires_ms=update.expires_ms,
        node_name=update.node_name,
    )
    message = JoinTokenCreated(node=update.node_name)
    return Accepted(
        config=replace(config, tokens=tokens),
        records=event_records("cluster.token", message, kind="cluster", subject=config.name),
    )


def rename(config: Config, update: Rename) -> Result:
    """Rename the cluster, a node, a group, a resource or a network."""
    if update.kind == "cluster":
        bad = check_name("cluster", update.name)
        return bad or _renamed(replace(config, name=update.name), "cluster", config.name, update.name)
    if update.kind not in _FINDERS:
        return bad_argument(
            "{kind!r} cannot be renamed; only a cluster or a {kinds} can.", kind=update.kind, kinds=Listed(_FINDERS)
        )
    obj = _FINDERS[update.kind](config, update.id)
    if isinstance(obj, Report):
        return obj
    bad = check_new_name(config, update.kind, update.name, instead_of=obj.name)
    if isinstance(obj, Group | Resource):
        bad = bad or check_no_instance(config, obj) or check_not_reserved(config, update.kind, update.name)
        parent = config.groups[obj.group] if isinstance(obj, Resource) else obj
        if parent.parallel or config.instances_of(parent.id):
            bad = bad or check_instance_names_free(config, update.kind, update.name, obj.id)
    if bad is not None:
        return bad
    followed = with_renamed_references(config, update.kind, obj, update.name)
    if isinstance(obj, Node):
        renamed = with_node(followed, replace(obj, name=update.name))
    elif isinstance(obj, Group):
        renamed = with_groups(followed, [replace(followed.groups[obj.id], name=update.name)])
    elif isinstance(obj, Network):
        renamed = with_network(followed, replace(obj, name=update.name))
    else:
        renamed = with_resources(followed, [replace(followed.resources[obj.id], name=update.name)])
    return _renamed(renamed, update.kind, obj.name, update.name)


def _renamed(config: Config, kind: str, old: str, new: str) -> Accepted:
    message = RENAMED[kind](kind=kind, old=old, new=new)
    return Accepted(config=config, records=event_records(f"{kind}.renamed", message, kind=kind, subject=new))


def _node_of(config: Config, text: str) -> Node | Report:
    known = text.isascii() and text.isdecimal() and len(text) < 10
    return find_node(config, NodeId(int(text) if known else 0))


def _group_of(config: Config, text: str) -> Group | Report:
    return find_group(config, GroupId(text))


def _resource_of(config: Config, text: str) -> Resource | Report:
    return find_resource(config, ResourceId(text))


def _network_of(config: Config, text: str) -> Network | Report:
    return find_network(config, NetworkId(text))


_FINDERS: Final[Mapping[str, Callable[[Config, str], Node | Group | Resource | Network | Report]]] = {
    "node": _node_of,
    "group": _group_of,
    "resource": _resource_of,
    "network": _network_of,
}
"""The lookup function for each kind of object that can be renamed, apart from the cluster."""


def record_undo(config: Config, update: RecordUndo) -> Result:
    """Add the event of a completed undo. The configuration is changed by the other updates of the batch."""
    events = event_records(UNDO_EVENT, ChangeUndone(change=update.event), kind="cluster", subject=config.name)
    return Accepted(config=config, records=() if update.partial else events)


def set_alert_state(config: Config, update: SetAlertState) -> Result:
    """Replace the open incidents. There is no event, because each alert has its own."""
    return Accepted(config=replace(config, alerts=update.state.bounded()))
