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
    5908: "The group is already moving.",
}
"""The usual Win32 statuses of the cluster.exe syntax."""
