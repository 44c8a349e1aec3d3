"""Provider interface: what the rules in :mod:`.rules` need from a cloud API.

A provider translates. It decides nothing, keeps no state between calls, and never retries or waits.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Protocol


class Fault(Enum):
    """The kinds of error that the rules tell apart."""

    UNAVAILABLE = "unavailable"
    """No answer, throttling or a server error. A write may still take effect."""
    CONFLICT = "conflict"
    """The condition of a write no longer holds."""
    DENIED = "denied"
    """The credentials are missing, wrong or expired, or lack a permission."""
    MISCONFIGURED = "misconfigured"
    """Something is missing or set wrongly, in the cloud or on this node."""

    @property
    def temporary(self) -> bool:
        """Whether a later attempt may succeed without an administrator."""
        return self in (Fault.UNAVAILABLE, Fault.CONFLICT)


class ProviderError(Exception):
    """A failed call. The message gives the cause and the remedy, and contains no secret."""

    def __init__(self, fault: Fault, message: str) -> None:
        super().__init__(message)
        self.fault, self.message = fault, message


@dataclass(frozen=True, slots=True, kw_only=True)
class Write:
    """One API call that is needed to direct the address to this node."""

    action: str
    arguments: Mapping[str, str | bool]
    """They include the condition, where the API has one."""
    found: str
    """A clause that describes what is wrong, such as "the route in rtb-1 pointed to eni-2"."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The state of an address in the cloud, as seen from one node."""

    writes: tuple[Write, ...] = ()
    """The calls that would take the address, in order; empty if it points to this node."""
    problems: tuple[str, ...] = ()
    """Defects that affect only some clients, such as one missing route table of several."""


class AddressProvider(Protocol):
    """One address in one cloud. All methods raise ProviderError. There is no method that gives an address back."""

    def read(self) -> Reading:
        """Identify this node, and find out where the address points. Changes nothing."""

    def write(self, write: Write) -> None:
        """Send one call from the latest reading, exactly once."""


class CheckedProvider(AddressProvider, Protocol):
    """A provider that can also be tested on a node that does not own the address."""

    def check(self) -> tuple[str, ...]:
        """Do what ``read`` does, test the permissions for the writes, and return the problems. Changes nothing."""
