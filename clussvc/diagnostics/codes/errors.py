"""The meaning of each code of a refusal, an error or a failed command."""

from __future__ import annotations

from typing import Final

REQUESTS: Final = {
    "access-denied": (
        "The caller's role, token or account does not permit the request. Ask an administrator, or use another"
        " credential."
    ),
    "answer-too-large": "The answer does not fit into one message. The client library then fetches it in parts.",
    "api-disabled": "The HTTP API is off. Run 'cluster api enable'.",
    "bad-answer": "The service answered in a format that this client does not know. Use a client of the same release.",
    "bad-argument": "An argument is missing, malformed, or does not fit the object. The message says which.",
    "bad-question": "A load-balancing host received a malformed query.",
    "bad-request": "The service does not understand the request. Compare it with the API reference.",
    "bad-syntax": "The command line is malformed. See the command's help.",
    "cannot-connect": "No cluster service answers at the given address. Check that it runs, the port and the firewall.",
    "cannot-suppose": "The request does not support a dry run, or cannot be part of a batch. Send it on its own.",
    "code-not-found": "'cluster lookup' knows no such code. A plug-in's codes are in its own documentation.",
    "connection-lost": (
        "The connection to the service ended during the request. Check whether a change took effect before you repeat"
        " it."
    ),
    "console-failed": "The web console could not be started on this node. The message has the cause.",
    "console-off": "The web console is disabled by the setting ConsolePort.",
    "cross-site-request": (
        "A page of another site sent the request, or a form lacks an API token and an Idempotency-Key."
    ),
    "failed": "The command did not reach its goal, for a reason that has no code of its own.",
    "internal-error": "The product has a bug. The service log has the traceback; please report it.",
    "method-not-allowed": "The HTTP route exists, but not with this method.",
    "needs-force": (
        "The request has risks that the caller has not accepted. Read them, and repeat it with --force or with the"
        " argument accept."
    ),
    "needs-terminal": "The command cannot run in the web console. Run it in a terminal.",
    "no-certificate": (
        "The client has no usable certificate, or a peer presented none. Create one on a node, or set CLUSSVC_CERTS."
    ),
    "no-cluster": "No cluster has been created yet. Run 'cluster create'.",
    "no-configuration": "The node has not received the cluster's configuration yet. Wait, or start the other nodes.",
    "no-quorum": "The node has no quorum and makes no changes. Start more nodes, or use a node that has quorum.",
    "not-confirmed": "The command needs a confirmation and could not ask for one. Add --force.",
    "not-known": (
        "The cluster has no record of the request id. The change has not taken effect, or is too old to be remembered."
    ),
    "not-supported": "The resource type, the server or a node's release does not have this feature.",
    "outcome-unknown": "The change may or may not have taken effect. Check, or repeat it with the same request id.",
    "pending": "The command's time limit has passed while the cluster is still working. The work continues.",
    "request-id-reused": "The request id was already used for a different change. Use a new id for each change.",
    "route-not-found": "The HTTP API has no such path.",
    "service-not-running": "No cluster service runs on this machine. Start it, or name another node.",
    "session-ended": "The console session has expired or was ended. Sign in again.",
    "stale": "The request refers to a state that has changed since. Check the state, and repeat the request.",
    "too-large": "The request or a value exceeds a size limit. Split it, or use shorter values.",
    "too-many-requests": "The node is busy with other requests and did nothing. Try again, or use another node.",
    "unauthenticated": "The HTTP request has no valid token or client certificate.",
    "unknown-cluster": (
        "This machine has no certificates for the named cluster or node, or the join token is for another cluster."
    ),
    "unknown-role": "There is no such role. The message lists the roles.",
    "unsupported-media-type": "The HTTP request lacks the header 'Content-Type: application/json'.",
}
"""Any request or command can end with these."""

