"""The API object ResourceType."""

from __future__ import annotations

from typing import TYPE_CHECKING

from clussvc import api
from clussvc.admin.handlers.base import BadArgument, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.properties import common_changes_of, private_rows
from clussvc.admin.values import private_changes
from clussvc.admin.views import dto
from clussvc.api.support.arguments import Assigned
from clussvc.model.aliases import resolve_alias
from clussvc.model.reports import type_refused
from clussvc.model.resources.resource_type import for_level
from clussvc.state import updates
from clussvc.state.resources.known_types import type_names
from clussvc.state.resources.type_versions import version_conflict
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.objects import PropertyRow, TypeRow


class ResourceTypeHandler(Handler):
    """Resource types."""

    @answers(api.resource_type.types)
    def types(self, name: str | None = None) -> list[TypeRow]:
        found = [dto.type_of(self.type_info(each)) for each in ([name] if name else type_names(self.config))]
        if name:
            here = self.config.node_name(self.access.node_id())
            reply = self.access.inquire({"topic": "suspension", "type": found[0]["name"]}, [here]).get(here, {})
            if reply.get("summary"):
                return [{**found[0], "suspension": reply["summary"]}]
        return found

    @answers(api.resource_type.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        known = self.config.types
        names = [self.type_info(name).name] if name else type_names(self.config)
        return [line for each in names for line in private_rows(self.config, known[each.casefold()], each)]

    @answers(api.resource_type.owners)
    def owners(self, name: str) -> list[str]:
        folded = self.type_info(name).name.casefold()
        return [node.name for node in self.config.nodes.values() if folded not in node.lacking]

    @makes(api.resource_type.create)
    def create(
        self, name: str, looks_alive_ms: int | None = None, is_alive_ms: int | None = None, type: str = ""
    ) -> Update:
        installed = self.access.installed_types()
        real_names = {each.name.casefold() for each in installed}
        name, type = (resolve_alias(each, real_names) for each in (name, type))
        wanted = (type or name).casefold()
        found = next((each for each in installed if each.name.casefold() == wanted), None)
        if found is None and (fault := self.access.type_faults().get(wanted)):
            raise Refused(type_refused(type or name, f"on this node it {fault.reason}; {fault.remedy}"))
        if found is None:
            names = ", ".join(each.name for each in installed if each.package) or "none"
            reason = (
                f"no package on this node provides it (installed types: {names}); install its package on every node"
            )
            raise Refused(type_refused(type or name, reason))
        if name.casefold() != found.name.casefold():
            raise BadArgument(
                "The type is called {name!r} and cannot be registered under another name.", name=found.name
            )
        declaration = for_level(found, self.config.level)
        if conflict := version_conflict(self.config, declaration):
            raise Refused(type_refused(found.name, f"it {conflict.reason}; {conflict.remedy}"))
        register = updates.RegisterType(declaration=declaration)
        intervals = {"LooksAlivePollInterval": looks_alive_ms, "IsAlivePollInterval": is_alive_ms}
        common = {each: value for each, value in intervals.items() if value is not None}
        if not common:
            return register
        return updates.Batch(updates=(register, updates.SetTypeProperties(type=found.name, common=common)))

    @makes(api.resource_type.delete)
    def delete(self, name: str) -> Update:
        return updates.DeleteType(type=self.type_info(name).name)

    @makes(api.resource_type.set_properties)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        info = self.type_info(name)
        return updates.SetTypeProperties(type=info.name, common=common_changes_of(info, assigned, reset))

    @makes(api.resource_type.set_private)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        info = self.type_info(name)
        present = self.config.types[info.name.casefold()].private
        changes = private_changes(f"resource type {info.name!r}", present, None, assigned, reset)
        return updates.SetTypeProperties(type=info.name, private=raise_if_refused(changes))
