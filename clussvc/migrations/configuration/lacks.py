"""What the functional levels below 4 lacked. Each key is the level that introduced its entries.

Updates and fields of updates are not listed, because no node could write them below their level.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from clussvc.model.outages.network import CUT_OFF, RECONNECTED
from clussvc.model.resources.traits import ADDRESS_KIND, DISK_KIND, Capability
from clussvc.state import updates

Names = Mapping[str, str]
"""Names separated by spaces, by the kind of object or by the field of ``Config`` that holds the objects."""

PROPERTIES: Final[Mapping[int, Names]] = {
    1: {"group": "FailbackDelay", "resource": "MaintenanceMode SeparateMonitor"},
    2: {
        "cluster": "MinimumLease TimingQuietPeriod FencingTieBreaker FencingTieDelay ClusterEnforcedAntiAffinity"
        " PreferredSite SecretProperties",
        "node": "Limits Site NodeWeight SecretProperties",
        "group": "FailoverDelay SuspendTimeout FailoverOrder FailoverFollows Priority Uses StrictAntiAffinity"
        " FirmDependencies FirmLocalDependencies SoftDependencies SoftLocalDependencies NodeConditions PreferredSite"
        " SiteFailover SecretProperties",
        "resource": "Enabled SecretProperties",
        "fence": "Enabled SecretProperties",
    },
    3: {"cluster": "MaximumLease FencingDelay", "group": "MinHealthyTime"},
    4: {"cluster": "TimeZone", "group": "QuorumRequired RecoveryTime", "resource": "RequiredMounts"},
}
"""The common properties that could not be set."""

FIELDS: Final[Mapping[int, Names]] = {
    2: {
        "": "tenures witness_timing_changes certificate_expiry_ms",
        "nodes": "down_ms stopped",
        "groups": "tenure wait wait_since_ms may_resume separation_pending",
        "resources": "since_ms unproven failures history",
    },
    3: {"": "deleted patch_scheduled_ms"},
    4: {"groups": "failover_delay_was_set", "resources": "replaced"},
}
"""The fields that ``apply`` never changed. The empty key has those of the configuration itself."""

EFFECTS: Final[Mapping[type[object], Mapping[int, Names]]] = {
    updates.SetResourceProperties: {1: {"groups": "failovers failover halted"}},
    updates.ReportInterfaces: {3: {"groups": "homecoming separation_pending"}},
    updates.NodeUp: {4: {"resources": "failures"}},
    updates.NodeFenced: {4: {"groups": "awaits_owner"}},
    updates.ConfirmNodeDown: {4: {"groups": "awaits_owner"}},
}
"""The further fields that one kind of update did not change."""

EVENTS: Final = {2: ("nlb.health", CUT_OFF, RECONNECTED)}
"""The events that were not derived."""

CAPABILITIES: Final = {
    "Mirrored Disk": Capability.COMPARES_COPIES,
    "OCF Agent": Capability.PROMOTED_BY_SCORE,
    **dict.fromkeys(
        ("Generic Application", "Generic Script", "IP Address", "IPv6 Address", "Leadership", "Network Name"),
        Capability.QUICK_RELEASE,
    ),
}
"""Declarations had no traits below level 3. From level 2 on, ``apply`` had these compiled in."""
PATHS: Final = {"Virtual Machine": "Disks"}
"""The claimed properties with the syntax ``path``, likewise."""
STANDS_FOR: Final = {"Mirrored Disk": DISK_KIND, "Node Address": ADDRESS_KIND}
"""The trait ``stands_for``, which was compiled in at every level."""


def lacking(table: Mapping[int, Names], level: int, kind: str) -> list[str]:
    """Return the names of one kind that the level lacked."""
    return [name for since, names in table.items() if level < since for name in names.get(kind, "").split()]
