"""Watchdog: a hardware timer, or the kernel's softdog, that resets the machine unless it is fed in time.

This uses the Linux interface (``Documentation/watchdog/watchdog-api.rst``), a device file with a few ioctls. Opening it
arms the watchdog. The effect of closing it depends on the driver:

* With *magic close*, a clean stop disarms it by writing ``V`` first. After a crash it fires, unless a new service feeds
  it in time.
* Without magic close, both a clean stop and a crash disarm it.
* With ``nowayout``, it **fires** in both cases, unless a new service feeds it in time.

A separate thread feeds the watchdog while the core shows that it is alive. If the service is frozen, hangs or has
crashed, the machine is reset after the watchdog's timeout, whatever the monitors do.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import struct
import threading
from pathlib import Path
from typing import Final, Protocol

from clussvc.model.errors import ClusterError

DEFAULT_DEVICE: Final = Path("/dev/watchdog")
DEFAULT_TIMEOUT_S: Final = 10
TIMEOUT_S_MAX: Final = 3_600

# Constants from linux/watchdog.h, with the generic ioctl encoding (x86, ARM, RISC-V).
_GET_SUPPORT: Final = 0x80285700
_KEEP_ALIVE: Final = 0x80045705
_SET_TIMEOUT: Final = 0xC0045706
_GET_TIMEOUT: Final = 0x80045707
_SET_OPTIONS: Final = 0x80045704
_DISABLE, _ENABLE = 1, 2

_MAGIC_CLOSE: Final = 0x0100

FEEDS_PER_TIMEOUT: Final = 5
FEED_INTERVAL_S_MAX: Final = 1.0
RECHECK_S: Final = 0.02
"""After a pause the feeder may wake before the core, and little of the timeout may be left."""
LONGEST_S: Final = (65_535, 3_600, 600, 240, 60)
"""Timeouts to try for a watchdog that is no longer fed and cannot be stopped. Drivers accept different maxima."""


class WatchdogClock(Protocol):
    """The part of the service's clock that the feeder uses."""

    def now_ms(self) -> int: ...


