"""What the quorum disk needs from a device."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol, runtime_checkable

if TYPE_CHECKING:  # Small helper processes import ports too, and should not have to load the core.
    pass


@dataclass(frozen=True, slots=True, kw_only=True)
class Registrants:
    """The registered keys and the reservation of a device with persistent reservations."""

    keys: tuple[int, ...]
    holder: int
    """The key that holds a reservation of any type; 0 if there is none."""
    generation: int
    """Counter that increases with every change of the registrations."""

    @property
    def all(self) -> frozenset[int]:
        """All registered keys and the holder's key."""
        return frozenset(self.keys) | ({self.holder} if self.holder else frozenset())


@runtime_checkable
class HasPaths(Protocol):
    """Additional method of a quorum device that is reached through several paths."""

    def path_problem(self) -> str:
        """Return which paths are lost, and the remedy after a semicolon; empty if none is. It does not block."""


class QuorumDevice(Protocol):
    """A shared disk as the quorum disk log uses it: sectors of 4096 bytes and, optionally, persistent reservations.

    Every call blocks until the device responds. Only one thread may use a device. Failures raise ClusterError with one
    of these codes:

    * ``device-lost``: no response, or an I/O error; retryable.
    * ``reservation-conflict``: the device rejects this node.
    * ``device-unsuitable``: the device can never be used this way.
    """

    @property
    def sectors(self) -> int:
        """The size in sectors of 4096 bytes."""

    @property
    def reservations(self) -> bool:
        """Whether the device enforces SCSI-3 persistent reservations. If not, the reservation methods are
        never called.
        """

    def read(self, sector: int, count: int) -> bytes:
        """Read ``count`` sectors from ``sector`` on, bypassing this machine's cache."""

    def write(self, sector: int, data: bytes) -> None:
        """Write whole sectors durably.

        After an error, any subset of the sectors may have been written, or may still be written later.
        """

    def register(self, key: int) -> None:
        """Register this node with ``key`` (1..2**64-1), replacing its previous key."""

    def reserve(self, key: int) -> None:
        """Take the *Write Exclusive, Registrants Only* reservation, unless this key already holds it.

        Raises ``reservation-conflict`` if another key holds it.
        """

    def preempt(self, key: int, victim: int) -> None:
        """Remove the key ``victim`` and take over its reservation, if any. The device rejects the victim's later
        writes.

        Raises ``reservation-conflict`` if either key is not registered.
        """

    def release(self, key: int) -> None:
        """Release the reservation but stay registered. Does nothing if another key holds it."""

    def clear(self, key: int) -> None:
        """Remove all keys and any reservation. Raises ``reservation-conflict`` if ``key`` is not registered."""

    def unregister(self, key: int) -> None:
        """Remove this node's registration."""

    def resume(self, key: int) -> None:
        """Recover this node's registration after reopening; some devices treat a new session as a new initiator.

        Raises ``reservation-conflict``, and changes nothing, if the key is no longer registered because another node
        has taken over.
        """

    def registrants(self) -> Registrants | None:
        """Return the registered keys, or None if the device does not report them or has no reservations."""

    def close(self) -> None:
        """Close the device. The registration and the reservation remain."""