CONFIGURATION: Final = {
    "address-in-use": "Another resource or another machine already has the IP address. Choose another one, or free it.",
    "already-active": (
        "The service already runs outside the cluster. Stop it, or take it over with 'cluster config adopt'."
    ),
    "already-exists object-exists": "An object of that name, or that relation, exists already.",
    "awaits-fence": (
        "The group may still run on its unreachable owner. Fence that node, or power it off and run 'cluster node"
        " confirm-down'."
    ),
    "bad-document": "The configuration file is not valid YAML, or does not have the expected structure.",
    "bad-name": "The name is too long, has characters that are not allowed, or is used for something else.",
    "bad-property": "A property's value is not valid. The message names the property and the allowed values.",
    "bad-template": "A template file is malformed, or is hidden by another one of the same name.",
    "cannot-undo": "The event is not a change that can be undone.",
    "cannot-check": (
        "A configuration could not be checked on the node, for example because its program or its disk is not there."
    ),
    "check-timed-out": (
        "The check of a change took too long. Try again, or set AllowCheckTimeouts=1 to apply changes unchecked."
    ),
    "checkpoint-not-found": "The path is not a checkpoint of the resource.",
    "circular-dependency dependency-cycle": (
        "The dependencies of groups, or of resources, would form a cycle. Remove one of them."
    ),
    "configuration-changed": (
        "Somebody changed the configuration after the difference was computed. Repeat the command."
    ),
    "constraint-not-met": "A dependency, an affinity or a capacity limit does not let the group run on that node.",
    "core-group": "The built-in cluster group cannot be deleted or made parallel.",
    "dependency-exists": "The resource already has that dependency.",
    "dependency-not-found": "The resource or group does not have that dependency.",
    "dependency-other-group": "A resource can depend only on resources of its own group. Move one of them.",
    "dependents-exist": "Other resources or groups depend on the object. Remove those dependencies first.",
    "different-owners": "A resource can move only between groups on the same node. Move one of the groups first.",
    "directory-in-use file-in-use mount-point-in-use": (
        "Another resource already uses the directory, file or mount point."
    ),
    "disk-in-use": "Another resource uses the disk, or it is already in use on the node.",
    "disk-unprotected": (
        "The disk has no reservation or lock, and its nodes have no fence device. Configure fencing, or choose a disk"
        " with reservations."
    ),
    "fence-device-not-found": "There is no such fence device.",
    "group-in-use": "The group is online or still has instances. Take it offline, and wait until it has stopped.",
    "group-moving": "The group is moving, or is waiting for its turn to move. Wait until the move has finished.",
    "group-not-empty": "The group still has resources. Delete or move them first.",
    "group-not-found": "There is no such group.",
    "instance-exists": "The node already runs an instance of the parallel group. Choose another node.",
    "instance-fixed": "An instance inherits its properties. Change its parallel group or resource instead.",
    "instance-wanted": "The group or resource has several instances. Name one, or its node.",
    "last-internal-network": "The nodes need at least one internal network. Make another one internal first.",
    "last-owner": "A resource needs a possible owner. Add another one first.",
    "limit-reached": "The cluster has the maximum number of such objects, or a chain of dependencies is too long.",
    "missing-dependency": "The resource's type needs a dependency on a resource of another type. Add it.",
    "name-in-use": "Another resource has the network name, or the witness already has a credential of that name.",
    "network-needed": "Some nodes reach each other only on this network, so it must stay internal.",
    "network-not-found": "There is no such network.",
    "network-not-internal": "Only an internal network has a priority. Set its role first.",
    "no-notifications": "No notification channel is configured. Set NotifyMail, NotifyWebhook or NotifyProgram.",
    "no-template": "There is no such template. The message lists the templates.",
    "node-port-in-use port-in-use": "Another resource or program uses the TCP port on the same address or node.",
    "not-a-candidate": (
        "The node's replica cannot be promoted, for example because it does not replicate or is being rebuilt."
    ),
    "not-in-step": (
        "The node's replica is out of sync and may lack writes. Choose a node that is in sync, or force the promotion"
        " and accept the loss."
    ),
    "not-on-node": "The group is not on the named node. Leave the node out.",
    "not-possible-owner": "The node is not a possible owner of one of the group's resources.",
    "object-not-found": "The event history has no object of that name.",
    "one-node": "The resource runs on one node at a time, so it cannot be in a parallel group.",
    "owner-not-found": "The node is not among the resource's possible owners.",
    "parallel-group": (
        "A resource cannot move into or out of a parallel group. Delete it, and create it in the other group."
    ),
    "plan-changed": "The cluster changed after the moves were planned. Repeat the command.",
    "property-changed": "Somebody else changed the property in the meantime. Read it again, and repeat the change.",
    "property-not-found": "The property is not set on the object.",
    "property-too-long too-many-properties": (
        "A resource has written more private properties, or longer ones, than the limits allow."
    ),
    "not-terminated": "The resource cannot be deleted while it cannot be stopped. Stop it by hand, or reboot.",
    "read-only-property": "The property cannot be set directly. The message names the command that changes it.",
    "rename-needs-level": "A private property names the object, and can follow a rename only from functional level 5.",
    "resource-disabled": "The resource is disabled. Run 'cluster resource enable'.",
    "resource-followed": "A port rule of a load-balanced cluster follows the resource. Change that rule first.",
    "resource-not-found": "There is no such resource.",
    "resource-not-online not-online not-running": (
        "The request needs the resource or group to be online. Bring it online first."
    ),
    "resource-online": "An online resource cannot get a dependency that is offline. Take it offline first.",
    "task-running": "The task is already running, and its runs never overlap.",
    "time-ambiguous": (
        "A node's clock was wrong around the given time, so the order of changes is unknown. Give an event number"
        " instead."
    ),
    "token-not-found": "There is no such API token.",
    "type-fixed": "A built-in resource type cannot be deleted.",
    "type-in-use": "Resources of the type still exist. Delete them first.",
    "type-missing type-not-installed": (
        "The resource type is not installed on the node, or cannot be used there. Install its package."
    ),
    "type-not-found": "The cluster has no such resource type. Check the name, or register the type.",
    "type-refused": "The declaration of the resource type is not valid, or conflicts with the registered one.",
    "undo-conflict": "The values were changed again after the event that is to be undone.",
    "unit-in-use": "Another resource already manages the systemd unit, possibly under an alias.",
    "unknown-profile": "There is no such timing profile. The message lists the profiles.",
    "unknown-property": "The object has no such common property. A private property needs --private.",
    "sharing-conflict": "Resources would declare one file or created user differently, or name an unusable user.",
    "user-removed": "The change would remove the property User, so the program would run as root. Set User explicitly.",
}
"""The cluster refuses a change of its configuration."""

