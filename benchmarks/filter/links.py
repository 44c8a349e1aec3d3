"""Links over which batches of frames reach eth0 in a new network namespace."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.system.syscalls import LIBC
from tests.adapters.consensus.devices.tgt_target import NamespaceThread
from tests.adapters.resources.types.nlb.cable import HERE_MAC, Cable, open_tap

SOL_PACKET, PACKET_QDISC_BYPASS = 263, 20

Send = Callable[[], None]
"""Sends one batch of frames. Raises OSError."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Link:
    """The receiving namespace, and a function that prepares a batch of frames for it."""

    host: NamespaceThread
    sender: Callable[[Sequence[bytes]], Send]


class _Vector(ctypes.Structure):
    """struct iovec"""

    _fields_ = (("base", ctypes.c_char_p), ("length", ctypes.c_size_t))


class _Header(ctypes.Structure):
    """struct msghdr"""

    _fields_ = (
        ("name", ctypes.c_void_p),
        ("name_length", ctypes.c_uint32),
        ("vectors", ctypes.POINTER(_Vector)),
        ("vector_count", ctypes.c_size_t),
        ("control", ctypes.c_void_p),
        ("control_length", ctypes.c_size_t),
        ("flags", ctypes.c_int),
    )


class _Message(ctypes.Structure):
    """struct mmsghdr"""

    _fields_ = (("header", _Header), ("sent_bytes", ctypes.c_uint))


def _socket_sender(packets: socket.socket, frames: Sequence[bytes]) -> Send:
    """One system call sends the whole batch, which keeps the sender's share of the time small."""
    messages = (_Message * len(frames))()
    for message, frame in zip(messages, frames, strict=True):
        message.header = _Header(vectors=ctypes.pointer(_Vector(frame, len(frame))), vector_count=1)

    def send() -> None:
        sent = LIBC.sendmmsg(packets.fileno(), messages, len(messages), 0)
        if sent != len(messages):
            raise OSError(ctypes.get_errno(), f"sent {max(sent, 0)} of {len(messages)} frames")

    return send


@contextlib.contextmanager
def veth() -> Iterator[Link]:
    """Yield a veth pair to a second namespace. Every frame has a socket buffer before any filter sees it."""
    with Cable() as cable, cable.there.call(socket.socket, socket.AF_PACKET, socket.SOCK_RAW, 0) as packets:
        packets.setsockopt(SOL_PACKET, PACKET_QDISC_BYPASS, 1)
        cable.there.call(packets.bind, ("eth0", 0))
        yield Link(host=cable.here, sender=functools.partial(_socket_sender, packets))


def _tap_sender(descriptor: int, frames: Sequence[bytes]) -> Send:
    def send() -> None:
        for frame in frames:
            os.write(descriptor, frame)

    return send


@contextlib.contextmanager
def tap() -> Iterator[Link]:
    """Yield a TAP interface, whose driver runs XDP before it allocates a socket buffer, as that of a NIC does."""
    cable = Cable()
    with contextlib.closing(cable.here), open(cable.here.call(open_tap), "wb", buffering=0) as device:
        cable.ip("link", "set", "eth0", "address", HERE_MAC, "up")
        cable.ip("address", "add", "192.0.2.1/24", "dev", "eth0")
        yield Link(host=cable.here, sender=functools.partial(_tap_sender, device.fileno()))


LINKS: Final = {"veth": veth, "TAP": tap}
