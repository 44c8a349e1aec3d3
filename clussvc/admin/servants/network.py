"""The objects Network and NetInterface."""

from __future__ import annotations

from dataclasses import replace

from clussvc.admin import networks
from clussvc.admin.dto import Plain
from clussvc.admin.roles import Role
from clussvc.admin.servant import Refused, Servant, change, query
from clussvc.admin.servants.lines import common_lines, private_changes_of, private_lines
from clussvc.admin.values import Assigned, common_changes
from clussvc.global_update import update as updates
from clussvc.global_update.update import Update
from clussvc.model.config import PING_TARGETS, Network
from clussvc.model.reports import bad_argument


class NetworkServant(Servant):
    """The networks that connect the nodes with each other and with clients."""

    @query()
    def status(self, name: str | None = None) -> list[Plain]:
        """One network or all of them, in the order of the nodes' addresses."""
        config = self.config
        return [networks.network_of(config, network) for network in self.networks(name)]

    @query()
    def interfaces(self, name: str | None = None) -> list[Plain]:
        """The interfaces on one network or on all."""
        config = self.config
        return [line for network in self.networks(name) for line in networks.interfaces_of(config, network)]

    @query()
    def properties(self, name: str | None = None) -> list[Plain]:
        """Common properties of one network or of all."""
        return common_lines(self.networks(name))

    @query()
    def private(self, name: str | None = None) -> list[Plain]:
        """Private properties of one network or of all."""
        return [line for network in self.networks(name) for line in private_lines(self.config, network, network.name)]

    @query()
    def priorities(self) -> list[str]:
        """The internal networks, the one that carries the log first."""
        config = self.config
        found = {network.position: network.name for network in config.all_networks}
        return [found[position] for position in config.internal_positions]

    @change(Role.ADMINISTRATOR)
    def set_priorities(self, names: list[str]) -> Update:
        """Order the internal networks, all of which must be named."""
        return updates.SetNetworkPriorities(networks=tuple(self.network(name).id for name in names))

    @change(Role.ADMINISTRATOR)
    def rename(self, name: str, new_name: str) -> Update:
        """Give the network another name."""
        return updates.Rename(kind="network", id=self.network(name).id, name=self.new_name("network", new_name))

    @change(Role.ADMINISTRATOR)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change common properties, the role among them."""
        network = self.network(name)
        return updates.SetNetworkProperties(network=network.id, common=common_changes(network, assigned, reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        """Change private properties, such as the ping targets."""
        network = self.network(name)
        listed = [
            replace(one, name=PING_TARGETS, format="multistring")
            if one.name.casefold() == PING_TARGETS.casefold()
            else one
            for one in assigned
        ]
        return updates.SetNetworkProperties(network=network.id, private=private_changes_of(network, listed, reset))

    def networks(self, name: str | None) -> list[Network]:
        """The network of that name, or all of them."""
        return [self.network(name)] if name else list(self.config.all_networks)


class NetInterfaceServant(Servant):
    """The addresses of the nodes on the networks."""

    @query()
    def status(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """The interfaces of one node, on one network, or all, by nodes."""
        return self.found(node, network)

    @query()
    def properties(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """The common properties of these interfaces."""
        lines = []
        for one in self.found(node, network):
            fixed, described = networks.interface_properties(one), self._kept(one, "").get("Description", "")
            lines += [*fixed, {**fixed[0], "name": "Description", "read_only": False, "value": described}]
        return lines

    @query()
    def private(self, node: str | None = None, network: str | None = None) -> list[Plain]:
        """Their private ones."""
        return [
            {**line, "name": line["name"].removeprefix(prefix)}
            for one in self.found(node, network)
            for line in private_lines(self.config, self.node(one["node"]), one["name"])
            if line["name"].startswith(prefix := self._prefix(one["network"], "Private."))
        ]

    @change(Role.ADMINISTRATOR)
    def set_properties(
        self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        """The Description of one interface."""
        if any(name.casefold() != "description" for name in (*reset, *(one.name for one in assigned))):
            raise Refused(bad_argument("Of the common properties of an interface only Description can be set."))
        texts = [replace(one, name="Description", format="string") for one in assigned]
        return self._set(node, network, "", texts, ["Description"] * bool(reset))

    @change(Role.ADMINISTRATOR)
    def set_private(self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]) -> Update:
        """Private properties of one interface."""
        return self._set(node, network, "Private.", assigned, reset)

    def _set(
        self, node: str | None, network: str | None, kind: str, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        if not node or not network or not self.found(node, network):
            raise Refused(bad_argument("Name one interface, with /node and /network; 'cluster netint' shows all."))
        owner, prefix = self.node(node), self._prefix(network, kind)
        named = [replace(one, name=prefix + one.name) for one in assigned]
        changes = private_changes_of(owner, named, [prefix + name for name in reset])
        return updates.SetNodeProperties(node=owner.id, private=changes)

    def _kept(self, interface: Plain, kind: str) -> Plain:
        prefix, values = self._prefix(interface["network"], kind), self.node(interface["node"]).private
        return {name.removeprefix(prefix): value for name, value in values.items() if name.startswith(prefix)}

    def _prefix(self, network: str, kind: str) -> str:
        """They are kept among the private properties of the node, which every release stores, exports and restores."""
        return f"Interface{self.network(network).position + 1}.{kind}"

    def found(self, node: str | None, network: str | None) -> list[Plain]:
        """The interfaces that are meant."""
        config = self.config
        nodes = [self.node(node)] if node else list(config.nodes.values())
        wanted = [self.network(network)] if network else config.all_networks
        lines = [line for each in wanted for line in networks.interfaces_of(config, each)]
        return [line for one in nodes for line in lines if line["node"] == one.name]
