"""The statuses and warnings of a mirrored disk. The text of a status follows "the replica on NODE"."""

from __future__ import annotations

from typing import Final

from clussvc.model.facts.fact import Fact

_GIB: Final = 1 << 30


def format_size(size_bytes: int) -> str:
    """Format a size for a message."""
    if size_bytes < 1 << 20:
        return f"{size_bytes >> 10} KiB"
    return f"{size_bytes / _GIB:.1f} GiB" if size_bytes >= 10 * _GIB else f"{size_bytes >> 20} MiB"


def rounded_size(size_bytes: int) -> int:
    """Round a size as it is shown, so that a status changes no more often than its text."""
    if size_bytes >= 10 * _GIB:
        return round(round(size_bytes / _GIB, 1) * _GIB)
    step_bytes = 1 << 10 if size_bytes < 1 << 20 else 1 << 20
    return size_bytes - size_bytes % step_bytes


class Mounted(Fact, code="mirror-mounted"):
    """The node owns the mirrored disk and has mounted it."""

    def wording(self) -> str:
        return "is mounted"


class InSync(Fact, code="mirror-in-sync"):
    """The node's disk has every acknowledged write."""

    def wording(self) -> str:
        return "is in sync"


class Verifying(Fact, code="mirror-verifying"):
    """The node's disk is in sync, and is being compared with the owner's."""

    percent: int

    def wording(self) -> str:
        return f"is in sync, and is being verified: {self.percent}% done"


class Resynchronising(Fact, code="mirror-resynchronising"):
    """The node's disk is receiving the writes that it lacks, and cannot take over until it has them."""

    percent: int
    left_bytes: int

    def wording(self) -> str:
        left = f", {format_size(self.left_bytes)} left" if self.left_bytes else ""
        return f"is being resynchronised: {self.percent}% done{left}"


class AwaitsResync(Fact, code="mirror-awaits-resync"):
    """The node is connected, and the resynchronisation of its disk has not begun yet."""

    def wording(self) -> str:
        return "is about to be resynchronised"


class DiskLost(Fact, code="mirror-disk-lost"):
    """The node is connected, but its disk has failed. Replace the disk."""

    def wording(self) -> str:
        return "has lost its disk"


class NotConnected(Fact, code="mirror-not-connected"):
    """The owner cannot reach the other node's replica. Check that node and the port."""

    address: str
    port: int
    lacking_bytes: int

    def wording(self) -> str:
        lacking = f", and lacks {format_size(self.lacking_bytes)}" if self.lacking_bytes else ""
        return f"is not connected at {self.address} port {self.port}{lacking}"


class DiskUnusable(Fact, code="mirror-disk-unusable"):
    """The node counts as in sync, but its disk may lack writes, so the other node is preferred."""

    problem: str

    def wording(self) -> str:
        return f"has a disk that {self.problem}"


class DisksDiffer(Fact, code="mirror-disks-differ"):
    """A verification has found blocks that differ between the two disks."""

    differing_bytes: int
    command: str

    def wording(self) -> str:
        return f"the two disks differ in {format_size(self.differing_bytes)}. To copy the owner's data: {self.command}"


class FullCopyNeeded(Fact, code="mirror-full-copy"):
    """The two disks have no history in common, so the whole disk is copied."""

    disk: str

    def wording(self) -> str:
        return f"all of {self.disk} must be copied, because DRBD cannot resynchronise it"
