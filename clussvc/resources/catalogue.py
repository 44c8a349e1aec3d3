"""The list of the built-in resource types."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.plugin.sdk.catalogue import TypeCatalogue
from clussvc.plugin.types.base import ResourceType
from clussvc.plugin.types.type_info import declaration_of

BUILT_IN: Final[Mapping[str, tuple[str, int]]] = {
    "Application Backup": (".backup.application_backup:ApplicationBackup", 1),
    "BGP Route": (".network.bgp.route:BgpRoute", 1),
    "BGP Speaker": (".network.bgp.speaker:BgpSpeaker", 1),
    "Container": (".container.container:Container", 6),
    "DHCP Service": (".network.dhcp_service:DHCPService", 3),
    "Distributed Transaction Coordinator": (
        ".transactions.distributed_transaction_coordinator:DistributedTransactionCoordinator",
        3,
    ),
    "File Server": (".shares.file_server:FileServer", 2),
    "File Share": (".shares.file_share:FileShare", 3),
    "Generic Application": (".application.generic_application:GenericApplication", 7),
    "Generic Script": (".script.generic_script:GenericScript", 2),
    "Generic Service": (".service.generic_service:GenericService", 2),
    "Health Check": (".health.health_check:HealthCheck", 4),
    "IP Address": (".network.ip_address:IPAddress", 3),
    "IPv6 Address": (".network.ipv6_address:IPv6Address", 3),
    "Kernel NFS Share": (".shares.kernel_nfs_share:KernelNFSShare", 4),
    "Leadership": ("clussvc.plugin.replication.leadership:Leadership", 4),
    "MariaDB Database": (".mariadb.application_database:MariaDBDatabase", 1),
    "MariaDB Primary": (".mariadb.primary:MariaDBPrimary", 2),
    "MariaDB Reader": (".mariadb.reader:MariaDBReader", 1),
    "MariaDB Replica": (".mariadb.replica:MariaDBReplica", 3),
    "Message Queuing": (".messaging.message_queuing:MessageQueuing", 4),
    "Message Trigger": (".messaging.message_trigger:MessageTrigger", 3),
    "Mirror Replica": (".mirror.replica:MirrorReplica", 3),
    "Mirrored Disk": (".mirror.mirrored_disk:MirroredDisk", 2),
    "Network Load Balancing": (".nlb.network_load_balancing:NetworkLoadBalancing", 4),
    "Network Name": (".network.network_name:NetworkName", 5),
    "NFS Share": (".shares.nfs_share:NFSShare", 4),
    "Node Address": (".network.node_address:NodeAddress", 1),
    "Notify Command": (".application.notify_command:NotifyCommand", 2),
    "OCF Agent": (".ocf.ocf_agent:OcfAgent", 3),
    "PgBouncer Control": (".postgresql.pgbouncer.control:PgBouncerControl", 1),
    "Physical Disk": (".disk.physical_disk:PhysicalDisk", 3),
    "PostgreSQL": (".postgresql.shared_disk:PostgreSQL", 5),
    "PostgreSQL Copy": (".postgresql.replica:PostgreSQLReplica", 7),
    "PostgreSQL Database": (".postgresql.application_database:PostgreSQLDatabase", 1),
    "PostgreSQL Leader": (".postgresql.primary:PostgreSQLPrimary", 5),
    "PostgreSQL Reader": (".postgresql.reader:PostgreSQLReader", 3),
    "Print Spooler": (".printing.print_spooler:PrintSpooler", 3),
    "Scheduled Task": (".application.scheduled_task:ScheduledTask", 4),
    "Virtual Machine": (".vm.virtual_machine:VirtualMachine", 2),
}
"""The built-in types by stored name: ``module:class`` relative to ``types``, and the version of the declaration.

A module is imported on first use, so that a node has only the types in memory that its cluster uses.
"""
WITH_START_GUARDS: Final = ("Generic Service",)
"""The built-in types that define ``guard_starts``."""
IN_WORKERS: Final = ("Generic Script",)
"""The built-in types that set ``runs_in_worker``."""

TARGETS: Final = {
    name.casefold(): f"{__package__}.types{target}" if target.startswith(".") else target
    for name, (target, _) in BUILT_IN.items()
}
"""The full ``module:class`` of each built-in type, by its case-folded name."""


def installed_types() -> TypeCatalogue:
    """Return a new catalogue of the built-in types and those of installed packages."""
    return TypeCatalogue(TARGETS)


def built_in_declarations(registered: Iterable[TypeDeclaration] = ()) -> tuple[TypeDeclaration, ...]:
    """Return the declarations of the built-in types, sorted by name.

    A type that is among ``registered`` with its present version is taken from there, and is not imported.
    """
    known = {(declared.name.casefold(), declared.version): declared for declared in registered if not declared.package}
    types = installed_types()
    return tuple(
        known.get((name.casefold(), BUILT_IN[name][1])) or declaration_of(types.find(name).info)
        for name in sorted(BUILT_IN, key=str.casefold)
    )


def is_built_in_name(name: str) -> bool:
    """Return whether a built-in type has that stored name."""
    return name.casefold() in TARGETS


def built_in_type(name: str) -> type[ResourceType] | None:
    """Return the class of a built-in type by its stored name, or None."""
    return installed_types().built_in_type(name)
