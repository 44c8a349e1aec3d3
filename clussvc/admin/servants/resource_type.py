"""The object ResourceType."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin import dto
from clussvc.admin.dto import Plain
from clussvc.admin.roles import Role
from clussvc.admin.servant import Refused, Servant, change, query
from clussvc.admin.servants.lines import private_lines, refuse_reports
from clussvc.admin.values import Assigned, common_changes, private_changes
from clussvc.global_update import update as updates
from clussvc.global_update.update import Update
from clussvc.model.reports import bad_argument, type_refused
from clussvc.model.resource_type import TypeDeclaration
from clussvc.resources.known_types import known_types, type_names


class ResourceTypeServant(Servant):
    """The types of resources."""

    @query()
    def types(self, name: str | None = None) -> list[Plain]:
        """One type or all of them."""
        return [dto.type_of(self._documented(each)) for each in ([name] if name else type_names(self.config))]

    def _documented(self, name: str) -> TypeDeclaration:
        """The declaration of a type. The table for level 0 has no descriptions of properties, so they are added."""
        info = self.type_info(name)
        if self.config.types:
            return info
        installed = (
            known for each in self.access.installed_types() if each.name == info.name for known in each.private
        )
        docs = {known.name: known.doc for known in installed}
        return replace(info, private=tuple(replace(each, doc=docs.get(each.name, "")) for each in info.private))

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """What administrators have noted of one type or of all."""
        known = known_types(self.config)
        names = [self.type_info(name).name] if name else type_names(self.config)
        return [line for each in names for line in private_lines(self.config, known[each.casefold()], each)]

    @query()
    def owners(self, name: str) -> list[str]:
        """The nodes on which the type is installed, as far as they have told."""
        folded = self.type_info(name).name.casefold()
        return [node.name for node in self.config.nodes.values() if folded not in node.lacking]

    @change(Role.ADMINISTRATOR)
    def create(
        self, name: str, looks_alive_ms: int | None = None, is_alive_ms: int | None = None, type: str = ""
    ) -> Update:
        """Let the cluster know a type that a package on this node has installed. ``type``: its name in the package, if
        that is given besides."""
        wanted = (type or name).casefold()
        installed = self.access.installed_types()
        found = next((each for each in installed if each.name.casefold() == wanted), None)
        if found is None:
            names = ", ".join(each.name for each in installed if each.package) or "none"
            why = f"no package on this node brings it (there are: {names}); install one that does, on every node"
            raise Refused(type_refused(type or name, why))
        if name.casefold() != found.name.casefold():
            raise Refused(bad_argument(f"The type is called {found.name!r} everywhere; leave the other name out."))
        register = updates.RegisterType(declaration=found)
        intervals = {"LooksAlivePollInterval": looks_alive_ms, "IsAlivePollInterval": is_alive_ms}
        common = {each: value for each, value in intervals.items() if value is not None}
        if not common:
            return register
        return updates.Batch(updates=(register, updates.SetTypeProperties(type=found.name, common=common)))

    @change(Role.ADMINISTRATOR)
    def delete(self, name: str) -> Update:
        """Forget a type that no resource uses."""
        return updates.DeleteType(type=self.type_info(name).name)

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties; they count for resources that have no value of their own."""
        info = self.type_info(name)
        return updates.SetTypeProperties(type=info.name, common=common_changes(info, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Note something of the type; it means nothing to the cluster."""
        info = self.type_info(name)
        present = known_types(self.config)[info.name.casefold()].private
        changes = private_changes(f"resource type {info.name!r}", present, None, assigned, reset)
        return updates.SetTypeProperties(type=info.name, private=refuse_reports(changes))
