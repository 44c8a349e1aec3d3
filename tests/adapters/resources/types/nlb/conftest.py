"""Fixtures: the kernel filter, and a veth pair in its own network namespace."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system.packet_filter.binding import XdpFilter
from clussvc.system.packet_filter.hook import Hook

HAS_TC_HOOK = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] >= [6, 6]
"""True if the kernel certainly has tcx links. Some distributions have added them to older ones."""


@pytest.fixture(params=[Hook.TC, Hook.GENERIC_XDP], ids=["tc", "xdp"])
def kernel_filter(request: pytest.FixtureRequest) -> Iterator[XdpFilter]:
    """Yield an unattached filter with each of the kernel's programs."""
    with loaded_filter(request.param) as made:
        yield made


@contextlib.contextmanager
def loaded_filter(hook: Hook) -> Iterator[XdpFilter]:
    """Yield an unattached kernel filter. Skip the test if this process may not load it, or the hook is missing."""
    if os.geteuid() != 0:
        pytest.skip("loading a program into the kernel needs root")
    if hook is Hook.TC and not HAS_TC_HOOK:
        pytest.skip("the tc hook needs Linux 6.6")
    try:
        made = XdpFilter(hook)
    except ClusterError as error:
        # Skip only in a container that may not load programs. Any other error is a failure of the filter.
        if "Operation not permitted" not in str(error):
            raise
        pytest.skip(str(error))
    with contextlib.closing(made):
        yield made


def can_test_run(kernel_filter: XdpFilter, frame: bytes) -> bool:
    """Return whether the kernel takes a frame for a test run. It needs an Ethernet header, and for tc an IP header."""
    ip_bytes = {b"\x08\x00": 20, b"\x86\xdd": 40}.get(frame[12:14], 0) if kernel_filter.hook is Hook.TC else 0
    return len(frame) >= 14 + ip_bytes


@dataclass(frozen=True)
class Wire:
    """A veth pair. Frames sent on ``outside`` arrive at ``inside``."""

    inside: str = "inside"
    outside: str = "outside"


@pytest.fixture
def wire() -> Iterator[Wire]:
    """Yield a veth pair in a new namespace, which the test's thread enters for its duration."""
    if os.geteuid() != 0:
        pytest.skip("network namespaces need root")
    before = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        subprocess.run(["unshare", "--net", "true"], check=True, capture_output=True)
    except OSError, subprocess.CalledProcessError:
        os.close(before)
        pytest.skip("network namespaces cannot be made here")
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.unshare(0x40000000) == 0  # CLONE_NEWNET
    try:
        ip("link", "add", "inside", "type", "veth", "peer", "name", "outside")
        for name in ("inside", "outside", "lo"):
            ip("link", "set", name, "up")
        yield Wire()
        ip("link", "del", "inside")
    finally:
        assert libc.setns(before, 0x40000000) == 0
        os.close(before)


def ip(*words: str) -> None:
    """Run one ip(8) command."""
    subprocess.run(["ip", *words], check=True, capture_output=True, timeout=30)
