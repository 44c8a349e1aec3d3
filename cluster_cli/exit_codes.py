"""The exit codes of ``cluster`` and their meanings, which ``cluster lookup`` and the reference show."""

from __future__ import annotations

from enum import IntEnum, unique
from typing import Final


@unique
class ExitCode(IntEnum):
    """The exit codes of the Linux-style commands. They are public."""

    SUCCESS = 0
    FAILED = 1
    USAGE = 2
    UNHEALTHY = 3
    NOT_FOUND = 4
    DENIED = 5
    UNAVAILABLE = 6
    NEEDS_FORCE = 7
    UNFINISHED = 8
    INTERRUPTED = 130


MEANINGS: Final = {
    ExitCode.SUCCESS: "Success, also if nothing needed to be changed.",
    ExitCode.FAILED: "The cluster refused the change, or the operation failed.",
    ExitCode.USAGE: "The command line or a value is invalid; nothing was changed.",
    ExitCode.UNHEALTHY: "With --check: the health is not ok. With --check-online: the group is not online.",
    ExitCode.NOT_FOUND: "There is no object with that name.",
    ExitCode.DENIED: "Access was denied.",
    ExitCode.UNAVAILABLE: "The cluster service does not respond, or its node has no quorum.",
    ExitCode.NEEDS_FORCE: "The change is risky and was not made; --force makes it.",
    ExitCode.UNFINISHED: "The wait ended while the operation continues, or its outcome is unknown.",
    ExitCode.INTERRUPTED: "The command was interrupted.",
}

STATUS_MEANINGS: Final = {
    0: "Success.",
    5: "Access denied.",
    13: "validate, diagnose: at least one finding is a failure. /health: the health is failed or unknown.",
    31: "/testnotification: a channel has failed.",
    50: "The node runs an earlier release that does not support the command.",
    87: "Invalid command, argument or property value.",
    259: "/apply, /restore: there was nothing to change.",
    997: "The wait ended, and the operation continues.",
    1067: "The change was made, but a resource did not stop cleanly and was killed.",
    1168: "/outcome: the request is not known.",
    1223: "Nothing was changed, because the change was not confirmed.",
    1460: "It is unknown whether the change took effect.",
    1722: "/nodes: a machine is unreachable or refuses.",
    1753: "The cluster service does not respond.",
    5007: "No such resource.",
    5010: "The name is already in use, or there is nothing to do.",
    5013: "No such group.",
    5016: "The command does not apply to a parallel group or its instance in this form.",
    5023: "The object is in the wrong state: for example, the group is not empty, or a concurrent change came first.",
    5037: "/rotatekeys: a node does not take part.",
    5038: "The resource or the group has failed.",
    5042: "No such node.",
    5050: "The node is down or has no quorum.",
    5070: "The node is paused.",
    5071: "The node is not a possible owner.",
    5908: "The group is moving, or is waiting for its turn to move.",
}
"""The usual Win32 statuses of the cluster.exe syntax."""

RARE_STATUS_MEANINGS: Final = {
    1: "The command has failed; its message gives the cause.",
    2: "A file was not found.",
    23: "The copies of a mirrored disk differ.",
    80: "The file already exists.",
    112: "The disk is full.",
    170: "The object or the service is busy. Try again later.",
    1056: "The service is already running outside the cluster.",
    1058: "systemctl could not start the cluster service.",
    1059: "The dependencies would form a cycle.",
    1306: "The functional level or the release of a node does not allow the change.",
    1603: "An update of a node has failed.",
    1726: "The connection to the cluster service was lost during the request.",
    5001: "Other resources or groups depend on the object.",
    5002: "No such dependency.",
    5003: "The dependency already exists.",
    5004: "The resource or the group is not online.",
    5009: "The node cannot be evicted, because it still has a vote or the quorum needs it.",
    5015: "The group is not on that node.",
    5019: "The resource is online, and must be offline for this change.",
    5026: "The built-in group cannot be deleted or changed in this way.",
    5032: "No such checkpoint.",
    5039: "The cluster has a local quorum, so no other node can join it.",
    5045: "No such network.",
    5051: "The node is unreachable.",
    5052: "The node is not a member of the cluster.",
    5056: "The node is up.",
    5057: "An address, a port or another value is already in use.",
    5058: "The node is not paused.",
    5060: "The network does not carry the cluster's own traffic.",
    5061: "The node is already up.",
    5066: "It is the last network that carries the cluster's own traffic.",
    5068: "The quorum does not allow the change.",
    5069: "The dependency or the witness is not allowed.",
    5073: "The node is stopping.",
    5078: "No such resource type.",
    5083: "The set of voters has changed meanwhile. Try again.",
    5089: "The property cannot be changed.",
}
"""The other statuses, which only ``cluster lookup`` lists."""

NLB_STATUS_MEANINGS: Final = {
    1000: "Success.",
    1001: "The host was already in that state.",
    1002: "The command has succeeded, and has interrupted a drainstop.",
    1003: "The parameters of the host or of the command are invalid.",
    1004: "No port rule contains the port.",
    1005: "The host is stopped.",
    1006: "The hosts are converging.",
    1007: "The host has converged.",
    1008: "The host has converged, and is the default host.",
    1009: "The host is in a drainstop.",
    1013: "The host is suspended, and refuses control commands.",
    1014: "The host is disconnected from the network.",
}
"""The statuses of the command nlb, which are those of Microsoft NLB."""
