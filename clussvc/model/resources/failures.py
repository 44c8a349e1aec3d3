"""Failure records: the operation and root cause with which a resource last failed on each node."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from clussvc.model.facts.fact import Text
from clussvc.model.ids import NodeId

IGNORED_FAILURE: Final = "(ignored failure)"
"""The key of the warning with which a monitor reports a failure that maintenance mode keeps it from acting on."""

FAILS_ALONE: Final = "it is new or changed and has not run yet, so its failure causes no failover"
"""Part of the restart decision for a resource that stays failed without affecting its group."""

REPLACED: Final = "its group stays as long as another alternative works"
"""Part of the restart decision for a failed alternative in an "or" dependency."""

RESTART_DUE: Final = "it failed and is about to be restarted: "
"""The prefix of the detail of a resource that is Online Pending only because of the restart backoff."""

CRASH_LOOP: Final = "crash loop: "
"""The prefix of the detail of a running resource that is Online Pending until it has outlasted its previous runs."""

WAITING_FOR: Final = "waiting for "
"""The prefix of the detail of a starting resource that has not failed."""

NO_RESPONSE: Final = "did not respond within"
NOT_FINISHED: Final = "did not finish within"
"""Parts of the failures of a check that has timed out."""

NO_INTERFACE_IN_SUBNET: Final = "has an address in the subnet of"
NOT_IN_SUBNET: Final = "this node is not in the subnet"
"""Parts of the errors of an address whose subnet the node lacks. Monitors and readiness checks report only texts."""

_OPERATIONS: Final = (
    ("online failed: ", "start"),
    ("online did not return", "start"),
    ("resume failed: ", "resume"),
    ("it could not be terminated: ", "stop"),
    ("terminate did not return", "stop"),
)
_WRAPPER: Final = re.compile(
    rf"(?:online|resume) failed: |it could not be terminated: |{RESTART_DUE}"
    r"|\w+ of the script failed: |(?:RuntimeError|Exception): "
)
_POLICY: Final = re.compile(r" \((?:\d+ of \d+ restarts used|its RestartAction is 0)[^()]*\)$")


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFailure:
    """The latest failure of a resource on one node."""

    node: NodeId
    detail: Text
    """The monitor's description; see :func:`failed_operation` and :func:`root_cause`."""
    first_ms: int
    """The wall-clock time of the first failure that ``count`` includes."""
    last_ms: int
    count: int = 1
    recovered: bool = False
    """Whether the resource has been online since, on any node."""
    ran_again: bool = False
    """Whether the resource has been online since on this same node."""


def failed_operation(detail: str) -> str:
    """Return the operation in which a failure occurred: start, resume, stop, or monitor for a running resource."""
    detail = detail.removeprefix(RESTART_DUE)
    return next((operation for prefix, operation in _OPERATIONS if detail.startswith(prefix)), "monitor")


def is_timeout(detail: str) -> bool:
    """Return whether a check has failed because it got no answer in time."""
    return NO_RESPONSE in detail or NOT_FINISHED in detail


def root_cause(detail: str) -> str:
    """Return a failure's description without the layers that passed it on, and without the restart decision."""
    while (wrapper := _WRAPPER.match(detail)) and detail[wrapper.end() :]:
        detail = detail[wrapper.end() :]
    return _POLICY.sub("", detail).rstrip(".") or "no reason was given"


def naming_node(message: str, node: str) -> str:
    """Replace "on this node" in a node's message with its name, for a reader who may be on another node."""
    return message.replace("on this node", f"on {node}")