FILES: Final = {
    "bad-backup": "The file is not a usable backup, or is the backup of another cluster.",
    "bad-passphrase-file": "The file with the passphrase cannot be read, or its contents are not usable.",
    "cannot-write file no-file file-unreadable": (
        "A file that the command was given cannot be read or written. Check its path and permissions."
    ),
    "cluster-lives": (
        "A running node has a newer state than the backup. Evict this node there and add it again, instead of"
        " restoring."
    ),
    "encryption-not-chosen": "A backup contains secrets or data. Give a passphrase, or choose --unencrypted.",
    "file-exists": "The file exists and would be overwritten. Choose another name.",
    "out-of-memory": "Encrypting or decrypting a backup needs 256 MiB of free memory.",
    "passphrase-needed": "The backup is encrypted. Give its passphrase with --passphrase-file.",
    "wrong-passphrase": "The passphrase does not decrypt the backup or the repository.",
}
"""A command cannot use a file or a backup of the cluster."""

NODES: Final = {
    "address-unavailable": (
        "The service cannot listen on an address or port from its node file. Check 'addresses' and 'port' there."
    ),
    "admin-certificate": (
        "The certificates for remote administration cannot be used. Restore the files, or join the node again."
    ),
    "admin-listen": (
        "The service cannot listen on its administration port or socket, usually because another service has it."
    ),
    "agent-failed": "A fence agent or an OCF agent could not be started, or reported a failure.",
    "agent-not-found": "The fence agent is not installed on the node.",
    "agent-timeout": "The fence agent did not finish in time and was killed. Check its device, or raise the timeout.",
    "already-a-node": (
        "The machine is already a node of a cluster. Stop it and run 'cluster node force-cleanup' to reset it."
    ),
    "another-node clean-elsewhere start-elsewhere": "The command works only on the node's own machine. Run it there.",
    "bad-address": "The address is not one of this machine's, or another node has it.",
    "bad-directory": "The witness cannot use its data directory.",
    "bad-join-request": "A machine sent a malformed request to join.",
    "bad-token": "The join token is damaged. Copy all of it again, or create a new one.",
    "cleanup-failed": (
        "The node's files could not all be removed. Fix the cause, and repeat 'cluster node force-cleanup'."
    ),
    "cleanup-unfinished": "A cleanup of the node was interrupted. Finish it with 'cluster node force-cleanup'.",
    "create-failed forcecleanup-failed launch-failed recover-failed trial-failed": (
        "The program clussvc, which the command runs on this machine, has failed. Its message has the cause."
    ),
    "credential-unused": (
        "The cluster has never used the witness's newest credential. Give it to the cluster before you retire the"
        " older ones."
    ),
    "data-unknown": "The cleanup cannot tell which directory has the node's data. Name it.",
    "device-lost": (
        "The node cannot reach the quorum disk, or a disk rejects its commands. Check the path to the storage."
    ),
    "device-replaced": "The quorum disk was deleted, replaced or unmounted while in use.",
    "device-unsuitable": (
        "The disk or file cannot serve as the quorum disk, for example because it is in use or has other data."
    ),
    "fence-failed": "The fence device did not switch the node, or cannot determine its power state.",
    "fence-parameters": "The fence agent rejects the device's parameters.",
    "fence-says-off": "The fence device reports that a running node is off, so it probably controls another machine.",
    "fenced-unconfirmed": (
        "The node was powered off, but the cluster could not record that. Run 'cluster node confirm-down'."
    ),
    "fencing-failed": (
        "No fence device could power the node off. Power it off yourself, and run 'cluster node confirm-down'."
    ),
    "force-refused": "Quorum cannot be forced on this node, for example because it is not among the listed nodes.",
    "handover-failed": (
        "An in-place restart could not hand the running resources to the new process. Start the service normally."
    ),
    "join-failed": (
        "The machine could not join the cluster, or a file server could not join its domain. The message has the cause."
    ),
    "join-unreachable": "No member answered the request to join. Check that the service runs there, and the firewalls.",
    "join-untrusted": "The answering machine is not a member of the token's cluster. No secret was sent to it.",
    "keys-changing": "A rotation of the cluster's keys is unfinished. Try again when it has ended.",
    "keys-differ": "Some nodes have different new keys. Evict all but one of them, and add them again.",
    "keys-not-exchanged": (
        "The rotation of the keys did not reach every node. The old keys still work; repeat the command."
    ),
    "last-node": "The last voting node cannot be evicted. To destroy the cluster, stop the node and clean it up.",
    "level-stays": "The functional level cannot be raised yet, usually because a node is down or not upgraded.",
    "level-too-low": (
        "The feature needs a higher functional level. Upgrade all nodes, and run 'cluster upgrade finish'."
    ),
    "listen-failed metrics-listen": (
        "The witness, or the metrics server, cannot listen on its port. Choose another port."
    ),
    "local-quorum": "A cluster with a local quorum has only one node. Change the quorum before you add another.",
    "machine-failed": "A command failed on a machine that was reached over ssh. The message has its output.",
    "metrics-port": "The setting MetricsPort is not a port number.",
    "no-credential": "The witness needs a credential. Create one on the witness, and pass its file.",
    "no-fence-device": (
        "The node has no fence device. Create one, or power the node off and run 'cluster node confirm-down'."
    ),
    "node-already-up service-runs": (
        "The cluster service runs on the node. Stop it first if you want to clean it up or start it differently."
    ),
    "node-cloned": "Another machine already runs as this node, so this one is a copy and does not start.",
    "node-down node-is-down": "The node is down or does not answer. Start it, or choose another node.",
    "node-evicted": "The node was evicted. Run 'cluster node force-cleanup' on it before it joins again.",
    "node-file-bad": "The node file, node.toml, has an invalid entry. The message names it.",
    "node-file-missing": "The machine has no node file, so it is not a node. Create a cluster, or join one.",
    "node-not-found": "The cluster has no such node.",
    "node-not-paused node-not-quarantined": "The node is not paused, or not in quarantine, so there is nothing to end.",
    "node-outdated": (
        "The node's data were reverted to a time before it knew the other nodes. Evict it, clean it up, and add it"
        " again."
    ),
    "node-paused node-quarantined node-stopping": (
        "The node accepts no groups, because it is paused, quarantined or stopping."
    ),
    "node-unfit": (
        "The node is unhealthy and cannot take groups. Fix the cause that the message names, or choose another node."
    ),
    "node-unreachable": "The node did not answer. Repeat the command when it is up.",
    "node-up": "The request needs the node to be down. Stop it first.",
    "node-votes": "The node still has a vote, and can be evicted once that has been removed.",
    "not-found": "What the request would remove does not exist. Check its name.",
    "not-up": "The node did not come up in time. See its journal.",
    "not-valid": "The validation of the machines has failed, so nothing was done.",
    "quorum-behind quorum-stale": (
        "The quorum disk lacks changes that the nodes have, so it is a copy or was restored. Check that all nodes see"
        " the same disk."
    ),
    "quorum-change-refused": "The quorum cannot change to that kind now. The message has the reason.",
    "quorum-changing": "The previous change of the quorum has not finished. Wait, and start the nodes that are down.",
    "quorum-damaged": "The log on the quorum disk is damaged or incomplete. Start one node with --resetquorumlog.",
    "quorum-full": "The configuration does not fit on the quorum disk. Choose a larger disk.",
    "quorum-in-batch": "The quorum cannot be changed together with other changes.",
    "release-too-old": "The joining machine's release does not support the cluster's functional level. Upgrade it.",
    "reservation-conflict": "Another node has reserved the disk, so this node may not write to it.",
    "resources-left": "Resources may still be running on the machine. Stop them, or reboot it.",
    "self-fence-bad": "The entry self_fence in the node file is malformed.",
    "self-fence-failed": "Self-fencing could not be set up on some nodes. The message names them.",
    "switch-refused": "The start options contradict each other, or do not apply to the node's data.",
    "token-refused": "The join token has expired, was used, or is for another node. Create a new one.",
    "too-many": "The witness has the maximum number of credentials for this cluster. Retire the old ones.",
    "unknown-log-level": "There is no such log level. The message lists the levels.",
    "unsupported-kernel": (
        "The kernel refuses system calls that the service needs. Use Linux 5.3 or newer, and allow the calls in a"
        " container."
    ),
    "unsupported-python": "The Python interpreter lacks modules that the service needs. Install the clussvc package.",
    "vetoed": "An extension program has refused to let the machine become a node.",
    "vote-needed": (
        "Without this node's vote, the running nodes would have no majority. Start the nodes that are down first."
    ),
    "voters-changed": "The set of voters changed during the request. Repeat it.",
    "watchdog-unusable": "The watchdog device is missing, busy, or does not accept the timeout.",
    "witness-damaged": "A record or a key on the witness is damaged. The message has the remedy.",
    "witness-doubtful": (
        "The witness may not break ties safely, for example because of how its share is mounted. Choose another one."
    ),
    "witness-lost": "The node cannot reach the witness, or the witness does not behave as required.",
    "witness-refused": "The path or URL cannot serve as a witness, for example because another cluster uses it.",
}
"""Nodes, quorum and fencing."""

