"""Validation of a Container's property Options: finds options of ``podman create`` that cannot work here."""

from __future__ import annotations

import re
import shlex
from typing import Final

_RESERVED_OPTIONS: Final = re.compile(
    r"(?:^|\s)(--cgroups|--cgroup-parent|--restart|--net|--network|--name|--pod|--rm|--publish|-p)(?=[= ]|$)"
)
_PORTS: Final = re.compile(r"--publish(-all)?(=.*)?|-[diqt]*[pP].*", re.DOTALL)
_LIMITS: Final = re.compile(
    r"(--memory(-\w+)?|--cpus|--cpu(set)?-[\w-]+|--pids-limit|--blkio-[\w-]+|--device-(read|write)-\w+|--cgroup-conf"
    r"|--oom-kill-disable)(=.*)?|-[diqt]*[mc].*",
    re.DOTALL,
)
_CONFINING: Final = re.compile(r"(?:^|\s)((?:--cap-drop|--security-opt|--read-only|--userns|--[ug]idmap)(?:=\S+)?)")


def confining(options: str) -> list[str]:
    """Return the options that may take privileges away from the container."""
    return _CONFINING.findall(options)


def conflicting(options: str) -> list[str]:
    """Return a problem for each option that would take the container out of the cluster's control."""
    return [f"Options: leave {each} to the cluster" for each in _RESERVED_OPTIONS.findall(options)]


def ineffective(options: str) -> list[str]:
    """Return a problem for each option that podman would accept and ignore. ``options`` must be valid shell syntax."""
    found = []
    for token in shlex.split(options):
        if _PORTS.fullmatch(token) and not _RESERVED_OPTIONS.match(token):
            found.append(
                f"{token} has no effect, because the container uses the network of its node. Remove it, and"
                " let the program listen at $CLUSSVC_ADDRESS"
            )
        elif _LIMITS.fullmatch(token):
            found.append(
                f"{token} has no effect, because the container has no control group of its own. Remove it, and"
                " set MemoryLimit or CpuLimit, or run the container from a systemd unit as a Generic Service"
            )
    return found
