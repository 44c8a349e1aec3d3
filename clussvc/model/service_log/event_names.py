"""The names of events and their meanings, for ``cluster lookup``, the reference, and the search for typing errors.

Related names share an entry, in which they are separated by spaces. An event that is missing here still works.
"""

from __future__ import annotations

from typing import Final

HISTORY: Final = {
    "audit.backup": "A backup with all keys and secrets was made.",
    "audit.certificate": "A client certificate was issued or renewed, or the CA certificate was renewed.",
    "audit.force_quorum": "An administrator has forced quorum.",
    "audit.console_link audit.join_token": "A sign-in link or a join token was issued.",
    "audit.database-job audit.domain-job audit.resource-job": (
        "An administrator started a job of a database, of a file server or of a plug-in."
    ),
    "audit.sign_in audit.sign_out audit.session_ended": (
        "A console session began, ended, or was ended by an administrator."
    ),
    "audit.sign_in_refused audit.token_refused": "A password, a link or an API token was refused.",
    "cluster.api-token": "An API token was created or revoked.",
    "cluster.certificate": "A client certificate was recorded or revoked, or the keys were rotated.",
    "cluster.formed": "The cluster was created.",
    "cluster.hold group.hold node.hold": "Maintenance mode began or ended.",
    "cluster.level": "A rolling upgrade was finished.",
    "cluster.more": "A change had too many events, and the rest was omitted.",
    "cluster.outage node.outage": (
        "The cluster or a node was out of service. The event gives the start and the duration."
    ),
    "cluster.properties fence.properties group.properties network.properties "
    "node.properties resource.properties type.properties": "Properties were set.",
    "cluster.renamed fence.renamed group.renamed network.renamed node.renamed resource.renamed": (
        "The object was renamed."
    ),
    "cluster.changed fence.changed group.changed network.changed node.changed resource.changed resourcetype.changed": (
        "The object was changed in a way that has no event of its own."
    ),
    "cluster.quorum": "The quorum configuration changed.",
    "cluster.token": "A join token was created.",
    "cluster.undo": "A change was undone.",
    "cluster.witness cluster.witness-open cluster.witness-closed": (
        "The witness was changed, or began or ceased to break ties."
    ),
    "cluster.self-fencing": "Self-fencing was turned on or off.",
    "copies.forced": "A replica was promoted although it may lack commits.",
    "copies.in-step": "The set of replicas that are in sync changed.",
    "fence.created fence.deleted": "A fence device was created or deleted.",
    "fence.order-unconfirmed": "An upgrade found fence devices with the same Order that may have been fallbacks.",
    "fence.requested": "A fence device is about to switch a node off.",
    "fence.switched-off fence.switched-on fence.switch-failed": (
        "A fence device switched a node off or on, or failed to."
    ),
    "group.created group.deleted": "A group was created or deleted.",
    "group.failed": "A group has failed.",
    "group.failover_wanted": "An owner asks for the failover of a group.",
    "group.failover_denied": "A group stays on its node, for example because it has reached its FailoverThreshold.",
    "group.kept_running": "An instance with QuorumRequired=0 kept running without quorum.",
    "group.started_alone": "An instance with QuorumRequired=0 started without quorum.",
    "group.needs_quorum": "A farm has got a resource or a constraint with which it cannot run without quorum.",
    "group.failures_cleared": "The fail counts of a group were reset.",
    "group.instance_added group.instance_removed": "A parallel group gained or lost an instance.",
    "group.moving group.released": "A move has begun, or the former owner has stopped the group.",
    "group.placed": "A group got its first owner, or was assigned to the same node again.",
    "group.moved": "A group has a new owner.",
    "group.online": "A group is online.",
    "group.offline": "A group is offline.",
    "group.partially_online": "Only some resources of a group are online. This release does not record it.",
    "group.overlap": "A group may have run on two nodes at once.",
    "group.owners": "The preferred owners changed.",
    "group.restarting resource.restarting": "A restart was requested.",
    "group.resumed group.terminated": "A suspended group was resumed, or terminated.",
    "group.stopping": "A group stops for a dependency or a node condition, or to make room.",
    "group.wanted_online": "A group was set to online.",
    "group.wanted_offline": "A group was set to offline.",
    "interface.failed": "A node's network interface has failed.",
    "interface.unreachable": "A node's network interface cannot reach another one.",
    "interface.up": "A node's network interface works.",
    "network.contact-lost network.contact-restored": "Two nodes lost or regained contact on a network.",
    "network.cut-off network.reconnected": "A node was cut off from a network, or is connected again.",
    "network.up": "All working interfaces of a network reach each other.",
    "network.partitioned": "Some interfaces of a network cannot reach each other.",
    "network.down": "All interfaces of a network have failed.",
    "network.priorities": "The order of the internal networks changed.",
    "nlb.health": "The hosts that serve a load-balanced cluster changed.",
    "node.added": "A node was added.",
    "node.addresses node.attributes node.types": (
        "The addresses, the attributes or the installed resource types of a node changed."
    ),
    "node.up": "A node has joined.",
    "node.down": "A node was declared down.",
    "node.stopping": "A node has begun to stop.",
    "node.stopped": "A node has stopped cleanly.",
    "node.evicting": "The eviction of a node has begun.",
    "node.evicted": "A node was evicted.",
    "node.fenced node.fencing-failed node.fencing-cancelled": (
        "A node was fenced, could not be fenced, or no longer has to be."
    ),
    "node.paused node.resumed": "A node was cordoned or drained, or was resumed.",
    "node.quarantined": "A node was quarantined for failing too often.",
    "node.quarantine-cleared": "The quarantine of a node ended.",
    "node.unstable": "A node keeps stalling or losing its lease, so groups prefer other nodes.",
    "node.stable": "The stalls and lease losses of a node have expired, or were cleared.",
    "node.quorum-unusable node.quorum-usable": "A node cannot use the quorum disk or witness, or can again.",
    "node.unready node.ready": "A node cannot run a resource, or can again.",
    "node.stalled": "A node was stalled for a large part of its lease.",
    "node.trouble": "A node reports a fault of its own.",
    "node.voter": "A node gained or lost its vote.",
    "operation.started operation.cancelling": "An operation has started, or is being cancelled.",
    "operation.succeeded operation.failed operation.cancelled operation.rolled_back": "An operation has ended.",
    "operation.dismissed": "An operation is no longer reported as a problem.",
    "resource.created resource.deleted resource.moved": "A resource was created, deleted, or moved to another group.",
    "resource.dependency_added resource.dependency_removed resource.alternatives": (
        "The dependencies of a resource changed."
    ),
    "resource.owner_added resource.owner_removed resource.owners": "The possible owners of a resource changed.",
    "resource.checkpoints": "The checkpoints of a resource changed.",
    "resource.wanted_online resource.wanted_offline": "A resource was set to online or offline.",
    "resource.online resource.offline": "A resource is online or offline.",
    "resource.fail_asked": "An administrator asked for a resource to fail.",
    "resource.failed": "A resource has failed. The event gives the reason.",
    "resource.killed": "A resource was killed during a planned stop.",
    "resource.reload_failed": "A resource has rejected changed properties.",
    "resource.second_copy resource.second_copy_ended": "A resource also runs outside the cluster, or no longer does.",
    "resource.warning resource.warning_cleared": "A resource reports a warning, or no longer does.",
    "resource.event": "A resource reports something that has happened once.",
    "timing.lengthened timing.shortened": "The timing profile auto has changed the lease and the detection time.",
    "type.registered type.deleted": "A resource type was registered or unregistered.",
    "history.gap": "The contacted node lacks some events.",
}
"""The events of the event history."""

