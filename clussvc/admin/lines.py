"""Calls of one served object over one connection, in two ways: by Pyro5's proxy, and without loading it.

Loading Pyro5's client (with TLS, logging and four serializers) is a third of the time of a short command. So the
command ``cluster`` frames its calls itself at the socket of its own machine, as ``Pyro5.protocol`` describes.
Everything else, programs and all that goes over a network, uses the library.
"""

from __future__ import annotations

import contextlib
import json
import socket
import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, Protocol

from clussvc.admin.wire import MESSAGE_BYTES_MAX, SERIALIZER, SERIALIZER_ID

_HEADER: Final = struct.Struct("!6sBBHHII18x2s")
"""Name and version, kind, serializer, flags, number of the call, bytes of data and of annotations, magic."""
_NAME: Final = b"PYRO" + (502).to_bytes(2)
_MAGIC: Final = b"\x4d\xc5"
_INVOKE, _RESULT = 4, 5
_EXCEPTION: Final = 1
_DAEMON: Final = "Pyro.Daemon"


class Lost(Exception):
    """The connection is of no use any more; the call may have been made."""


class TooLarge(Lost):
    """A message is over MESSAGE_BYTES_MAX."""


class NotUnderstood(Exception):
    """The service knows no such object, method or arguments."""


class Line(Protocol):
    """Making one asks for the object's methods, and raises as ``invoke``."""

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """The answer. Raises Lost, NotUnderstood, or AttributeError for a method that the object lacks."""

    def close(self) -> None:
        """End the connection."""


class ProxyLine:
    """By the library."""

    def __init__(self, object_: str, connected: socket.socket) -> None:
        import Pyro5.client

        Pyro5.config.SERIALIZER = SERIALIZER
        Pyro5.config.MAX_MESSAGE_SIZE = MESSAGE_BYTES_MAX
        self._socket = connected
        with _in_our_words():
            self._proxy = Pyro5.client.Proxy(object_, connected_socket=connected)

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """See :class:`Line`."""
        with _in_our_words():
            return getattr(self._proxy, method)(*args, **kwargs)

    def close(self) -> None:
        """End the connection."""
        self._proxy._pyroRelease()
        self._socket.close()


@contextlib.contextmanager
def _in_our_words() -> Iterator[None]:
    import Pyro5.errors

    try:
        yield
    except Pyro5.errors.CommunicationError as problem:
        raise (TooLarge if "too large" in str(problem) else Lost)(str(problem)) from problem
    except Pyro5.errors.PyroError as problem:
        raise NotUnderstood(str(problem)) from problem


class PlainLine:
    """Without the library."""

    def __init__(self, object_: str, connected: socket.socket) -> None:
        self._object = object_
        self._socket = connected
        self._number = 0
        self._methods = self._call(_DAEMON, "get_metadata", [object_], {})["methods"]

    def invoke(self, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """See :class:`Line`."""
        if method not in self._methods:
            raise AttributeError(f"remote object '{self._object}' has no exposed attribute or method '{method}'")
        return self._call(self._object, method, args, kwargs)

    def close(self) -> None:
        """End the connection."""
        self._socket.close()

    def _call(self, object_: str, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        call = {"object": object_, "method": method, "params": args, "kwargs": kwargs}
        data = json.dumps(call, ensure_ascii=False, default=_as_the_library_would).encode()
        _require_size(len(data))
        self._number = (self._number + 1) & 0xFFFF
        try:
            self._socket.sendall(_HEADER.pack(_NAME, _INVOKE, SERIALIZER_ID, 0, self._number, len(data), 0, _MAGIC))
            self._socket.sendall(data)
            name, kind, serializer, flags, number, size, annotations, magic = _HEADER.unpack(self._read(_HEADER.size))
            if (name, kind, serializer, number, magic) != (_NAME, _RESULT, SERIALIZER_ID, self._number, _MAGIC):
                raise Lost("what came is not the answer")
            _require_size(annotations + size)
            answer = json.loads(self._read(annotations + size)[annotations:])
        except (OSError, ValueError) as problem:
            raise Lost(str(problem)) from problem
        if flags & _EXCEPTION:
            raise NotUnderstood(" ".join(map(str, answer["args"])))
        return answer

    def _read(self, size: int) -> bytearray:
        data = bytearray()
        while len(data) < size:
            part = self._socket.recv(size - len(data))
            if not part:
                raise Lost("the other end has closed it")
            data += part
        return data


def _require_size(size: int) -> None:
    if size > MESSAGE_BYTES_MAX:
        raise TooLarge(f"message too large ({size}, max={MESSAGE_BYTES_MAX})")


def _as_the_library_would(value: object) -> Any:
    """What JSON has no form for: a date from a YAML file, say."""
    import Pyro5.serializers

    return Pyro5.serializers.serializers[SERIALIZER].default(value)
