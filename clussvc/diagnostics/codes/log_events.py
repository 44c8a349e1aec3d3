"""The meaning of each name in the service log. :mod:`clussvc.model.service_log.event_names` has the events."""

from __future__ import annotations

from typing import Final

ALL: Final = {
    "address.came address.missing": (
        "One of the node's configured addresses has appeared on the machine, or is missing there."
    ),
    "admin.connection-defect connections.failed metrics.defect": (
        "A bug has interrupted an administrator's connection, the tracking of client connections, or a scrape. Please"
        " report the traceback."
    ),
    "admin.refused": "A caller's role did not permit a request.",
    "alerts.failed": "A bug keeps the node from deciding on alerts. Please report the traceback.",
    "balancer.command-overruled": (
        "A control command from the time without quorum gave way to one in the Raft log that takes less traffic."
    ),
    "balancer.command-stored": "A load-balancing host has taken a control command without quorum.",
    "balancer.commands-unusable": "The file of the control commands that wait for quorum cannot be read or written.",
    "balancer.note": "A load-balancing host reports an event, such as a convergence.",
    "balancer.refused": "A load-balancing host has refused its configuration.",
    "balancer.report_failed": "The warning of a load-balancing host could not be stored, and is sent again.",
    "certificate.ends": "A certificate of the node or of the cluster's authority expires soon.",
    "certificate.not-renewed certificate.not-seen": (
        "The node's certificate could not be renewed or read. The node tries again."
    ),
    "certificate.renewed": "The certificate of the node or of the authority was renewed.",
    "connections.reset": (
        "Client connections to an address that has moved here are being reset, so that the clients reconnect."
    ),
    "console.refused": "The web console cannot be served, or not on all addresses.",
    "database.history-lost": "The events of an earlier release could not be converted, so its outages are missing.",
    "database.retry": (
        "The configuration database could not be written, and the node tries again. Check the free space."
    ),
    "fence.not-configured": "The node should fence itself, but has no method. Run 'cluster self-fence enable'.",
    "fence.not-on": "A fenced machine could not be switched on again. Switch it on by hand.",
    "fence.not-recorded": "The action of a fence device could not be recorded in the event history.",
    "fence.ready fence.watchdog": "A method of self-fencing is ready, or the watchdog is armed.",
    "fence.watchdog-runs": (
        "The watchdog cannot be stopped, and resets the machine unless the service is started again."
    ),
    "guards.failed": (
        "The systemd drop-ins that keep managed units from starting outside the cluster could not be updated."
    ),
    "heartbeats.no-multicast": "Multicast does not work on an address, so heartbeats are sent to each node.",
    "hook.failed": "A notification could not be delivered.",
    "interfaces.unknown interfaces.unwatched": (
        "The node cannot list its network addresses, or is not notified of their changes."
    ),
    "keys.step": "The node has taken a step in the rotation of the cluster's keys.",
    "library.said": "A library has logged a message.",
    "log.add-member log.remove-member": "The leader has tried to add a node to the Raft log, or to remove one.",
    "log.changed": "The node has switched to the log of a new quorum configuration.",
    "log.end": "The previous log could not be closed in time, because its device hangs.",
    "log.lost": "The node's Raft log is damaged, so the node must get the cluster's state from the others.",
    "log.overruled": (
        "Acknowledged changes are lost, because the other nodes have continued without them. The node follows them,"
        " and keeps its former state aside."
    ),
    "log.reset": "The damaged log was recreated from the node's copy of the configuration.",
    "members.unwritten": "The file with the addresses of the other nodes could not be written. The node tries again.",
    "monitor.end-forced": "A resource monitor did not exit in time, and was killed.",
    "monitor.exited": "A resource monitor has exited unexpectedly.",
    "monitor.release-failed": "The addresses or other leftovers of a dead monitor could not be removed.",
    "monitors.without-groups": (
        "Monitors run without control groups, so a process may outlive its resource if its monitor crashes."
    ),
    "node.dismissed": "A node was not admitted, because its release is too old. Upgrade it.",
    "node.has-forgotten": (
        "The node's data were reverted, as by a snapshot of the machine. It has no vote until it has caught up with"
        " the others."
    ),
    "node.remembers": "A node whose data were reverted has caught up, and votes again.",
    "node.was-evicted": "The node has learned that it was evicted. Run 'cluster node force-cleanup' on it.",
    "past.unwritten": "The file by which the node would notice that its data were reverted cannot be written.",
    "permit.not-stored permit.unreadable": (
        "The record of what the node may start without quorum cannot be written or read."
    ),
    "permit.withdrawn": (
        "The node may no longer start these resources without quorum, because a peer has a newer configuration."
    ),
    "ping.impossible": (
        "The node cannot send ICMP echo requests from an address, so it knows less about network faults."
    ),
    "probes.failed": "The search for resources that run outside the cluster has failed, and is repeated.",
    "quorum.device": "The node has opened an iSCSI quorum disk. The line says how writes are made durable.",
    "quorum.erased quorum.not_erased": "A former quorum disk was erased, or could not be erased.",
    "quorum.forcing quorum.waits": "The node is forcing quorum with the listed nodes, or waits for one of them.",
    "quorum.malformed": "Another node sent a message about the quorum that cannot be decoded.",
    "quorum.not_forced": "Forcing quorum was not necessary, because the listed nodes are already the voters.",
    "quorum.trouble": "The node cannot use the quorum disk or its log. The field code has the error.",
    "quorum.type quorum.type_stuck": "A plug-in's quorum type has logged a line, or its process cannot be killed.",
    "quorum.well": "The node can use the quorum disk again.",
    "rehearsal.failed": "The node could not run its preflight checks, or a deployment's prepare step. It tries again.",
    "resource.second-copy": "A resource also runs on this node, outside the cluster. Stop that copy.",
    "service.converted": "The stored data of an earlier release were converted.",
    "service.dies": (
        "The service exits at once, because it can no longer trust its state. Its monitors stop the resources."
    ),
    "service.leftovers": "Resource monitors of an earlier run were still there, and were killed.",
    "service.refused": "The service cannot start. The field code has the error.",
    "service.restarts service.resumed": "An in-place restart of the service has begun, or has finished.",
    "service.shortcoming": "The service runs, but a part of it does not work on this machine.",
    "service.started service.stopped": "The cluster service has started or stopped.",
    "service.switch": "A start option has no effect.",
    "service.waits": "The service cannot start yet. The line says what it waits for.",
    "user.not-created": "The node cannot create a user of CreateUser, or has that name or those ids already.",
    "sweep.failed": "Files of a deleted resource or of a finished job could not be removed.",
    "trace.*": "A debug line of a component that is being traced.",
    "type.broken type.differs": "A resource type cannot be loaded on the node, or differs from the registered one.",
    "types.unknown": "The node could not determine its installed resource types, and tries again.",
    "whereabouts.told whereabouts.refused": (
        "The node has sent its changed addresses to another node, which accepted or refused them."
    ),
    "will.unwritten": (
        "The node could not store the notice that others get if its service dies. They would then wait for the"
        " heartbeat timeout."
    ),
    "witness.refused": "A path or URL was refused as the witness.",
}
"""The lines of the service log that are not events of the history or of a node."""