LOCAL: Final = {
    "alert.firing alert.resolved alert.occurred": "The subject of an alert. It is not selected by NotifyEvents.",
    "coordinator.resigned": "The node lets another one coordinate, because its own links are poor.",
    "monitor.died": "A resource monitor has exited.",
    "monitor.isolated": "A resource was given a monitor of its own. Only release 0.5.0 and earlier ones log this.",
    "node.addresses-refused": "The cluster has refused the node's changed addresses.",
    "node.admitted": "The node has joined the cluster.",
    "node.catching-up": "The node is replaying or receiving the replicated log, and joins afterwards.",
    "node.releasing": "The node is suspending or terminating all its resources that need quorum.",
    "node.starts-alone": "The node cannot join, and takes an instance that needs no quorum.",
    "notification.test": "The message of 'cluster notification test', which only the notification channels receive.",
    "property.lost": "A value that a resource has written could not be stored.",
    "quorum.disk-lost quorum.disk-reached": "The node cannot use the quorum disk, or can again.",
    "quorum.disk-rewritten": "The quorum disk was overwritten.",
    "quorum.owned quorum.lost": "The node owns the quorum disk, or no longer does.",
    "quorum.tie quorum.tie-broken": "The other of two nodes is unreachable, or this node continues without it.",
    "resource.log": "A resource has logged a line.",
    "timing.reverting": "The node returns to the previous timing profile, because the new one has failed.",
    "witness.lost witness.reached": "The node cannot reach the witness, or can again.",
}
"""The events of one node, which go to its service log and to notifications."""