STORAGE: Final = {
    "authority-damaged": (
        "The certificate or key of the cluster's certificate authority cannot be read. Copy the files from another"
        " node."
    ),
    "bad-certificate bad-signing-request": "A peer's certificate or signing request is not valid for this cluster.",
    "birth-damaged": (
        "The file with the node's identity is missing or damaged. Restore it, or evict the node and add it again."
    ),
    "database-closed": "The configuration database was used while the service was stopping.",
    "database-damaged": "The node's configuration database is damaged. The message says how to rebuild it.",
    "database-too-new": "A newer release has written the configuration database. Install that release again.",
    "database-unusable": (
        "The configuration database cannot be opened or written. Check the directory's permissions and free space."
    ),
    "disk-full": "The disk with the node's data, a database or a volume is full. Free some space, or enlarge it.",
    "folder-not-empty": "A new node's data directory has files of an earlier one. Empty it.",
    "journal-damaged journal-missing journal-snapshot-mismatch": (
        "The node's Raft log is damaged, missing, or does not fit its snapshot. Evict the node and add it again, or"
        " see Disaster recovery."
    ),
    "journal-foreign snapshot-foreign": (
        "The data directory belongs to another node, cluster or format. Check the path in the node file."
    ),
    "key-damaged key-missing": (
        "The node's certificates or keys cannot be read. Restore their directory, or evict the node and add it again."
    ),
    "log-unusable": (
        "The Raft log, or the file of the service log, cannot be opened or written. The message has the cause."
    ),
    "malformed-configuration malformed-proposal malformed-value": (
        "A stored or received configuration, log entry or value cannot be decoded, and was refused."
    ),
    "malformed-frame malformed-message": "A peer sent a message that cannot be decoded.",
    "member-as-stranger stranger": (
        "A connection sent a kind of message that its certificate, or the lack of one, does not allow."
    ),
    "not-encodable": "A value cannot be stored, for example a number of more than 63 bits.",
    "pysyncobj-version": (
        "The installed version of PySyncObj is not the verified one. The message names the version to install."
    ),
    "snapshot-damaged snapshot-missing": (
        "The snapshot of the node's Raft log is damaged or missing. Evict the node and add it again, or see Disaster"
        " recovery."
    ),
    "snapshot-too-large": "The configuration is too large to be sent to another node. Delete objects or checkpoints.",
    "too-many-joins": "Too many machines are joining at once. Try again.",
    "unknown-form": "A newer release has written the data. Upgrade this node.",
    "unknown-member": "A node that is no longer a member has connected.",
    "write-failed": "A file cannot be read or written on the node. Check the path, its permissions and the free space.",
    "wrong-identity": "Another node than the expected one answers at the address. Check the nodes' addresses.",
}
"""A node cannot use its own data, or a peer has broken the protocol. Most of these appear in the service log."""

