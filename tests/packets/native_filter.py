"""The C core of the packet filter in user space, so that tests can compare it with the reference and the kernel."""

from __future__ import annotations

from array import array
from collections.abc import Mapping, Sequence

from clussvc.nlb.packets.filter_table import FilterTable, Flow, FrameDecision, FrameVerdict, Reason
from clussvc.system.native import NlbFlows
from clussvc.system.packet_filter.binding import (
    _FRAGMENTS_TABLE,
    _REASONS,
    _VERDICTS,
    _decision,
    _flow,
    _occupied,
    build,
)


class NativeFilter:
    """The packet filter in user space, which makes the same decisions as the kernel filter. The caller supplies the
    frames and the time.
    """

    def __init__(self, table: FilterTable, *, flows_max: int = 4096) -> None:
        """Create the filter. ``flows_max`` is a power of two in 16..4194304, or 0 to track no flows."""
        self._table = build(table)
        self._flows_max = flows_max
        self._flows = NlbFlows(flows_max) if flows_max else None

    def load(self, table: FilterTable) -> None:
        """Replace the table. Tracked flows are kept."""
        self._table = build(table)

    def decide(self, frame: bytes, now_ms: int = 0) -> FrameDecision:
        """Return the decision for an Ethernet frame. ``now_ms`` must not decrease."""
        return _decision(self._table.decide(frame, self._flows, now_ms))

    def what_if(self, frame: bytes, now_ms: int = 0) -> FrameDecision:
        """Return what :meth:`decide` would, without recording anything."""
        flows = None
        if self._flows is not None:
            flows = NlbFlows(self._flows_max)
            for entry in self._flows.entries():
                flows.put(*entry)
        return _decision(self._table.decide(frame, flows, now_ms))

    def decide_all(self, frames: Sequence[bytes], now_ms: int = 0) -> list[tuple[FrameVerdict, Reason, int, int]]:
        """Return the verdict, reason, owner and rule number for each frame. Releases the GIL meanwhile.

        The owner is 0 if there is none or none was looked up. The rule number is 255 if none was looked up.
        """
        ends = array("I")
        end = 0
        for frame in frames:
            end += len(frame)
            ends.append(end)
        out = bytearray(4 * len(frames))
        self._table.decide_batch(b"".join(frames), ends, out, self._flows, now_ms)
        return [(_VERDICTS[out[at]], _REASONS[out[at + 1]], out[at + 2], out[at + 3]) for at in range(0, len(out), 4)]

    def flows(self, now_ms: int = 0) -> tuple[Flow, ...]:
        """Return the tracked flows, except fragments."""
        entries = self._flows.entries() if self._flows is not None else []
        return tuple(_flow(entry, now_ms, 1.0) for entry in entries if entry[0] != _FRAGMENTS_TABLE)

    def occupied(self, now_ms: int = 0) -> Mapping[int, frozenset[int]]:
        """See :meth:`XdpFilter.occupied`."""
        return _occupied(self._flows.count(self._table, now_ms) if self._flows is not None else {})
