"""C extension: journal checksums, a heartbeat thread that never waits for the interpreter, and the NLB packet filter.

There is no Python fallback. The extension is part of the build, and without it the product would only appear to work.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from clussvc.system.native._native import HeartbeatTuple as HeartbeatTuple
    from clussvc.system.native._native import NlbFlowTuple as NlbFlowTuple

INTERFACE = 4
"""The interface version of the extension that matches this source."""

try:
    from clussvc.system.native import _native
    from clussvc.system.native._native import (
        NLB_REASONS,
        Heartbeats,
        NlbFlows,
        NlbProgram,
        NlbTable,
        crc32c,
        crc32c_by_tables,
        lock_memory,
        siphash128,
        steady_ns,
    )
except ImportError as error:
    raise ImportError(
        "the compiled extension clussvc.system.native._native is missing; run script/demo, or"
        " 'pip install .' in the clone with a C compiler and the Python headers installed"
    ) from error

if getattr(_native, "INTERFACE", 1) != INTERFACE:
    raise ImportError(
        f"the compiled extension {_native.__file__} is from another release of clussvc; rebuild it with script/demo, "
        "or with 'pip install .' in the clone"
    )

__all__ = [
    "NLB_REASONS",
    "Heartbeats",
    "NlbFlows",
    "NlbProgram",
    "NlbTable",
    "crc32c",
    "crc32c_by_tables",
    "lock_memory",
    "siphash128",
    "steady_ns",
]
