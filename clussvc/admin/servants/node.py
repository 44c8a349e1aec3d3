"""The object Node."""

from __future__ import annotations

import time

from clussvc.admin import dto, fencing
from clussvc.admin.dto import Plain
from clussvc.admin.roles import Role
from clussvc.admin.servant import Refused, Servant, change, query
from clussvc.admin.servants.lines import common_lines, private_changes_of, private_lines
from clussvc.admin.values import Assigned, common_changes
from clussvc.global_update import update as updates
from clussvc.global_update.update import Update
from clussvc.groups import draining
from clussvc.model import reports
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.reports import Report


class NodeServant(Servant):
    """The nodes."""

    @query()
    def status(self, name: str | None = None) -> list[Plain]:
        """One node or all of them, by number."""
        view = self.access.view()
        nodes = [self.node(name)] if name else [self.config.nodes[key] for key in sorted(self.config.nodes)]
        own = {"shortcomings": list(self.access.shortcomings())}
        wall_ms = time.time_ns() // 1_000_000
        return [
            dto.node_of(node, view)
            | (own if node.id == view.node else {})
            | {"notes": [*fencing.notes_on(self.config, node, wall_ms), *dto.trouble_with(node, view)]}
            for node in nodes
        ]

    @query()
    def local(self) -> Plain:
        """The node that answers."""
        return dto.node_of(self.node(None), self.access.view())

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Common properties of one node or of all."""
        nodes = [self.node(name)] if name else self.config.nodes.values()
        return common_lines(nodes)

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """Private properties of one node or of all."""
        nodes = [self.node(name)] if name else self.config.nodes.values()
        return [line for node in nodes for line in private_lines(self.config, node, node.name)]

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties."""
        node = self.node(name)
        return updates.SetNodeProperties(node=node.id, common=common_changes(node, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change private properties."""
        node = self.node(name)
        return updates.SetNodeProperties(node=node.id, private=private_changes_of(node, assigned, reset))

    @change(Role.OPERATOR)
    def pause(self, name: str | None = None) -> Update:
        """The node keeps its groups and takes no more."""
        return updates.PauseNode(node=self.node(name).id)

    @change(Role.OPERATOR)
    def drain(self, name: str | None = None) -> Update:
        """Pause the node and move its groups to others, as far as they can take them."""
        return draining.drain(self.config, self.node(name)).update

    @query()
    def stuck(self, name: str | None = None) -> list[Plain]:
        """The groups of a node that no other node can take, each with the reason."""
        node = self.node(name)
        return [
            {"group": self.config.groups[group].name, "because": because}
            for group, because in draining.drain(self.config, node).stay
        ]

    @change(Role.OPERATOR)
    def resume(self, name: str | None = None) -> Update:
        """End of a pause; what a drain took comes back."""
        return draining.resume(self.config, self.node(name))

    @change(Role.ADMINISTRATOR)
    def stop(self, name: str | None = None) -> Update:
        """Hand the node's groups over, then stop its service."""
        return updates.StopNode(node=self.node(name).id)

    @change(Role.ADMINISTRATOR)
    def confirm_down(self, name: str) -> Update:
        """The administrator has made sure that the machine is off."""
        return updates.ConfirmNodeDown(node=self.node(name).id)

    @change(Role.ADMINISTRATOR)
    def fence(self, name: str) -> fencing.Fenced:
        """Have the node's fence devices switch it off now, from this node."""
        node = self.node(name)
        if node.id == self.access.node_id():
            raise Refused(reports.bad_argument(f"Node {node.name} cannot fence itself; ask another node to do it."))
        if not self.config.fence_devices_of(node.id):
            raise Refused(reports.no_fence_device(node.name))
        if self.among_others:
            message = f"Fencing {node.name} cannot be simulated or undone, so request it on its own; nothing was done."
            raise ClusterError("cannot-suppose", message)
        done = fencing.fence_by_hand(self.access, self.config, node, self.author)
        if isinstance(done, Report):
            raise Refused(done)
        return done

    def execute(self, update: object, request: RequestId | None) -> Report | None:
        """Once a node has been switched off, no refusal may hide that."""
        if not isinstance(update, fencing.Fenced):
            return super().execute(update, request)
        refusal = super().execute(update.update, request)
        return None if refusal is None else update.unconfirmed(refusal.code)

    @change(Role.ADMINISTRATOR)
    def clear_quarantine(self, name: str) -> Update:
        """Let a node in again that was lost too often."""
        return updates.ClearQuarantine(node=self.node(name).id)

    @change(Role.ADMINISTRATOR)
    def evict(self, name: str) -> Update:
        """Have a node that is down removed; the coordinator takes its vote first."""
        return updates.EvictNode(node=self.node(name).id)
