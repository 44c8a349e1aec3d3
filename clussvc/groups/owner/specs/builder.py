"""Builds the specification of a resource: everything that its monitor needs to know of the configuration."""

from __future__ import annotations

from clussvc.groups.mirrors import mirror_view
from clussvc.groups.networks import peer_addresses, properties_on_node
from clussvc.groups.owner.group_table import GroupTable
from clussvc.groups.owner.serving import follows_group, group_serves
from clussvc.groups.owner.specs.live_migrations import LiveMigrations
from clussvc.groups.owner.suspension import suspension_limit_ms
from clussvc.groups.owner.write_through import with_dirsync
from clussvc.groups.preparations import PreparationIndex
from clussvc.groups.promotion import primary_address, replica_context
from clussvc.groups.providers import providers_of, with_short_ttl
from clussvc.groups.server_identity import server_identity
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import (
    ResourceSpec,
)
from clussvc.model.objects.resources import Resource
from clussvc.model.outages.maintenance_mode import maintenance_reason
from clussvc.state.instances import replicas_of
from clussvc.state.paths.foreign import foreign_mounts
from clussvc.state.paths.implied import implied_mounts, state_folders
from clussvc.state.references import reference_ids
from clussvc.state.replication.exclusions import down_nodes, exclusions
from clussvc.state.replication.strictness import with_strictness
from clussvc.state.resources.checkpoints import checkpoint_specs
from clussvc.state.resources.connections import with_connections
from clussvc.state.resources.known_types import find_type
from clussvc.state.secret_values import marked_names
from clussvc.state.sharing.users import users_needed_by

SUSPENSION_MARGIN_MS = 5_000
"""How much later than the service a monitor ends a suspension by itself."""


class SpecBuilder:
    """Builds specifications from the newest configuration and the states of the resources on this node."""

    def __init__(self, table: GroupTable, migrations: LiveMigrations) -> None:
        self._table = table
        self._node = table.node
        self._migrations = migrations
        self._preparations = PreparationIndex()

    def spec(self, resource_id: ResourceId) -> ResourceSpec | None:
        """Return the specification that a monitor needs for a resource, or None if it is not in the configuration."""
        config = self._table.config
        resource = self._table.resource(resource_id)
        if config is None or resource is None:
            return None
        group = config.groups[resource.group]
        info = find_type(config, resource.type)
        private = {p.name: p.default for p in info.private if p.default is not None} if info else {}
        private = {**with_short_ttl(config, resource, private), **properties_on_node(config, resource, self._node)}
        private = dict(with_connections(config, resource, private))
        looks_alive_ms = resource.looks_alive_poll_interval_ms
        is_alive_ms = resource.is_alive_poll_interval_ms
        if looks_alive_ms is None:
            looks_alive_ms = info.looks_alive_interval_ms if info else 5_000
        if is_alive_ms is None:
            is_alive_ms = info.is_alive_interval_ms if info else 60_000
        copies, leader = replica_context(config, resource)
        parallel = group.instance_of
        limit_ms = suspension_limit_ms(config, group)
        secret_names = marked_names(config, resource).intersection(map(str.casefold, private))
        # A primary resource may create the data of its replica.
        mounts = {point for user in (resource, *replicas_of(config, resource)) for point in user.required_mounts}
        mounts |= foreign_mounts(config, resource)
        return ResourceSpec(
            resource=resource.id,
            name=resource.name,
            type=resource.type,
            group=resource.group,
            group_name=group.name,
            node_name=config.node_name(self._node),
            instance=group.instance,
            base_name=config.resources[resource.instance_of].name if resource.instance_of is not None else "",
            private=with_dirsync(config, resource, with_strictness(config, resource, private)),
            looks_alive_interval_ms=looks_alive_ms,
            is_alive_interval_ms=is_alive_ms,
            pending_timeout_ms=resource.pending_timeout_ms,
            providers=providers_of(config, resource, self._node, self._table.is_online),
            maintenance=resource.maintenance or bool(maintenance_reason(config, group)),
            checkpoints=checkpoint_specs(config, resource.id, self._node),
            instances=len(config.instances_of(parallel)) if parallel is not None else 0,
            copies=copies,
            leader=leader,
            primary_address=primary_address(config, resource, self._node) if copies else "",
            peer_addresses=peer_addresses(config, resource, self._node),
            excluded_nodes=tuple((config.node_name(node), why) for node, why in exclusions(config, resource).items()),
            down_nodes=down_nodes(config, resource),
            mirror=mirror_view(config, resource),
            journey=self._migrations.current.get(resource.id),
            group_serves=follows_group(config, resource) and self._serves(config, resource),
            suspend_ms=limit_ms and limit_ms + SUSPENSION_MARGIN_MS,
            level=config.level,
            secret_names=tuple(sorted(secret_names)),
            required_mounts=tuple(sorted(mounts)),
            preparations=self._preparations.needed_by(config, resource, self._node),
            server_identity=server_identity(config, resource, self._node),
            implied_mounts=implied_mounts(config, resource),
            state_folders=state_folders(config, resource),
            system_users=users_needed_by(config, resource),
            reference_ids=reference_ids(config, info, private) if info else {},
        )

    def _serves(self, config: Config, resource: Resource) -> bool:
        sequencer = self._table.sequencers.get(resource.group)
        return sequencer is not None and group_serves(config, resource, sequencer.locals)
