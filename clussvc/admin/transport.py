"""Client transport: calls to one API object over one connection, with or without the Pyro5 library.

Importing Pyro5's client (with TLS, logging and four serializers) takes a third of a short command's run time. So on the
local socket the ``cluster`` command frames its calls itself, in the format of ``Pyro5.protocol``. A test compares that
framing with the library's. Programs and all network connections use the library.
"""

from __future__ import annotations

import contextlib
import json
import socket
import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, Protocol

from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER, SERIALIZER_ID
from clussvc.model.errors import error_text

_HEADER: Final = struct.Struct("!6sBBHHII18x2s")
"""Tag and version, message type, serializer, flags, sequence number, data length, annotations length, magic."""
_NAME: Final = b"PYRO" + (502).to_bytes(2)
_MAGIC: Final = b"\x4d\xc5"
_INVOKE, _RESULT = 4, 5
_EXCEPTION: Final = 1
_DAEMON: Final = "Pyro.Daemon"


class ChannelLost(Exception):
    """The connection is unusable; the call may or may not have been executed."""


class MessageTooLarge(ChannelLost):
    """A message exceeds MESSAGE_BYTES_MAX."""


class CallRejected(Exception):
    """The service does not know the object, method or arguments."""


class RpcChannel(Protocol):
    """A connection to one API object. The constructor fetches the object's methods and raises like ``invoke``."""

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Call a method. Raises ChannelLost, CallRejected, or AttributeError if the object has no such method."""

    def effects(self) -> Mapping[str, str]:
        """Return the effect of each method. A node of the previous release names none."""

    def close(self) -> None:
        """Close the connection."""


class ProxyChannel:
    """A channel that uses Pyro5's proxy."""

    def __init__(self, object_: str, connected: socket.socket) -> None:
        import Pyro5.client

        Pyro5.config.SERIALIZER = SERIALIZER
        Pyro5.config.MAX_MESSAGE_SIZE = MESSAGE_BYTES_MAX
        self._object = object_
        self._socket = connected
        with _translated_errors():
            self._proxy = Pyro5.client.Proxy(object_, connected_socket=connected)

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        with _translated_errors():
            return getattr(self._proxy, method)(*args, **kwargs)

    def effects(self) -> Mapping[str, str]:
        with _translated_errors():
            metadata = self._proxy._pyroInvoke("get_metadata", [self._object], {}, objectId=_DAEMON)
        return dict(metadata.get("effects", {}))

    def close(self) -> None:
        self._proxy._pyroRelease()
        self._socket.close()


@contextlib.contextmanager
def _translated_errors() -> Iterator[None]:
    import Pyro5.errors

    try:
        yield
    except Pyro5.errors.CommunicationError as problem:
        raise (MessageTooLarge if "too large" in str(problem) else ChannelLost)(str(problem)) from problem
    except Pyro5.errors.PyroError as problem:
        raise CallRejected(str(problem)) from problem


class PlainChannel:
    """A channel that speaks the Pyro5 wire protocol without importing the library."""

    def __init__(self, object_: str, connected: socket.socket) -> None:
        self._object = object_
        self._socket = connected
        self._number = 0
        self._metadata = self._call(_DAEMON, "get_metadata", [object_], {})

    def effects(self) -> Mapping[str, str]:
        return dict(self._metadata.get("effects", {}))

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        if method not in self._metadata["methods"]:
            raise AttributeError(f"remote object '{self._object}' has no exposed attribute or method '{method}'")
        return self._call(self._object, method, args, kwargs)

    def close(self) -> None:
        self._socket.close()

    def _call(self, object_: str, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        call = {"object": object_, "method": method, "params": args, "kwargs": kwargs}
        data = json.dumps(call, ensure_ascii=False, default=_library_default).encode()
        _require_size(len(data))
        self._number = (self._number + 1) & 0xFFFF
        try:
            self._socket.sendall(_HEADER.pack(_NAME, _INVOKE, SERIALIZER_ID, 0, self._number, len(data), 0, _MAGIC))
            self._socket.sendall(data)
            name, kind, serializer, flags, number, size, annotations, magic = _HEADER.unpack(self._read(_HEADER.size))
            if (name, kind, serializer, number, magic) != (_NAME, _RESULT, SERIALIZER_ID, self._number, _MAGIC):
                raise ChannelLost("unexpected message header")
            _require_size(annotations + size)
            answer = json.loads(self._read(annotations + size)[annotations:])
        except (OSError, ValueError) as problem:
            raise ChannelLost(error_text(problem)) from problem
        if flags & _EXCEPTION:
            raise CallRejected(" ".join(map(str, answer["args"])))
        return answer

    def _read(self, size: int) -> bytearray:
        data = bytearray()
        while len(data) < size:
            part = self._socket.recv(size - len(data))
            if not part:
                raise ChannelLost("the service closed the connection")
            data += part
        return data


def _require_size(size: int) -> None:
    if size > MESSAGE_BYTES_MAX:
        raise MessageTooLarge(f"message too large ({size}, max={MESSAGE_BYTES_MAX})")


def _library_default(value: object) -> Any:
    """Serialize a value that JSON lacks, such as a date from a YAML file, as Pyro5 would."""
    import Pyro5.serializers

    return Pyro5.serializers.serializers[SERIALIZER].default(value)
