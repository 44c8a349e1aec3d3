"""TCP data that processes have written, and that the kernel keeps sending after they were frozen or killed.

When a partition heals, such a write could reach an outside server after those of the group's next owner. The sockets
are found and destroyed with sock_diag(7), and held by a BPF program on a cgroup. Both need root, and do nothing where
the kernel refuses: making the processes harmless must not depend on them.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import struct
import sys
import time
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Final

from clussvc.system.bpf import LINK_CREATE, MAP_CREATE, MAP_DELETE, MAP_UPDATE, PROG_LOAD, assemble, bpf
from clussvc.system.net import netlink
from clussvc.system.process.procfs import open_files
from clussvc.system.process.tree import ProcessSelector, living, signal_all

HELD_MAX: Final = 65_536
DESTROY_S_MAX: Final = 0.025
"""Processor time for destroying sockets before a kill, which must leave most of the release budget."""

_GET_TCP_SOCKETS, _SOCK_DESTROY, _CGROUP_ID = 18, 21, 21
_SENDING: Final = sum(1 << state for state in (1, 4, 8, 9, 11))
"""ESTABLISHED, FIN_WAIT1, CLOSE_WAIT, LAST_ACK and CLOSING."""
_SOCKET: Final = struct.Struct("=B3x48s8xI4xI")
"""struct inet_diag_msg: family, struct inet_diag_sockid, unacknowledged bytes and inode."""
_MAPPED: Final = bytes(10) + b"\xff\xff"


@dataclass(frozen=True, slots=True, kw_only=True)
class SendQueue:
    """A TCP socket with data that its peer has not acknowledged."""

    family: int
    identity: bytes
    """struct inet_diag_sockid, which ends with the socket's cookie."""
    inode: int
    """0 if the socket has been closed."""
    cgroup: int
    """The id of the cgroup in which it was created; 0 before Linux 5.8."""


def list_queues() -> list[SendQueue]:
    """Return those of this network namespace."""
    queues = []
    with contextlib.suppress(OSError):
        for _, message in netlink.stream(netlink.SOCK_DIAG, _GET_TCP_SOCKETS, struct.pack("=52xI4x", _SENDING)):
            family, identity, unacknowledged, inode = _SOCKET.unpack_from(message)
            if unacknowledged:
                cgroup = int.from_bytes(netlink.attributes(message[_SOCKET.size :]).get(_CGROUP_ID, b""), sys.byteorder)
                queues.append(SendQueue(family=family, identity=identity, inode=inode, cgroup=cgroup))
    return queues


def queues_of(queues: Collection[SendQueue], pids: Iterable[int], cgroups: Collection[int]) -> list[SendQueue]:
    """Return the sockets that these processes have open, or that were created in the cgroups with these ids."""
    targets: set[str] = set()
    for pid in pids if queues else ():
        with contextlib.suppress(OSError):
            targets.update(open_files(pid))
    return [queue for queue in queues if queue.cgroup in cgroups or f"socket:[{queue.inode}]" in targets]


def destroy(queues: Iterable[SendQueue]) -> None:
    """Discard the data and reset the connections. Their processes must be stopped, or they might connect again."""
    for queue in queues:
        request = struct.pack("=BBxxI48s", queue.family, socket.IPPROTO_TCP, _SENDING, queue.identity)
        with contextlib.suppress(OSError):
            netlink.change(netlink.SOCK_DIAG, _SOCK_DESTROY, 0, request)


def stop_sending(select_pids: ProcessSelector, cgroups: Collection[int]) -> None:
    """Stop processes that are about to be killed, and destroy their sockets that have data to send."""
    processes = living(select_pids)
    signal_all(processes, signal.SIGSTOP)
    if processes or cgroups:
        queues = queues_of(list_queues(), (process.pid for process in processes), cgroups)
        limit_s = time.thread_time() + DESTROY_S_MAX
        destroy(takewhile(lambda _: time.thread_time() < limit_s, queues))


_HASH, _NO_PREALLOC, _CGROUP_SKB, _EGRESS = 1, 1, 8, 1


class SendFilter:
    """Drops the packets of chosen sockets, except resets. It ends with this process. To TCP, the packets are lost."""

    def __init__(self, cgroup: Path) -> None:
        """The sockets must have been created in this cgroup or below it. Raises OSError."""
        with contextlib.ExitStack() as temporary, contextlib.ExitStack() as kept:
            self._map = bpf(MAP_CREATE, "=5I", _HASH, 8, 4, HELD_MAX, _NO_PREALLOC)
            kept.callback(os.close, self._map)
            code = _program(self._map)
            program = bpf(PROG_LOAD, "=IIQQ", _CGROUP_SKB, len(code) // 8, code, b"")
            temporary.callback(os.close, program)
            directory = os.open(cgroup, os.O_RDONLY | os.O_DIRECTORY)
            temporary.callback(os.close, directory)
            kept.callback(os.close, bpf(LINK_CREATE, "=III", program, directory, _EGRESS))
            self._descriptors = kept.pop_all()

    def hold(self, queue: SendQueue) -> None:
        """Drop the packets of a socket. Raises OSError."""
        is_ipv4 = queue.family == socket.AF_INET or queue.identity[4:16] == _MAPPED
        tcp_flags_at = (20 if is_ipv4 else 40) + 13
        bpf(MAP_UPDATE, "=I4xQQ", self._map, queue.identity[-8:], struct.pack("=I", tcp_flags_at))

    def release(self, queue: SendQueue) -> None:
        """Let a socket send again."""
        with contextlib.suppress(FileNotFoundError):
            bpf(MAP_DELETE, "=I4xQ", self._map, queue.identity[-8:])

    def close(self) -> None:
        """Remove the filter."""
        self._descriptors.close()


def _program(held: int) -> bytes:
    """Assemble the filter. ``held`` maps a socket's cookie to the offset of the TCP flags in its packets."""
    instructions = (  # Operation, destination, source, offset, constant
        (0xBF, 6, 1, 0, 0),  # r6 = packet
        (0x85, 0, 0, 0, 46),  # r0 = bpf_get_socket_cookie(packet)
        (0xBF, 7, 10, 0, 0),
        (0x07, 7, 0, 0, -8),  # r7 = eight bytes of stack
        (0x7B, 7, 0, 0, 0),  # *r7 = r0
        (0x18, 1, 1, 0, held),
        (0x00, 0, 0, 0, 0),
        (0xBF, 2, 7, 0, 0),
        (0x85, 0, 0, 0, 1),  # r0 = bpf_map_lookup_elem(held, r7)
        (0x15, 0, 0, 9, 0),  # if not r0: pass
        (0xBF, 1, 6, 0, 0),
        (0x61, 2, 0, 0, 0),
        (0xBF, 3, 7, 0, 0),
        (0xB7, 4, 0, 0, 1),
        (0x85, 0, 0, 0, 26),  # bpf_skb_load_bytes(packet, *r0, r7, 1)
        (0x71, 0, 7, 0, 0),
        (0x45, 0, 0, 2, 4),  # if *r7 & RST: pass
        (0xB7, 0, 0, 0, 0),
        (0x95, 0, 0, 0, 0),  # drop
        (0xB7, 0, 0, 0, 1),
        (0x95, 0, 0, 0, 0),  # pass
    )
    return assemble(instructions)
