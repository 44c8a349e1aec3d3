"""Quorum disk on an iSCSI LUN, accessed through libiscsi so that no kernel initiator is needed.

The library is loaded when the first such disk is opened. Automatic reconnection is off: a call on a broken session
fails with ``device-lost``, and the caller reopens the device.

**Durability.** A write is on the medium when it returns. It uses force unit access (FUA) or, if the target does not
support that, is followed by SYNCHRONIZE CACHE. A target with a volatile cache that supports neither is refused.

**Session identity.** Reservations belong to the initiator name and session number (ISID). Both are the same whenever
this node opens this LUN, and differ for any other node or LUN, so by the standard a new session is the same registrant.
Some targets (tgt) still treat every session as a new initiator; :meth:`IscsiDevice.resume` then recovers the
registration.
"""

from __future__ import annotations

import ctypes
import hashlib
import re
import socket
from functools import cache
from typing import Any, Final

import structlog

from clussvc.model.errors import ClusterError
from clussvc.model.ports.devices import Registrants
from clussvc.quorum.disk.layout import SECTOR_BYTES
from clussvc.system.host.distribution import detect
from clussvc.system.storage.protocols import scsi
from clussvc.system.storage.retries import Retries

LIBRARIES: Final = ("libiscsi.so.11", "libiscsi.so.10", "libiscsi.so.9", "libiscsi.so.8", "libiscsi.so.7")
DEFAULT_PORT: Final = 3260
TRANSFER_BYTES_MAX: Final = 256 * 1024
TEMPORARY_KEY_BIT: Final = 1 << 39
"""Distinguishes the temporary key with which a new session recovers its registration from every node's key."""

_SESSION_NORMAL: Final = 2
_NOTHING, _IN, _OUT = 0, 1, 2
"""Data direction of a command (enum scsi_xfer_dir)."""

_URL = re.compile(
    r"iscsi://(?P<host>\[[0-9A-Fa-f:.%]+\]|[^/:\[\]]+)(:(?P<port>\d{1,5}))?/(?P<target>[^/]+)/(?P<lun>\d{1,3})"
)

log = structlog.get_logger()


class _Data(ctypes.Structure):
    _fields_ = (("size", ctypes.c_size_t), ("data", ctypes.c_char_p))


class _UnsupportedError(Exception):
    """The target does not support the command."""


@cache
def _library() -> Any:
    """Load libiscsi and declare the functions used here. Raises ClusterError(``device-unsuitable``) if it is
    missing.
    """
    for name in LIBRARIES:
        try:
            library = ctypes.CDLL(name)
            break
        except OSError:
            continue
    else:
        raise ClusterError(
            "device-unsuitable",
            "an iSCSI quorum disk needs libiscsi, which is missing on this node; install it with "
            f"'{detect().install_command('libiscsi7')}'",
        )
    task, context, integer, text = ctypes.c_void_p, ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p
    for function, result, arguments in (
        ("iscsi_create_context", context, [text]),
        ("iscsi_destroy_context", integer, [context]),
        ("iscsi_disconnect", integer, [context]),
        ("iscsi_set_targetname", integer, [context, text]),
        ("iscsi_set_session_type", integer, [context, integer]),
        ("iscsi_set_timeout", integer, [context, integer]),
        ("iscsi_set_isid_random", integer, [context, ctypes.c_uint32, ctypes.c_uint32]),
        ("iscsi_set_noautoreconnect", None, [context, integer]),
        ("iscsi_full_connect_sync", integer, [context, text, integer]),
        ("iscsi_get_error", text, [context]),
        ("iscsi_scsi_command_sync", task, [context, integer, task, ctypes.POINTER(_Data)]),
        ("scsi_create_task", task, [integer, text, integer, integer]),
        ("scsi_task_add_data_in_buffer", integer, [task, integer, ctypes.c_void_p]),
        ("scsi_free_scsi_task", None, [task]),
    ):
        bound = getattr(library, function)
        bound.restype, bound.argtypes = result, arguments
    return library


