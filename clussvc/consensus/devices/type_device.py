"""Quorum device provided by a third-party resource type; see :mod:`clussvc.plugin.types.quorum`.

The type runs in a separate process. A call that times out looks like an unresponsive disk, and the process is killed.
So is a process that violates the protocol. A faulty type therefore cannot harm the service.

Opening the device performs the arbitration, so only one node at a time can read the storage. Which node may run
resources, and for how long, still follows from the slots, as on any disk. A type that lets two nodes win at once does
not create two owners, provided that both reach the same storage. The reservation methods have nothing to do: the node
that opened the device holds the reservation.
"""

from __future__ import annotations

import contextlib
import select
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Final

import msgspec
import structlog

from clussvc.consensus.devices import type_protocol
from clussvc.consensus.devices.type_protocol import (
    FRAME_BYTES_MAX,
    REPLY_DECODER,
    TRANSFER_BYTES_MAX,
    Arbitrate,
    Done,
    Failed,
    LogRequest,
    Lost,
    ReadAt,
    Release,
    TypeRequest,
    TypeUrl,
    WriteAt,
)
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ports.devices import Registrants
from clussvc.quorum.disk.layout import SECTOR_BYTES
from clussvc.system.framing import FrameTooLongError, read_frame

ARBITRATE_TIMEOUT_MS: Final = 20_000
"""Arbitration timeout. It matches QuorumArbitrationTimeMax since Windows Server 2008 (60 s in 2003)."""
RELEASE_TIMEOUT_MS: Final = 2_000
IDLE_TIMEOUT_MS: Final = 10_000
"""Time without a request after which the process releases the quorum, because the service is stuck or does not want it.
An owner renews its slot at least every 4 s.
"""
END_TIMEOUT_S: Final = 5.0
PROGRAM: Final = "clussvc.service.quorum_type_main"
_CODES: Final = ("device-lost", "device-unsuitable", "reservation-conflict")
_LEVELS: Final = ("info", "warning", "error")

log = structlog.get_logger()


