"""The declarations of the common properties of every kind of object.

Administrators use the names that MSCS published (``FailoverThreshold``), and the configuration stores the values in its
own fields (``failover_threshold``). The tables below are the only mapping between the two. Validation in ``apply``,
commands, completion, the console, exports, the reference, the inheritance by instances and the stored format are all
derived from them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Literal, NamedTuple

from clussvc.model.properties.constants import (
    DEFAULT_PRIORITY,
    FAILOVER_TYPE,
    INSTANCES_MAX,
    LEASE_MS_RANGE,
    PARALLEL_TYPE,
    QUARANTINE_THRESHOLD_MAX,
)
from clussvc.model.resources.data.disk_protection import FENCE_WAIT_LEVEL
from clussvc.model.resources.data.local_writes import LOCAL_WRITES_LEVEL
from clussvc.model.security.mask import SECRET_PROPERTIES
from clussvc.model.user_input.units import DWORD_MAX, PLAIN, Quantity

if TYPE_CHECKING:
    from clussvc.model.monitor_messages import PropertyValue
    from clussvc.model.resources.traits import ObjectKind

PropertyKind = Literal["D", "S", "M"]
"""DWORD, string, multi-string: the letters that ``/prop`` prints."""

StorageForm = Literal["plain", "flag", "optional", "signed", "delay", "profile", "auto-flag", "paths"]
"""How a value is stored: unchanged, as a bool, as an int with None for -1, as a signed int, as seconds with -1 for
``auto`` and -2 for ``measured``, as a Timing, as one of the strings ``0``, ``1`` and ``auto``, or as absolute paths.
"""


class PropertyDef(NamedTuple):
    """The definition of a common property. The range is inclusive and applies to kind D; -1 stands for 4294967295."""

    name: str
    kind: PropertyKind
    attribute: str
    """The name of the field that stores the value."""
    default: PropertyValue = ""
    """The value that ``/usedefault`` sets."""
    minimum: int = 0
    maximum: int = DWORD_MAX
    also: tuple[int, ...] = ()
    """Additional numbers that are allowed outside the range."""
    read_only: bool = False
    form: StorageForm = "plain"
    choices: tuple[str, ...] = ()
    """The allowed strings. If empty, any string is allowed."""
    level: int = 0
    """The functional level that introduced the property, if that is above LEVEL_MIN. Below it, the property is
    refused.
    """
    inherited: bool = True
    """Whether the instances of a parallel group get the value of their parent. Read-only properties never do."""
    quantity: Quantity = PLAIN
    """The unit of a duration, and the words for numbers. Properties of the same name have the same quantity."""
    plausible_min: int = 0
    """For milliseconds of a resource: a smaller value causes a warning that seconds were probably meant."""
    in_forms: bool = True
    """False if the console changes it with buttons, not in a form."""
    refers_to: ObjectKind = ""
    """The kind of object that the value names. It follows the renames of those objects."""
    label: str = ""
    """The readable name that the console shows beside the real one. A name of one word needs none."""
    doc: str = ""
    """The description in the console, the reference and the schema of configuration files."""

    @property
    def is_switch(self) -> bool:
        """Whether it is a number that is 0 or 1, which also takes ``no`` and ``yes``."""
        return self.kind == "D" and self.maximum == 1

    @property
    def choice_words(self) -> dict[str, str]:
        """The word that users see for each of the ``choices``."""
        words = {"0": "no", "1": "yes"} if self.form == "auto-flag" else {}
        return {choice: words.get(choice, choice) for choice in self.choices}


def _flag(
    name: str,
    attribute: str,
    doc: str,
    *,
    default: int = 0,
    level: int = 0,
    inherited: bool = True,
    in_forms: bool = True,
    label: str = "",
) -> PropertyDef:
    return PropertyDef(
        name=name, kind="D", attribute=attribute, default=default, maximum=1, form="flag",
        level=level, inherited=inherited, in_forms=in_forms, label=label, doc=doc,
    )  # fmt: skip


def _texts(name: str, attribute: str, doc: str, *, level: int = 0, label: str = "") -> PropertyDef:
    return PropertyDef(name=name, kind="M", attribute=attribute, default=(), level=level, label=label, doc=doc)


def _groups(name: str, attribute: str, doc: str, *, label: str) -> PropertyDef:
    return _texts(name, attribute, doc, label=label)._replace(refers_to="group")


def _name(name: str = "Name") -> PropertyDef:
    return PropertyDef(name=name, kind="S", attribute="name", read_only=True, doc="Changed by renaming.")


_DESCRIPTION = PropertyDef(name="Description", kind="S", attribute="description", doc="A comment.")
_SECRETS = PropertyDef(
    name=SECRET_PROPERTIES,
    kind="M",
    attribute="secret_properties",
    default=(),
    inherited=False,
    doc="Private properties that are never shown, in addition to those that are secret by type or by name.",
)

CLUSTER_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    _DESCRIPTION,
    PropertyDef(
        name="TimingProfile",
        kind="S",
        attribute="timing",
        default="auto",
        form="profile",
        label="Failure detection",
        doc="How quickly a node failure is detected: auto, fast, lan, vm, wan, cloud, or a lease such as 1500ms.",
    ),
    PropertyDef(
        name="MinimumLease",
        kind="D",
        attribute="minimum_lease_ms",
        default=0,
        maximum=LEASE_MS_RANGE[1],
        quantity=Quantity("ms"),
        label="Shortest lease",
        doc="Milliseconds below which the timing profile auto never sets the lease; 0: it decides by itself.",
    ),
    PropertyDef(
        name="MaximumLease",
        kind="D",
        attribute="maximum_lease_ms",
        default=0,
        maximum=LEASE_MS_RANGE[1],
        quantity=Quantity("ms"),
        label="Longest lease",
        doc="Milliseconds beyond which delays never lengthen the lease of the timing profile auto; 0: up to 6000.",
    ),
    PropertyDef(
        name="TimingQuietPeriod",
        kind="D",
        attribute="timing_quiet_period_s",
        default=300,
        minimum=1,
        maximum=604_800,
        quantity=Quantity("s"),
        label="Quiet time before a shorter lease",
        doc="Seconds without a delay after which the timing profile auto shortens the lease.",
    ),
    PropertyDef(
        name="UtcOffsetMinutes",
        kind="D",
        attribute="utc_offset_min",
        default=0,
        minimum=-720,
        maximum=840,
        form="signed",
        quantity=Quantity("min", signed=True),
        label="Time zone offset",
        doc="Cluster local time minus UTC, for failback windows while TimeZone is empty.",
    ),
    PropertyDef(
        name="TimeZone",
        kind="S",
        attribute="time_zone",
        label="Time zone",
        doc="The time zone of failback windows, such as Europe/Berlin. A new cluster takes that of its first node.",
    ),
    _flag(
        "DynamicVotes",
        "dynamic_votes",
        "1: nodes that are down or stopping lose their vote until they are up, and the number of votes is kept odd.",
        label="Adjust votes automatically",
    ),
    _flag(
        "FencingRequired",
        "fencing_required",
        "1: an unreachable node with fence devices counts as down only after it was fenced or confirmed to be down."
        " 0: only groups with unprotected disks wait for that.",
        label="Wait for fencing",
    ),
    PropertyDef(
        name="FencingDelay",
        kind="D",
        attribute="fencing_delay_s",
        default=5,
        maximum=600,
        quantity=Quantity("s"),
        label="Silence before a node is fenced",
        doc="Seconds that a node must be unreachable before it is fenced.",
    ),
    _flag(
        "FencingTieBreaker",
        "fencing_tie_breaker",
        "1: in a cluster of two nodes without a witness, a node continues alone after it has fenced the other.",
        label="Fencing breaks a tie of two nodes",
    ),
    PropertyDef(
        name="FencingTieDelay",
        kind="D",
        attribute="fencing_tie_delay_s",
        default=0,
        maximum=600,
        quantity=Quantity("s"),
        label="Wait before fencing in a tie",
        doc="Seconds that the preferred node waits in a tie before it fences. The other node waits twice as long."
        " 0: the preferred node waits a quarter of its fence device's Timeout, and the other a whole Timeout longer.",
    ),
    PropertyDef(
        name="QuarantineThreshold",
        kind="D",
        attribute="quarantine_threshold",
        default=0,
        maximum=QUARANTINE_THRESHOLD_MAX,
        label="Failures before quarantine",
        doc="Failures within QuarantinePeriod after which a node is quarantined; 0: never.",
    ),
    PropertyDef(
        name="QuarantinePeriod",
        kind="D",
        attribute="quarantine_period_s",
        default=3_600,
        minimum=1,
        quantity=Quantity("s"),
        label="Period for counting failures",
        doc="Seconds over which the failures of a node are counted.",
    ),
    PropertyDef(
        name="QuarantineDuration",
        kind="D",
        attribute="quarantine_duration_s",
        default=7_200,
        minimum=1,
        quantity=Quantity("s"),
        label="Length of a quarantine",
        doc="Seconds for which a node is quarantined.",
    ),
    _flag(
        "ClusterEnforcedAntiAffinity",
        "enforced_anti_affinity",
        "1: groups that share a name in AntiAffinityClassNames never start on the same node.",
    ),
    PropertyDef(
        name="PreferredSite",
        kind="S",
        attribute="preferred_site",
        label="Preferred site",
        doc="The site that wins a tie, and in which groups start unless they have a PreferredSite of their own.",
    ),
    _SECRETS,
)

NODE_PROPERTIES: tuple[PropertyDef, ...] = (
    _name("NodeName")._replace(
        doc="The name with which the node joined. To change it, evict the node and add it again."
    ),
    _DESCRIPTION,
    _texts("Limits", "limits", "The node's capacity, such as slots=1,memory=64. Other names are unlimited."),
    PropertyDef(name="Site", kind="S", attribute="site", doc="The node's data centre, room or zone."),
    PropertyDef(
        name="NodeWeight",
        kind="D",
        attribute="weight",
        default=1,
        maximum=1,
        label="May vote",
        doc="0: the node runs groups, but never has a vote.",
    ),
    _SECRETS,
)

GROUP_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    _DESCRIPTION,
    _flag(
        "PersistentState",
        "persistent_state",
        "1: the group should be online; survives restarts.",
        inherited=False,
        in_forms=False,
    ),
    PropertyDef(
        name="FailoverThreshold",
        kind="D",
        attribute="failover_threshold",
        default=10,
        label="Maximum failovers",
        doc="Failovers allowed within FailoverPeriod.",
    ),
    PropertyDef(
        name="FailoverPeriod",
        kind="D",
        attribute="failover_period_h",
        default=6,
        maximum=1193,
        quantity=Quantity("h"),
        label="Period for counting failovers",
        doc="Hours over which failovers are counted.",
    ),
    _flag(
        "AutoFailbackType",
        "auto_failback",
        "1: fail back to a node that ranks higher in the preferred owners.",
        label="Fail back automatically",
    ),
    PropertyDef(
        name="FailbackWindowStart",
        kind="D",
        attribute="failback_window_start_h",
        default=DWORD_MAX,
        minimum=-1,
        maximum=23,
        form="signed",
        quantity=Quantity(unset="none"),
        label="First hour for failback",
        doc="First hour of cluster local time in which a failback may happen; -1: no window.",
    ),
    PropertyDef(
        name="FailbackWindowEnd",
        kind="D",
        attribute="failback_window_end_h",
        default=DWORD_MAX,
        minimum=-1,
        maximum=23,
        form="signed",
        quantity=Quantity(unset="none"),
        label="Hour at which failback ends",
        doc="The hour at which the window closes; -1: no window.",
    ),
    PropertyDef(
        name="AntiAffinityClassNames",
        kind="M",
        attribute="anti_affinity",
        default=(),
        label="Anti-affinity classes",
        doc="Groups that share a name avoid each other's nodes.",
    ),
    PropertyDef(
        name="GroupType",
        kind="S",
        attribute="group_type",
        default=FAILOVER_TYPE,
        choices=(FAILOVER_TYPE, PARALLEL_TYPE),
        inherited=False,
        label="Kind of group",
        doc="failover: runs on one node. parallel: runs one instance per node. Can be changed only while offline.",
    ),
    PropertyDef(
        name="MaxInstances",
        kind="D",
        attribute="max_instances",
        default=0,
        maximum=INSTANCES_MAX,
        inherited=False,
        label="Maximum instances",
        doc="The maximum number of instances of a parallel group; 0: one on every possible owner.",
    ),
    PropertyDef(
        name="QuorumRequired",
        kind="S",
        attribute="quorum_required",
        default="auto",
        choices=("auto", "0", "1"),
        form="auto-flag",
        inherited=False,
        label="Quorum required",
        doc="no: the instances of this parallel group share nothing, and run without quorum. auto: no for a"
        " load-balanced farm without a disk, floating address or replica, otherwise yes.",
    ),
    PropertyDef(
        name="FailbackDelay",
        kind="D",
        attribute="failback_delay_s",
        default=10,
        maximum=86_400,
        quantity=Quantity("s"),
        label="Wait before failback",
        doc="Seconds that a node must have been up before the group fails back to it; longer if it failed repeatedly.",
    ),
    PropertyDef(
        name="FailoverDelay",
        kind="S",
        attribute="failover_delay_s",
        default="measured",
        maximum=3_600,
        form="delay",
        quantity=Quantity("s", has_keywords=True),
        label="Wait before failover",
        doc="Seconds to wait for an unreachable owner to return, or a word that derives the wait from the group's start"
        " time. measured: a short wait of about what a failover would cost, at most 8.5 s. auto: a long wait for a"
        " service that starts slowly, as long as its last start took, at most 120 s.",
    ),
    PropertyDef(
        name="SuspendTimeout",
        kind="D",
        attribute="suspend_timeout_s",
        default=60,
        maximum=86_400,
        quantity=Quantity("s"),
        label="Longest suspension",
        doc="Seconds for which the group may stay suspended on a node without quorum; 0: terminate it at once.",
    ),
    PropertyDef(
        name="MinHealthyTime",
        kind="D",
        attribute="min_healthy_s",
        default=10,
        maximum=86_400,
        quantity=Quantity("s"),
        label="Minimum healthy time",
        doc="Seconds for which each instance must stay healthy in a deployment or a rolling restart.",
    ),
    PropertyDef(
        name="RecoveryTime",
        kind="D",
        attribute="recovery_time_ms",
        default=0,
        minimum=100,
        maximum=86_400_000,
        also=(0,),
        quantity=Quantity("ms", usually_seconds=True),
        label="Recovery time objective",
        doc="Milliseconds within which the group should serve again after the loss of its node; 0: no objective.",
    ),
    PropertyDef(
        name="FailoverOrder",
        kind="S",
        attribute="failover_order",
        default="next",
        choices=("next", "best"),
        doc="next: fail over to the node after the owner in the node list. best: to the most preferred node.",
    ),
    PropertyDef(
        name="FailoverFollows",
        kind="S",
        attribute="failover_follows",
        refers_to="group",
        doc="A group whose node is the first choice in a failover, even against soft anti-affinity.",
    ),
    PropertyDef(
        name="Priority",
        kind="D",
        attribute="priority",
        default=DEFAULT_PRIORITY,
        minimum=1,
        doc="A group with a higher number is placed first, and displaces lower ones if no node has room.",
    ),
    _texts(
        "Uses",
        "uses",
        "What the group uses of its node's Limits, such as slots=1,memory=16.",
        label="Capacity that it uses",
    ),
    _texts(
        "StrictAntiAffinity",
        "strict_anti_affinity",
        "Class names. Groups that share one never start on the same node.",
        label="Strict anti-affinity classes",
    ),
    _groups(
        "FirmDependencies",
        "firm_dependencies",
        "Groups that must be online, on any node, for this group to run.",
        label="Needs these groups",
    ),
    _groups(
        "FirmLocalDependencies",
        "firm_local_dependencies",
        "Groups that must be online on the same node for this group to run.",
        label="Needs these groups on its node",
    ),
    _groups(
        "SoftDependencies",
        "soft_dependencies",
        "Groups that start before this group, if they are starting at all.",
        label="Prefers to start after",
    ),
    _groups(
        "SoftLocalDependencies",
        "soft_local_dependencies",
        "Groups whose nodes this group prefers.",
        label="Prefers the node of",
    ),
    _texts(
        "NodeConditions",
        "node_conditions",
        "Conditions on node attributes, such as pingd>0, that must all hold where the group runs.",
        label="Conditions on node attributes",
    ),
    PropertyDef(
        name="PreferredSite",
        kind="S",
        attribute="preferred_site",
        label="Preferred site",
        doc="The site in which the group starts and to which it fails back; empty: the cluster's PreferredSite.",
    ),
    PropertyDef(
        name="SiteFailover",
        kind="S",
        attribute="site_failover",
        default="automatic",
        choices=("automatic", "manual"),
        label="Failover to another site",
        doc="automatic: fail over to another site if no node of this one can take the group. manual: wait for a move.",
    ),
    _SECRETS,
)

RESOURCE_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    PropertyDef(name="Type", kind="S", attribute="type", read_only=True, doc="Chosen when the resource is created."),
    _DESCRIPTION,
    _flag(
        "SeparateMonitor",
        "separate_monitor",
        "1: runs in a resource monitor process of its own, from its next start.",
        label="Own monitor process",
    ),
    _flag(
        "PersistentState",
        "persistent_state",
        "1: the resource should be online; survives restarts.",
        inherited=False,
        in_forms=False,
    ),
    PropertyDef(
        name="LooksAlivePollInterval",
        kind="D",
        attribute="looks_alive_poll_interval_ms",
        default=DWORD_MAX,
        minimum=10,
        also=(0,),
        form="optional",
        quantity=Quantity("ms", unset="default", usually_seconds=True),
        plausible_min=500,
        label="Quick check interval",
        doc="Milliseconds between quick health checks; -1: the type's interval; 0: events only.",
    ),
    PropertyDef(
        name="IsAlivePollInterval",
        kind="D",
        attribute="is_alive_poll_interval_ms",
        default=DWORD_MAX,
        minimum=10,
        form="optional",
        quantity=Quantity("ms", unset="default", usually_seconds=True),
        plausible_min=500,
        label="Thorough check interval",
        doc="Milliseconds between thorough health checks; -1: the type's interval.",
    ),
    PropertyDef(
        name="RestartAction",
        kind="D",
        attribute="restart_action",
        default=2,
        maximum=2,
        quantity=Quantity(words=(("never", 0), ("restart", 1), ("failover", 2))),
        label="After a failure",
        doc="never (0): do not restart. restart (1): restart, but never fail the group over. failover (2): restart,"
        " then fail the group over.",
    ),
    PropertyDef(
        name="RestartThreshold",
        kind="D",
        attribute="restart_threshold",
        default=3,
        label="Maximum restarts",
        doc="Restarts allowed within RestartPeriod.",
    ),
    PropertyDef(
        name="RestartPeriod",
        kind="D",
        attribute="restart_period_ms",
        default=900_000,
        quantity=Quantity("ms", usually_seconds=True),
        plausible_min=1_000,
        label="Period for counting restarts",
        doc="Milliseconds over which restarts are counted.",
    ),
    PropertyDef(
        name="RetryPeriodOnFailure",
        kind="D",
        attribute="retry_period_on_failure_ms",
        default=DWORD_MAX,
        form="optional",
        quantity=Quantity("ms", unset="backoff", usually_seconds=True),
        plausible_min=1_000,
        label="Wait before retrying",
        doc="Milliseconds until a resource that stays failed is retried; -1: backoff from 15 s to 15 min.",
    ),
    PropertyDef(
        name="PendingTimeout",
        kind="D",
        attribute="pending_timeout_ms",
        default=180_000,
        minimum=10,
        quantity=Quantity("ms", usually_seconds=True),
        plausible_min=1_000,
        label="Start and stop timeout",
        doc="The start timeout and stop timeout: milliseconds without progress after which the resource has failed.",
    ),
    _flag(
        "MaintenanceMode",
        "maintenance",
        "1: maintenance mode; failures are ignored while the resource is online.",
        in_forms=False,
    ),
    _flag(
        "Enabled",
        "enabled",
        "0: the resource and its dependents stop, and stay offline when their group is brought online.",
        default=1,
    ),
    PropertyDef(
        name="RequiredMounts",
        kind="M",
        attribute="required_mounts",
        default=(),
        form="paths",
        label="Required mount points",
        doc="Mount points without which the resource neither starts nor keeps running, from its next start.",
    ),
    PropertyDef(
        name="FencingRequired",
        kind="S",
        attribute="fencing_required",
        default="auto",
        choices=("auto", "0", "1"),
        form="auto-flag",
        level=FENCE_WAIT_LEVEL,
        label="Wait for fencing",
        doc="yes: its group fails over only after an unreachable owner was fenced. no: accept that a resumed machine"
        " damages its data. auto: yes for a shared disk that no reservation or lock protects.",
    ),
    PropertyDef(
        name="LocalDirectories",
        kind="M",
        attribute="local_directories",
        default=(),
        form="paths",
        level=LOCAL_WRITES_LEVEL,
        label="Accepted local directories",
        doc="Directories whose files may stay behind when the group moves. Writes to them are not a problem.",
    ),
    _SECRETS,
)

FENCE_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    PropertyDef(name="Agent", kind="S", attribute="agent", read_only=True, doc="Chosen when the device is created."),
    _DESCRIPTION,
    PropertyDef(
        name="Action",
        kind="S",
        attribute="action",
        default="reboot",
        choices=("off", "reboot"),
        doc="reboot: power the node on again once it is known to be off. off: leave it off.",
    ),
    PropertyDef(
        name="Order",
        kind="D",
        attribute="order",
        default=100,
        maximum=1_000,
        doc="Levels are tried in ascending order; all devices of a node with the same Order must succeed.",
    ),
    PropertyDef(
        name="Timeout",
        kind="D",
        attribute="timeout_ms",
        default=20_000,
        minimum=100,
        maximum=600_000,
        quantity=Quantity("ms", usually_seconds=True),
        doc="Milliseconds that one run of the agent may take.",
    ),
    _flag(
        "Verify",
        "verify",
        "1: fencing succeeds only when the agent's status action confirms that the node is off.",
        default=1,
    ),
    _flag("Enabled", "enabled", "0: neither the device nor the rest of its level is used.", default=1),
    _SECRETS,
)

NETWORK_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    PropertyDef(
        name="Address", kind="S", attribute="address", read_only=True, doc="The subnet, as reported by the nodes."
    ),
    PropertyDef(name="AddressMask", kind="S", attribute="mask", read_only=True, doc="The subnet's mask."),
    _DESCRIPTION,
    PropertyDef(
        name="Role",
        kind="D",
        attribute="role",
        default=3,
        maximum=3,
        quantity=Quantity(words=(("none", 0), ("internal", 1), ("client", 2), ("both", 3))),
        doc="none (0): not used. internal (1): for heartbeats and the replicated log. client (2): for clients. both"
        " (3): for all of these.",
    ),
    PropertyDef(
        name="Priority",
        kind="D",
        attribute="priority",
        default=0,
        maximum=1_000,
        doc="The replicated log uses the internal network with the lowest number.",
    ),
)

TYPE_PROPERTIES: tuple[PropertyDef, ...] = (
    _name(),
    _DESCRIPTION,
    PropertyDef(
        name="LooksAlivePollInterval",
        kind="D",
        attribute="looks_alive_interval_ms",
        minimum=10,
        also=(0,),
        quantity=Quantity("ms", unset="default", usually_seconds=True),
        label="Quick check interval",
        doc="Milliseconds between quick health checks of resources that have no interval of their own.",
    ),
    PropertyDef(
        name="IsAlivePollInterval",
        kind="D",
        attribute="is_alive_interval_ms",
        minimum=10,
        quantity=Quantity("ms", unset="default", usually_seconds=True),
        label="Thorough check interval",
        doc="Milliseconds between thorough health checks of resources that have no interval of their own.",
    ),
    PropertyDef(
        name="RequiredDependencies",
        kind="M",
        attribute="required_dependencies",
        read_only=True,
        doc="The types that a resource must depend on, as declared by its type.",
    ),
)

PROPERTIES: Mapping[str, tuple[PropertyDef, ...]] = {
    "cluster": CLUSTER_PROPERTIES,
    "node": NODE_PROPERTIES,
    "group": GROUP_PROPERTIES,
    "resource": RESOURCE_PROPERTIES,
    "fence": FENCE_PROPERTIES,
    "network": NETWORK_PROPERTIES,
    "resourcetype": TYPE_PROPERTIES,
}
"""The property table of each kind of object, in listing order."""
_BY_NAME = {kind: {known.name.casefold(): known for known in table} for kind, table in PROPERTIES.items()}

QUANTITIES: Mapping[str, Quantity] = {
    known.name.casefold(): known.quantity for table in PROPERTIES.values() for known in table if known.quantity != PLAIN
}
"""The common properties that are not plain numbers, by their names in lower case."""


def find_property(kind: str, name: str) -> PropertyDef | None:
    """Find a common property by name (case-insensitive). Returns None if that kind of object has no such property."""
    return _BY_NAME[kind].get(name.casefold())


def is_writable(kind: str, name: str) -> bool:
    """Return whether an object of that kind has a common property of that name that can be set."""
    known = find_property(kind, name)
    return known is not None and not known.read_only


def in_difference(name: str, value: object) -> object:
    """Format the value of a common property in a difference, where the names of private ones have a prefix."""
    quantity = QUANTITIES.get(name.casefold())
    return value if quantity is None or value is None else quantity.shown(value)


def inherited_fields(kind: str) -> tuple[str, ...]:
    """Return the fields of the common properties that instances of a parallel group inherit."""
    return tuple(each.attribute for each in PROPERTIES[kind] if each.inherited and not each.read_only)


def later_fields(kind: str) -> tuple[str, ...]:
    """Return the fields of the common properties that were introduced after LEVEL_MIN."""
    return tuple(each.attribute for each in PROPERTIES[kind] if each.level)
