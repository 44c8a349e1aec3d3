"""The meaning of every problem code of this release, as ``cluster lookup`` and the reference show it.

The codes are public. Related ones share an entry, in which they are separated by spaces. Resource types of plug-ins may
report codes of their own.
"""

from __future__ import annotations

from typing import Final

NODES: Final = {
    "no-quorum": "The node that you asked has no quorum, and runs only the groups that need none.",
    "not-a-member": "The node that you asked has quorum, but has not joined yet.",
    "quorum-tie": "One of two nodes is unreachable, and the tie is not decided.",
    "quorum-expires": "A node has stopped, and quorum is about to be lost.",
    "quorum-device-unusable": "A node cannot use the quorum disk or witness.",
    "quorum-paths": "A node has lost a path to the quorum disk.",
    "node-down node-stopped": "A node has failed, or was stopped cleanly.",
    "node-joining": "A node was added, but is not a member yet.",
    "node-quarantined": "A node has failed too often.",
    "node-excluded": "A node runs, but its links keep it out of the cluster.",
    "node-unreachable": "A node is unreachable, and has not been declared down yet.",
    "node-unhealthy": "A node reports a fault of its own.",
    "node-without-lease": "A node counts as up, but has left the cluster and has not rejoined.",
    "node-unstable": "A node keeps losing its lease or crashing, and last did so within 15 minutes.",
    "node-avoided": "Groups prefer other nodes to one that keeps stalling or losing its lease. Health is not affected.",
    "quorum-unstable": "All members keep losing their leases together, and last did so within 15 minutes.",
    "node-paused": "A node accepts no groups.",
    "service-outside-unit": "The cluster service of a node was not started by its systemd unit.",
    "installed-files-changed": "The files from which a node's cluster service runs were replaced or deleted.",
    "node-cloned": "A second machine claims to be a node.",
    "disk-full disk-stuck disk-slow": "A node's data directory is full or read-only, hangs, or is slow.",
    "disk-error": "Writes to a node's data directory fail, although it is neither full nor read-only.",
    "service-exhausted": "A node's cluster service has run out of file descriptors or memory.",
    "monitor-died": "A resource monitor has died, which has interrupted all of its resources.",
    "link-failed": "Heartbeats or connections between two running nodes are lost.",
    "interface-failed": "A network does not work on a node.",
    "fencing-pending fencing-failed": "A node is about to be fenced, or could not be fenced.",
    "self-fencing-unavailable": "Self-fencing is on, but a node has no method that works.",
    "self-fencing-reduced": "A node has lost one of its methods of self-fencing, such as its watchdog.",
    "unfencing-failed": "A node could not restore its own access to a fabric.",
    "fence-device-unusable": "A fence device is configured so that it cannot work.",
    "limit-exceeded": "The groups on a node use more than its Limits.",
    "deleted-resource-stopping": "A node is still stopping a deleted resource.",
    "maintenance-mode": "The cluster, a node, a group or a resource is in maintenance mode.",
    "operation-incomplete": "An operation has ended with something neither finished nor reverted.",
    "operation-stalled": "A running operation has reported no progress for 15 minutes.",
    "patch-window-blocked": "A patch window is open, but its run cannot start.",
}

