"""The API objects Network and NetInterface."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin.handlers.base import Handler, Refused, change, query
from clussvc.admin.handlers.properties import common_changes_of, common_rows, private_changes_of, private_rows
from clussvc.admin.roles import Role
from clussvc.admin.values import Assigned
from clussvc.admin.views import networks
from clussvc.admin.views.dto import Plain
from clussvc.global_update import updates
from clussvc.global_update.updates import Update
from clussvc.model.config import PING_TARGETS, Network
from clussvc.model.reports import bad_argument


class NetworkHandler(Handler):
    """The networks that connect the nodes with each other and with clients."""

    @query()
    def status(self, name: str | None = None) -> list[Plain]:
        """Return one network or all, in the order of the nodes' addresses."""
        config = self.config
        return [networks.network_of(config, network) for network in self.networks(name)]

    @query()
    def interfaces(self, name: str | None = None) -> list[Plain]:
        """Return the interfaces on one network or on all."""
        config = self.config
        return [line for network in self.networks(name) for line in networks.interfaces_of(config, network)]

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Return the common properties of one network or of all."""
        return common_rows(self.networks(name))

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """Return the private properties of one network or of all."""
        return [line for network in self.networks(name) for line in private_rows(self.config, network, network.name)]

    @query()
    def priorities(self) -> list[str]:
        """Return the internal networks in order of priority. The first carries the Raft log."""
        config = self.config
        found = {network.position: network.name for network in config.all_networks}
        return [found[position] for position in config.internal_positions]

    @change(Role.ADMINISTRATOR)
    def set_priorities(self, names: list[str]) -> Update:
        """Set the priority order of the internal networks. All of them must be listed."""
        return updates.SetNetworkPriorities(networks=tuple(self.network(name).id for name in names))

    @change(Role.ADMINISTRATOR)
    def rename(self, name: str, new_name: str) -> Update:
        """Rename the network."""
        return updates.Rename(kind="network", id=self.network(name).id, name=self.new_name("network", new_name))

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Set common properties, including the role."""
        network = self.network(name)
        return updates.SetNetworkProperties(network=network.id, common=common_changes_of(network, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Set private properties, such as the ping targets."""
        network = self.network(name)
        listed = [
            replace(one, name=PING_TARGETS, format="multistring")
            if one.name.casefold() == PING_TARGETS.casefold()
            else one
            for one in assigned
        ]
        return updates.SetNetworkProperties(network=network.id, private=private_changes_of(network, listed, reset))

    def networks(self, name: str | None) -> list[Network]:
        """Return the network with that name, or all networks."""
        return [self.network(name)] if name else list(self.config.all_networks)


class NetInterfaceHandler(Handler):
    """The network interfaces of the nodes."""

    @query()
    def status(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """Return the interfaces of one node, of one network, or all, ordered by node."""
        return self.matching_interfaces(node, network)

    @query()
    def properties(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """Return the common properties of the selected interfaces."""
        lines = []
        for one in self.matching_interfaces(node, network):
            fixed, described = networks.interface_properties(one), self._stored_values(one, "").get("Description", "")
            lines += [*fixed, {**fixed[0], "name": "Description", "read_only": False, "value": described}]
        return lines

    @query()
    def private(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """Return the private properties of the selected interfaces."""
        return [
            {**line, "name": line["name"].removeprefix(prefix)}
            for one in self.matching_interfaces(node, network)
            for line in private_rows(self.config, self.node(one["node"]), one["name"])
            if line["name"].startswith(prefix := self._prefix(one["network"], "Private."))
        ]

    @change(Role.ADMINISTRATOR)
    def set_properties(
        self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        """Set the Description of one interface."""
        if any(name.casefold() != "description" for name in (*reset, *(one.name for one in assigned))):
            raise Refused(bad_argument("Description is the only common property of an interface that can be set."))
        texts = [replace(one, name="Description", format="string") for one in assigned]
        return self._set(node, network, "", texts, ["Description"] * bool(reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]) -> Update:
        """Set private properties of one interface."""
        return self._set(node, network, "Private.", assigned, reset)

    def _set(
        self, node: str | None, network: str | None, kind: str, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        if not node or not network or not self.matching_interfaces(node, network):
            raise Refused(bad_argument("Select one interface with /node and /network; 'cluster netint' lists them."))
        owner, prefix = self.node(node), self._prefix(network, kind)
        named = [replace(one, name=prefix + one.name) for one in assigned]
        changes = private_changes_of(owner, named, [prefix + name for name in reset])
        return updates.SetNodeProperties(node=owner.id, private=changes)

    def _stored_values(self, interface: Plain, kind: str) -> Plain:
        prefix, values = self._prefix(interface["network"], kind), self.node(interface["node"]).private
        return {name.removeprefix(prefix): value for name, value in values.items() if name.startswith(prefix)}

    def _prefix(self, network: str, kind: str) -> str:
        """Return the prefix under which interface properties are stored in the node's private properties.

        Every release stores, exports and restores those.
        """
        return f"Interface{self.network(network).position + 1}.{kind}"

    def matching_interfaces(self, node: str | None, network: str | None) -> list[Plain]:
        """Return the selected interfaces."""
        config = self.config
        nodes = [self.node(node)] if node else list(config.nodes.values())
        wanted = [self.network(network)] if network else config.all_networks
        lines = [line for each in wanted for line in networks.interfaces_of(config, each)]
        return [line for one in nodes for line in lines if line["node"] == one.name]
