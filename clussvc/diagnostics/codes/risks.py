"""The meaning of each kind and code of a risk."""

from __future__ import annotations

from typing import Final

KINDS: Final = {
    "loses-data": "The request would or could lose data.",
    "loses-quorum": "The request would or could end the quorum.",
    "stops-service": "The request would stop or interrupt a service.",
    "gains-privilege": "The request would give a program or a caller more privilege.",
    "widens-access": "The request would let more clients or users in.",
    "weakens-protection": "The request would turn off or weaken a safeguard.",
}
"""What is at stake. Accepting a kind accepts all risks of that kind."""

CAUSES: Final = {
    "access-widened": "The change lets more clients reach the resource, or with weaker authentication.",
    "ambiguous-name": "The group would have the name of a node, which makes events and explanations ambiguous.",
    "asynchronous": "With asynchronous replication, a failover loses acknowledged commits.",
    "backups-off": "The database would no longer be archived or backed up.",
    "cannot-move": "No other node can take a group, so it would stop or stay on the node.",
    "cannot-spare-node": "Quorum or a service would be lost while the node is patched.",
    "cannot-start": "A group would be set to online, but could not start yet.",
    "certificate-not-listed": "No certificate with that name is listed, so the name may be mistyped.",
    "checkpoints-not-compared": "Some possible owners do not answer, so older files could replace newer ones.",
    "commits-blocked": "Strict mode would lack the replicas that it needs, and the database would accept no commits.",
    "constraints-unsatisfiable": "A group's constraints would let it start on no node.",
    "data-lost": "Data that only one node has would be lost.",
    "deletes-node-state": "The machine's copy of the configuration and its keys would be deleted.",
    "deletes-running": "A running group or resource would be stopped and deleted.",
    "dependent-stops": "A group would stop or fail, because a group that it needs stops.",
    "discards-data": "Kept data would be deleted permanently.",
    "failback": "The group would fail back to another node, now or in its failback window.",
    "fence-order": (
        "Fence devices with the same Order may have been meant as fallbacks. Check their order before you finish the"
        " upgrade."
    ),
    "forces-quorum": (
        "Unless all other nodes are off, groups can run twice. Changes that only those nodes have are lost."
    ),
    "foreign-address": "The IP address is on none of the cluster's networks, so it may not come online.",
    "incomplete-import": "The import leaves out parts of the source. --dry-run lists them.",
    "interrupts-operation": "A running operation would be interrupted.",
    "last-host": "No other host of the load-balanced cluster would serve its clients.",
    "last-instance last-server": "No other instance of the parallel group serves, so its clients would be turned away.",
    "last-replica": "The database would have no replica in sync, or too few for strict mode.",
    "maintenance-mode": "A group in maintenance mode must not move, so its node cannot be drained.",
    "may-lose-commits": "The replica that is to be promoted may lack commits.",
    "may-run-twice": "If the node is still running, its groups would run twice and may corrupt their data.",
    "nlb-rule-unserved nlb-serves-nobody": "No host would accept new clients, for one port rule or for all.",
    "no-quorum": "The cluster has lost quorum or is about to, whether or not the change is made.",
    "no-rollback": "The operation would end at once, and leave its changes in place.",
    "no-successor": "The database would have no replica that can take over.",
    "no-tie-breaker": "Without the witness, the loss of half of the voters stops all groups.",
    "node-down": "The node that is to be patched is not up.",
    "not-assessed": "The contacted node runs the previous release, which cannot assess the request.",
    "not-strict": "The database would leave strict mode, and acknowledge commits that only the primary has.",
    "operation": "The plan of an operation names something that would be lost.",
    "overwrites-backup": "An existing backup file would be overwritten.",
    "powers-off": "The node would be powered off at once, without moving its groups.",
    "quorum-lost": "Quorum would be lost, and all groups that need it would stop.",
    "rebuilds-volume": "A copy of a volume that is in sync would be given up before the new one is complete.",
    "redundancy-lost": "The cluster would tolerate fewer failures afterwards, or a node would have no fence device.",
    "replica-lags": "The target's replica lags. If it does not catch up, the group returns to its node.",
    "resets-log": "Changes that are only in the damaged quorum log are lost.",
    "restart-limit": (
        "The resource may have used up its restarts, so its group would fail over or it would stay failed."
    ),
    "restart-not-ready": "A check has found that the resource would not start again after its restart.",
    "reveals-secret": "A secret property would be shown to every role.",
    "same-site-only": "With SameSiteOnly, the other site takes over only by force, which can lose commits.",
    "slot-dropped": "A logical replication slot would be dropped, and its subscriber would lose its position.",
    "slots-not-synchronized": (
        "Logical replication slots would no longer be kept on the replicas, and a failover would lose them."
    ),
    "source-unencrypted": "The standby cluster would replicate from its source without verified encryption.",
    "stops-running": "Running resources would stop.",
    "subnet-dependency": (
        "A resource would depend on addresses in different subnets, which no node has at once. Join them with 'or'."
    ),
    "switchover-unverified": "The replicas report no position, so writes that the target lacks are lost.",
    "target-failed-before": "The group has recently failed on the target node.",
    "target-not-checked": "The target node could not be checked.",
    "target-not-ready": "A check has found that the group would probably fail on the target node.",
    "task-running": "A scheduled task is running, and would be interrupted or would delay the stop.",
    "type-risk": "The resource's type reports a risk of this change.",
    "webhook-unencrypted": "The web hook's login and headers would be sent unencrypted. Use https://.",
    "witness-doubtful": "The witness may not break ties safely.",
}
"""The causes of risks, and of the warnings of a dry run."""

OPERATIONS: Final = {
    "adopt roll-back-adoption": (
        "Adopting an existing database, or undoing that, stops its server and can replace data."
    ),
    "apply apply-in-steps roll-back set-properties undo-in-steps": (
        "A deployment or a change of the configuration has the consequence that the text names."
    ),
    "delete-with-resources stop-and-delete": "Running resources would be stopped and deleted.",
    "promote": "The standby cluster would stop following its source, and may lack the source's last commits.",
    "rebuild reinit": "A replica's data would be replaced by a copy of the primary's.",
    "restore undo-restore": "The database's present data would be replaced.",
    "rolling-restart update": "The restart of the instances would interrupt clients.",
    "run run-with": "The patch run would interrupt a service.",
    "setup-backups": "The new backup settings would weaken the protection of the database or of its backups.",
    "upgrade roll-back-upgrade": "A major upgrade stops the database, and its rollback loses the commits made since.",
}
"""A risk in the plan of an operation has the name of that operation as its code."""

ALL: Final = KINDS | CAUSES | OPERATIONS