GROUPS: Final = {
    "failed-without-quorum": "A resource has failed on a node that runs it without quorum.",
    "resource-failed": "A resource has failed on a node, and has not recovered.",
    "resource-recovered": "A resource has failed recently, and is online again.",
    "failed-in-maintenance": "A resource has failed, and maintenance mode prevents its restart.",
    "node-not-ready": "A resource cannot run on a possible owner. Validation also checks offline groups and the owner.",
    "second-copy": "A resource is active outside the cluster.",
    "no-owner": "No node can take a group.",
    "owner-unreachable owner-inactive": "A group's owner cannot report, or has stopped its groups.",
    "group-starting group-moving": "A start or move is in progress.",
    "group-waiting group-blocked": "A constraint delays a group's start, or prevents it.",
    "group-awaits-fence": "A group with an unprotected disk waits until its unreachable owner is fenced.",
    "disk-unprotected": "A group would wait for a fence, but its owner has no usable fence device.",
    "possible-overlap": "A group may have run on two nodes at once, and nobody has cleared that yet.",
    "group-halted": "A group has failed over too often, and is kept offline.",
    "recovery-time-missed": "A group would miss its RecoveryTime if its node crashed now.",
    "group-suspended": "A group is suspended until its owner rejoins.",
    "dependency-offline provider-offline": "A resource or group that another one needs is set to offline.",
    "constraints-unsatisfiable": "An offline group could not start on any node.",
    "limit-unknown": "A group uses a limit that no node has.",
    "anti-affinity-broken": "Groups of one anti-affinity class share a node.",
    "clients-cut-off": "A group's owner has lost the network of its clients.",
    "restart-pending": "Changed properties take effect only after a restart.",
    "reload-failed": "A resource has rejected changed properties, and keeps the previous values.",
    "other-revision": "A deployment has left a resource with other values than the configured ones.",
    "disk-space disk-paths": "A shared disk is almost full, or has lost a path.",
    "durability": "A setting or a table of a database can lose acknowledged commits.",
    "cannot-commit": "A session or a setting keeps the clients of a primary from committing.",
    "setting-changed": "A server's setting was changed by hand, and would not survive a switchover.",
    "keyless-tables": "Large tables have no primary key, which can delay replicas and their promotion.",
    "move-loses-data stop-loses-data": "A resource has data that a move or a stop would lose, so that needs `--force`.",
    "data-lost": "A resource was moved or started without its newest data, and nobody has cleared that yet.",
    "local-data": "A program writes files to a directory that does not move with its group.",
    "resource-warning": "A resource reports any other warning.",
    "data-comparison": "No replica is promoted, because the data of a node are unknown, or the copies have diverged.",
    "promotion-delayed": "A promotion waits until the replica has applied what it has received.",
    "replica-unreachable": "A replica runs, but cannot take over because a new connection to it fails.",
    "mount-missing": "A resource waits for a mount point that it requires, or that had its data.",
    "kept-data": "A replica's former data have commits that the primary lacks, accumulate, or take much space.",
    "replication-degraded no-sync-replica": "Some replicas are not in sync, or none is.",
    "replica-out-of-sync replica-not-streaming": "One replica is not in sync, or receives nothing from the primary.",
    "commits-blocked": "The primary waits for a synchronous replica.",
    "application-backup-failed": "The last backup of a group's files and databases has failed.",
    "clients-kept-out": "A deployment has ended without letting the group's clients in again.",
    "restore-test-failed": "The newest backup could not be restored, or the restored data failed a check.",
    "restore-test-skipped": "The last restore test could not run, for example for lack of space.",
    "duty-unmet": "A node lacks a program or a time zone for an optional duty, such as backups. The service runs.",
    "listener-failed": "A node cannot serve the web console, the HTTP API or the metrics. Groups are not affected.",
    "task-failed": "A run of a scheduled task has failed, and none has succeeded since.",
    "type-unusable": "A resource type is missing, broken or of another version on a node.",
    "plugin-broken": (
        "The manifest, a template or a module of a plug-in is broken on the node that answers, or its command word is "
        "taken."
    ),
    "type-hook-failed": "The code of a type has failed while it examined a resource.",
    "primary-address-pending": "Replicas look for the primary at its new address, which waits for a restart.",
    "primary-address-mismatch": "Replicas look for the primary at an address that it does not have.",
    "operation-unfinished": "A restore, upgrade or adoption of a database has not finished.",
    "server-busy": "A server has no free connection or thread. It is not restarted.",
    "server-loading": "A server is loading or recovering its data.",
    "server-locked-out": "A server refuses the login of the health check.",
    "not-serving": "A group's resources run, but one of them serves no clients, or its node reaches nothing.",
    "server-not-ready": "The readiness check of a program fails.",
}

