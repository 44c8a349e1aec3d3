"""AWS providers: an overlay address in VPC route tables (``aws-route``), and an Elastic IP (``aws-eip``).

A node finds its own elastic network interface by its MAC address, so neither provider needs the metadata service.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Mapping, Sequence
from typing import Any

from clussvc.resources.types.network.cloud.ec2 import Ec2
from clussvc.resources.types.network.cloud.identity import own_interfaces
from clussvc.resources.types.network.cloud.provider import Fault, ProviderError, Reading, Write
from clussvc.resources.types.network.cloud.settings import CloudSettings

Item = Mapping[str, Any]


class _AwsProvider:
    def __init__(self, settings: CloudSettings, timeout_s: float) -> None:
        self._settings = settings
        self._address = ipaddress.ip_address(settings.address)
        self._ec2 = Ec2(settings, timeout_s)

    def write(self, write: Write) -> None:
        """Send one call of a reading."""
        self._ec2.call(write.action, **write.arguments)

    def _describe(self, action: str, key: str, name: str, values: Sequence[str]) -> list[Item]:
        """List objects by a filter. Unlike a list of ids, a filter does not fail when one object is missing."""
        return list(self._ec2.call(action, Filters=[{"Name": name, "Values": list(values)}]).get(key, ()))

    def _own_interface(self) -> tuple[Item, frozenset[str]]:
        """Return this node's network interface in AWS, the first one if it has several, and its local addresses."""
        own = own_interfaces(self._settings.interface)
        listed = self._describe("DescribeNetworkInterfaces", "NetworkInterfaces", "mac-address", sorted(own))
        # An interface in another VPC could have the same MAC address.
        found = [each for each in listed if each.get("PrivateIpAddress") in own.get(each.get("MacAddress", ""), ())]
        if not found:
            raise _misconfigured(
                f"AWS has no network interface in {self._settings.region} with the MAC and IP address of this node"
                f" ({', '.join(sorted(own)[:3])}): check Region, Network and the account of the credentials"
            )
        first = min(found, key=lambda each: each.get("Attachment", {}).get("DeviceIndex", 0))
        return first, own[first["MacAddress"]]


class AwsRoute(_AwsProvider):
    """Points the host route of the address to this node in each route table.

    ``ReplaceRoute`` takes no condition, so a former owner's late call succeeds and must be repaired. It does fail if
    the route is missing. Routes are never created or deleted.
    """

    def read(self) -> Reading:
        """Return a write for each route that points elsewhere."""
        own, routes, problems = self._routes()
        writes = (
            Write(
                action="ReplaceRoute",
                arguments=self._arguments(table, own),
                found=f"the route in {table} pointed to {route.get('NetworkInterfaceId') or 'another target'}",
            )
            for table, route in routes.items()
            if route.get("NetworkInterfaceId") != own
        )
        return Reading(writes=tuple(writes), problems=problems)

    def check(self) -> tuple[str, ...]:
        """Test ``ReplaceRoute`` in each table with a dry run."""
        own, routes, problems = self._routes()
        for table, route in routes.items():
            # Name the present target, so that an emulation of EC2 that ignores DryRun does not move the address.
            target = route.get("NetworkInterfaceId") if route.get("State") != "blackhole" else None
            self._ec2.call("ReplaceRoute", DryRun=True, **self._arguments(table, target or own))
        return problems

    @property
    def _destination(self) -> tuple[str, str]:
        key = "DestinationCidrBlock" if self._address.version == 4 else "DestinationIpv6CidrBlock"
        return key, f"{self._address}/{self._address.max_prefixlen}"

    def _arguments(self, table: str, interface: str) -> dict[str, str | bool]:
        key, destination = self._destination
        return {"RouteTableId": table, key: destination, "NetworkInterfaceId": interface}

    def _routes(self) -> tuple[str, dict[str, Item], tuple[str, ...]]:
        """Return the id of this node's interface, the usable routes by table, and the problems of the other tables."""
        interface, _ = self._own_interface()
        own, (key, destination) = interface["NetworkInterfaceId"], self._destination
        if interface.get("SourceDestCheck"):
            raise _misconfigured(
                f"the source/destination check of {own} is on, so AWS drops the packets for {self._address}: run 'aws"
                f" ec2 modify-network-interface-attribute --network-interface-id {own} --no-source-dest-check'"
            )
        listed = self._describe("DescribeRouteTables", "RouteTables", "route-table-id", self._settings.route_tables)
        tables = {each["RouteTableId"]: each for each in listed}
        routes, problems = {}, []
        for name in self._settings.route_tables:
            if name not in tables:
                problems.append(
                    f"the route table {name} does not exist in {self._settings.region}: correct RouteTables"
                )
            elif tables[name].get("VpcId") != interface.get("VpcId"):
                problems.append(f"the route table {name} is not in the VPC of this node: correct RouteTables")
            elif route := next((each for each in tables[name].get("Routes", ()) if each.get(key) == destination), None):
                routes[name] = route
            else:
                problems.append(
                    f"the route table {name} has no route for {destination}: create one to any node's network interface"
                    " with 'aws ec2 create-route'"
                )
        if not routes:
            raise _misconfigured("; ".join(problems))
        return own, routes, tuple(problems)


