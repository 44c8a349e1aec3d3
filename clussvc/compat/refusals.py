"""The sentences that ``apply`` stores for refusals at functional levels 0 to 2.

At these levels the configuration digest covers the sentence, so every release in a cluster must store the same one.
Never change an entry. To reword a refusal that has no entry yet, give its message an id, and copy its present template
here. tests/unit/formats/test_refusals.py fails if a released template is in neither place.
"""

from __future__ import annotations

from typing import Final

from clussvc.model.messages import Message, fill

SENTENCES: Final = {
    "address-network-broadcast": "Address {address} is the network or broadcast address of {network}, not a host's",
    "admission-request-already": "this request of {node} was granted already",
    "agent-parameter-single": "a parameter of an agent is one line, and its name has no '='",
    "also-manages-replicas": "{name!r} leads {replicated!r} as well: delete one of the two",
    "alternatives-most-sets": "Alternatives of {resource} are up to {limit} sets of its own dependencies.",
    "bad-name": "{name!r} cannot name a {kind}: {reason}.",
    "begins-ends-space": "it begins or ends with a blank",
    "cannot-checkpoint-name": (
        "cannot follow a resource; name a file or folder below one of the system's, such as /etc/NAME"
    ),
    "cannot-report-status": "{node} cannot speak for the copies of {reporter!r}",
    "certificate-not-found": "{name} has no certificate {key}; 'cluster admincert /list' shows all.",
    "changed-addresses": "{node} has other addresses by now",
    "changed-since-confirmed": "{node} has changed since it said that it acts by the quorum disk alone",
    "checkpoint-of-parallel": (
        "Resource {resource!r} runs on several nodes at once; nobody could say whose files are right."
    ),
    "checkpoints": "files and folders that follow resources",
    "checkpoints-need-level": "Files follow resources from functional level 1 on; run 'cluster /upgrade' first.",
    "chosen-when-resource": "It is chosen with /separate when the resource is created.",
    "claimed-on-several-nodes": " What several nodes have at once can be no other's {kind}.",
    "cluster-sets-parameter": "the cluster itself gives this parameter",
    "cluster-version-different": (
        "the cluster knows version {version} of it, which says something else; install the same package on all nodes,"
        " or raise the version in the declaration"
    ),
    "contains-control-character": "it holds a control character",
    "core-group": "Group {name!r} belongs to the cluster itself and cannot be deleted; it may be renamed.",
    "core-group-not-parallel": (
        "Group {name!r} belongs to the cluster itself and runs on one node; make another group parallel."
    ),
    "credential-limit": "This cluster already has {limit} {what}, the maximum.",
    "dependency-cycle": "This dependency would close a circle: {path}. Remove one of these dependencies first.",
    "dependency-not-found": (
        "{resource!r} does not depend on {provider!r}; 'cluster res NAME /listdep' lists what it depends on."
    ),
    "dependency-other-group": (
        "{resource!r} cannot depend on {provider!r}, which is in group {group!r}; move one of them (cluster res NAME"
        " /moveto:GROUP), since a dependency holds within one group only."
    ),
    "dependents-exist": "{dependents} depend(s) on {resource!r}; remove the dependency or delete them first.",
    "different-owners": (
        "Resource {resource!r} cannot go from group {group!r} on {owner} to group {target!r} on {target_owner}: both"
        " must be on one node; move one of them first ('cluster group \"{group}\" /moveto:{to}')."
    ),
    "different-owners-no-node": (
        "Resource {resource!r} cannot go from group {group!r} on {owner} to group {target!r} on {target_owner}: both"
        " must be on one node; move one of them first ('cluster group \"{group}\" /moveto')."
    ),
    "disabled-rule-cannot-probe": "nobody serves a rule that is Disabled; leave the probe out",
    "faster-than-current": (
        "{profile} is faster than {present}, and leases that run now are longer; ask a node of a later release, which"
        " can make a running cluster faster"
    ),
    "fence-device-not-found": "There is no fence device {name!r}; 'cluster fence' lists them.",
    "fencing-breaks-ties": "fencing breaks its ties; turn that off first (cluster /prop FencingTieBreaker=0)",
    "group-instance-read-only": (
        "The {kind} {name!r} is an instance of {parent!r} and has its properties from there; change {parent!r} instead"
        " ('cluster group \"{parent}\" ...')."
    ),
    "group-is-moving": "Group {group!r} is already moving{to}; wait for the end of that move.",
    "group-not-empty": "Group {name!r} still holds {resources}; delete or move these resources first.",
    "group-not-found": "There is no group {name!r}; 'cluster group' lists them.",
    "group-type-in-use": (
        'Group {name!r} cannot become {wanted} now: {reason}. Take it offline first (\'cluster group "{name}"'
        " /offline')."
    ),
    "instance-on-node": (
        "Group {group!r} cannot run on {node}, where {other!r} is or goes: a node runs one instance of a parallel"
        " group. Choose another node."
    ),
    "instance-required": (
        "The {kind} {name!r} runs in instances; say which of them is meant, by its name or by the node that has it:"
        " {known}{detail}."
    ),
    "interface-report-about": "What {node} tells of {address} is out of bounds.",
    "join-token-expired": "The join token would have expired already; give it a time that is still to come.",
    "joins-refused": (
        "Cluster {cluster} has a local quorum, which is one node's own, so no other node can join it; change the quorum"
        " on that node first: cluster /quorum:majority, or cluster /quorum:DEVICE for a shared disk."
    ),
    "last-internal-network": (
        "Network {network!r} is the last internal one; without it the nodes could not hear each other. Give another"
        " network the role 1 or 3 first."
    ),
    "last-node": (
        "Node {node} is the last voting node; taking it away would leave no cluster. To end the cluster, stop its"
        " service there and give 'cluster node /forcecleanup'."
    ),
    "last-possible-owner": (
        "Node {node} is the last possible owner of {resource!r}; add another one with /addowner first."
    ),
    "local-quorum-allows": "a local quorum is one node's own; evict {others} first (cluster node NAME /evict)",
    "mask-source-mac": "MaskSourceMAC is 0; hosts never send from the shared link address here, so leave it 1.",
    "missing-dependency": (
        "{resource!r} is a {type_name} and needs a dependency on a resource of type {wanted}; add it with /adddep."
    ),
    "move-group-change": "{resource!r} is on {node}: move the group to change its leader.",
    "name-digits-mistaken": "digits alone would be taken for a node number",
    "name-reserved-for-instance": (
        "The name {name!r} of a {kind} and that of an instance of {parent!r} would be the same; choose another name."
    ),
    "names-interface-omit": "{target!r} names an interface; each node knows its own",
    "names-resource-probe": "it names a resource and a probe; a rule follows one of them, so leave the other out",
    "needs-different-log": "it has another log, which this release of clussvc prepares first",
    "needs-level": (
        "This needs functional level {wanted}, but the cluster is at level {present}. Upgrade every node to this"
        " release, then run 'cluster /upgrade'."
    ),
    "needs-probe": "{lonely}= says how to probe, and there is no probe=",
    "neither-program-name": "{agent!r} is neither the name of a program nor a whole path",
    "network-not-found": "There is no network {name!r}; 'cluster network' lists them.",
    "never-had-primary": "Nobody has led {resource!r} yet, so any node may.",
    "no-cluster": "There is no cluster yet; 'cluster NAME /create' founds one. Try then.",
    "no-disk-lease": "nobody holds a {kind}",
    "no-failover-requested": "nobody waits for a failover of group {group!r} under epoch {epoch}",
    "no-matching-rule": "Host {node!r}: no port rule is meant by {scope}; 'nlb params' lists the rules.",
    "no-other-network": "{node} has an address on no other internal network",
    "no-other-network-in-common": "{names} hear each other on no other internal network now",
    "node-host-address": "node {node}, whose own address it is",
    "node-in-quarantine": (
        "Node {node} is in quarantine since it was lost too often; 'cluster node {node} /clearquarantine' ends it."
    ),
    "node-is-down": (
        "Node {node} is down{reason}; start its cluster service ('cluster node {node} /start') or choose another."
    ),
    "node-is-paused": "Node {node} is paused and takes no groups; 'cluster node {node} /resume' ends the pause.",
    "node-is-stopping": (
        "Node {node} is being stopped and takes no groups; choose another or start it again afterwards."
    ),
    "node-is-up": "Node {node} is up, so {wanted}; stop it first ('cluster node {node} /stop').",
    "node-needs-address": (
        "A node needs an address on an internal network, and these are only {wanted}; give the node's addresses in the"
        " order of the networks: {networks}."
    ),
    "not-a-choice": "{value!r} is none of {choices}",
    "not-absolute-path": "is no absolute path of a file or folder",
    "not-checkpoint-resource": (
        "{path!r} does not follow resource {resource!r}; 'cluster res \"{resource}\" /checkpoints' lists what does."
    ),
    "not-configured": (
        'Resource {resource!r} cannot be brought online: {problems}. Set it with \'cluster res "{resource}" /priv'
        " NAME=VALUE'. Nothing was changed."
    ),
    "not-internal": (
        "Network {network!r} is not internal, so it has no place in their order; its role would have to be 1 or 3."
    ),
    "not-ip-address": "{target!r} is no IP address",
    "not-list-strings": "{value!r} is not a list of texts",
    "not-possible-owner": (
        "Group {group!r} cannot run on {node}: resource {resource!r} may only run on {possible}; 'cluster res"
        ' "{resource}" /addowner:{node}\' would allow it.'
    ),
    "not-probe-tcp": (
        "{text!r} is no probe; give tcp, tcp:PORT, http:/PATH or http:PORT/PATH, the path with at most {limit} letters"
        " of ASCII"
    ),
    "not-saved-checkpoint": (
        "{path} does not follow resource {resource!r} as it is now: compressed it takes {size} bytes, and {scope} may"
        " have {limit}. Put it on a disk of the group."
    ),
    "not-string": "{value!r} is not a text",
    "number-out-of-range": "{name} is {value}; it must lie in {minimum}..{maximum}",
    "object-exists": "A {kind} named {name!r} already exists; choose another name.",
    "only-raft-log": "only a log among the nodes is begun anew",
    "outside-range": "{number} is outside {allowed}",
    "owner-exists": "Node {node} is a possible owner of {resource!r} already; nothing needs to be done.",
    "owner-not-listed": (
        "Node {node} is no possible owner of {resource!r}; 'cluster res \"{resource}\" /listowners' lists them."
    ),
    "parallel-has-no-owner": "group {group!r} runs in instances, and nobody owns it itself",
    "ping-target-family": "{target} is an IPv{version} address, and no node has one of these on this network",
    "poll-intervals-not-valid": "its intervals are no numbers of milliseconds",
    "port-out-of-range": "Ports lie in 1..65535 (0: no remote administration), not {port} and {admin_port}.",
    "port-rule-affinity": (
        "Port rule '{rule}': clients are not remembered after their last connection; leave timeout= out."
    ),
    "primary-resource-cannot-parallel": "what leads belongs into a group that runs on one node",
    "probe-uses-tcp": (
        "a probe asks over TCP, and the rule is for UDP; name a TCP port of the server, as in probe=tcp:53"
    ),
    "property-changed": (
        "Property {name} of {owner} is {present}, not {expected} as the change expects; somebody else was first."
        " Nothing was changed: read it again, and decide anew."
    ),
    "property-name-form": "a name has 1 to {limit} printable characters and no blank at either end",
    "quorum-change-unfinished": (
        "The last change of the quorum is not finished: the quorum disk has not granted a lease yet to {nodes}. Try"
        " again in a few seconds; if a node is gone, start it, or cut its power and confirm that ('cluster node NAME"
        " /confirmdown')."
    ),
    "quorum-changed": (
        "The quorum or the voters were changed meanwhile; look at them with 'cluster /quorum' and try again."
    ),
    "quorum-disk-needs": "A quorum disk needs a device and the identifier that stands on it.",
    "quorum-in-batch": "Another quorum cannot be chosen in one step with other changes; give it a step of its own.",
    "release-without-parallel": (
        "a release that does not know parallel groups cannot set it; ask a node of a later release"
    ),
    "rename-object-instead": "Use /rename:NEW-NAME instead.",
    "repeated-virtual-address": "{vip} is given more than once; each virtual address is given once.",
    "replica-may-lack": "the copy on {node} may lack commits of {resource}; in step is {able}",
    "resource-instance-read-only": (
        "The {kind} {name!r} is an instance of {parent!r} and has its properties from there; change {parent!r} instead"
        " ('cluster res \"{parent}\" ...')."
    ),
    "resource-not-found": "There is no resource {name!r}; 'cluster res' lists them.",
    "same-log": "its log is the same one",
    "should-manage-replicas": "it is to lead {name!r}, which is no resource of a parallel group",
    "still-voter": "Node {node} still counts among the voters; its vote is taken away first, then it can be evicted.",
    "subnetmask-prefix-length": "SubnetMask is {mask!r}; its prefix length must lie in 1..{prefix_max}",
    "synchronous-set-contain": "Who leads {resource!r} is in step with itself.",
    "token-refused": "The join token was refused: {reason}. Make a new one with 'cluster /addnodes:NAME' on a member.",
    "token-unknown": "it is unknown or was used already",
    "too-long-for-instances": (
        "The name of the {kind} {name!r}... is too long for a parallel group, whose instances add '#' and a number to"
        " it; shorten it by 3 characters ('/rename')."
    ),
    "too-many-properties": "there are {limit} already, the maximum",
    "type-is-built-in": "The resource type {name!r} comes with clussvc and cannot be deleted; unused, it does no harm.",
    "type-missing": (
        "Group {group!r} cannot run on {node}: the type {type_name} of resource {resource!r} is not installed there."
        " Install the package that brings it, and restart the cluster service of that node."
    ),
    "type-name-form": "a name has 1 to {limit} characters and no blank at either end",
    "types-need-level": "This cluster knows only the types of the first release; run 'cluster /upgrade' first.",
    "unknown-claimed-property": "it claims something by {unknown}, which is none of its properties",
    "unknown-private-property": "{name} is not a property of the type {type}, which has: {known}",
    "unknown-property": "{owner} has no common property {name!r}; it has: {known}. Other names go to /priv.",
    "virtual-address-in-use": (
        "Resource {resource!r} cannot have the address {address}: it belongs to {other}. A virtual address of a"
        " load-balanced cluster is on all its hosts and can be nothing else; choose another address for one of them."
        " Nothing was changed."
    ),
    "vote-needed": (
        "Node {node} cannot be evicted now: its vote is needed, since without it the nodes that are up would be no"
        " majority of the voters. Start {down} first, or bring {node} back."
    ),
    "voters-up-no-majority": "{count} of {voters} voters are up, which is no majority; start {down} first",
    "windows-path-registry": (
        "is of Windows; name the file or folder in which the program keeps its settings here, such as /etc/NAME"
    ),
    "witness-needs-token": "A witness needs the token of the folder that was prepared for it.",
    "witness-not-needed": "there is no witness, or the votes are an odd number",
    "witness-remove-first": "it has a witness; remove that first (cluster /quorum /witness:none)",
}
"""The released template of each message id. It uses the fields of today's message."""


def released_text(text: str) -> str:
    """Return a message, and the messages in its fields, as releases 0.1.0 to 0.3.0 worded them."""
    if not isinstance(text, Message):
        return text
    template = SENTENCES[text.id] if text.id else text.template
    return "".join(map(str, fill(template, text.fields, lambda nested: [released_text(nested)])))