LOAD_BALANCING: Final = {
    "nlb-serves-nobody nlb-rule-unserved": "No host accepts new clients, for any port rule or for one.",
    "nlb-host-stopped nlb-rule-stopped": "An administrator has stopped a host, or a port rule on it.",
    "nlb-host-offline": "A host's resource is offline.",
    "nlb-host-failed nlb-host-pending nlb-host-down": (
        "A host has failed, is starting, or its node is down. The cluster's status reports the resource, group or "
        "node instead."
    ),
    "nlb-host-disconnected nlb-link-broken": "A host is cut off, or some of its heartbeats need a relay.",
    "nlb-host-unmanaged": "A host still serves, but its node is down, so it misses changes.",
    "nlb-probe-failed": "A port rule's probe fails on a host.",
    "nlb-server-offline": "The resource that a port rule follows is not online on a host.",
    "nlb-not-converged": "A host does not converge with the others.",
    "nlb-settings-differ": "A host runs with other settings than the serving hosts.",
    "nlb-team-incomplete": "A member of a host's team does not serve.",
    "nlb-single-host": "The farm lists several hosts, but its group can run on only one node at a time.",
    "nlb-needs-quorum": "The farm stops without quorum, although some of its hosts could go on.",
    "nlb-without-quorum": "The farm serves without quorum, so each node can control only its own host.",
    "nlb-unknown": "The node that reports on the farm has no quorum.",
}

VALIDATION: Final = {
    "not-checked": "A node did not answer, ran out of time, or lacks a tool.",
    "node-ready": "A node can run the groups.",
    "paths-unexamined": "Paths on the group's disks were not checked.",
    "maybe-active": "A resource may be active outside the cluster, or could not be probed.",
    "pacemaker-running": "Pacemaker runs on a node.",
    "unsafe-setting": "A server's configuration has an unsafe setting.",
    "versions-differ": "A resource's script, image or server differs between nodes.",
    "property-mistake": "A property is misspelled, or has a wrong value.",
    "runs-as-root": "A program runs as root. It is a warning if its User is not set.",
    "path-order": "A resource starts after a disk because of their paths.",
    "path-disk-offline": "A disk is set to offline, although a resource that may use it is not.",
    "path-order-reversed": "Dependencies make a resource start before the disk that holds one of its paths.",
    "path-in-other-group": "A path or mount point is on the disk of another group.",
    "claim-conflict claim-invalid": (
        "Two resources use the same unit, directory, port or address, or a claim is malformed."
    ),
    "port-conflict": "Two groups use the same local port, so they never start on the same node.",
    "file-conflict": "Two resources that can run on one node declare the same configuration file differently.",
    "user-conflict": "A user that the cluster is to create has an unusable name, or the ids of another one.",
    "type-warning": "A warning of a resource type that has no code of its own.",
    "host-requirement": "A node lacks a program or a kernel setting that a resource type needs.",
    "address-outside-networks": "An address is in no subnet of the cluster.",
    "agent-unsupported no-leadership": "An OCF agent cannot replicate as configured, or nothing promotes it.",
    "switchover-unverified": "A replica reports no position, so a move of the primary can lose writes.",
    "server-conflict state-conflict": "The shares at one address cannot use one server with one state directory.",
    "share-open": "Every NFS client, or every SMB guest, can write to a share, although no list says so.",
    "shares-overlap state-shared": "A directory is shared by both SMB and NFS, or a share exposes a server's keys.",
    "failover-cost-unknown recovery-time-unknown": "A part of a group's failover cannot be measured, or has not been.",
    "wait-cut-short": "With required fencing, the node's shortest FailoverDelay applies to all its groups.",
    "backups-unencrypted": "A database's backups are in clear, and nobody has chosen that.",
    "backups-untested": "A database has backups, but no schedule for restore tests.",
    "no-suspension suspension-off": "A group cannot be suspended, or its SuspendTimeout is 0.",
    "failure-tolerated single-point-of-failure": (
        "The failure of any one node, network or site is tolerated, or that of this one is not."
    ),
    "target-not-ready": "After a failure, a group would move to a node on which it probably fails.",
    "manual-site-failover": "After a failure, a group would wait for a manual move to another site.",
    "node-indispensable": "Failed links make quorum depend on one node.",
    "site-missing site-empty site-without-votes": "A node has no site, or a preferred site has no nodes or no votes.",
    "vote-still-needed": "A node with NodeWeight=0 still votes.",
    "quorum-device-usable": "A node can use the quorum disk or witness.",
    "witness-time witness-trial-failed": "The time that the witness takes for a decision, or a trial that failed.",
    "resume-overlap": "A virtual machine that stalls and then continues would run its groups beside their new owner.",
    "no-fencing": "A node has neither a fence device nor self-fencing.",
    "fence-device-silent fence-device-disabled": "A fence device does not respond, or is disabled.",
    "fence-order-shared": "Fence devices have the same Order, and that is not confirmed.",
    "lease lease-limit lease-too-short": (
        "The lease in use, a limit that has no effect, or a node that stalls for longer than the lease tolerates."
    ),
    "link-timer": "The time that a bond or bridge takes to recover, compared with the lease.",
    "network-works paths-measured": "A network works on all nodes, and the results of its measurement.",
    "port-closed packet-loss mtu-mismatch high-latency": "A fault on a path between two machines.",
    "findings-omitted": "A report has more findings than it lists.",
    "query-failed node-silent": "A node that is up does not answer queries.",
    "inventory upgrade-incomplete": "A node's release and machine, or a rolling upgrade that is not finished.",
    "clock-offset": "A node's clock differs by more than 1 s.",
    "disk-low sync-time": "The free space of a data directory is low, and the time of a sync in it.",
    "reservations": "Whether a disk supports persistent reservations.",
    "certificate-expiry": "When a certificate expires.",
    "token-expiry": "An API token expires within two weeks.",
    "service-warning host-warning": "Any other warning of a node's service, or about its machine.",
    "port-in-use releases-differ no-common-network disk-visibility": (
        "Checks of machines that are not nodes yet (--hosts)."
    ),
    "nlb-hosts-mismatch": "The hosts of a farm are not its possible owners.",
    "nlb-server-missing nlb-server-apart": (
        "The resource that a port rule follows does not exist, or is in another group."
    ),
    "nlb-interface-taken": "A farm needs a network interface that a started farm uses.",
    "nlb-team-one-sided": "All members of a team have the same ReverseHash, so a reply may reach another host.",
    "nlb-host-silent nlb-host-fault": "A host does not answer, or reports a fault that only it can see.",
    "nlb-property-invalid": "A farm's property cannot be parsed.",
}
"""Only validation reports these. Some name a check, and the level says whether it has passed."""