OPERATIONS: Final = {
    "cannot-adopt": "The running services cannot be taken over. The message lists the obstacles.",
    "cannot-cancel": "The operation has passed the point at which it can be cancelled. Wait for it.",
    "cannot-move": "A group cannot leave the node that is to be patched.",
    "cannot-spare-node": "Quorum or a service would be lost without the node, so it was not patched.",
    "check-failed": "The checks before the operation have found problems, and nothing was changed.",
    "drain-failed": "Some groups did not leave the node. 'cluster explain GROUP' shows why.",
    "farm-busy": "Another operation has drained a host of the same load-balanced cluster. Wait for it.",
    "group-failed resource-failed": (
        "A group or a resource has failed, so the operation cannot continue. Fix that first."
    ),
    "host-not-serving": "A host did not rejoin its load-balanced cluster in time.",
    "instance-unhealthy": "A restarted or new instance did not become healthy in time.",
    "instances-left": "The instances of a deleted group did not stop in time.",
    "job-interrupted": "A job on a node was interrupted. Repeat the command.",
    "job-running": "Another job is running on the node or for the resource. Repeat the command later.",
    "job-timeout": "A job on a node did not finish in time and was killed.",
    "last-instance": "The instance is the only one that serves, so it was not restarted.",
    "node-not-recovered": "A patched node or its groups did not become healthy in time.",
    "not-adopted": "The adoption of running services did not finish.",
    "not-in-place": "The node's resources cannot keep running while its service restarts. Drain the node first.",
    "not-restarted": "The node's service did not come back from an in-place restart in time.",
    "operation-abandoned": "An administrator has ended the operation without a rollback.",
    "operation-cancelled": "An administrator has cancelled the operation.",
    "operation-conflict": "A running operation has locked the object. Wait for it, or cancel it.",
    "operation-ended": "The operation has already ended.",
    "operation-not-found": "There is no such operation, or it is no longer kept.",
    "operation-superseded": "The operation has already gone on to a later step.",
    "password-lost": "The password for a job has expired, or the service has restarted. Repeat the command.",
    "patch-failed": "The update of a node's packages, or a step around it, has failed. See 'cluster patch report'.",
    "preflight-failed": "A revision would not start on some nodes, so it was not deployed.",
    "prepare-failed release-failed": "The prepare step or the release step of a deployment has failed.",
    "release-unknown": (
        "It is unknown whether the release step has finished. Check what it has done before you deploy again."
    ),
    "replica-not-ready": "A replica did not catch up in time during a rolling restart.",
    "restart-incomplete restart-stopped": (
        "A restart has failed or met an obstacle. The message says what was not restarted."
    ),
    "restart-too-slow": "The node's lease expired during an in-place restart, so its groups were interrupted.",
    "revert-failed": "A deployment has failed, and the previous revision could not be restored.",
    "revision-not-found": "The group has no such revision. 'cluster deploy history' lists them.",
    "too-many-operations": "The maximum number of operations is running. Wait until one has ended.",
    "upgrade-incomplete": "A rolling upgrade is unfinished, so the node cannot be patched. Finish the upgrade first.",
    "window-ended window-missed": "The patch window ended before a node's turn, or before the run could start.",
    "window-not-due": "The patch window is not open, or has already had its run.",
}
"""Operations, deployments and patching."""

