"""Plain wording for the refusals that are stored in the replicated configuration.

``apply`` stores the message of each refusal in ``Config.recent``, so the message is part of the configuration digest,
and every release that can run in one cluster must produce exactly the same text. The messages in the source are
therefore a frozen format. :func:`plain_wording` translates them when they are delivered to a user.

The translation never runs in the other direction, so a mistake in this table can garble a message but cannot make
nodes diverge. Entries can be changed in any release. Keep the sentence shapes by which
:mod:`clussvc.model.security.redaction` finds secrets.
"""

from __future__ import annotations

from typing import Final

WORDING: Final[tuple[tuple[str, str], ...]] = (
    # Names, properties and values.
    (" cannot name a {}: ", " is not a valid {} name: "),
    ("it holds a control character", "it contains a control character"),
    ("it begins or ends with a blank", "it begins or ends with a space"),
    ("digits alone would be taken for a node number", "a name of digits would be mistaken for a node number"),
    (" characters and no blank at either end", " characters and no space at either end"),
    (". Other names go to /priv.", ". Use /priv for private properties."),
    (" is not a list of texts", " is not a list of strings"),
    (" is not a text", " is not a string"),
    (" is none of ", " is not one of "),
    ("; it must lie in ", "; it must be in the range "),
    ("there are {} already, the maximum", "there can be at most {} private properties"),
    (
        " as the change expects; somebody else was first. Nothing was changed: read it again, and decide anew.",
        " as the change expects, because another change came first. Nothing was changed; read it again and retry.",
    ),
    ("; give it a time that is still to come.", "; give a time in the future."),
    (
        " is faster than {}, and leases that run now are longer; ask a node of a later release, which can make a"
        " running cluster faster",
        " is faster than {}, and the current leases are longer; run the command on a node of a later release, which"
        " can switch a running cluster to a faster profile",
    ),
    ("its prefix length must lie in 1..", "its prefix length must be in the range 1.."),
    (", not a host's", ", not a host address"),
    (" means any router of {}, not a host", " is the subnet-router anycast address of {}, not a host address"),
    # Nodes and votes.
    (" /start') or choose another.", " /start') or choose another node."),
    (" is paused and takes no groups; ", " is paused and accepts no groups; "),
    (
        " is being stopped and takes no groups; choose another or start it again afterwards.",
        " is stopping and accepts no groups. Choose another node, or start it again after it has stopped.",
    ),
    (" is in quarantine since it was lost too often; ", " is quarantined because it failed too often; "),
    (
        "; taking it away would leave no cluster. To end the cluster, stop its service there and give ",
        " and cannot be removed. To destroy the cluster, stop the service on that node and run ",
    ),
    (
        " cannot be evicted now: its vote is needed, since without it the nodes that are up would be no majority of"
        " the voters.",
        " cannot be evicted now: without its vote, the nodes that are up would not be a majority.",
    ),
    (
        " still counts among the voters; its vote is taken away first, then it can be evicted.",
        " still has a vote. It can be evicted once its vote has been removed.",
    ),
    (". Make a new one with 'cluster /addnodes:NAME'", ". Create a new one with 'cluster /addnodes:NAME'"),
    ("it is unknown or was used already", "it is unknown or has already been used"),
    ("Ports lie in 1..65535", "Ports must be in the range 1..65535"),
    ("'cluster NAME /create' founds one. Try then.", "create one with 'cluster NAME /create'."),
    ("this request of {} was granted already", "this admission request of {} was already granted"),
    (
        " has changed since it said that it acts by the quorum disk alone",
        " has changed since it confirmed the switch to the quorum disk",
    ),
    # Fence devices.
    (" is neither the name of a program nor a whole path", " is neither a program name nor an absolute path"),
    ("the cluster itself gives this parameter", "the cluster sets this parameter itself"),
    (
        "a parameter of an agent is one line, and its name has no '='",
        "an agent parameter must be a single line, and its name must not contain '='",
    ),
    # Networks.
    (
        " is the last internal one; without it the nodes could not hear each other.",
        " is the last internal network; without it the nodes could not reach each other.",
    ),
    (" hear each other on no other internal network now", " cannot reach each other on any other internal network"),
    (" has an address on no other internal network", " has no address on any other internal network"),
    (
        " is not internal, so it has no place in their order; its role would have to be 1 or 3.",
        " is not internal, so it has no priority. Set its role to 1 or 3 first.",
    ),
    (" is no IP address", " is not an IP address"),
    (" names an interface; each node knows its own", " names an interface; omit it, because each node uses its own"),
    (", and no node has one of these on this network", ", but no node has such an address on this network"),
    (" internal network, and these are only ", " internal network. The internal networks are "),
    (" has other addresses by now", " has changed its addresses"),
    ("What {} tells of {} is out of bounds.", "The interface report of {} about {} is out of range."),
    # Quorum and witness.
    (
        " has a local quorum, which is one node's own, so no other node can join it; change the quorum on that node"
        " first: ",
        " has a local quorum, so no other node can join it. Change the quorum first: ",
    ),
    ("a local quorum is one node's own; evict ", "a local quorum allows only one node; evict "),
    (
        "it has another log, which this release of clussvc prepares first",
        "it needs a different log, which has not been prepared",
    ),
    ("only a log among the nodes is begun anew", "only a Raft log can be renewed"),
    ("its log is the same one", "both use the same log"),
    (", which is no majority; start ", ", which is not a majority; start "),
    ("nobody holds a ", "there is no disk lease in a "),
    (" needs a device and the identifier that stands on it.", " needs a device and the identifier stored on it."),
    (
        "Another quorum cannot be chosen in one step with other changes; give it a step of its own.",
        "The quorum cannot be changed together with other changes; change it separately.",
    ),
    (
        "The last change of the quorum is not finished: the quorum disk has not granted a lease yet to {}. Try again in"
        " a few seconds; if a node is gone, start it, or cut its power and confirm that ",
        "The previous quorum change is not finished: the quorum disk has not yet granted a lease to {}. Try again in a"
        " few seconds. If a node is down, start it, or power it off and confirm that ",
    ),
    (
        "The quorum or the voters were changed meanwhile; look at them with ",
        "The quorum or the voters have changed in the meantime; check them with ",
    ),
    ("the token of the folder that was prepared for it.", "the token of the directory that was prepared for it."),
    ("there is no witness, or the votes are an odd number", "there is no witness, or the number of votes is odd"),
    # Dependencies and possible owners.
    (
        " depend(s) on {}; remove the dependency or delete them first.",
        " would be left depending on {}; remove the dependency first, or delete what depends on it.",
    ),
    ("; add another one with /addowner first.", "; add another possible owner first."),
    (
        "; 'cluster res \"{}\" /addowner:{}' would allow it.",
        '. To make that node a possible owner: cluster resource add-owner "{}" {}',
    ),
    # Groups.
    (" still holds {}; delete or move these resources first.", " still contains {}; delete or move them first."),
    (
        " belongs to the cluster itself and cannot be deleted; it may be renamed.",
        " is the built-in cluster group and cannot be deleted, only renamed.",
    ),
    ("; wait for the end of that move.", "; wait until that move has finished."),
    ("nobody waits for a failover of group ", "no failover was requested for group "),
    # Parallel groups.
    (
        " belongs to the cluster itself and runs on one node; make another group parallel.",
        " is the built-in cluster group and cannot be parallel; use another group.",
    ),
    (" and has its properties from there; change ", " and inherits its properties; change "),
    (
        " runs in instances; say which of them is meant, by its name or by the node that has it: ",
        " has instances; choose one by its name or its node: ",
    ),
    (" runs in instances, and nobody owns it itself", " is parallel, so only its instances have owners"),
    (
        " is or goes: a node runs one instance of a parallel group.",
        " is running or moving to: a node runs only one instance of a parallel group.",
    ),
    (" and that of an instance of {} would be the same;", " conflicts with the name of an instance of {};"),
    (
        "a release that does not know parallel groups cannot set it; ask a node of a later release",
        "a release without parallel groups cannot set it; run the command on a node of a later release",
    ),
    # Resources and dependencies.
    ("This dependency would close a circle: ", "This dependency would create a cycle: "),
    (", since a dependency holds within one group only.", ", because dependencies work only within a group."),
    (" is a possible owner of {} already; nothing needs to be done.", " is already a possible owner of {}."),
    (" is no possible owner of ", " is not a possible owner of "),
    (" cannot go from group ", " cannot move from group "),
    (" are up to {} sets of its own dependencies.", " must be at most {} sets of its own dependencies."),
    (", whose own address it is", " as its host address"),
    (" What several nodes have at once can be no other's {}.", " One of them uses the {} on several nodes at once."),
    (
        " is on all its hosts and can be nothing else; choose another address for one of them.",
        " is on all its hosts and cannot be used elsewhere. Choose another address for one of them.",
    ),
    # Resource types.
    (" comes with clussvc and cannot be deleted; unused, it does no harm.", " is built in and cannot be deleted."),
    ("Install the package that brings it, and restart ", "Install the package that provides it, and restart "),
    ("knows only the types of the first release; ", "supports only the resource types of release 0.1.0; "),
    (
        "the cluster knows version {} of it, which says something else; ",
        "the cluster has version {} of it with a different declaration; ",
    ),
    ("it claims something by ", "it has a claim on "),
    ("its intervals are no numbers of milliseconds", "its poll intervals are not valid numbers of milliseconds"),
    # Checkpoints.
    ("Files follow resources from functional level 1 on; ", "Checkpoints need functional level 1; "),
    (
        " runs on several nodes at once; nobody could say whose files are right.",
        " runs on several nodes at once, so it cannot have checkpoints.",
    ),
    ("files and folders that follow resources", "checkpoints"),
    (
        " does not follow resource {} as it is now: compressed it takes {} bytes, and {} may have {}. Put it on ",
        " was not saved as a checkpoint of resource {}: it has {} bytes compressed, and the limit for {} is {}. Put it"
        " on ",
    ),
    (
        " does not follow resource {}\" /checkpoints' lists what does.",
        " is not a checkpoint of resource {}\" /checkpoints' lists them.",
    ),
    (
        "is of Windows; name the file or folder in which the program keeps its settings here, ",
        "is a Windows path or registry key; name the file or directory that holds the program's settings on Linux, ",
    ),
    ("is no absolute path of a file or folder", "is not the absolute path of a file or directory"),
    (
        "cannot follow a resource; name a file or folder below one of the system's, ",
        "cannot be a checkpoint; name a file or directory below a top-level directory, ",
    ),
    # Replicas.
    ("the copy on {} may lack commits of {}; in step is ", "the replica on {} may lack commits of {}; in sync: "),
    ("Who leads {} is in step with itself.", "The synchronous set of {} must contain the primary."),
    (" cannot speak for the copies of ", " cannot report the status of the replicas of "),
    ("Nobody has led {} yet, so any node may.", "Resource {} has never had a primary, so any node may become one."),
    (": move the group to change its leader.", ": move the group to change the primary."),
    (
        "it is to lead {}, which is no resource of a parallel group",
        "it should manage the replicas of {}, which is not a resource of a parallel group",
    ),
    ("what leads belongs into a group that runs on one node", "a primary resource cannot be in a parallel group"),
    (" leads {} as well: delete one of the two", " also manages the replicas of {}; delete one of the two"),
    # Network load balancing.
    (" is given more than once; each virtual address is given once", " is listed as a virtual address more than once"),
    ("no port rule is meant by ", "no port rule matches "),
    ("; a rule follows one of them, so leave the other out", "; a rule can use only one of them"),
    ("nobody serves a rule that is Disabled; leave the probe out", "a Disabled rule cannot have a probe"),
    ("a probe asks over TCP, and the rule is for UDP; ", "a probe uses TCP, but the rule is for UDP; "),
    ("= says how to probe, and there is no probe=", "= needs probe="),
    (" is no probe; give ", " is not a probe; give "),
    (" letters of ASCII", " ASCII characters"),
    (
        "clients are not remembered after their last connection; leave timeout= out",
        "affinity after a client's last connection is not supported; omit timeout=",
    ),
    (
        "hosts never send from the shared link address here, so leave it 1",
        "hosts never send from the cluster MAC address, so it must be 1",
    ),
)
"""Pairs of stored and plain wording. ``{}`` stands for text that is kept, and never begins or ends a phrase."""

_PHRASES: Final = tuple((stored.split("{}"), plain.split("{}")) for stored, plain in WORDING)


def plain_wording(text: str) -> str:
    """Return the text with every stored phrase of :data:`WORDING` replaced. Applying it twice changes nothing more."""
    for stored, plain in _PHRASES:
        if stored[0] in text:
            text = _replace_phrase(text, stored, plain)
    return text


def _replace_phrase(text: str, stored: list[str], plain: list[str]) -> str:
    """Replace each occurrence of the parts ``stored``, in order, and keep the text between them."""
    done: list[str] = []
    while True:
        rest, pieces = text, []
        for old, new in zip(stored, plain, strict=True):
            kept, found, rest = rest.partition(old)
            if not found:
                return "".join(done) + text
            pieces += [kept, new]
        done += pieces
        text = rest
