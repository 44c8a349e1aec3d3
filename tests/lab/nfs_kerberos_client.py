"""An NFSv3 client with the flavor krb5 (RFC 2203) and the caller's ticket: ``python -m ... ADDRESS HOST PATH``.

It prints what ``Client.rights`` returns. The kernel's client is tested by ``script/test-kernels``.
"""

from __future__ import annotations

import ctypes
import itertools
import sys

from clussvc.resources.types.shares.nfs import rpc
from clussvc.resources.types.shares.nfs.rpc import encode
from tests.lab.nfs_client import Client, RefusedError

RPCSEC_GSS, DATA, INIT, NO_PROTECTION = 6, 0, 1, 1
GSS = ctypes.CDLL("libgssapi_krb5.so.2")


class Buffer(ctypes.Structure):
    _fields_ = (("length", ctypes.c_size_t), ("value", ctypes.c_char_p))

    def content(self):
        return ctypes.string_at(ctypes.c_void_p.from_buffer(self, Buffer.value.offset), self.length)


def gss(function, *arguments):
    minor = ctypes.c_uint32()
    major = getattr(GSS, function)(ctypes.byref(minor), *arguments)
    assert major == 0, f"{function} failed with {major:#x}, {minor.value:#x}"


def pointer_to(data):
    return ctypes.byref(Buffer(len(data), data))


class KerberosClient(Client):
    """Authenticates its NFS requests with Kerberos."""

    def __init__(self, server, host):
        super().__init__("self", server, "0.0.0.0")
        self._context, self._handle, self._sequence = ctypes.c_void_p(), b"", itertools.count(1)
        name, token = ctypes.c_void_p(), Buffer()
        host_based = ctypes.c_void_p.in_dll(GSS, "GSS_C_NT_HOSTBASED_SERVICE")
        gss("gss_import_name", pointer_to(f"nfs@{host}".encode()), host_based, ctypes.byref(name))
        inputs = (None, ctypes.byref(self._context), name, None, 0, 0, None, None)
        gss("gss_init_sec_context", *inputs, None, ctypes.byref(token), None, None)
        reader = self.call(rpc.NFS_PORT, rpc.NFS, 3, 0, encode(token.content()))
        self._handle = reader.opaque()
        if status := reader.number():
            raise RefusedError(status)

    def authenticated(self, header, program):
        if program != rpc.NFS:
            return super().authenticated(header, program)
        if not self._handle:
            return header + encode(RPCSEC_GSS, encode(1, INIT, 0, NO_PROTECTION, b""), 0, b"")
        header += encode(RPCSEC_GSS, encode(1, DATA, next(self._sequence), NO_PROTECTION, self._handle))
        signature = Buffer()
        gss("gss_get_mic", self._context, 0, pointer_to(header), ctypes.byref(signature))
        return header + encode(RPCSEC_GSS, signature.content())


if __name__ == "__main__":
    try:
        print(KerberosClient(*sys.argv[1:3]).rights(sys.argv[3]))
    except RefusedError:
        print("refused")