def session_number(target: str, lun: int) -> tuple[int, int]:
    """Return the two parts (24 and 16 bits) of the ISID for a LUN.

    Each LUN has its own, because a second session with the same ISID would end the first.
    """
    digest = hashlib.sha256(f"{target}/{lun}".encode()).digest()
    return int.from_bytes(digest[:3]), int.from_bytes(digest[3:5])


class IscsiDevice:
    """A :class:`clussvc.model.ports.devices.QuorumDevice` on one iSCSI session with one LUN."""

    def __init__(self, url: str, *, initiator: str, timeout_ms: int) -> None:
        """Connect to ``iscsi://HOST[:PORT]/TARGET/LUN``. ``timeout_ms`` limits each request, rounded up to seconds.

        Raises ClusterError: ``device-unsuitable``, ``device-lost``.
        """
        found = _URL.fullmatch(url)
        if found is None:
            raise ClusterError(
                "device-unsuitable", f"{url!r} is not a valid iSCSI URL; use iscsi://HOST[:PORT]/TARGET/LUN"
            )
        self._url = url
        self._lun = int(found["lun"])
        self._library = _library()
        self._context = self._library.iscsi_create_context(initiator.encode())
        self._fua = self._flush = self._caching_known = False
        self._flushes: tuple[bytes, ...] = (scsi.synchronize_cache(), scsi.synchronize_cache(short=True))
        try:
            self._connect(found["host"], int(found["port"] or DEFAULT_PORT), found["target"], timeout_ms)
            self._block_bytes, blocks = self._capacity()
            self.sectors = blocks * self._block_bytes // SECTOR_BYTES
            self.reservations = self._supports_reservations()
        except BaseException:
            self.close()
            raise

    def _connect(self, host: str, port: int, target: str, timeout_ms: int) -> None:
        try:
            # Test the connection first, because the library would wait for the kernel's whole connect timeout.
            socket.create_connection((host.strip("[]"), port), timeout_ms / 1000).close()
        except OSError as error:
            raise self._lost(f"{host} port {port}: {error.strerror or error}") from error
        library, context = self._library, self._context
        library.iscsi_set_targetname(context, target.encode())
        library.iscsi_set_session_type(context, _SESSION_NORMAL)
        library.iscsi_set_isid_random(context, *session_number(target, self._lun))
        library.iscsi_set_timeout(context, max(1, -(-timeout_ms // 1000)))
        library.iscsi_set_noautoreconnect(context, 1)
        if library.iscsi_full_connect_sync(context, f"{host}:{port}".encode(), self._lun):
            raise self._lost(self._error())

    def _capacity(self) -> tuple[int, int]:
        size, count = scsi.capacity_of(self._query("report its size", scsi.read_capacity(), scsi.CAPACITY_BYTES))
        if size not in (512, 1024, 2048, 4096):
            raise ClusterError(
                "device-unsuitable",
                f"quorum disk {self._url} has an unsupported block size of {size} bytes; choose another disk",
            )
        return size, count

    def _detect_caching(self) -> None:
        """Choose between FUA and a cache flush after each write.

        This is deferred until the first write, because a reserved disk rejects the query from unregistered initiators.
        """
        try:
            # Errors name this step "write", because it is part of writing.
            reply = self._query("write", scsi.mode_sense(scsi.CACHING_PAGE), scsi.MODE_SENSE_BYTES)
            caching = scsi.caching_of(reply)
        except _UnsupportedError:
            caching = None
        if caching is None or caching.fua:
            # If the target does not report it, the first write shows whether FUA works.
            self._fua = True
        elif caching.volatile:
            self._need_flush()
        else:
            log.info("quorum.device", device=self._url, durable_by="write-through cache")
        self._caching_known = True

    def _need_flush(self) -> None:
        self._flush_cache()
        self._fua, self._flush = False, True
        log.info("quorum.device", device=self._url, durable_by="SYNCHRONIZE CACHE")

    def _supports_reservations(self) -> bool:
        try:
            self._query_registrants(scsi.READ_KEYS)
        except _UnsupportedError:
            return False
        return True

    # --- QuorumDevice -------------------------------------------------------------------------------------------------

    @property
    def forces_writes(self) -> bool:
        """Whether writes use FUA. Known only after the first write."""
        return self._fua

    def read(self, sector: int, count: int) -> bytes:
        parts = []
        at, left = sector * SECTOR_BYTES, count * SECTOR_BYTES
        while left:
            size = min(left, TRANSFER_BYTES_MAX)
            command = scsi.read(at // self._block_bytes, size // self._block_bytes)
            try:
                parts.append(self._query("read", command, size))
            except _UnsupportedError as error:
                raise self._lost(str(error)) from error
            at, left = at + size, left - size
        return b"".join(parts)

    def write(self, sector: int, data: bytes) -> None:
        try:
            if not self._caching_known:
                self._detect_caching()
            self._write(sector, data)
        except _UnsupportedError as error:
            raise self._lost(str(error)) from error

    def _write(self, sector: int, data: bytes) -> None:
        for begin in range(0, len(data), TRANSFER_BYTES_MAX):
            piece = data[begin : begin + TRANSFER_BYTES_MAX]
            block, blocks = (sector * SECTOR_BYTES + begin) // self._block_bytes, len(piece) // self._block_bytes
            try:
                self._execute("write", scsi.write(block, blocks, fua=self._fua), data=piece)
            except _UnsupportedError:
                if not self._fua:
                    raise
                # The target may support writes but not FUA.
                self._need_flush()
                self._execute("write", scsi.write(block, blocks, fua=False), data=piece)
        if self._flush:
            self._flush_cache()

    def _flush_cache(self) -> None:
        """Flush the write cache. Raises ClusterError(``device-unsuitable``) if the disk does not support that."""
        for command in self._flushes:
            try:
                self._execute("flush its cache", command)
                self._flushes = (command,)
                return
            except _UnsupportedError:
                continue
        raise ClusterError(
            "device-unsuitable",
            f"quorum disk {self._url} may lose writes: it has a volatile cache and supports neither FUA nor "
            "SYNCHRONIZE CACHE. Disable its write cache, or choose another disk",
        )

    def register(self, key: int) -> None:
        self._registration(scsi.REGISTER_AND_IGNORE, 0, key)

    def _registration(self, action: int, key: int, new: int) -> None:
        """Register so that the key survives a power loss of the target, if the target supports that."""
        try:
            self._execute(
                "register", scsi.persistent_reserve_out(action), data=scsi.reserve_parameters(key, new, persistent=True)
            )
        except _UnsupportedError:
            self._reserve_out("register", action, key, new)

    def reserve(self, key: int) -> None:
        self._reserve_out("reserve", scsi.RESERVE, key, 0)

    def preempt(self, key: int, victim: int) -> None:
        try:
            self._reserve_out("preempt", scsi.PREEMPT_AND_ABORT, key, victim)
        except ClusterError as error:
            if error.code != "device-unsuitable":
                raise
            self._reserve_out("preempt", scsi.PREEMPT, key, victim)

    def release(self, key: int) -> None:
        try:
            self._reserve_out("release", scsi.RELEASE, key, 0)
        except ClusterError as error:
            if error.code != "reservation-conflict":
                raise

    def clear(self, key: int) -> None:
        self._reserve_out("clear the reservations", scsi.CLEAR, key, 0)

    def unregister(self, key: int) -> None:
        self._reserve_out("unregister", scsi.REGISTER_AND_IGNORE, key, 0)

    def resume(self, key: int) -> None:
        """Recover the registration in a new session.

        If the target treats the session as a new initiator, register a temporary key and preempt the old one. That
        succeeds only while the old key is registered, and a node that has taken over has removed it. Nothing is written
        before that.
        """
        try:
            self._registration(scsi.REGISTER, key, key)
            return
        except ClusterError as error:
            if error.code != "reservation-conflict":
                raise
        self.register(key ^ TEMPORARY_KEY_BIT)
        try:
            self._reserve_out("preempt", scsi.PREEMPT, key ^ TEMPORARY_KEY_BIT, key)
            self._registration(scsi.REGISTER, key ^ TEMPORARY_KEY_BIT, key)
        except ClusterError as error:
            if error.code == "reservation-conflict":
                self.unregister(key ^ TEMPORARY_KEY_BIT)
            raise

    def registrants(self) -> Registrants | None:
        if not self.reservations:
            return None
        try:
            generation, keys = scsi.keys_of(self._query_registrants(scsi.READ_KEYS))
            holder = scsi.holder_of(self._query_registrants(scsi.READ_RESERVATION))
        except _UnsupportedError as error:
            raise self._lost(str(error)) from error
        return Registrants(keys=keys, holder=holder, generation=generation)

    def close(self) -> None:
        context, self._context = self._context, None
        if context is not None:
            # Skip the logout, which would block on an unresponsive target.
            self._library.iscsi_disconnect(context)
            self._library.iscsi_destroy_context(context)

    # --- helpers ------------------------------------------------------------------------------------------------------

    def _query_registrants(self, action: int) -> bytes:
        return self._query(
            "report its registrants", scsi.persistent_reserve_in(action), scsi.PERSISTENT_RESERVE_IN_BYTES
        )

    def _reserve_out(self, what: str, action: int, key: int, other: int) -> None:
        try:
            self._execute(
                what, scsi.persistent_reserve_out(action), data=scsi.reserve_parameters(key, other, persistent=False)
            )
        except _UnsupportedError as error:
            raise ClusterError("device-unsuitable", str(error)) from error

    def _query(self, what: str, command: bytes, size: int) -> bytes:
        """Run a command and return its data, padded with zeros to ``size``."""
        buffer = ctypes.create_string_buffer(size)
        self._execute(what, command, answer=buffer)
        return buffer.raw

    def _execute(
        self, what: str, command: bytes, *, data: bytes = b"", answer: ctypes.Array[ctypes.c_char] | None = None
    ) -> None:
        """Run a command, retrying after unit attentions and busy replies.

        Raises _UnsupportedError for an unsupported command, and ClusterError as described in QuorumDevice.
        """
        reason, retries = "it is busy", Retries()
        while True:
            status, sense, text = self._send(command, data, answer)
            if status == scsi.GOOD:
                return
            if status == scsi.CONFLICT:
                raise ClusterError(
                    "reservation-conflict",
                    f"quorum disk {self._url} does not allow this node to {what}: another node has reserved it",
                )
            if status not in (scsi.CHECK_CONDITION, *scsi.TRY_AGAIN):
                raise self._lost(f"status {status:#x} for the request to {what}")
            if status == scsi.CHECK_CONDITION:
                reason = f"it failed to {what}: {text}"
                if sense is not None and sense.key == scsi.ILLEGAL_REQUEST:
                    raise _UnsupportedError(f"quorum disk {self._url} failed to {what}: {text}")
                if sense is None or not sense.is_retryable:
                    break
                if sense.key != scsi.NOT_READY and retries.at_once():
                    continue
            if not retries.after_pause():
                break
        raise self._lost(reason)

    def _send(
        self, command: bytes, data: bytes, answer: ctypes.Array[ctypes.c_char] | None
    ) -> tuple[int, scsi.Sense | None, str]:
        if self._context is None:
            raise self._lost("it was closed")
        library = self._library
        direction, size = (_OUT, len(data)) if data else (_IN, len(answer)) if answer is not None else (_NOTHING, 0)
        task = library.scsi_create_task(len(command), command, direction, size)
        if not task:
            raise self._lost("out of memory")
        if answer is not None:
            library.scsi_task_add_data_in_buffer(task, size, ctypes.addressof(answer))
        out = ctypes.byref(_Data(len(data), data)) if data else None
        done = library.iscsi_scsi_command_sync(self._context, self._lun, task, out)
        if not done:
            # The library may still reference the task, and frees it with the session.
            raise self._lost(self._error())
        try:
            status = ctypes.c_int.from_address(done).value
        finally:
            library.scsi_free_scsi_task(done)
        text = self._error() if status == scsi.CHECK_CONDITION else ""
        return status, scsi.sense_of(text), text

    def _error(self) -> str:
        reply = self._library.iscsi_get_error(self._context) if self._context is not None else None
        return reply.decode("utf-8", "replace").strip() if reply else ""

    def _lost(self, reason: str) -> ClusterError:
        return ClusterError(
            "device-lost",
            f"quorum disk {self._url} does not respond ({reason}); check that this node can reach the target",
        )
