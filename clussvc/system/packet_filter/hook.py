"""The kernel's hooks for the packet filter: which one an interface should use, and what is attached to them."""

from __future__ import annotations

import errno
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final

from clussvc.system.native import NlbProgram
from clussvc.system.net import rtnetlink
from clussvc.system.packet_filter import netlink

FILTER_NAME: Final = "clussvc_nlb"
"""The name of the filter's program on every hook."""
NATIVE_KINDS: Final = frozenset({"tun"})
"""The kinds of interface on which a test serves connections through native XDP. Other drivers may accept the program
and then mishandle the frames, reset the link, or switch their offloads off.
"""


@unique
class Hook(Enum):
    """Where the filter runs. The values are those of ``attach.c``."""

    TC = 0
    """At tc ingress, which copies no payload and keeps GRO. It needs the tcx links of Linux 6.6."""
    GENERIC_XDP = 1
    """Works everywhere, but the kernel copies most frames for it and no longer merges segments."""
    NATIVE_XDP = 2
    """In the driver, before the kernel allocates a socket buffer."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AttachedProgram:
    """A BPF program that sees the incoming frames of an interface."""

    id: int
    name: str
    mode: str
    """``tc``, or the XDP mode: ``generic``, ``native`` or ``offloaded``."""

    def __str__(self) -> str:
        return f"{self.name} (number {self.id}, {self.mode})"


def best_hook(index: int) -> Hook:
    """Return the fastest hook that is known to work on an interface. Raises OSError."""
    kind, _ = rtnetlink.kind_of_link(index)
    if kind in NATIVE_KINDS:
        return Hook.NATIVE_XDP
    return Hook.GENERIC_XDP if _tc_programs(index) is None else Hook.TC


def attached_programs(index: int) -> list[AttachedProgram]:
    """Return the XDP and tcx programs of an interface, in the order in which they run. Raises OSError."""
    modes = netlink.xdp_programs(index) + [(program, "tc") for program in _tc_programs(index) or ()]
    return [AttachedProgram(id=program, name=program_name(program), mode=mode) for program, mode in modes]


def attached_filters(index: int) -> list[AttachedProgram]:
    """Return the packet filters of load-balanced clusters on an interface. Raises OSError."""
    return [program for program in attached_programs(index) if program.name == FILTER_NAME]


def program_name(program: int) -> str:
    """Return the name of the BPF program with this id."""
    try:
        return NlbProgram.identity_of(program)[1] or "unnamed"
    except OSError:
        return "already unloaded"


def _tc_programs(index: int) -> list[int] | None:
    """Return the ids of the programs on the tcx ingress hook, or None if the kernel has no such hook."""
    try:
        return NlbProgram.tc_programs(index)
    except OSError as error:
        if error.errno == errno.EINVAL:
            return None
        if error.errno == errno.ENODEV:
            return []
        raise
