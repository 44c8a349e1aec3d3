"""A scripted NFSv3 client with locks, for tests that choose the address, port and user of each request."""

from __future__ import annotations

import ctypes
import itertools
import os
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.rpc import encode

CLONE_NEWNET = 0x40000000
TIMEOUT_S = 60
OK, NOT_FOUND, ACCESS, READ_ONLY = 0, 2, 13, 30
GRANTED, DENIED, NO_LOCKS, BLOCKED, GRACE = range(5)
ATTRIBUTE_WORDS = 21
_xids = itertools.count(os.getpid() << 9)
"""Differs between processes, because the server remembers replies, and new files are named after it."""


class RefusedError(Exception):
    """The server has refused a request. The argument is the NFS status, or None for a refusal by the RPC layer."""


def socket_in(pid, address, kind=socket.SOCK_STREAM):
    """Return a socket for that address in the network namespace of a process."""

    def make():
        with open(f"/proc/{pid}/ns/net") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0
        return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, kind)

    with ThreadPoolExecutor(1) as thread:
        made = thread.submit(make).result()
    made.settimeout(TIMEOUT_S)
    return made


class Client:
    """Sends each request over a new TCP connection from ``source``."""

    def __init__(self, pid, server, source, *, uid=0, gid=0, reserved=True):
        self.pid, self.server, self.source, self.reserved = pid, server, source, reserved
        self.credentials = encode(0, "client", uid, gid, 0)

    def call(self, port, program, version, procedure, arguments=b""):
        xid = next(_xids)
        header = self.authenticated(encode(xid, 0, 2, program, version, procedure), program)
        with socket_in(self.pid, self.source) as connection, connection.makefile("rb") as replies:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            connection.bind((self.source, 200 + xid % 400 if self.reserved else 0))
            connection.connect((self.server, port))
            connection.sendall(rpc.record(header + arguments))
            reply = replies.read(int.from_bytes(replies.read(4), "big") & ~rpc.LAST_FRAGMENT)
        try:
            return rpc.results(xid, reply)
        except ValueError:
            raise RefusedError(None) from None

    def authenticated(self, header, program):
        return header + encode(rpc.AUTH_SYS, self.credentials, 0, b"")

    def _checked(self, *call):
        reader = self.call(*call)
        if status := reader.number():
            raise RefusedError(status)
        return reader

    def request(self, procedure, *arguments):
        return self._checked(rpc.NFS_PORT, rpc.NFS, 3, procedure, encode(*arguments))

    def port_of(self, program, version):
        return self.call(rpc.PORTMAP_PORT, rpc.PORTMAP, 2, 3, encode(program, version, 6, 0)).number()

    def mount(self, path):
        return self._checked(self.port_of(rpc.MOUNT, 3), rpc.MOUNT, 3, 1, encode(path)).opaque()

    def lookup(self, directory, name):
        return self.request(3, directory, name).opaque()

    def size(self, handle):
        reader = self.request(1, handle)
        return [reader.number() for _ in range(ATTRIBUTE_WORDS)][6]

    def read(self, handle):
        reader = self.request(6, handle, 0, 0, 4096)
        for _ in range(ATTRIBUTE_WORDS * reader.number() + 2):
            reader.number()
        return reader.opaque()

    def write(self, handle, data):
        self.request(7, handle, 0, 0, len(data), 2, data)

    def create(self, directory, name):
        reader = self.request(8, directory, name, 0, 1, 0o666, 0, 0, 0, 0, 0)
        reader.number()
        return reader.opaque()

    def remove(self, directory, name):
        self.request(12, directory, name)

    def names(self, directory):
        reader, names = self.request(16, directory, 0, 0, 0, 0, 4096), set()
        for _ in range(ATTRIBUTE_WORDS * reader.number() + 2):
            reader.number()
        while reader.number():
            reader.number(), reader.number()
            names.add(reader.opaque().decode())
            reader.number(), reader.number()
        return names - {".", ".."}

    def lock(self, handle, *, reclaim=False, state=1):
        """Try to lock the whole file, and return the status."""
        arguments = encode(b"", False, True) + self._range(handle) + encode(reclaim, state)
        reader = self.call(self.port_of(rpc.LOCK, 4), rpc.LOCK, 4, 2, arguments)
        reader.opaque()
        return reader.number()

    def unlock(self, handle):
        self.call(rpc.LOCK_PORT, rpc.LOCK, 4, 4, encode(b"") + self._range(handle))

    def _range(self, handle):
        return encode(f"host-{self.source}", handle, b"owner", 1, 0, 0, 0, 0)

    def announce_restart(self, state):
        self.call(self.port_of(rpc.STATUS, 1), rpc.STATUS, 1, 6, encode(f"host-{self.source}", state))

    def rights(self, path):
        """Return "none", "read", or the owner of a file that this client can create."""
        try:
            directory = self.mount(path)
            self.names(directory)
        except RefusedError:
            return "none"
        try:
            reader = self.request(1, self.create(directory, f"new-{next(_xids)}"))
        except RefusedError:
            return "read"
        return ":".join([str(reader.number()) for _ in range(5)][3:])


def receive_notification(listener):
    """Act as a client's rpcbind and rpc.statd on a UDP socket, and return the next notification's origin and state."""
    while True:
        message, peer = listener.recvfrom(1024)
        reader = rpc.Reader(message)
        xid, _, _, program, version, _ = (reader.number() for _ in range(6))
        reader.number(), reader.opaque(), reader.number(), reader.opaque()
        port = rpc.PORTMAP_PORT if version == 2 else f"{listener.getsockname()[0]}.0.{rpc.PORTMAP_PORT}"
        listener.sendto(rpc.reply(xid, 0, encode(port) if program == rpc.PORTMAP else b""), peer)
        if program == rpc.STATUS:
            return peer[0], reader.opaque().decode(), reader.number()