RESOURCES: Final = {
    "address-not-added": "The kernel has refused to add the IP address to the interface.",
    "address-not-moved": "The cloud provider has not moved the address to this node.",
    "agent-broken": "The metadata of the OCF agent cannot be read.",
    "agent-not-installed": "The OCF agent is not installed on the node.",
    "agent-unsupported": "The OCF agent needs a feature of Pacemaker that the cluster does not provide.",
    "already-running runs-already": (
        "A server that the cluster did not start is already running. Stop it, and disable its start at boot."
    ),
    "autoactivation": "LVM could activate the volume group at boot, outside the cluster. The message has the remedy.",
    "bad-command bad-limit": "A resource has given a malformed command line or resource limit.",
    "cannot-ask": "systemd, an init script or the other replicas could not be queried. The check is repeated.",
    "cannot-follow": "A checkpoint's path is too large, or is of a kind that cannot be saved.",
    "cannot-keep": "The local files that a checkpoint or a volume would replace could not be set aside.",
    "checkpoint-not-restored": "The files of a checkpoint could not be written on the node.",
    "command-failed": "A program or a server that the resource uses has reported an error.",
    "command-stuck": "A program did not finish within its time limit and was killed.",
    "control-unknown": "The resource type does not support the control code.",
    "data-unusable": (
        "The resource's data directory has the wrong owner, lacks a part, or cannot be used for another reason."
    ),
    "disk-damaged": (
        "The file system has errors that cannot be repaired automatically. The message names the command that repairs"
        " it."
    ),
    "disk-lost": "The node has lost the disk, its reservation or its volume group.",
    "disk-read-only": "The disk is write-protected on the node.",
    "dns-failed": "The DNS servers were not found or did not answer.",
    "dns-refused": "The DNS server refuses the update, often because another account owns the record.",
    "folder-not-found": "A directory that the resource needs does not exist on the node.",
    "limit-not-enforced": (
        "A limit of memory, CPU or tasks cannot be set, because its cgroup controller is not available."
    ),
    "link-down": "The network interface is down.",
    "locked": "An encrypted volume cannot be opened or grown. Check its key.",
    "message-too-large": "A resource's properties are too large to be sent to its monitor.",
    "monitor-protocol": "The service or a resource monitor sent a message that the other does not understand.",
    "monitor-runs": "A resource monitor is already running in that directory.",
    "monitor-start-failed": "The resource monitor cannot be started. Check the installation.",
    "mount-missing": "A file system that the resource needs is not mounted on the node.",
    "mount-point-used": (
        "The directory cannot serve as the mount point, for example because something else is mounted there."
    ),
    "name-taken": "Another machine or resource has the DNS name or the computer name.",
    "needs-restart takes-effect-later": "The change cannot be applied to the running resource. Restart it.",
    "no-cgroups": "The node has no usable control groups (cgroup v2).",
    "no-dependency no-provider": (
        "The resource needs a disk or an address on which it does not depend. Add that dependency."
    ),
    "no-disk": "The disk is not there on the node, or does not respond.",
    "no-file-system": "The disk has no recognised file system, or none could be created.",
    "no-identity": "The keytab has no usable key for a secure DNS update.",
    "no-instance": "The service name is a systemd template. Name an instance of it.",
    "no-interface": (
        "No network interface of the node is in the address's subnet. Name the interface, or run the group on other"
        " nodes."
    ),
    "no-loop-device": "The node has no free loop device. Load the kernel module loop.",
    "no-report": "In a test of a resource type, an expected report of the monitor did not arrive.",
    "no-speaker": "No BGP Speaker runs or answers on the node.",
    "no-system-id": "The node has no LVM system ID. Set system_id_source in lvm.conf on all nodes.",
    "not-alive": "A health check has found that the service does not work.",
    "not-frozen not-suspended": (
        "The resource could not be suspended while its node had no lease, so it is stopped instead."
    ),
    "not-in-time": "A condition for which the resource or the command waited did not hold in time.",
    "not-migrated": "The live migration of a virtual machine has failed.",
    "not-mounted": "The disk could not be mounted. The message has the output of mount.",
    "not-owner": "The node no longer owns the group, so it does not publish the name.",
    "not-permitted": (
        "The resource may not do this now, for example while it is suspended, or the service lacks the privilege."
    ),
    "not-prepared": "The command that prepares the application on the node has failed.",
    "not-ready": "A prerequisite of the resource is missing, or its server did not become ready.",
    "not-resumed not-thawed": "A suspended resource cannot continue, and is restarted.",
    "not-stopped still-running": "Processes, a mount or a volume of the resource could not be stopped or detached.",
    "not-undone": "What a crashed resource monitor has left of the resource is still being cleaned up.",
    "other-disk": "The disk has another file system or signature than the resource's properties name.",
    "override-failed": "The systemd drop-in with which the cluster controls the unit cannot be written.",
    "owned-elsewhere": "Another machine or program has locked or reserved the disk or the volume group.",
    "plugin-broken type-broken": "A plug-in or its type cannot be loaded, crashed or hung. Fix or upgrade its package.",
    "plugin-does-not-apply": "The plug-in's command was given an object of another resource type.",
    "plugin-missing plugin-unavailable": (
        "The node does not have the plug-in, or cannot serve its requests. Install its package there."
    ),
    "port-taken": "Another resource or program listens on the server's address and port.",
    "prefix-covers-node": "With this prefix length, the address would cut the node off from another node.",
    "program-not-found": "A program that the resource needs is not installed on the node.",
    "queue-full": "The message broker has reached a limit of disk or memory, and FailIfFull is set.",
    "script-failed": "A function of the resource's script has raised an exception.",
    "script-incomplete": "The script lacks a required function.",
    "script-said-no": "A function of the script has returned a failure, or a value of the wrong type.",
    "script-syntax script-too-long script-unreadable": (
        "The script is not valid Python, is too long, or cannot be read on the node."
    ),
    "service-ended service-failed": "The systemd unit or the init script has ended or failed. See its journal.",
    "service-masked": "The systemd unit is masked on the node. Unmask it.",
    "service-not-found": "The node has no such unit or init script. Install the service, or correct ServiceName.",
    "start-failed": "A program or the cluster service could not be started, or exited at once.",
    "type-failed": "The code of a plug-in's resource type has raised an exception.",
    "type-stuck": "The resource type's code does not respond on the node.",
    "unsafe-path": (
        "Another user could replace the path, so root does not use it. Correct the owners and permissions of its"
        " directories."
    ),
    "user-not-created": "The node cannot create the user of CreateUser, or has that name or those ids already.",
    "user-not-found": "The user, group or domain account does not exist on the node.",
    "worker-ended": "The process that runs the resource's script or plug-in has ended. See the resource's log.",
    "wrong-key": "The checkpoint was encrypted with a key that this cluster does not have.",
}
"""A resource, its type or its monitor has failed. The code appears in the reason of the failure."""

