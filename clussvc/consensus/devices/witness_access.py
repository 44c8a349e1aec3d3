"""Opens a witness of any kind, and measures how long it takes for a decision."""

from __future__ import annotations

import math
import statistics
import time
from typing import TYPE_CHECKING, Final

from clussvc.consensus.devices.file_share_witness import FileShareWitness, WitnessWriter
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import is_store_url

if TYPE_CHECKING:
    from clussvc.consensus.devices.stores.witness import StoreWitness

SAMPLES: Final = 3
SAMPLING_S: Final = 1.0
"""No further sample begins after this time."""


def open_witness(
    witness: Witness, cluster: str, writer: WitnessWriter, credential: str
) -> FileShareWitness | StoreWitness:
    """Return the access to a witness without contacting it. The caller must close it. Raises ClusterError."""
    if not is_store_url(witness.path):
        return FileShareWitness(witness, cluster, writer)
    from clussvc.consensus.devices.stores.witness import StoreWitness  # Only such a witness needs an HTTP client.

    return StoreWitness(witness, cluster, credential)


def measure_decision_ms(access: FileShareWitness | StoreWitness, marker: int) -> int:
    """Return the median duration of a few trial decisions. They use the markers from ``marker`` on."""
    access.remove_marker(marker)  # Opens the connection, as a real decision would find it.
    deadline_s = time.monotonic() + SAMPLING_S
    samples_s: list[float] = []
    while len(samples_s) < SAMPLES and time.monotonic() < deadline_s:
        started_s = time.monotonic()
        access.rehearse(marker + len(samples_s))
        samples_s.append(time.monotonic() - started_s)
    for number in range(len(samples_s)):
        access.remove_marker(marker + number)
    return math.ceil(1_000 * statistics.median(samples_s))