class Watchdog:
    """An open watchdog device. Opening it arms it."""

    def __init__(self, device: Path = DEFAULT_DEVICE, *, timeout_s: int = DEFAULT_TIMEOUT_S) -> None:
        """``timeout_s`` is 1..3600, and the device may round it.

        Raises ClusterError(``watchdog-unusable``), which names the device and the remedy.
        """
        self.device = device
        try:
            self._file = os.open(device, os.O_WRONLY | os.O_CLOEXEC)
        except OSError as error:
            raise ClusterError(
                "watchdog-unusable",
                f"the watchdog {device} cannot be opened ({error.strerror}); load its driver (softdog if the machine "
                "has no hardware watchdog), and check that no other program has it open",
            ) from error
        self.can_be_stopped = True
        """False if it must be fed until the machine shuts down (``nowayout``)."""
        self.timeout_s = timeout_s
        try:
            self.can_be_stopped = self._tries_to_stop()
            self._begin(timeout_s)
        except OSError as error:
            self.disarm()
            raise ClusterError(
                "watchdog-unusable",
                f"{device} does not accept a watchdog timeout of {timeout_s} s ({error.strerror}); check that it is a "
                "watchdog device, or choose another timeout",
            ) from error

    def _tries_to_stop(self) -> bool:
        """Test whether the driver allows stopping the watchdog, and leave it running. Raises OSError.

        A driver that does not support the ioctl stops it on close.
        """
        try:
            self._set_option(_DISABLE)
        except OSError as error:
            return error.errno != errno.EBUSY
        self._set_option(_ENABLE)
        return True

    def _begin(self, timeout_s: int) -> None:
        """Set the timeout and feed the watchdog. Raises OSError."""
        try:
            self._set_timeout(timeout_s)
        except OSError as error:
            # Some drivers have a fixed timeout. A watchdog that cannot be stopped must be fed whatever its timeout is.
            if error.errno != errno.EOPNOTSUPP and self.can_be_stopped:
                raise
        self.timeout_s = struct.unpack("i", fcntl.ioctl(self._file, _GET_TIMEOUT, struct.pack("i", 0)))[0]
        self.feed()

    def _set_option(self, option: int) -> None:
        fcntl.ioctl(self._file, _SET_OPTIONS, struct.pack("i", option))

    def _set_timeout(self, timeout_s: int) -> None:
        fcntl.ioctl(self._file, _SET_TIMEOUT, struct.pack("i", timeout_s))

    @property
    def identity(self) -> str:
        """The driver's name; empty if it does not report one."""
        try:
            answer = fcntl.ioctl(self._file, _GET_SUPPORT, bytes(40))
        except OSError:
            return ""
        return answer[8:].split(b"\0")[0].decode("utf-8", "replace")

    @property
    def supports_magic_close(self) -> bool:
        """Whether the watchdog keeps running if its file is closed without a ``V``, as when the process crashes."""
        try:
            answer = fcntl.ioctl(self._file, _GET_SUPPORT, bytes(40))
        except OSError:
            return False
        return bool(struct.unpack("I", answer[:4])[0] & _MAGIC_CLOSE)

    def feed(self) -> None:
        """Restart the timer. Raises OSError."""
        fcntl.ioctl(self._file, _KEEP_ALIVE, struct.pack("i", 0))

    def expire_soon(self) -> int:
        """Set the shortest timeout that the driver accepts (iTCO refuses 1 s), and return it in seconds."""
        return next((each for each in range(1, self.timeout_s) if self._accepts_timeout(each)), self.timeout_s)

    def disarm(self) -> int:
        """Stop and close the watchdog, because no resource is left running.

        If the driver does not allow that, set the longest timeout that it accepts. Return the seconds until the reset
        (unless the device is reopened), or 0 if the watchdog is stopped.
        """
        left_s = 0
        if not self.can_be_stopped:
            left_s = next((each for each in LONGEST_S if self._accepts_timeout(each)), self.timeout_s)
        with contextlib.suppress(OSError):
            os.write(self._file, b"V")
        os.close(self._file)
        return left_s

    def _accepts_timeout(self, timeout_s: int) -> bool:
        try:
            self._set_timeout(timeout_s)
        except OSError:
            return False
        return True


class WatchdogFeeder:
    """Feeds a watchdog while the core is alive."""

    def __init__(self, watchdog: Watchdog, clock: WatchdogClock) -> None:
        self.watchdog = watchdog
        self._clock = clock
        self._lock = threading.Lock()
        self._until_ms: int | None = None
        self.has_expired = False
        self.has_failed = False
        """Whether the device refused the last feed, as after its removal."""
        self._is_disarmed = False
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._work, name="watchdog", daemon=True)

    def start(self) -> None:
        """Start feeding. The core counts as alive until the first call of :meth:`feed_until`."""
        self._thread.start()

    def feed_until(self, until_ms: int) -> None:
        """Treat the core as alive until ``until_ms`` (on the core's clock)."""
        self._until_ms = until_ms

    def expire(self) -> int:
        """Stop feeding permanently and make the watchdog fire soon. Return the seconds until the reset."""
        with self._lock:
            self.has_expired = True
            return 0 if self._is_disarmed else self.watchdog.expire_soon()

    def stop(self, *, disarm: bool) -> int:
        """Stop feeding. Without ``disarm`` the watchdog fires, unless a new service feeds it.

        Return the seconds until an unwanted reset by a watchdog that cannot be stopped, or 0.
        """
        self._stopped.set()
        self._thread.join(5)
        with self._lock:
            self._is_disarmed = disarm and not self.has_expired
            return self.watchdog.disarm() if self._is_disarmed else 0

    def _work(self) -> None:
        interval_s = min(self.watchdog.timeout_s / FEEDS_PER_TIMEOUT, FEED_INTERVAL_S_MAX)
        alive = True
        while not self._stopped.wait(interval_s if alive else RECHECK_S):
            with self._lock:
                alive = self._until_ms is None or self._clock.now_ms() < self._until_ms
                if alive and not self.has_expired:
                    self._feed()

    def _feed(self) -> None:
        try:
            self.watchdog.feed()
        except OSError:
            self.has_failed = True
        else:
            self.has_failed = False
