"""Checks the property Options of a Container: which options of ``podman create`` cannot work here."""

from __future__ import annotations

import re
import shlex
from typing import Final

_OF_THE_CLUSTER: Final = re.compile(
    r"(?:^|\s)(--cgroups|--cgroup-parent|--restart|--net|--network|--name|--pod|--rm|--publish|-p)(?=[= ]|$)"
)
_PORTS: Final = re.compile(r"--publish(-all)?(=.*)?|-[diqt]*[pP].*", re.DOTALL)
_LIMITS: Final = re.compile(
    r"(--memory(-\w+)?|--cpus|--cpu(set)?-[\w-]+|--pids-limit|--blkio-[\w-]+|--device-(read|write)-\w+|--cgroup-conf"
    r"|--oom-kill-disable)(=.*)?|-[diqt]*[mc].*",
    re.DOTALL,
)


def conflicting(options: str) -> list[str]:
    """A sentence for each option that would take the container out of the cluster's control."""
    return [f"Options: leave {each} to the cluster" for each in _OF_THE_CLUSTER.findall(options)]


def ineffective(options: str) -> list[str]:
    """A sentence for each option that podman would accept and ignore. ``options`` must be splittable into words."""
    found = []
    for word in shlex.split(options):
        if _PORTS.fullmatch(word) and not _OF_THE_CLUSTER.match(word):
            found.append(
                f"Options: {word} has no effect, because the container uses the network of its node. Remove it, and"
                " let the program listen at $CLUSSVC_ADDRESS"
            )
        elif _LIMITS.fullmatch(word):
            found.append(
                f"Options: {word} has no effect, because the container has no control group of its own. Remove it, or"
                " run the container from a systemd unit as a Generic Service"
            )
    return found