DATA: Final = {
    "archive-failed": "The log archive cannot be written or read. Repair it, and repeat the command.",
    "archive-gap": "The archive lacks logs after some point, and a restore cannot go past it. Take a full backup.",
    "backup-damaged": "A restored backup has damaged tables or lacks files. Take a new full backup.",
    "backup-failed": "The backup of the database has failed. Check the repository's mount, space and permissions.",
    "backups-unencrypted": (
        "Nobody has chosen whether the database's backups are encrypted. Give a passphrase, or choose --unencrypted."
    ),
    "bad-disk": "The disk cannot be a part of the mirror, for example because it is too small or has other data.",
    "bad-output": "A program of PostgreSQL printed something unexpected. Check its installation and version.",
    "bad-placeholder": "A placeholder such as $(shop.host) names no database or field, or would show a password.",
    "bad-target target-not-reached": (
        "The backups and the archive cannot reach the restore's target. Choose another target."
    ),
    "busy": "The primary is already sending a clone. The replica tries again.",
    "cannot-lead": "The script or agent lacks a function that a promotion needs, or has returned an invalid position.",
    "clone-failed not-copied": "The data could not be copied to the replica or to their new place.",
    "copies-refused": (
        "The node is no longer the primary, so the cluster has refused its change of the synchronous set."
    ),
    "data-diverged": "The replica has changes that the primary lacks, and must be rewound or rebuilt.",
    "data-exists": "The destination already has data. Move them away, or choose another name.",
    "data-needed last-copy": "The kept data may still be needed, or may be the only copy, so they were not deleted.",
    "data-outdated": (
        "The node's data may lack commits. Start a node with current data, or force the promotion and accept the loss."
    ),
    "database-exists": "The database or the role exists, and the cluster has not created it for this group.",
    "database-in-use": "Two resources name the same database or role, with different passwords.",
    "disk-stalled": "A write to the database's disk has not completed for a long time. Check the disk.",
    "disks-differ": (
        "A verification has found differences between the mirror's disks. Run 'cluster mirror verify GROUP --repair'."
    ),
    "drbd-failed": "A DRBD command has failed. The message has its output.",
    "is-owner": "The mirrored disk is mounted on that node. Move its group first.",
    "leader-refuses": "The replica cannot query the primary. Check the access rules, the password and the MTU.",
    "locked-out": "The database server refuses the cluster's own login. Check its access rules and roles.",
    "login-refused": "The role of an application cannot log in to its database. The message has the cause.",
    "mirror-not-found": "There is no such mirrored disk.",
    "no-answer unreachable": "The server does not answer, or its socket is gone.",
    "no-backups": "The database or application has no backups, or none are configured.",
    "no-copy": "The replica that the primary resource needs is not running on the node.",
    "no-data": (
        "The directory holds no database. Move the group to a node that has the data, or name the right directory."
    ),
    "no-drbd": "DRBD's kernel module or tools are not installed on the node.",
    "no-primary": (
        "The database has no primary, or this node no longer is the primary. Start the group, and repeat the command."
    ),
    "no-repository repository-failed": (
        "The backup repository is missing or unusable on the node. Mount the same storage on every node."
    ),
    "not-connected": "The cluster cannot log in to the console of PgBouncer.",
    "not-in-sync": "The request needs both disks of the mirror to be in sync. Wait for the resynchronisation.",
    "not-initialised": "initdb could not create the database. The message has its output.",
    "not-parallel": "A Mirror Replica must be in a parallel group.",
    "not-streaming": "The standby cluster does not stream from its source.",
    "other-database": "The backup, the repository or the kept data belong to another database or major version.",
    "other-version": "The backup needs another version of the server. Install it, or take a new backup.",
    "query-failed sql-error": (
        "The database server has answered a query with an error, or a restore test's query did not succeed."
    ),
    "recovery-failed restore-failed": (
        "The server could not recover the restored data. Choose an earlier target or another backup."
    ),
    "backup-disturbed": "The group moved, or a program was started, during a backup or a restore. Repeat the command.",
    "backup-too-slow": "The programs would have been stopped for longer than StopLimit, so the backup was given up.",
    "backup-tool-failed": "restic or a client program of the database has failed. The message has its output.",
    "not-offline": "A program did not stop in time for a backup or a restore. Its data were not touched.",
    "revert-needs-decision": "A release has failed after clients may have written, so its data were not taken back.",
    "restore-test-failed restore-test-skipped": (
        "A restore test has failed, or could not run, for example for lack of space."
    ),
    "server-full": "The database server has no free connection.",
    "standby-cluster": "The database is a standby cluster. Promote it first.",
    "target-unusable": "At the restore's target, a DROP DATABASE has already destroyed data. Choose an earlier target.",
    "unfinished upgrade-unfinished": "A major upgrade of the database has not finished. Finish it, or roll it back.",
    "upgrade-failed": "The upgrade of the database's data has failed. The message has the cause.",
    "volume-not-found": "There is no such volume.",
}
"""Databases and mirrored disks."""