HOST: Final = {
    "firewall": "firewalld, ufw, nftables or iptables blocks a port of the cluster or of a server resource.",
    "confinement": (
        "SELinux or AppArmor confines the cluster service, or AppArmor denies a server the files of a resource."
    ),
    "network-manager": (
        "systemd-networkd would remove floating addresses when it restarts. With NetworkManager, drain a node before "
        "you reactivate a connection."
    ),
    "automatic-restart": "needrestart would restart the cluster service or the unit of a Generic Service.",
    "automatic-reboot": "unattended-upgrades or dnf-automatic reboots the machine.",
    "boot-units": "The cluster service does not start at boot, or a service that the cluster runs does.",
    "generation-id": "A virtual machine has no readable VM generation ID, which reveals a revert to a snapshot.",
    "watchdog": "The watchdog is missing or held by another program, and the node needs it to fence itself.",
}
"""The checks of a node's operating system."""

HISTORY: Final = {
    "cluster-outage": "The whole cluster was down.",
    "lease-lost leases-lost-together": "A running node lost its lease, or several did at the same moment.",
    "group-stopped": "A group was down for a restart, a stop or a deletion.",
    "failover-repeated": "A group failed over repeatedly.",
    "service-aborted": "The cluster service ended unexpectedly.",
    "self-fenced": "A node fenced itself.",
    "quorum-disk-replaced": "The quorum disk was overwritten.",
    "changes-discarded": "A node had to discard acknowledged changes.",
    "timing-reverted": "A node lost its lease after a change of the timing profile.",
    "notification-failed": "An event notification could not be sent.",
}
"""These occur only in reports about the past."""

ALL: Final = NODES | GROUPS | LOAD_BALANCING | VALIDATION | HOST | HISTORY
