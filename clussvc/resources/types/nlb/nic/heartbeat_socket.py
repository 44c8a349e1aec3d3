"""Raw packet socket for sending and receiving NLB heartbeat frames on one interface.

A socket filter in the kernel accepts only frames that have our EtherType, came from outside (a packet socket also sees
its own machine's frames), are no longer than a heartbeat, and have a known signature. A flood of other traffic
therefore costs the interpreter nothing.
"""

from __future__ import annotations

import ctypes
import errno
import socket
import struct
from typing import Final, Self

from clussvc.model.errors import ClusterError
from clussvc.nlb.mac import MAC_BYTES, mac_text
from clussvc.nlb.protocol.heartbeat import (
    COMPACT,
    ETHERTYPE,
    EXTENDED,
    MEMBERSHIP,
    MTU_MIN,
    PAYLOAD_BYTES_MAX,
    RELAY_REQUEST,
    ROSTER,
)
from clussvc.system.net.mtu import require_mtu

HEADER_BYTES: Final = 14
FRAME_BYTES_MAX: Final = HEADER_BYTES + PAYLOAD_BYTES_MAX
RECEIVE_BUFFER_BYTES: Final = 1 << 20
"""Size of the socket's receive buffer. It holds about 500 frames for a late reader, which is more than a second's worth
from 32 hosts.
"""
FRAMES_AT_ONCE_MAX: Final = 64
"""Frames read per call, so that a flood does not keep the thread from sending."""

_ATTACH_FILTER: Final = 26
_OUTGOING: Final = 4
_PACKET_TYPE: Final = 0xFFFFF000 + 4
"""SKF_AD_OFF + SKF_AD_PKTTYPE: the offset at which a socket filter reads the packet type, such as outgoing."""

_LOAD_HALF, _LOAD_WORD, _LOAD_LENGTH, _EQUAL, _GREATER, _RETURN = 0x28, 0x20, 0x80, 0x15, 0x25, 0x06


def _program() -> bytes:
    """Return the socket filter in classic BPF. Jump offsets count the instructions to skip."""
    signatures = MEMBERSHIP, EXTENDED, COMPACT, RELAY_REQUEST, ROSTER
    wire = [int.from_bytes(signature.to_bytes(4, "little"), "big") for signature in signatures]
    lines = (
        (_LOAD_HALF, 0, 0, 12),
        (_EQUAL, 0, 11, ETHERTYPE),
        (_LOAD_WORD, 0, 0, _PACKET_TYPE),
        (_EQUAL, 9, 0, _OUTGOING),
        (_LOAD_LENGTH, 0, 0, 0),
        (_GREATER, 7, 0, FRAME_BYTES_MAX),
        (_LOAD_WORD, 0, 0, HEADER_BYTES),
        (_EQUAL, 4, 0, wire[0]),
        (_EQUAL, 3, 0, wire[1]),
        (_EQUAL, 2, 0, wire[2]),
        (_EQUAL, 1, 0, wire[3]),
        (_EQUAL, 0, 1, wire[4]),
        (_RETURN, 0, 0, FRAME_BYTES_MAX),
        (_RETURN, 0, 0, 0),
    )
    return b"".join(struct.pack("=HBBI", *line) for line in lines)


class HeartbeatSocket:
    """Sends and receives heartbeat frames on one interface. Use it in a ``with`` statement, or call ``close``.

    Multicast frames arrive only if the interface has joined their address. Raises ClusterError if the interface does
    not exist or cannot carry a heartbeat, or if permission is denied.
    """

    def __init__(self, interface: str) -> None:
        self.interface = interface
        try:
            self._socket = socket.socket(
                socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC | socket.SOCK_NONBLOCK, 0
            )
        except OSError as error:
            raise _failed("open a packet socket", interface, error) from error
        try:
            self._prepare()
        except OSError as error:
            self._socket.close()
            raise _failed("listen", interface, error) from error
        except ClusterError:
            self._socket.close()
            raise

    def _prepare(self) -> None:
        program = ctypes.create_string_buffer(_program())
        length = (len(program) - 1) // 8
        # Attach the filter before binding. Otherwise frames that arrive in between would not be filtered.
        self._socket.setsockopt(
            socket.SOL_SOCKET, _ATTACH_FILTER, struct.pack("@HP", length, ctypes.addressof(program))
        )
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        require_mtu(self.interface, MTU_MIN, "load balancing")
        self._socket.bind((self.interface, ETHERTYPE))
        kind = self._socket.getsockname()[3]
        if kind != 1:
            raise ClusterError(
                "not-ethernet", f"{self.interface} is not an Ethernet interface, which heartbeats require."
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()

    def fileno(self) -> int:
        """Return the descriptor, which becomes readable when a frame arrives."""
        return self._socket.fileno()

    def send(self, frame: bytes) -> bool:
        """Send a whole frame. Return False if the interface is down, its queue is full, or the frame exceeds
        its MTU.
        """
        try:
            return self._socket.send(frame) == len(frame)
        except BlockingIOError:
            return False
        except OSError as error:
            if error.errno in (errno.ENETDOWN, errno.ENOBUFS, errno.EMSGSIZE, errno.ENXIO, errno.ENODEV):
                return False
            raise _failed("send", self.interface, error) from error

    def receive(self) -> list[tuple[bytes, str]]:
        """Return at most FRAMES_AT_ONCE_MAX received payloads, each with its source MAC address."""
        found = []
        for _ in range(FRAMES_AT_ONCE_MAX):
            try:
                frame = self._socket.recv(FRAME_BYTES_MAX + 1)
            except BlockingIOError:
                break
            except OSError as error:
                if error.errno in (errno.ENETDOWN, errno.ENXIO, errno.ENODEV):
                    # This error occurs once when the interface goes down. The link state is reported elsewhere.
                    break
                raise _failed("receive", self.interface, error) from error
            if len(frame) > HEADER_BYTES:
                found.append((frame[HEADER_BYTES:], mac_text(frame[MAC_BYTES : 2 * MAC_BYTES], ":")))
        return found


def _failed(what: str, interface: str, error: OSError) -> ClusterError:
    if error.errno == errno.EPERM:
        reason = "permission denied; run as root or grant CAP_NET_RAW"
    elif error.errno in (errno.ENODEV, errno.ENXIO):
        reason = "there is no such interface; 'ip link' lists the interfaces"
    else:
        reason = error.strerror or str(error)
    return ClusterError("segment-failed", f"Cannot {what} on {interface} for load-balancing heartbeats: {reason}.")