SHARES: Final = {
    "account-rejected": "The domain does not accept the server's computer account. Join the domain again.",
    "accounts-in-use": "Shares still name domain accounts. Replace them before the server leaves the domain.",
    "already-joined": "The file server has already joined a domain. Run 'cluster file-server leave' first.",
    "bad-state-folder": "The file server's StateFolder is damaged or not usable, or the state is in another directory.",
    "change-failed": "The domain has refused a new machine password. Check its policy.",
    "clock-skew": (
        "The node's clock differs from the domain controller's by more than Kerberos allows. Synchronise the clocks."
    ),
    "controller-down": "No domain controller answers.",
    "domain-not-found": "DNS names no controller for the domain. Correct the resolver, or set DomainControllers.",
    "id-mapping-changed": "The domain's accounts would get other Unix IDs, and so other files, than before.",
    "leave-failed": "The computer account could not be deleted. Use an account that may do so, or --keep-account.",
    "no-file-server": "The share's File Server does not run on the node.",
    "no-unix-id": "The domain account has no Unix ID in the configured range.",
    "not-exported": "The NFS server has not accepted the export. See its log.",
    "not-joined": (
        "The file server has not joined a domain, or has lost its machine password. Run 'cluster file-server join'."
    ),
    "server-conflict": "Two resources would each run an SMB server, or an NFS server, at one address.",
    "share-exists": "Another share on the same server has the name.",
    "share-open": "An export names no clients, or a share lets every guest write. Give it a list.",
    "shares-overlap": (
        "An SMB share and an NFS export would serve the same files, and their clients could see stale data."
    ),
    "state-conflict": "Two shares of one server have different values of StateFolder.",
    "state-shared": "A share would expose the state directory of a file server, which has its secrets.",
    "wrong-password": "The domain does not accept the user name or the password.",
}
"""File servers."""

LOAD_BALANCING: Final = {
    "balancer-mute no-facts": "The node's load-balancing host has not finished starting. Try again.",
    "balancer-not-here host-not-running": "The load-balancing resource is not online on that node.",
    "command-not-stored": "A node without quorum cannot write a control command to its data directory.",
    "drain-cancelled": "Somebody started the host again while it was draining.",
    "filter-closed filter-table-invalid": "The packet filter was already closed, or has refused its rules.",
    "filter-unavailable": "The kernel does not let the node load the packet filter. The message has the remedy.",
    "host-ended host-failed host-not-ready": (
        "The process of the load-balancing host has exited, failed or not become ready."
    ),
    "host-excluded": "The host cannot be started without quorum, because other nodes know a later change.",
    "host-not-found": "The load-balanced cluster has no such host.",
    "interface-covered interface-taken": (
        "Another XDP program or load-balanced cluster uses the interface, or one that is stacked on it."
    ),
    "interface-missing": "The node has no such network interface.",
    "link-unfit not-ethernet": "The interface is of a kind that load balancing cannot use. Name an Ethernet interface.",
    "mtu-too-small": "The interface's MTU is too small. The message has the command that raises it.",
    "nlb-not-found no-balanced-cluster": "There is no such load-balanced cluster, or it has no such host or rule.",
    "not-a-host": "The node is not in HostParameters. Run 'cluster nlb add-host'.",
    "segment-failed": "The host cannot send or receive load-balancing heartbeats on its interface.",
}
"""Load balancing."""

ALL: Final = (
    REQUESTS | CONFIGURATION | FILES | NODES | STORAGE | OPERATIONS | RESOURCES | DATA | SHARES | LOAD_BALANCING
)
