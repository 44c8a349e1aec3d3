"""A scripted SMB 2.0.2 client for guest shares, for tests that choose share modes, oplocks and locks."""

from __future__ import annotations

import itertools
import select
import struct

from tests.lab.nfs_client import socket_in

NEGOTIATE, SESSION_SETUP, TREE_CONNECT, CREATE, CLOSE, READ, WRITE, LOCK = 0, 1, 3, 5, 6, 8, 9, 10
SHARE_NOTHING, SHARE_ALL, BATCH_OPLOCK = 0, 7, 9
OPEN, OPEN_OR_CREATE, READ_WRITE = 1, 3, 0xC000_0000
MORE_PROCESSING, PENDING = 0xC000_0016, 0x103
NTLM_FLAGS = 0xA01
"""Unicode, NTLM, anonymous."""
HEADER = struct.Struct("<4sHHIHHIIQIIQ16s")


class SmbError(Exception):
    """The server has returned an error status."""


class SmbClient:
    """An anonymous session with one share."""

    def __init__(self, pid, server, share):
        self._connection, self._ids, self._session, self._tree = socket_in(pid, server), itertools.count(), 0, 0
        self._connection.connect((server, 445))
        self._call(NEGOTIATE, struct.pack("<HHHHI16sQH", 36, 1, 1, 0, 0, bytes(16), 0, 0x202))
        hello = b"NTLMSSP\0" + struct.pack("<II", 1, NTLM_FLAGS) + bytes(16)
        login = b"NTLMSSP\0" + struct.pack("<I", 3) + struct.pack("<HHI", 0, 0, 64) * 6 + struct.pack("<I", NTLM_FLAGS)
        for token in (hello, login):
            self._call(SESSION_SETUP, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), 0) + token)
        path = f"\\\\{server}\\{share}".encode("utf-16-le")
        self._call(TREE_CONNECT, struct.pack("<HHHH", 9, 0, 72, len(path)) + path)

    def disconnect(self):
        self._connection.close()

    def open(self, name, *, sharing=SHARE_ALL, oplock=0, how=OPEN):
        """Return the file's id and the oplock that was granted."""
        path = name.encode("utf-16-le")
        fields = (57, 0, oplock, 2, 0, 0, READ_WRITE, 0, sharing, how, 0, 120, len(path), 0, 0)
        reply = self._call(CREATE, struct.pack("<HBBIQQIIIIIHHII", *fields) + path)
        return reply[64:80], reply[2]

    def close(self, file):
        self._call(CLOSE, struct.pack("<HHI16s", 24, 0, 0, file))

    def read(self, file):
        return self._call(READ, struct.pack("<HBBIQ16sIIIHHB", 49, 0, 0, 4096, 0, file, 0, 0, 0, 0, 0, 0))[16:]

    def write(self, file, data):
        self._call(WRITE, struct.pack("<HHIQ16sIIHHI", 49, 112, len(data), 0, file, 0, 0, 0, 0, 0) + data)

    def lock(self, file):
        """Lock the first 100 bytes exclusively, without waiting."""
        self._call(LOCK, struct.pack("<HHI16sQQII", 48, 1, 0, file, 0, 100, 0x12, 0))

    def has_notification(self):
        """Return whether the server has sent something by itself, such as an oplock break."""
        return bool(select.select([self._connection], [], [], 0)[0])

    def _call(self, command, body):
        number = next(self._ids)
        header = HEADER.pack(b"\xfeSMB", 64, 0, 0, command, 8, 0, 0, number, 0, self._tree, self._session, b"")
        self._connection.sendall(struct.pack(">I", len(header + body)) + header + body)
        status = PENDING
        while status == PENDING:
            reply = self._receive(int.from_bytes(self._receive(4), "big"))
            _, _, _, status, _, _, _, _, answered, _, tree, self._session, _ = HEADER.unpack_from(reply)
            assert answered == number, "the server has sent a notification"
        if status not in (0, MORE_PROCESSING):
            raise SmbError(f"{status:#x}")
        self._tree = tree if command == TREE_CONNECT else self._tree
        return reply[HEADER.size :]

    def _receive(self, count):
        data = b""
        while len(data) < count:
            part = self._connection.recv(count - len(data))
            assert part, "the server has closed the connection"
            data += part
        return data
