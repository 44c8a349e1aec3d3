"""Process that runs a third-party quorum type: ``python -m clussvc.service.quorum_type_main --fd N``.

The service starts it with one end of a socket pair. It loads the type, and arbitrates, releases, reads and writes on
request. After the type has called ``lost``, everything is refused until the next arbitration. The process exits with
the service, or when it has been idle for a while without owning the quorum.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import queue
import signal
import socket
import sys
import threading
import traceback
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, assert_never, cast

import msgspec

from clussvc.consensus.devices.type_protocol import (
    FRAME_BYTES_MAX,
    REQUEST_DECODER,
    TEXT_MAX,
    Arbitrate,
    Done,
    Failed,
    LogRequest,
    Lost,
    ReadAt,
    Release,
    TypeReply,
    TypeRequest,
    WriteAt,
    frame,
)
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.security.secrets import MASK, looks_secret
from clussvc.plugin.masking import head
from clussvc.plugin.types.base import Resource
from clussvc.plugin.types.quorum import OwnedElsewhere, QuorumType, Storage
from clussvc.plugin.types.type_info import ResourceTypeInfo, check_private, complete_private
from clussvc.resources.catalogue import installed_types
from clussvc.system import masking
from clussvc.system.framing import FrameTooLongError, read_frame
from clussvc.system.process.priority import reset_priority

IDLE_S: Final = 30.0
"""Idle time after which a process that does not own the quorum exits. The next request starts a new one."""
FINAL_RELEASE_TIMEOUT_S: Final = 2.0
"""Timeout of ``release`` after the service is gone."""
BROKEN: Final = 3


class QuorumResource:
    """The resource as a quorum type sees it: name, properties and logging. It belongs to no group."""

    def __init__(self, name: str, properties: Mapping[str, PropertyValue], log: Callable[[str, str], None]) -> None:
        self.name = name
        self.properties = dict(properties)
        self._log = log

    def log_information(self, text: str) -> None:
        """Write to the service log."""
        self._log("info", text)

    def log_warning(self, text: str) -> None:
        """Write to the service log."""
        self._log("warning", text)

    def log_error(self, text: str) -> None:
        """Write to the service log."""
        self._log("error", text)


class QuorumTypeServer:
    """Serves the requests of the service one at a time."""

    def __init__(self, connection: socket.socket, find: Callable[[str], type[Any]]) -> None:
        self._socket = connection
        self._find = find
        self._sending = threading.Lock()
        self._requests: queue.SimpleQueue[TypeRequest | None] = queue.SimpleQueue()
        self._arbitration: Arbitrate | None = None
        self._type: QuorumType | None = None
        self._storage: Storage | None = None
        self._run = 0
        self._lost = ""

    def run(self) -> int:
        """Serve until the service is gone or the idle timeout expires. Returns the exit status."""
        threading.Thread(target=self._listen, daemon=True).start()
        while True:
            holds = self._arbitration if self._storage is not None else None
            silence_s = holds.silence_ms / 1000 if holds is not None else IDLE_S
            try:
                request = self._requests.get(timeout=silence_s)
            except queue.Empty:
                if holds is None:
                    return 0
                # A hung service must not keep other nodes from taking the quorum.
                if not self._give_up(f"the service has sent no request for {silence_s:g} s"):
                    return BROKEN
                continue
            if request is None:
                return self._shut_down()
            self._send(self._answer(request))

    def _give_up(self, because: str) -> bool:
        """Release the quorum. Returns False if the type fails to; the process must exit then."""
        self._lost = because
        try:
            self._release()
        except Exception as error:  # noqa: BLE001 (whatever a type raises is its failure)
            self._send(LogRequest("error", f"release: {_error_text(error, 'failed')}"))
            return False
        return True

    def _shut_down(self) -> int:
        """Release the quorum with a timeout, because the service is gone."""
        self._watchdog(FINAL_RELEASE_TIMEOUT_S)
        with contextlib.suppress(Exception):
            self._release()
        return 0

    def _listen(self) -> None:
        """Read requests from the service. When the connection closes, start a timer that exits the process even if a
        call of the type hangs.
        """
        try:
            while True:
                self._requests.put(REQUEST_DECODER.decode(read_frame(self._received, FRAME_BYTES_MAX)))
        except OSError, EOFError, FrameTooLongError, msgspec.MsgspecError:
            self._watchdog(2 * FINAL_RELEASE_TIMEOUT_S)
            self._requests.put(None)

    @staticmethod
    def _watchdog(seconds: float) -> None:
        timer = threading.Timer(seconds, os._exit, (BROKEN,))
        timer.daemon = True
        timer.start()

    def _received(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            piece = self._socket.recv(count - len(data))
            if not piece:
                raise EOFError
            data += piece
        return bytes(data)

    def _send(self, message: TypeReply | Lost | LogRequest) -> None:
        with self._sending, contextlib.suppress(OSError):
            self._socket.sendall(frame(message))

    # --- Requests -----------------------------------------------------------------------------------------------------

    def _answer(self, question: TypeRequest) -> TypeReply:
        number = question.number
        try:
            match question:
                case Arbitrate():
                    return Done(number, size_bytes=self._arbitrate(question))
                case ReadAt():
                    data = bytes(self._owned_storage().read(question.at, question.size))
                    # If the quorum was lost meanwhile, another node may have written this data or may overwrite it.
                    self._owned_storage()
                    return Done(number, data=data)
                case WriteAt():
                    self._owned_storage().write(question.at, question.data)
                    self._owned_storage()
                    return Done(number)
                case Release():
                    self._release()
                    return Done(number)
                case _:
                    assert_never(question)
        except OwnedElsewhere as error:
            return Failed(number, "reservation-conflict", _error_text(error, "another node owns it"))
        except ClusterError as error:
            return Failed(number, error.code, head(error.message, TEXT_MAX))
        except Exception as error:  # noqa: BLE001 (whatever a type raises is its failure)
            line = traceback.extract_tb(error.__traceback__)[-1]
            where = f"{os.path.basename(line.filename)} line {line.lineno}"
            return Failed(number, "device-lost", f"{type(error).__name__}: {_error_text(error, 'failed')} ({where})")

    def _owned_storage(self) -> Storage:
        if self._lost:
            raise ClusterError("reservation-conflict", f"this node has lost the quorum: {self._lost}")
        if self._storage is None:
            raise ClusterError("device-lost", "this node has not won the arbitration")
        return self._storage

    def _arbitrate(self, request: Arbitrate) -> int:
        self._release()
        instance = self._instance_for(request)
        self._run += 1
        self._lost = ""
        run = self._run

        def lost(because: str) -> None:
            """Record the loss of the quorum. Ignored if it refers to an earlier arbitration."""
            if run == self._run and not self._lost:
                self._lost = head(str(because), TEXT_MAX) or "no reason was given"
                self._send(Lost(self._lost))

        try:
            self._storage = instance.arbitrate(lost)
            return int(self._storage.size_bytes)
        except BaseException:
            self._release()
            raise

    def _release(self) -> None:
        """Release the quorum. It counts as released whatever the type reports."""
        self._storage = None
        self._run += 1
        if self._type is not None and self._arbitration is not None:
            self._type.release()

    def _instance_for(self, request: Arbitrate) -> QuorumType:
        same = self._arbitration is not None and (self._arbitration.type, self._arbitration.properties) == (
            request.type,
            request.properties,
        )
        if self._type is None or not same:
            masking.protect_request(request.properties)
            kind = self._find(request.type)
            info = kind.info
            properties = _properties(info, request.properties)
            resource = QuorumResource(
                info.name, properties, lambda level, text: self._send(LogRequest(level, head(text, TEXT_MAX)))
            )
            self._type, self._arbitration = cast(QuorumType, kind(cast(Resource, resource))), request
            self._type.open()
        self._arbitration = request
        return self._type


def find_quorum_type(name: str) -> type[Any]:
    """Look up a quorum type by name, in which a hyphen may replace a space.

    Raises ClusterError(``device-unsuitable``) if the type does not exist or is not quorum-capable.
    """
    catalogue = installed_types()
    try:
        try:
            found = catalogue.find(name)
        except ClusterError as error:
            if error.code != "type-not-installed" or "-" not in name:
                raise
            found = catalogue.find(name.replace("-", " "))
    except ClusterError as error:
        raise ClusterError("device-unsuitable", error.message) from error
    if not found.info.quorum_capable or not all(hasattr(found, each) for each in ("arbitrate", "release")):
        raise ClusterError(
            "device-unsuitable", f"the resource type {found.info.name!r} cannot be a quorum: it is not quorum-capable"
        )
    return found


def _properties(info: ResourceTypeInfo, texts: Mapping[str, str]) -> dict[str, PropertyValue]:
    values: dict[str, PropertyValue] = {}
    for name, text in texts.items():
        if not name and not info.private:
            raise ClusterError("device-unsuitable", f"{info.name} takes no argument")
        known = info.private[0] if not name else info.property_named(name)
        kind = known.kind if known is not None else "S"
        if kind == "D" and not (text.isascii() and text.isdecimal()):
            assert known is not None
            shown = MASK if known.secret or looks_secret(known.name) else text
            raise ClusterError("device-unsuitable", f"{known.name} is {shown!r}; it must be a number")
        value: PropertyValue = int(text) if kind == "D" else tuple(text.split(";")) if kind == "M" else text
        values[known.name if known is not None else name] = value
    if problems := check_private(info, values):
        raise ClusterError("device-unsuitable", "; ".join(problems))
    return complete_private(info, values)


def _error_text(error: Exception, otherwise: str) -> str:
    return head(str(error) or otherwise, TEXT_MAX)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run until the service is gone."""
    parser = argparse.ArgumentParser(prog="clussvc-quorum-type", description="A quorum type; started by clussvc.")
    parser.add_argument("--fd", type=int, required=True, help="inherited end of the socket pair to the service")
    options = parser.parse_args(arguments)
    reset_priority()
    # The service stops this process by closing the connection; a Ctrl-C in its terminal must not stop it first.
    signal.signal(signal.SIGINT, lambda *_: None)
    signal.signal(signal.SIGTERM, lambda *_: None)
    os.set_inheritable(options.fd, False)
    return QuorumTypeServer(socket.socket(fileno=options.fd), find_quorum_type).run()


if __name__ == "__main__":
    # Exit without waiting, since a thread of the type may hang.
    status = main()
    sys.stderr.flush()
    os._exit(status)
