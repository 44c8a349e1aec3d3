"""The replicated state machine: decodes each log entry, applies it, and passes the result to the core.

It runs on the log's thread. The configuration is immutable, so the core and the admin API receive it without a copy.
"""

from __future__ import annotations

import struct
from collections.abc import Callable
from typing import Protocol

from clussvc.consensus import lineage
from clussvc.core.events import Committed, ConfigInstalled
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.levels import FACTS_LEVEL, LEVEL_MIN
from clussvc.quorum.disk.encryption import ENCRYPTION_LEVEL
from clussvc.state.apply.entry import Applied, apply, cluster_exists
from clussvc.state.apply.replicas.outdated_history import await_positions
from clussvc.state.nodes.non_voters import non_voters
from clussvc.state.updates import CreateCluster, Proposal
from clussvc.system import codec

_INDEX = struct.Struct("<Q")


class Translation(Protocol):
    """Gives the texts of level 4 their facts. :mod:`clussvc.migrations` has the implementation."""

    def __call__[T](self, value: T, previous: object = None, /) -> T:
        """Return the value as level 4 has it. The parts that it shares with ``previous`` are translated already."""


def untranslated[T](value: T, _previous: object = None, /) -> T:
    """The translation for a reader that uses no texts."""
    return value


class EarlierFormat(Exception):
    """The log holds a state below the oldest supported level, which only :mod:`clussvc.migrations` can read."""


class ReplicatedState:
    """Implements the StateMachine interface of the Raft log and the quorum disk log."""

    oldest_level = LEVEL_MIN

    def __init__(
        self,
        notify: Callable[[Committed | ConfigInstalled], None],
        config: Config | None = None,
        *,
        translate: Translation = untranslated,
        generation: int = 0,
        node_and_boot: tuple[int, int] = (0, 0),
    ) -> None:
        """Create the state machine for the log of quorum ``generation``.

        ``config`` is the initial state for a log that stores none itself.
        ``node_and_boot`` is this node's number and boot counter.
        """
        self._node_and_boot = node_and_boot
        self._notify = notify
        self._translate = translate
        self._config = config and self._translated(config)
        self._generation = generation
        self.malformed = 0
        """The number of entries that could not be decoded. Every node skips them in the same way."""

    @property
    def highest_node(self) -> int:
        """The highest node number ever assigned."""
        return self._config.next_node_id - 1 if self._config is not None else 0

    @property
    def retired(self) -> bool:
        """Whether the configuration names a quorum of a later generation."""
        return self._config is not None and self._config.quorum.generation > self._generation

    @property
    def encrypts(self) -> bool:
        """Whether every node can read an encrypted log. That includes a cluster that is yet to be created."""
        return self._config is None or self._config.level >= ENCRYPTION_LEVEL

    @property
    def needs_conversion(self) -> bool:
        return False

    @property
    def readmitted(self) -> bool:
        """Whether the node was admitted with its current boot counter, which only this run can have requested."""
        node, boot = self._node_and_boot
        known = self._config.nodes.get(NodeId(node)) if self._config is not None else None
        return known is not None and known.boot == boot

    @property
    def non_voters(self) -> frozenset[int]:
        """The nodes that receive the Raft log as learners."""
        return non_voters(self._config)

    @property
    def mark(self) -> str:
        return lineage.mark_of(self._config)

    def has_applied(self, command: bytes) -> bool:
        return lineage.has_applied(self._config, command)

    def precedes(self, image: bytes) -> bool:
        return lineage.precedes(self._config, image)

    def apply(self, index: int, command: bytes) -> bytes:
        """Apply one entry. A malformed entry, which this release never writes, changes nothing.

        Raises ClusterError(``unknown-form``) for the format of a newer release. Skipping such an entry would make this
        node diverge, so its log stops instead.
        """
        if self.retired:
            return _INDEX.pack(index)
        try:
            proposal = codec.decode_proposal(command)
        except ClusterError as error:
            if error.code == "unknown-form":
                raise
            self.malformed += 1
            return _INDEX.pack(index)
        if self._config is None and isinstance(proposal.update, CreateCluster):
            self._require_level(proposal.update.level)
        before = self._config
        if not codec.has_facts(command):
            proposal = self._translate(proposal)
        applied = self._applied(proposal)
        self._config = self._translated(applied.config, before) if cluster_exists(applied.config) else None
        if self._config is not None:
            self._notify(
                Committed(
                    index=index,
                    proposal=proposal,
                    config=self._config,
                    refusal=applied.refusal,
                    records=applied.records,
                    outages=applied.outages,
                    service_changes=applied.service_changes,
                )
            )
        return _INDEX.pack(index)

    def snapshot(self) -> bytes:
        """Return the encoded configuration."""
        return codec.encode_config(self._config) if self._config is not None else b""

    def snapshot_for_reset(self) -> bytes:
        return codec.encode_config(await_positions(self._config)) if self._config is not None else b""

    def restore(self, index: int, image: bytes) -> None:
        """Replace the configuration with an encoded one."""
        self._config = self._translated(codec.decode_config(image)) if image else None
        if self._config is not None:
            self._require_level(self._config.level)
            self._notify(ConfigInstalled(index=index, config=self._config))

    def _applied(self, proposal: Proposal) -> Applied:
        return apply(self._config, proposal)

    def _translated(self, config: Config, before: Config | None = None) -> Config:
        return self._translate(config, before) if config.level < FACTS_LEVEL else config

    def _require_level(self, level: int) -> None:
        if level < self.oldest_level:
            raise EarlierFormat(f"the replicated log begins at functional level {level}")