class AwsElasticIp(_AwsProvider):
    """Associates an Elastic IP with a private address of this node, by compare-and-swap.

    The first call ends exactly the association that was read, and the second fails if there is a new one. A former
    owner's late call therefore cannot undo a completed move.
    """

    def read(self) -> Reading:
        """Return the writes that move the Elastic IP, unless it is associated with this node."""
        (interface, local), elastic = self._own_interface(), self._elastic_ip()
        here = elastic.get("NetworkInterfaceId") == interface["NetworkInterfaceId"]
        return Reading(writes=() if here else self._writes(interface, local, elastic))

    def check(self) -> tuple[str, ...]:
        """Test the writes with dry runs. Disassociating can be tested only while there is an association."""
        for write in self._writes(*self._own_interface(), self._elastic_ip()):
            try:
                self._ec2.call(write.action, DryRun=True, **write.arguments)
            except ProviderError as error:
                if error.fault is not Fault.CONFLICT:
                    raise
        return ()

    def _elastic_ip(self) -> Item:
        for each in self._describe("DescribeAddresses", "Addresses", "public-ip", [str(self._address)]):
            if each.get("AllocationId"):
                return each
        raise _misconfigured(
            f"{self._address} is not an Elastic IP of this account in {self._settings.region}: set Address to the"
            " public address that 'aws ec2 allocate-address' returned"
        )

    def _writes(self, interface: Item, local: frozenset[str], elastic: Item) -> tuple[Write, ...]:
        holder = elastic.get("NetworkInterfaceId")
        found = f"the Elastic IP was associated with {holder}" if holder else "the Elastic IP was not associated"
        arguments = {
            "AllocationId": elastic["AllocationId"],
            "NetworkInterfaceId": interface["NetworkInterfaceId"],
            "PrivateIpAddress": _free_private_address(interface, local, elastic["AllocationId"]),
            "AllowReassociation": False,
        }
        associate = Write(action="AssociateAddress", arguments=arguments, found=found)
        if not (association := elastic.get("AssociationId")):
            return (associate,)
        return Write(action="DisassociateAddress", arguments={"AssociationId": association}, found=found), associate


def _free_private_address(interface: Item, local: frozenset[str], allocation: str) -> str:
    """Return a private address that the node has configured and whose use would displace no other Elastic IP."""
    private = interface.get("PrivateIpAddresses") or [interface]
    for each in sorted(private, key=lambda each: not each.get("Primary")):
        if each["PrivateIpAddress"] in local and each.get("Association", {}).get("AllocationId") in (None, allocation):
            return str(each["PrivateIpAddress"])
    raise _misconfigured(
        f"every private address of {interface['NetworkInterfaceId']} has another Elastic IP: assign a secondary private"
        " address to it, and configure that address on this node"
    )


def _misconfigured(message: str) -> ProviderError:
    return ProviderError(Fault.MISCONFIGURED, message)