class TypeProcess:
    """The helper process of a quorum type. It is started on demand, and again after it has exited or was killed."""

    def __init__(self, url: str, *, timeout_ms: int, silence_ms: int = IDLE_TIMEOUT_MS) -> None:
        """``timeout_ms`` limits every request except arbitration. ``silence_ms`` is the idle timeout.

        Raises ClusterError(``device-unsuitable``).
        """
        found = type_protocol.parse_url(url)
        if found is None:
            raise ClusterError("device-unsuitable", f"{url!r} is not a quorum type URL; use TYPE://ARGUMENT")
        self.url = url
        self._parsed: TypeUrl = found
        self._timeout_ms, self._silence_ms = timeout_ms, silence_ms
        self._process: subprocess.Popen[bytes] | None = None
        self._socket: socket.socket | None = None
        self._number = 0
        self._hung = False
        self.lost_because = ""
        """Why this node lost the quorum after winning it; empty if it has not."""

    @property
    def pid(self) -> int | None:
        """The process id, or None if the process is not running."""
        return self._process.pid if self._process is not None else None

    def arbitrate(self) -> int:
        """Win the quorum and return the size of the storage in bytes. Raises ClusterError like opening a device."""
        found_one = self._process is not None
        if self._process is None:
            self._start()
        self.lost_because = ""
        try:
            return self._arbitrated()
        except ClusterError:
            if not found_one or self._process is not None or self._hung:
                raise
            # The previous process has exited on its own, as it does when idle.
            self._start()
            return self._arbitrated()

    def _arbitrated(self) -> int:
        request = Arbitrate(self._next(), self._parsed.type, self._parsed.properties, self._silence_ms)
        return self._request(request, ARBITRATE_TIMEOUT_MS).size_bytes

    def read(self, at: int, size: int) -> bytes:
        """Read from the storage. Raises ClusterError as described in QuorumDevice."""
        data = self._request(ReadAt(self._next(), at, size), self._timeout_ms).data
        if len(data) != size:
            raise self._lost(f"it read {len(data)} bytes instead of {size}")
        return data

    def write(self, at: int, data: bytes) -> None:
        """Write to the storage. Raises ClusterError as described in QuorumDevice."""
        self._request(WriteAt(self._next(), at, data), self._timeout_ms)

    def release(self) -> None:
        """Release the quorum. Kill the process if that fails."""
        if self._process is not None:
            try:
                self._request(Release(self._next()), max(self._timeout_ms, RELEASE_TIMEOUT_MS))
            except ClusterError as error:
                log.warning("quorum.type", device=self.url, text=f"it failed to release the quorum: {error.message}")
                self.kill()

    def kill(self) -> None:
        """Kill the process, which frees whatever it holds in the operating system."""
        process, self._process = self._process, None
        if self._socket is not None:
            self._socket.close()
            self._socket = None
        if process is not None:
            process.kill()
            try:
                process.wait(END_TIMEOUT_S)
            except subprocess.TimeoutExpired:
                # The process is blocked in the kernel, and dies before it can write again.
                log.warning("quorum.type_stuck", device=self.url, pid=process.pid)

    def __del__(self) -> None:
        """Kill the process when it is no longer referenced, for example after a quorum change."""
        with contextlib.suppress(Exception):
            self.kill()

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _start(self) -> None:
        ours, theirs = socket.socketpair()
        try:
            self._process = subprocess.Popen(
                [sys.executable, "-m", PROGRAM, "--fd", str(theirs.fileno())],
                pass_fds=[theirs.fileno()],
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )
        except OSError as error:
            ours.close()
            raise self._lost(f"its process cannot be started: {error_text(error)}") from error
        finally:
            theirs.close()
        ours.setblocking(False)
        self._socket = ours

    def _next(self) -> int:
        self._number += 1
        return self._number

    def _request(self, request: TypeRequest, timeout_ms: int) -> Done:
        """Send one request and return its reply. Any protocol error or timeout kills the process."""
        deadline_s = time.monotonic() + timeout_ms / 1000
        self._hung = False
        try:
            self._send(type_protocol.frame(request), deadline_s)
            while True:
                message = self._receive(deadline_s)
                match message:
                    case Done() if message.number == request.number:
                        return message
                    case Failed() if message.number == request.number:
                        break
                    case Lost():
                        self.lost_because = message.because[: type_protocol.TEXT_MAX] or "no reason was given"
                    case LogRequest():
                        self._log_line(message)
                    case _:
                        raise _ProtocolError(f"it replied to request {message.number} instead of {request.number}")
        except (_ProtocolError, FrameTooLongError, OSError, msgspec.MsgspecError) as error:
            self.kill()
            raise self._lost(error_text(error) or type(error).__name__) from error
        code = message.code if message.code in _CODES else "device-lost"
        raise ClusterError(code, f"quorum {self.url}: {message.text[: type_protocol.TEXT_MAX]}")

    def _send(self, data: bytes, deadline_s: float) -> None:
        view = memoryview(data)
        while view:
            self._wait(deadline_s, select.POLLOUT)
            with contextlib.suppress(BlockingIOError):
                view = view[self._open_socket.send(view) :]

    def _receive(self, deadline_s: float) -> Done | Failed | Lost | LogRequest:
        body = read_frame(lambda count: self._received(count, deadline_s), FRAME_BYTES_MAX)
        message: Done | Failed | Lost | LogRequest = REPLY_DECODER.decode(body)
        return message

    def _received(self, count: int, deadline_s: float) -> bytes:
        data = bytearray()
        while len(data) < count:
            self._wait(deadline_s, select.POLLIN)
            with contextlib.suppress(BlockingIOError):
                piece = self._open_socket.recv(count - len(data))
                if not piece:
                    raise _ProtocolError("its process has exited")
                data += piece
        return bytes(data)

    def _wait(self, deadline_s: float, event: int) -> None:
        poll = select.poll()
        poll.register(self._open_socket, event)
        if not poll.poll(max(0, int((deadline_s - time.monotonic()) * 1000))):
            self._hung = True
            raise _ProtocolError("it did not reply in time")

    @property
    def _open_socket(self) -> socket.socket:
        if self._socket is None:
            raise _ProtocolError("its process has exited")
        return self._socket

    def _log_line(self, line: LogRequest) -> None:
        level = line.level if line.level in _LEVELS else "info"
        getattr(log, level)("quorum.type", device=self.url, text=line.text[: type_protocol.TEXT_MAX])

    def _lost(self, reason: str) -> ClusterError:
        return ClusterError(
            "device-lost", f"quorum {self.url} does not respond: {reason}; check the requirements of its type"
        )


