"""The API object Resource."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc import api
from clussvc.admin.checks import deploy_tokens
from clussvc.admin.checks.checkpoint_paths import move_to_newest_files, path_refusal
from clussvc.admin.checks.forced_promotion import promotion_risks
from clussvc.admin.checks.maintenance_mode import online_during_maintenance
from clussvc.admin.checks.network.port_rule_references import refuse_if_followed
from clussvc.admin.checks.network.primary_address import with_primary_address
from clussvc.admin.checks.paths.implied_requests import (
    with_implied_disabling,
    with_implied_moves,
    with_implied_starts,
    with_implied_stops,
)
from clussvc.admin.checks.promotion import (
    ban_refusal,
    force_update,
    with_best_placement,
)
from clussvc.admin.checks.properties.change_effects import reload_refusal
from clussvc.admin.checks.properties.type_values import with_initial_values
from clussvc.admin.checks.stop_failures import refuse_if_stop_failed
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support import jobs, resource_logs
from clussvc.admin.handlers.support.node_questions import ask_job
from clussvc.admin.handlers.support.properties import (
    common_changes_of,
    common_rows,
    private_rows,
    without_instances,
)
from clussvc.admin.list_values import comma_notes
from clussvc.admin.named_items import dropped_setting_notes, list_of
from clussvc.admin.values import private_changes
from clussvc.admin.views import dto, instances
from clussvc.api.requests import Plain
from clussvc.api.support.arguments import Assigned
from clussvc.diagnostics.observed import observed
from clussvc.model.ids import ResourceId
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.data.checkpoint_size import checkpoint_size
from clussvc.model.resources.dependency_expression import parse_expression
from clussvc.model.resources.figures import METRICS_TOPIC, running_on
from clussvc.model.security.access_lists import SECURITY
from clussvc.model.user_input.file_digests import with_digests
from clussvc.model.user_input.programs import RELOAD_REQUEST, RELOAD_SIGNAL
from clussvc.state import updates
from clussvc.state.instances import possible_owners, resource_instances
from clussvc.state.resources.checkpoints import checkpoints_of, normalize_path, unsaved_warnings
from clussvc.state.resources.known_types import is_disk
from clussvc.state.secret_values import marked_names
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.history import ResourceLogPage
    from clussvc.api.results.objects import CheckpointRow, MetricRow, PropertyRow, ResourceRow


class ResourceHandler(Handler):
    """Resources."""

    @answers(api.resource.status)
    def status(self, name: str | None = None, node: str | None = None) -> list[ResourceRow]:
        owner, named = self.node(node).id if node else None, self.resource(name) if name else None
        view = self.access.view()
        config = observed(self.config, view)
        resources = [config.resources.get(named.id, named)] if named else without_instances(config.resources.values())
        shown = [(each, instances.resource_of(config, each, view, owner)) for each in resources]
        return [
            one for each, one in shown if owner is None or config.groups[each.group].owned == owner or one["instances"]
        ]

    @answers(api.resource.instance)
    def instance(self, name: str, node: str) -> str:
        found = raise_if_refused(instances.resource_instance_on(self.config, self.resource(name), self.node(node)))
        return found.name

    @answers(api.resource.properties)
    def properties(self, name: str | None = None) -> list[PropertyRow]:
        return common_rows([self.resource(name)] if name else without_instances(self.config.resources.values()))

    @answers(api.resource.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        resources = [self.resource(name)] if name else without_instances(self.config.resources.values())
        return [line for one in resources for line in private_rows(self.config, one, one.name)]

    @answers(api.resource.dependencies)
    def dependencies(self, name: str) -> list[ResourceRow]:
        config, view = self.config, self.access.view()
        providers = self.resource(name).depends_on
        return [instances.resource_of(config, config.resources[provider], view) for provider in providers]

    @answers(api.resource.dependents)
    def dependents(self, name: str) -> list[ResourceRow]:
        config, provider = self.config, self.resource(name)
        users = (resource for resource in config.resources_of(provider.group) if provider.id in resource.depends_on)
        return [instances.resource_of(config, resource, self.access.view()) for resource in users]

    @answers(api.resource.owners)
    def owners(self, name: str) -> list[str]:
        return dto.names_of(self.config, possible_owners(self.config, self.resource(name)))

    @answers(api.resource.logs)
    def logs(
        self,
        name: str,
        node: str | None = None,
        since_ms: int = 0,
        lines: int | None = None,
        cursor: str = "",
        group: bool = False,
        until_ms: int = 0,
        text: str = "",
    ) -> ResourceLogPage:
        resources = resource_logs.resources_named(self, name, only_group=group)
        raise_if_refused(deploy_tokens.logs_refusal(self.config, self.caller, resources))
        nodes = [self.node(node)] if node else [*self.config.nodes.values()]
        return resource_logs.read_page(
            self.access, resources, nodes, cursor, since_ms=since_ms, until_ms=until_ms, text=text, count=lines
        )

    @makes(api.resource.create)
    def create(
        self,
        name: str,
        type: str,
        group: str,
        separate_monitor: bool = False,
        common: list[Assigned] | None = None,
        private: list[Assigned] | None = None,
    ) -> DeferredUpdate:
        info, name = self.type_info(type), self.new_name("resource", name)
        group_id = self.group(group).id
        blank = Resource(id=ResourceId(""), name=name, type=info.name, group=group_id)
        common_values_ = common_changes_of(blank, common or [], [])
        private_values = raise_if_refused(private_changes(f"resource {name!r}", {}, info, private or [], []))
        self.notes += comma_notes(info, private or [])

        def build(identifier: str) -> Update:
            # Use the final id: a resource created by an earlier attempt of this request is not a conflict.
            created = replace(blank, id=ResourceId(identifier))
            return updates.CreateResource(
                resource=ResourceId(identifier),
                name=name,
                type=info.name,
                group=group_id,
                separate_monitor=separate_monitor,
                common=common_values_,
                private=with_initial_values(self.access, self.config, created, private_values),
            )

        return DeferredUpdate(build)

    @makes(api.resource.delete)
    def delete(self, name: str) -> Update:
        resource = self.resource(name)
        refuse_if_followed(self.config, resource)
        refuse_if_stop_failed(self.config, resource)
        return updates.DeleteResource(resource=resource.id)

    @makes(api.resource.rename)
    def rename(self, name: str, new_name: str) -> Update:
        return self.renaming("resource", self.resource(name), new_name)

    @makes(api.resource.move)
    def move(self, name: str, group: str, follow_paths: bool = True) -> Update:
        resource, target = self.resource(name), self.group(group).id
        if follow_paths:
            return with_implied_moves(self.config, resource, target)
        return updates.MoveResource(resource=resource.id, group=target)

    @makes(api.resource.online)
    def online(self, name: str) -> Update:
        resource = self.resource(name)
        online = updates.OnlineResource(resource=resource.id)
        group = self.config.groups[resource.group]
        placed = online_during_maintenance(self.config, group, with_best_placement(self.config, group, online))
        return with_implied_starts(self.config, resource, placed)

    @makes(api.resource.offline)
    def offline(self, name: str) -> Update:
        return with_implied_stops(self.config, self.resource(name))

    @makes(api.resource.restart)
    def restart(self, name: str) -> Update:
        resource = self.resource(name)
        return updates.RestartResources(group=resource.group, resource=resource.id)

    @makes(api.resource.reload)
    def reload(self, name: str) -> Update:
        resource = self.resource(name)
        raise_if_refused(reload_refusal(self.config, resource))
        if not resource.private.get(RELOAD_SIGNAL):
            self.notes.append(f"Resource {resource.name!r} has no {RELOAD_SIGNAL}, so only its files are written.")
        count = int(str(resource.private.get(RELOAD_REQUEST, 0)))
        return updates.SetResourceProperties(resource=resource.id, private={RELOAD_REQUEST: (count + 1) % 2**31})

    @makes(api.resource.enable)
    def enable(self, name: str) -> Update:
        return updates.SetResourceProperties(resource=self.resource(name).id, common={"Enabled": 1})

    @makes(api.resource.disable)
    def disable(self, name: str) -> Update:
        resource = self.resource(name)
        disable = updates.SetResourceProperties(resource=resource.id, common={"Enabled": 0})
        return with_implied_disabling(self.config, resource, disable)

    @makes(api.resource.fail)
    def fail(self, name: str) -> Update:
        return updates.FailResource(resource=self.resource(name).id)

    @makes(api.resource.force_leader)
    def force_leader(self, name: str, node: str) -> Update:
        raise_if_refused(ban_refusal(self.config, self.resource(name), self.node(node).id))
        primary = dto.resource_of(self.config, self.resource(name), self.access.view())
        self.risks += promotion_risks(primary, self.node(node).name)
        return force_update(self.config, self.resource(name), self.node(node).id)

    @makes(api.resource.add_dependency)
    def add_dependency(self, name: str, provider: str) -> Update:
        return updates.AddDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @makes(api.resource.set_alternatives)
    def set_alternatives(self, name: str, expression: str) -> Update:
        sets = tuple(tuple(self.resource(one).id for one in each) for each in parse_expression(expression))
        return updates.SetAlternatives(resource=self.resource(name).id, sets=sets)

    @makes(api.resource.remove_dependency)
    def remove_dependency(self, name: str, provider: str) -> Update:
        return updates.RemoveDependency(resource=self.resource(name).id, provider=self.resource(provider).id)

    @makes(api.resource.add_owner)
    def add_owner(self, name: str, node: str) -> Update:
        return updates.AddPossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @makes(api.resource.set_all_owners)
    def set_all_owners(self, name: str, listed: bool = False) -> Update:
        return updates.SetAllOwners(resource=self.resource(name).id, listed=listed)

    @makes(api.resource.remove_owner)
    def remove_owner(self, name: str, node: str) -> Update:
        return updates.RemovePossibleOwner(resource=self.resource(name).id, node=self.node(node).id)

    @answers(api.resource.checkpoints)
    def checkpoints(self, name: str, secret: bool = False) -> list[CheckpointRow]:
        resource = self.resource(name)
        return [
            {
                "path": each.path,
                "node": self.config.node_name(each.node) if each.node is not None else "",
                "bytes": checkpoint_size(each.content),
                "problem": unsaved_warnings(resource).get(each.id, ""),
            }
            for each in checkpoints_of(self.config, resource.id)
            if each.secret == secret
        ]

    @makes(api.resource.add_checkpoints)
    def add_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        resource, paths = self.resource(name), [*map(normalize_path, paths)]
        for path in paths:
            for disk in self.config.resources.values():
                point = str(disk.private.get("MountPoint", "")) if is_disk(self.config, disk) else ""
                if point and f"{path}/".startswith(f"{point.rstrip('/')}/"):
                    raise BadArgument(
                        "{path} is on the disk {disk!r} and moves with it, so it needs no checkpoint.",
                        path=path,
                        disk=disk.name,
                    )
        raise_if_refused(path_refusal(self.access, resource, paths, self.notes, secret=secret))
        added = updates.SetCheckpoints(resource=resource.id, add=tuple(paths), secret=secret)
        move = move_to_newest_files(self.access, resource, paths, self.notes, self.risks)
        return added if move is None else updates.Batch(updates=(added, move), whole=True)

    @makes(api.resource.remove_checkpoints)
    def remove_checkpoints(self, name: str, paths: list[str], secret: bool = False) -> Update:
        return updates.SetCheckpoints(
            resource=self.resource(name).id, remove=tuple(map(normalize_path, paths)), secret=secret
        )

    @makes(api.resource.set_properties)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        resource = self.resource(name)
        return updates.SetResourceProperties(resource=resource.id, common=common_changes_of(resource, assigned, reset))

    @makes(api.resource.set_private)
    def set_private(
        self,
        name: str,
        assigned: list[Assigned],
        reset: list[str],
        expected: list[Assigned] | None = None,
        expected_absent: list[str] | None = None,
    ) -> Update:
        resource = self.resource(name)
        info = self.type_info(resource.type)
        marked = marked_names(self.config, resource)
        found = private_changes(f"resource {resource.name!r}", resource.private, info, assigned, reset, marked)
        changes = raise_if_refused(found)
        self.notes += comma_notes(info, assigned)
        self.notes += dropped_setting_notes(info, resource.private, changes, assigned)
        # A concurrent edit of the same list must not be overwritten.
        edited = filter(None, (list_of(info, name) for name in (*reset, *(one.name for one in assigned))))
        before_edit = {name: resource.private.get(name) for name in edited}
        if isinstance(entries := changes.get(SECURITY), tuple) and any(one.format == "security" for one in assigned):
            before_edit[SECURITY] = resource.private.get(SECURITY)
            self.notes.append(f"The edit gives resource {resource.name!r} the list {SECURITY}={','.join(entries)}.")
        preconditions = {
            **before_edit,
            **raise_if_refused(private_changes(resource.name, resource.private, info, expected or [], [], marked)),
            **dict.fromkeys(expected_absent or []),
        }
        preconditions = with_digests(preconditions)
        update = updates.SetResourceProperties(resource=resource.id, private=changes, expected_private=preconditions)
        return with_primary_address(self.access, update, self.notes)

    @answers(api.resource.metrics)
    def metrics(self, name: str) -> list[MetricRow]:
        config, resource = self.config, self.resource(name)
        members = resource_instances(config, resource) or [resource]
        owners = ((running_on(config, member), member.id) for member in members)
        running = {config.node_name(node): member for node, member in owners if node is not None}
        replies = self.access.inquire({"topic": METRICS_TOPIC}, [*running]) if running else {}
        samples = ((node, reply.get("samples", {}).get(running[node], ())) for node, reply in replies.items())
        return [sample | {"node": node} for node, published in samples for sample in published]

    @answers(api.resource.start_job)
    def start_job(self, name: str, node: str, job_id: str, job: str, arguments: str = "{}") -> Plain:
        return jobs.start_job(self, name, node, job_id, job, arguments)

    @answers(api.resource.job)
    def job(self, node: str, job_id: str, stop: bool = False) -> Plain:
        return ask_job(self, node, job_id, stop=stop)
