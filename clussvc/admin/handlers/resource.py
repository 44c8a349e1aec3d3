"""The API object Resource."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.admin.checks.checkpoint_paths import path_refusal
from clussvc.admin.checks.maintenance_mode import online_during_maintenance
from clussvc.admin.checks.network.addresses import address_notes, address_refusal
from clussvc.admin.checks.network.network_names import name_notes, name_refusal
from clussvc.admin.checks.ocf_identity import instance_refusal, with_instance
from clussvc.admin.checks.port_rule_references import delete_update, rename_update
from clussvc.admin.checks.promotion import (
    ban_refusal,
    force_refusal,
    force_update,
    possible_owners,
    with_best_placement,
)
from clussvc.admin.handlers.base import DeferredUpdate, Handler, Refused, change, query
from clussvc.admin.handlers.properties import (
    common_changes_of,
    common_rows,
    private_rows,
    raise_if_refused,
    without_instances,
)
from clussvc.admin.list_values import comma_notes
from clussvc.admin.roles import Role
from clussvc.admin.values import Assigned, private_changes
from clussvc.admin.views import dto, instances
from clussvc.admin.views.dto import Plain
from clussvc.global_update import updates
from clussvc.global_update.secret_values import marked_names
from clussvc.global_update.updates import Update
from clussvc.health.observed import observed
from clussvc.model.config import Resource
from clussvc.model.ids import ResourceId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.reports import Report, bad_argument
from clussvc.model.resources.dependency_expression import parse_expression
from clussvc.model.resources.mirrors import DISK_TYPES
from clussvc.model.security.access_lists import SECURITY
from clussvc.resources.checkpoints import checkpoints_of, counted_size, normalize_path, unsaved_warnings


class ResourceHandler(Handler):
    """Resources."""

    @query()
    def status(self, name: str | None = None, node: str | None = None) -> list[Plain]:
        """Return one resource or all, limited to those that ``node`` runs if it is given. The instances of a resource
        in a parallel group are nested in it.
        """
        owner, named = self.node(node).id if node else None, self.resource(name) if name else None
        view = self.access.view()
        config = observed(self.config, view)
        resources = [config.resources.get(named.id, named)] if named else without_instances(config.resources.values())
        shown = [(each, instances.resource_of(config, each, view, owner)) for each in resources]
        return [
            one for each, one in shown if owner is None or config.groups[each.group].owned == owner or one["instances"]
        ]

    @query()
    def instance(self, name: str, node: str) -> str:
        """Return the name of the resource's instance on the node, for a resource of a parallel group."""
        found = instances.resource_instance_on(self.config, self.resource(name), self.node(node))
        if isinstance(found, Report):
            raise Refused(found)
        return found.name

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Return the common properties of one resource or of all."""
        return common_rows([self.resource(name)] if name else without_instances(self.config.resources.values()))

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """Return the private properties of one resource or of all."""
        resources = [self.resource(name)] if name else without_instances(self.config.resources.values())
        return [line for one in resources for line in private_rows(self.config, one, one.name)]

    @query()
    def dependencies(self, name: str) -> list[Plain]:
        """Return the resource's direct dependencies."""
        config, view = self.config, self.access.view()
        providers = self.resource(name).depends_on
        return [instances.resource_of(config, config.resources[provider], view) for provider in providers]

    @query()
    def owners(self, name: str) -> list[str]:
        """Return the possible owners."""
        return dto.names_of(self.config, possible_owners(self.config, self.resource(name)))

    @change(Role.ADMINISTRATOR)
    def create(
        self,
        name: str,
        type: str,
        group: str,
        separate_monitor: bool = False,
        common: list[Assigned] | None = None,
        private: list[Assigned] | None = None,
    ) -> Any:
        """Create a resource, which starts offline."""
        info, name = self.type_info(type), self.new_name("resource", name)
        group_id = self.group(group).id
        blank = Resource(id=ResourceId(""), name=name, type=info.name, group=group_id)
        common_values_ = common_changes_of(blank, common or [], [])
        private_values = raise_if_refused(private_changes(f"resource {name!r}", {}, info, private or [], []))
        self.notes += comma_notes(info, private or [])

        def build(identifier: str) -> Update:
            # Use the final id: a resource created by an earlier attempt of this request is not a conflict.
            created = replace(blank, id=ResourceId(identifier))
            self._check_addresses_and_names(created, private_values)
            return updates.CreateResource(
                resource=ResourceId(identifier),
                name=name,
                type=info.name,
                group=group_id,
                separate_monitor=separate_monitor,
                common=common_values_,
                private=with_instance(self.config, created, private_values),
            )

        return DeferredUpdate(build)

    @change(Role.ADMINISTRATOR)
    def delete(self, name: str) -> Update:
        """Delete the resource."""
        return delete_update(self.config, self.resource(name))

    @change(Role.ADMINISTRATOR)
    def rename(self, name: str, new_name: str) -> Update:
        """Rename the resource."""
        return rename_update(self.config, self.resource(name), self.new_name("resource", new_name))

    @change(Role.ADMINISTRATOR)
    def move(self, name: str, group: str) -> Update:
        """Move the resource to another group."""
        return updates.MoveResource(resource=self.resource(name).id, group=self.group(group).id)

    @change(Role.OPERATOR)
    def online(self, name: str) -> Update:
        """Bring the resource and its dependencies online."""
        resource = self.resource(name)
        online = updates.OnlineResource(resource=resource.id)
        group = self.config.groups[resource.group]
        return online_during_maintenance(self.config, group, with_best_placement(self.config, group, online))

    @change(Role.OPERATOR)
    def offline(self, name: str) -> Update:
        """Take the resource and its dependents offline."""
        return updates.OfflineResource(resource=self.resource(name).id)

    @change(Role.OPERATOR)
    def restart(self, name: str) -> Update:
        """Stop the resource and its dependents, and start them again on the same node. Needs functional level 2."""
        resource = self.resource(name)
        return updates.RestartResources(group=resource.group, resource=resource.id)

    @change(Role.ADMINISTRATOR)
    def enable(self, name: str) -> Update:
        """Allow a disabled resource to start again. It stays offline until then. Needs functional level 2."""
        return updates.SetResourceProperties(resource=self.resource(name).id, common={"Enabled": 1})

    @change(Role.ADMINISTRATOR)
    def disable(self, name: str) -> Update:
        """Stop the resource and its dependents, and skip them when the group starts. Needs functional level 2."""
        return updates.SetResourceProperties(resource=self.resource(name).id, common={"Enabled": 0})

    @change(Role.ADMINISTRATOR)
    def fail(self, name: str) -> Update:
        """Mark the resource as failed."""
        return updates.FailResource(resource=self.resource(name).id)

    @change(Role.ADMINISTRATOR)
    def force_leader(self, name: str, node: str) -> Update:
        """Force the promotion of the replica on a node, although it may lack commits."""
        if (refusal := force_refusal(self.config, self.resource(name))) is not None:
            raise Refused(refusal)
        if (refusal := ban_refusal(self.config, self.resource(name), self.node(node).id)) is not None:
            raise Refused(refusal)
        return force_update(self.config, self.resource(name), self.node(node).id)

    @change(Role.ADMINISTRATOR)
    def add_dependency(self, name: str, provider: str) -> Update:
        """Make the resource depend on ``provider``."""
        return updates.AddDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @change(Role.ADMINISTRATOR)
    def set_alternatives(self, name: str, expression: str) -> Update:
        """Set which dependencies suffice, as in ``[A] or [B]``. Without an "or", all are required."""
        sets = tuple(tuple(self.resource(one).id for one in each) for each in parse_expression(expression))
        return updates.SetAlternatives(resource=self.resource(name).id, sets=sets)

    @change(Role.ADMINISTRATOR)
    def remove_dependency(self, name: str, provider: str) -> Update:
        """Remove the dependency on ``provider``."""
        return updates.RemoveDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @change(Role.ADMINISTRATOR)
    def add_owner(self, name: str, node: str) -> Update:
        """Add a possible owner."""
        return updates.AddPossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @change(Role.ADMINISTRATOR)
    def set_all_owners(self, name: str, listed: bool = False) -> Update:
        """Make all nodes possible owners, including future ones unless ``listed`` is set. Needs functional level 2."""
        return updates.SetAllOwners(resource=self.resource(name).id, listed=listed)

    @change(Role.ADMINISTRATOR)
    def remove_owner(self, name: str, node: str) -> Update:
        """Remove a possible owner."""
        return updates.RemovePossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @query()
    def checkpoints(self, name: str, secret: bool = False) -> list[Plain]:
        """Return the checkpointed files and directories, or with ``secret`` the encrypted ones."""
        resource = self.resource(name)
        return [
            {
                "path": each.path,
                "node": self.config.node_name(each.node) if each.node is not None else "",
                "bytes": counted_size(self.config, each.content),
                "problem": unsaved_warnings(resource).get(each.id, ""),
            }
            for each in checkpoints_of(self.config, resource.id)
            if each.secret == secret
        ]

    @change(Role.ADMINISTRATOR)
    def add_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        """Add checkpoints: files and directories that follow the resource. ``secret`` ones are encrypted."""
        resource, paths = self.resource(name), [*map(normalize_path, paths)]
        for path in paths:
            for disk in self.config.resources.values():
                point = str(disk.private.get("MountPoint", "")) if disk.type in DISK_TYPES else ""
                if point and f"{path}/".startswith(f"{point.rstrip('/')}/"):
                    raise Refused(
                        bad_argument(
                            f"{path} is on the disk {disk.name!r} and moves with it, so it needs no checkpoint."
                        )
                    )
        if refusal := path_refusal(self.access, resource, paths, self.notes, secret=secret):
            raise Refused(refusal)
        return updates.SetCheckpoints(resource=resource.id, add=tuple(paths), secret=secret)

    @change(Role.ADMINISTRATOR)
    def remove_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        """Remove checkpoints. The files on the nodes are kept."""
        return updates.SetCheckpoints(
            resource=self.resource(name).id, remove=tuple(map(normalize_path, paths)), secret=secret
        )

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Set common properties."""
        resource = self.resource(name)
        return updates.SetResourceProperties(resource=resource.id, common=common_changes_of(resource, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(
        self,
        name: str,
        assigned: list[Assigned],
        reset: list[str],
        expected: list[Assigned] | None = None,
        expected_absent: list[str] | None = None,
    ) -> Update:
        """Set private properties. Refused with ``property-changed`` if the ``expected`` values do not match. An online
        resource may reload them; otherwise they take effect at its next start.
        """
        resource = self.resource(name)
        info = self.type_info(resource.type)
        marked = marked_names(self.config, resource)
        found = private_changes(f"resource {resource.name!r}", resource.private, info, assigned, reset, marked)
        changes = raise_if_refused(found)
        self._check_addresses_and_names(resource, changes)
        self.notes += comma_notes(info, assigned)
        before_edit = {}
        if isinstance(entries := changes.get(SECURITY), tuple) and any(one.format == "security" for one in assigned):
            before_edit[SECURITY] = resource.private.get(SECURITY)  # A concurrent edit must not be overwritten.
            self.notes.append(f"The edit gives resource {resource.name!r} the list {SECURITY}={','.join(entries)}.")
        return updates.SetResourceProperties(
            resource=resource.id,
            private=changes,
            expected_private={
                **before_edit,
                **raise_if_refused(private_changes(resource.name, resource.private, info, expected or [], [], marked)),
                **dict.fromkeys(expected_absent or []),
            },
        )

    def _check_addresses_and_names(self, resource: Resource, changes: Mapping[str, PropertyValue | None]) -> None:
        """Refuse an address, name or agent identity that conflicts with the configuration."""
        if (taken := instance_refusal(self.config, resource, changes)) is not None:
            raise Refused(taken)
        if not {"Address", "SubnetMask", "PrefixLength", "Network", "Name", "Aliases"} & {*changes}:
            return
        wanted = {name: value for name, value in {**resource.private, **changes}.items() if value is not None}
        desired = replace(resource, private=wanted)
        refusal = address_refusal(self.config, desired) or name_refusal(self.config, desired)
        if refusal is not None:
            raise Refused(refusal)
        self.notes += address_notes(self.config, desired) + name_notes(desired)