LOG_ONLY: Final = {
    "fence.begins fence.done fence.failed fence.on": "The node runs a fence agent, and its result.",
    "fence.methods": "The methods by which the node would fence itself have changed.",
    "fence.self fence.used": "The node fences itself, and the outcome of each method.",
    "quorum.forced": "The node was started with forced quorum.",
}
"""Notable lines of the service log."""

ALL: Final = HISTORY | LOCAL | LOG_ONLY
EVENTS: Final = tuple(name for names in ALL for name in names.split())

NUMBERS: Final = {
    "node.added": 1007,
    "node.evicted": 1011,
    "quorum.disk-lost": 1034,
    "quorum.lost": 1038,
    "cluster.formed": 1061,
    "node.up": 1062,
    "node.admitted": 1062,
    "node.stopped": 1063,
    "resource.failed": 1069,
    "network.contact-restored": 1122,
    "network.contact-lost": 1123,
    "interface.unreachable": 1126,
    "interface.failed": 1127,
    "network.up": 1128,
    "network.partitioned": 1129,
    "network.down": 1130,
    "node.down": 1135,
    "monitor.died": 1146,
    "node.releasing": 1177,
    "group.wanted_online": 1200,
    "group.online": 1201,
    "group.failed": 1202,
    "group.wanted_offline": 1203,
    "group.offline": 1204,
    "group.failover_denied": 1254,
    "quorum.owned": 1560,
    "witness.reached": 1561,
    "node.quorum-usable": 1561,
    "witness.lost": 1562,
    "node.quorum-unusable": 1562,
    "node.voter": 1564,
    "group.moved": 1641,
    "node.quarantined": 1672,
}
"""The event numbers of MSCS. An event may have its number only for some of its causes."""

OTHER_NUMBERS: Final = {"call-timed-out": 1232, "call-still-hung": 1233, "witness.refused": 1559}
"""The event numbers of MSCS that appear with a fact or a log line, and not in the event history."""

NLB_NUMBERS: Final = {
    5: ("nlb.started", "A host has started to take part in load balancing."),
    6: ("nlb.stopped", "A host has stopped, at once or after draining its connections."),
    17: ("nlb.misconfigured", "Two hosts have the same host id. Give one of them another priority."),
    18: ("nlb.partition", "Hosts that had converged apart from each other are in contact again."),
    20: ("nlb.misconfigured", "Two hosts have the same handling priority in a port rule."),
    28: ("nlb.converged", "The hosts have converged, and this one is not the default host."),
    29: ("nlb.converged", "The hosts have converged, and this one is the default host."),
    36: ("nlb.reloaded", "A host has reloaded its settings."),
    44: ("nlb.draining", "A host has begun to drain its connections."),
    45: ("nlb.draining.interrupted", "A command has interrupted the drain of a host."),
    67: ("nlb.misconfigured", "The settings of two hosts differ, or the affinity team of a host is inactive."),
}
"""The event numbers of Microsoft NLB in the log of a load-balancing host, each with its fact and meaning."""
