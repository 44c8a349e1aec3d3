"""The object Resource."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from clussvc.admin import dto, instances
from clussvc.admin.addresses import address_notes, address_refusal
from clussvc.admin.agent_instances import instance_refusal, with_instance
from clussvc.admin.checkpoint_paths import path_refusal
from clussvc.admin.dto import Plain
from clussvc.admin.followed_resources import deleting, renaming
from clussvc.admin.held_groups import despite_hold
from clussvc.admin.leadership import force_refusal, placed_anew, possible_owners
from clussvc.admin.list_values import comma_notes
from clussvc.admin.network_names import name_notes, name_refusal
from clussvc.admin.roles import Role
from clussvc.admin.servant import Derived, Refused, Servant, change, query
from clussvc.admin.servants.lines import common_lines, no_instances, private_lines, refuse_reports
from clussvc.admin.values import Assigned, common_changes, private_changes
from clussvc.global_update import update as updates
from clussvc.global_update.secret_values import marked_names
from clussvc.global_update.update import Update
from clussvc.model.alternatives import read_expression
from clussvc.model.config import Resource
from clussvc.model.ids import ResourceId
from clussvc.model.monitoring import PropertyValue
from clussvc.model.reports import Report, bad_argument
from clussvc.model.states import ResourceState
from clussvc.nlb.instance import TYPE_NAME as BALANCING
from clussvc.resources.checkpoints import checkpoints_of, size_of, tidy_path, unsaved


class ResourceServant(Servant):
    """The resources."""

    @query()
    def status(self, name: str | None = None, node: str | None = None) -> list[Plain]:
        """One resource or all of them; only those that ``node`` runs, if given. What instances of a parallel group run
        stands in the resource of the group."""
        config, view = self.config, self.access.view()
        owner = self.node(node).id if node else None
        resources = [self.resource(name)] if name else no_instances(config.resources.values())
        shown = [(each, instances.resource_of(config, each, view, owner)) for each in resources]
        return [
            one for each, one in shown if owner is None or config.groups[each.group].owned == owner or one["instances"]
        ]

    @query()
    def instance(self, name: str, node: str) -> str:
        """The name that the resource has in the instance of its parallel group that the node has."""
        found = instances.copy_on(self.config, self.resource(name), self.node(node))
        if isinstance(found, Report):
            raise Refused(found)
        return found.name

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Common properties of one resource or of all."""
        return common_lines([self.resource(name)] if name else no_instances(self.config.resources.values()))

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """Private properties of one resource or of all."""
        resources = [self.resource(name)] if name else no_instances(self.config.resources.values())
        return [line for one in resources for line in private_lines(self.config, one, one.name)]

    @query()
    def dependencies(self, name: str) -> list[Plain]:
        """What the resource depends on directly."""
        config, view = self.config, self.access.view()
        providers = self.resource(name).depends_on
        return [instances.resource_of(config, config.resources[provider], view) for provider in providers]

    @query()
    def owners(self, name: str) -> list[str]:
        """Possible owners."""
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
        """A new resource, offline."""
        info, name = self.type_info(type), self.new_name("resource", name)
        home = self.group(group).id
        blank = Resource(id=ResourceId(""), name=name, type=info.name, group=home)
        common_values_ = common_changes(blank, common or [], [])
        private_values = refuse_reports(private_changes(f"resource {name!r}", {}, info, private or [], []))
        self.remarks += comma_notes(info, private or [])

        def build(identifier: str) -> Update:
            # An earlier attempt of the same request may have come true: its resource is no other one.
            made = replace(blank, id=ResourceId(identifier))
            self._check_place(made, private_values)
            return updates.CreateResource(
                resource=ResourceId(identifier),
                name=name,
                type=info.name,
                group=home,
                separate_monitor=separate_monitor,
                common=common_values_,
                private=with_instance(self.config, made, private_values),
            )

        return Derived(build)

    @change(Role.ADMINISTRATOR)
    def delete(self, name: str) -> Update:
        """Delete the resource."""
        return deleting(self.config, self.resource(name))

    @change(Role.ADMINISTRATOR)
    def rename(self, name: str, new_name: str) -> Update:
        """Give the resource another name."""
        return renaming(self.config, self.resource(name), self.new_name("resource", new_name))

    @change(Role.ADMINISTRATOR)
    def move(self, name: str, group: str) -> Update:
        """Put it into another group."""
        return updates.MoveResource(resource=self.resource(name).id, group=self.group(group).id)

    @change(Role.OPERATOR)
    def online(self, name: str) -> Update:
        """Want it and its providers online."""
        resource = self.resource(name)
        online = updates.OnlineResource(resource=resource.id)
        group = self.config.groups[resource.group]
        return despite_hold(self.config, group, placed_anew(self.config, group, online))

    @change(Role.OPERATOR)
    def offline(self, name: str) -> Update:
        """Want it and its dependents offline."""
        return updates.OfflineResource(resource=self.resource(name).id)

    @change(Role.ADMINISTRATOR)
    def fail(self, name: str) -> Update:
        """Treat it as failed."""
        return updates.FailResource(resource=self.resource(name).id)

    @change(Role.ADMINISTRATOR)
    def force_leader(self, name: str, node: str) -> Update:
        """Let a node lead whose copy may lack commits."""
        if (refusal := force_refusal(self.config, self.resource(name))) is not None:
            raise Refused(refusal)
        return updates.ForceLeader(resource=self.resource(name).id, node=self.node(node).id)

    @change(Role.ADMINISTRATOR)
    def add_dependency(self, name: str, provider: str) -> Update:
        """It needs ``provider`` online first."""
        return updates.AddDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @change(Role.ADMINISTRATOR)
    def set_alternatives(self, name: str, expression: str) -> Update:
        """Which of its dependencies are enough, as in ``[A] or [B]``; without an "or" it needs all."""
        sets = tuple(tuple(self.resource(one).id for one in each) for each in read_expression(expression))
        return updates.SetAlternatives(resource=self.resource(name).id, sets=sets)

    @change(Role.ADMINISTRATOR)
    def remove_dependency(self, name: str, provider: str) -> Update:
        """The inverse."""
        return updates.RemoveDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @change(Role.ADMINISTRATOR)
    def add_owner(self, name: str, node: str) -> Update:
        """Allow it on one more node."""
        return updates.AddPossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @change(Role.ADMINISTRATOR)
    def remove_owner(self, name: str, node: str) -> Update:
        """Forbid it on a node."""
        return updates.RemovePossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @query()
    def checkpoints(self, name: str, secret: bool = False) -> list[Plain]:
        """The files and folders that follow it, or the keys."""
        resource = self.resource(name)
        return [
            {
                "path": each.path,
                "node": self.config.node_name(each.node) if each.node is not None else "",
                "bytes": size_of(each.content),
                "problem": unsaved(resource).get(each.id, ""),
            }
            for each in checkpoints_of(self.config, resource.id)
            if each.secret == secret
        ]

    @change(Role.ADMINISTRATOR)
    def add_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        """Have files and folders follow it, or keys."""
        resource, paths = self.resource(name), [*map(tidy_path, paths)]
        for path in paths:
            for disk in self.config.resources.values():
                point = str(disk.private.get("MountPoint", "")) if disk.type == "Physical Disk" else ""
                if point and f"{path}/".startswith(f"{point.rstrip('/')}/"):
                    raise Refused(
                        bad_argument(f"{path} lies on the disk {disk.name!r}, with which it moves anyway; add nothing.")
                    )
        if refusal := path_refusal(self.access, resource, paths, self.remarks, secret=secret):
            raise Refused(refusal)
        return updates.SetCheckpoints(resource=resource.id, add=tuple(paths), secret=secret)

    @change(Role.ADMINISTRATOR)
    def remove_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        """Have them follow it no more; what is on the nodes stays."""
        return updates.SetCheckpoints(
            resource=self.resource(name).id, remove=tuple(map(tidy_path, paths)), secret=secret
        )

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties."""
        resource = self.resource(name)
        return updates.SetResourceProperties(resource=resource.id, common=common_changes(resource, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(
        self,
        name: str,
        assigned: list[Assigned],
        reset: list[str],
        expected: list[Assigned] | None = None,
        expected_absent: list[str] | None = None,
    ) -> Update:
        """Change private properties, if these are as expected; else the refusal is ``property-changed``. What is online
        may take them over, or they take effect at the next online."""
        resource = self.resource(name)
        info = self.type_info(resource.type)
        marked = marked_names(self.config, resource)
        found = private_changes(f"resource {resource.name!r}", resource.private, info, assigned, reset, marked)
        changes = refuse_reports(found)
        self._check_place(resource, changes)
        self._tell_effect(resource, changes)
        self.remarks += comma_notes(info, assigned)
        return updates.SetResourceProperties(
            resource=resource.id,
            private=changes,
            expected_private={
                **refuse_reports(private_changes(resource.name, resource.private, info, expected or [], [], marked)),
                **dict.fromkeys(expected_absent or []),
            },
        )

    def _tell_effect(self, resource: Resource, changes: Mapping[str, PropertyValue | None]) -> None:
        """Say when the change takes effect, as far as that is known without waiting for the resource. Load balancing
        takes over nearly everything at once."""
        runs = any(
            each.state is ResourceState.ONLINE and resource.id in (each.id, each.instance_of)
            for each in self.config.resources.values()
        )
        if (
            not runs
            or resource.type == BALANCING
            or all(resource.private.get(name) == value for name, value in changes.items())
        ):
            return
        self.remarks.append(
            f"Resource {resource.name!r} is online: the change takes effect when it is next brought online, unless its"
            " type or script can take it over now; the cluster log says which."
        )

    def _check_place(self, resource: Resource, changes: Mapping[str, PropertyValue | None]) -> None:
        """Refuse an address or a name that cannot be one of a resource, as far as the cluster knows."""
        if (taken := instance_refusal(self.config, resource, changes)) is not None:
            raise Refused(taken)
        if not {"Address", "SubnetMask", "PrefixLength", "Network", "Name", "Aliases"} & {*changes}:
            return
        wanted = {name: value for name, value in {**resource.private, **changes}.items() if value is not None}
        wished = replace(resource, private=wanted)
        refusal = address_refusal(self.config, wished) or name_refusal(self.config, wished)
        if refusal is not None:
            raise Refused(refusal)
        self.remarks += address_notes(self.config, wished) + name_notes(wished)
