"""Common log history of a simulated cluster, and the state machine that each node's log drives.

The first node to apply an entry defines the contents of that index. All other nodes must match it.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from typing import TYPE_CHECKING

from clussvc.consensus import lineage
from clussvc.core.events import Committed, ConfigInstalled
from clussvc.migrations.sentences.translation import as_of_level_4
from clussvc.model.config import Config
from clussvc.model.levels import FACTS_LEVEL, LEVEL_MIN
from clussvc.model.reports import Report
from clussvc.quorum.disk.encryption import ENCRYPTION_LEVEL
from clussvc.state.apply.entry import Applied, apply, cluster_exists
from clussvc.state.nodes.non_voters import non_voters
from clussvc.state.updates import Proposal
from clussvc.system import codec
from tests.simulation.checker import Violation
from tests.simulation.components.machine import Machine

if TYPE_CHECKING:
    from tests.simulation.world import World

RECOMPUTED_EVERY = 16
"""``apply`` is pure, so all nodes share one result. At this interval a node recomputes it and compares."""
_INDEX = struct.Struct("<Q")


def encode_proposal(proposal: Proposal, config: Config | None) -> bytes:
    """Encode a proposal as the service does on a node with this configuration."""
    level = config.level if config else LEVEL_MIN
    return codec.encode_proposal(as_of_level_4(proposal) if level < FACTS_LEVEL else proposal, level)


def decode_proposal(command: bytes) -> Proposal:
    """Decode a proposal as the state machine does."""
    proposal = codec.decode_proposal(command)
    return proposal if codec.has_facts(command) else as_of_level_4(proposal)


@dataclass(frozen=True, slots=True)
class _Entry:
    """The command at one index and its result, as computed by the first node that applied it."""

    command: bytes
    before: Config | None
    proposal: Proposal
    applied: Applied


class SimState:
    """The state machine of one node. It differs from ReplicatedState only in sharing results with other nodes."""

    def __init__(
        self,
        history: CommonHistory,
        machine: Machine,
        *,
        of_log: int = 0,
        index: int = 0,
        config: Config | None = None,
    ) -> None:
        """``of_log`` is the log's quorum generation. ``index`` and ``config`` are the initial state for a log that
        stores no state of its own.
        """
        self._log = history
        self._machine = machine
        self._generation = machine.generation
        self._of_log = of_log
        self._config = config
        self._index = index
        self._boot = machine.boots

    @property
    def encrypts(self) -> bool:
        return self._config is None or self._config.level >= ENCRYPTION_LEVEL

    @property
    def readmitted(self) -> bool:
        known = self._config.nodes.get(self._machine.id) if self._config is not None else None
        return known is not None and known.boot == self._boot

    @property
    def highest_node(self) -> int:
        return self._config.next_node_id - 1 if self._config is not None else 0

    @property
    def retired(self) -> bool:
        return self._config is not None and self._config.quorum.generation > self._of_log

    @property
    def non_voters(self) -> frozenset[int]:
        return non_voters(self._config)

    @property
    def mark(self) -> str:
        return lineage.mark_of(self._config)

    def has_applied(self, command: bytes) -> bool:
        return lineage.has_applied(self._config, command)

    def precedes(self, image: bytes) -> bool:
        return lineage.precedes(self._config, image)

    def apply(self, index: int, command: bytes) -> bytes:
        if self.retired:
            return _INDEX.pack(index)
        if index != self._index + 1:
            raise Violation("one log", f"n{self._machine.id} applies entry {index} after {self._index}")
        self._index = index
        if self._machine.forked and not self._log.has(index, command):
            proposal = decode_proposal(command)
            entry = _Entry(command, self._config, proposal, apply(self._config, proposal))
        else:
            # Raises Violation if a forked machine applies the common entry to its own state.
            entry = self._log.entry(self._machine, index, command, self._config)
        self._config = entry.applied.config if cluster_exists(entry.applied.config) else None
        if self._config is not None:
            self._notify(
                Committed(
                    index=index,
                    proposal=entry.proposal,
                    config=entry.applied.config,
                    refusal=entry.applied.refusal,
                    records=entry.applied.records,
                    outages=entry.applied.outages,
                    service_changes=entry.applied.service_changes,
                )
            )
        return _INDEX.pack(index)

    @property
    def needs_conversion(self) -> bool:
        return False

    def snapshot_for_reset(self) -> bytes:
        return self.snapshot()

    def snapshot(self) -> bytes:
        return codec.encode_config(self._config) if self._config is not None else b""

    def restore(self, index: int, image: bytes) -> None:
        self._index = index
        decoded = codec.decode_config(image) if image else None
        known = decoded if self._machine.forked else self._log.config_at(index)
        if decoded != known:
            raise Violation("equal state", f"n{self._machine.id} restores a wrong state for index {index}")
        self._config = known
        if self._config is not None:
            self._notify(ConfigInstalled(index=index, config=self._config))

    def _notify(self, event: Committed | ConfigInstalled) -> None:
        if self._machine.generation != self._generation:
            return
        world = self._log.world
        stalled_us = self._machine.disk.wait_us
        if stalled_us > 0:
            # An applied entry is on disk before the core is notified of it.
            world.post_later(self._machine, stalled_us / 1000, event)
        else:
            world.post(self._machine, event)


class CommonHistory:
    """The history that all nodes share. It is independent of the kind of quorum and continues across quorum changes."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._entries: list[_Entry] = []
        self.entries: list[tuple[Proposal, Config | None, Report | None]] = []

    def entry(self, machine: Machine, index: int, command: bytes, before: Config | None) -> _Entry:
        """Return the entry at this index. The first caller defines it, and later callers are checked against it."""
        if index <= len(self._entries):
            entry = self._entries[index - 1]
            if entry.command != command:
                raise Violation(
                    "one log",
                    f"n{machine.id} applies {decode_proposal(command).request} at index {index}, where"
                    f" {entry.proposal.request} was applied before",
                )
            if before is not entry.before and before != entry.before:
                raise Violation("equal state", f"n{machine.id} differs from the other nodes before index {index}")
            if (index + machine.id) % RECOMPUTED_EVERY == 0:
                again = apply(before, decode_proposal(command))
                if again != entry.applied:
                    raise Violation("equal state", f"n{machine.id} computes a different state at index {index}")
            return entry
        proposal = decode_proposal(command)
        entry = _Entry(command, before, proposal, apply(before, proposal))
        self._entries.append(entry)
        self.entries.append((proposal, entry.applied.config, entry.applied.refusal))
        self.world.checker.committed(index, proposal, before, entry.applied.config)
        self.world.outages.committed(before, proposal, entry.applied)
        self.world.status.committed(proposal, entry.applied.records)
        return entry

    def has(self, index: int, command: bytes) -> bool:
        """Whether the common history has this command at this index."""
        return index <= len(self._entries) and self._entries[index - 1].command == command

    def config_at(self, index: int) -> Config | None:
        """Return the configuration after an entry that has been applied."""
        config = self._entries[index - 1].applied.config if index else None
        return config if cluster_exists(config) else None
