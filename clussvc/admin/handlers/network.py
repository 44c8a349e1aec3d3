"""The API objects Network and NetInterface."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from clussvc import api
from clussvc.admin.handlers.base import BadArgument, Handler
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.properties import common_changes_of, common_rows, private_changes_of, private_rows
from clussvc.admin.views import networks
from clussvc.api.requests import plain
from clussvc.api.support.arguments import Assigned
from clussvc.model.objects.networks import Network
from clussvc.model.properties.constants import PING_TARGETS
from clussvc.state import updates
from clussvc.state.updates import Update

if TYPE_CHECKING:
    from clussvc.api.results.objects import InterfaceRow, NetworkRow, PropertyRow, Value


class NetworkHandler(Handler):
    """The networks that connect the nodes with each other and with clients."""

    @answers(api.network.status)
    def status(self, name: str | None = None) -> list[NetworkRow]:
        config = self.config
        return [networks.network_of(config, network) for network in self.networks(name)]

    @answers(api.network.interfaces)
    def interfaces(self, name: str | None = None) -> list[InterfaceRow]:
        config = self.config
        return [line for network in self.networks(name) for line in networks.interfaces_of(config, network)]

    @answers(api.network.properties)
    def properties(self, name: str | None = None) -> list[PropertyRow]:
        return common_rows(self.networks(name))

    @answers(api.network.private)
    def private(self, name: str | None = None) -> list[PropertyRow]:
        return [line for network in self.networks(name) for line in private_rows(self.config, network, network.name)]

    @answers(api.network.priorities)
    def priorities(self) -> list[str]:
        config = self.config
        found = {network.position: network.name for network in config.all_networks}
        return [found[position] for position in config.internal_positions]

    @makes(api.network.set_priorities)
    def set_priorities(self, names: list[str]) -> Update:
        return updates.SetNetworkPriorities(networks=tuple(self.network(name).id for name in names))

    @makes(api.network.rename)
    def rename(self, name: str, new_name: str) -> Update:
        return self.renaming("network", self.network(name), new_name)

    @makes(api.network.set_properties)
    def set_properties(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
        network = self.network(name)
        return updates.SetNetworkProperties(network=network.id, common=common_changes_of(network, assigned, reset))

    @makes(api.network.set_private)
    def set_private(self, name: str, assigned: list[Assigned], reset: list[str]) -> Update:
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

    @answers(api.net_interface.status)
    def status(self, node: str | None = None, network: str | None = None) -> list[InterfaceRow]:
        return self.matching_interfaces(node, network)

    @answers(api.net_interface.properties)
    def properties(self, node: str | None = None, network: str | None = None) -> list[PropertyRow]:
        rows: list[PropertyRow] = []
        for one in self.matching_interfaces(node, network):
            stored = self.node(one["node"]).private.get(self._prefix(one["network"], "Description"), "")
            values: dict[str, Value] = {
                "Name": one["name"],
                "Node": one["node"],
                "Network": one["network"],
                "Adapter": one["adapter"],
                "Address": one["address"],
                "Description": plain(stored),
            }
            rows += [
                {"name": name, "kind": "S", "read_only": name != "Description", "value": value, "object": one["name"]}
                for name, value in values.items()
            ]
        return rows

    @answers(api.net_interface.private)
    def private(self, node: str | None = None, network: str | None = None) -> list[PropertyRow]:
        return [
            {**line, "name": line["name"].removeprefix(prefix)}
            for one in self.matching_interfaces(node, network)
            for line in private_rows(self.config, self.node(one["node"]), one["name"])
            if line["name"].startswith(prefix := self._prefix(one["network"], "Private."))
        ]

    @makes(api.net_interface.set_properties)
    def set_properties(
        self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        if any(name.casefold() != "description" for name in (*reset, *(one.name for one in assigned))):
            raise BadArgument("Description is the only common property of an interface that can be set.")
        texts = [replace(one, name="Description", format="string") for one in assigned]
        return self._set(node, network, "", texts, ["Description"] * bool(reset))

    @makes(api.net_interface.set_private)
    def set_private(self, node: str | None, network: str | None, assigned: list[Assigned], reset: list[str]) -> Update:
        return self._set(node, network, "Private.", assigned, reset)

    def _set(
        self, node: str | None, network: str | None, kind: str, assigned: list[Assigned], reset: list[str]
    ) -> Update:
        if not node or not network or not self.matching_interfaces(node, network):
            raise BadArgument("Select one interface by naming both its node and its network.")
        owner, prefix = self.node(node), self._prefix(network, kind)
        named = [replace(one, name=prefix + one.name) for one in assigned]
        changes = private_changes_of(owner, named, [prefix + name for name in reset])
        return updates.SetNodeProperties(node=owner.id, private=changes)

    def _prefix(self, network: str, kind: str) -> str:
        """Return the prefix under which interface properties are stored in the node's private properties.

        Every release stores, exports and restores those.
        """
        return f"Interface{self.network(network).position + 1}.{kind}"

    def matching_interfaces(self, node: str | None, network: str | None) -> list[InterfaceRow]:
        """Return the selected interfaces."""
        config = self.config
        nodes = [self.node(node)] if node else list(config.nodes.values())
        wanted = [self.network(network)] if network else config.all_networks
        lines = [line for each in wanted for line in networks.interfaces_of(config, each)]
        return [line for one in nodes for line in lines if line["node"] == one.name]
