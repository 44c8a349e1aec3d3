"""Fixtures: the kernel filter, and a veth pair in its own network namespace."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import pytest

from clussvc.model.errors import ClusterError
from clussvc.system.packet_filter.binding import XdpFilter


@pytest.fixture
def kernel_filter() -> Iterator[XdpFilter]:
    """Yield an unattached kernel filter. Skip the test if this process may not load it."""
    if os.geteuid() != 0:
        pytest.skip("loading a program into the kernel needs root")
    try:
        made = XdpFilter()
    except ClusterError as error:
        # Skip only in a container that may not load programs. Any other error is a failure of the filter.
        if "Operation not permitted" not in str(error):
            raise
        pytest.skip(str(error))
    yield made
    made.close()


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