class _ProtocolError(Exception):
    """The process has exited, timed out or violated the protocol."""


class TypeDevice:
    """A :class:`clussvc.model.ports.devices.QuorumDevice` on storage that this node has won by arbitration."""

    reservations = True

    def __init__(self, process: TypeProcess, *, owns_process: bool) -> None:
        """Arbitrate for the quorum. With ``owns_process``, closing the device kills the process.

        Raises ClusterError: ``reservation-conflict`` (another node has it), ``device-unsuitable``, ``device-lost``.
        """
        self._process = process
        self._owns_process = owns_process
        self._won = False
        try:
            self.sectors = process.arbitrate() // SECTOR_BYTES
            self._won = True
        except ClusterError:
            if owns_process:
                process.kill()
            raise

    def read(self, sector: int, count: int) -> bytes:
        self._check(sector, count)
        end = (sector + count) * SECTOR_BYTES
        offsets = range(sector * SECTOR_BYTES, end, TRANSFER_BYTES_MAX)
        with self._release_on_conflict():
            return b"".join(self._process.read(at, min(TRANSFER_BYTES_MAX, end - at)) for at in offsets)

    def write(self, sector: int, data: bytes) -> None:
        self._check(sector, len(data) // SECTOR_BYTES)
        with self._release_on_conflict():
            for begin in range(0, len(data), TRANSFER_BYTES_MAX):
                self._process.write(sector * SECTOR_BYTES + begin, data[begin : begin + TRANSFER_BYTES_MAX])

    @contextlib.contextmanager
    def _release_on_conflict(self) -> Iterator[None]:
        """Report a lost quorum once, as a reservation conflict. The node must then arbitrate again."""
        try:
            yield
        except ClusterError as error:
            if error.code == "reservation-conflict":
                self.release(0)
            raise

    def _check(self, sector: int, count: int) -> None:
        if not self._won:
            raise ClusterError("device-lost", f"quorum {self._process.url} was released")
        if sector + count > self.sectors:
            raise ClusterError("device-lost", f"the request exceeds the size of quorum {self._process.url}")

    def register(self, key: int) -> None:
        """Do nothing: opening the device has already won the arbitration."""

    reserve = unregister = register

    def resume(self, key: int) -> None:
        """Always fail: reopening means that the quorum was lost, and another node may have owned it in between."""
        raise ClusterError(
            "reservation-conflict",
            f"quorum {self._process.url} had to be arbitrated again, so this node no longer owns it",
        )

    def preempt(self, key: int, victim: int) -> None:
        """Do nothing: opening the device has already won the arbitration."""

    def release(self, key: int) -> None:
        """Release the quorum. The device must be reopened before it can be used again."""
        self._won = False
        self._process.release()

    clear = release

    def registrants(self) -> Registrants | None:
        """Return no registrants, since no other node can have the storage now."""
        return Registrants(keys=(), holder=0, generation=0)

    def close(self) -> None:
        if self._won:
            self.release(0)
        if self._owns_process:
            self._process.kill()
